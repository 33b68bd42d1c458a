//! Statements that run although they stand inside of others: in blocks, in procedures that the file calls, and in texts that
//! it prepares. A migration that may run twice often hides its ALTER TABLE there.
//!
//! Expressions are followed as far as they are made of texts, variables and parameters. For IF and CASE every result counts,
//! because any may come. A value that only the server knows is written as the name that it has in the file.

use std::cell::OnceCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use crate::sql::{
    Cursor, Dialect, Lexer, ProcedureHead, ProgramStatement, Span, Statement, Token, TokenKind, body,
    closing_paren_index, comma_separated, find_word, tokens, up_to, word_separated,
};

/// So many values are followed of one expression, so many statements of one file, and so many calls within calls: a hostile
/// text must not cost time.
const MOST_VALUES: usize = 16;
const MOST_STATEMENTS: usize = 2000;
const MAX_DEPTH: usize = 16;
const MAX_TEXT_LEN: usize = 100_000;

/// Texts that stand in no file, because they are put together. Statements borrow from here.
pub(crate) type Texts = OnceCell<Vec<String>>;

/// How a statement comes to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum By {
    /// It stands in the file on its own.
    Itself,
    /// It stands in a block, or in a procedure that is called.
    Body,
    /// It is a text that is prepared.
    Text,
}

/// One statement that runs.
#[derive(Debug)]
pub(crate) struct Executed<'a> {
    pub(crate) text: &'a str,
    /// Where it begins in the file.
    pub(crate) offset: usize,
    /// Where it is reported when its text does not stand in the file as it is.
    pub(crate) place: Option<Range<usize>>,
    /// How it comes to run.
    pub(crate) by: By,
    pub(crate) database: Option<Arc<str>>,
    pub(crate) dialect: Dialect,
    /// The file ended within it.
    pub(crate) unfinished: bool,
}

/// The statements of a file and those that they run, in the order in which they run.
pub(crate) fn with_nested_statements<'a>(
    statements: impl Iterator<Item = Statement<'a>>,
    texts: &'a Texts,
) -> Vec<Executed<'a>> {
    let statements: Vec<Statement<'a>> = statements.collect();
    let mut interpreter = Interpreter::default();
    if statements.iter().any(runs_others) {
        for (number, statement) in statements.iter().enumerate() {
            interpreter.number = number;
            let (database, dialect) = (statement.database.clone(), statement.dialect);
            let source = SourceText { text: statement.text, offset: statement.offset, database, dialect };
            interpreter.follow(&source, &mut Bindings::default(), 0);
        }
    }
    let made = interpreter.found.iter_mut().filter_map(|inner| inner.made.take()).collect();
    let mut made = texts.get_or_init(|| made).iter();
    let mut inner = interpreter.found.into_iter().peekable();
    let mut all = Vec::with_capacity(statements.len());
    for (number, statement) in statements.into_iter().enumerate() {
        let Statement { text, offset, database, dialect, unfinished, .. } = statement;
        all.push(Executed { text, offset, place: None, by: By::Itself, database, dialect, unfinished });
        while let Some(found) = inner.next_if(|inner| inner.number == number) {
            let InnerStatement { here, place, by, database, dialect, .. } = found;
            let text = here.or_else(|| made.next().map(String::as_str)).unwrap_or_default();
            let offset = place.start;
            let place = here.is_none().then_some(place);
            all.push(Executed { text, offset, place, by, database, dialect, unfinished: false });
        }
    }
    all
}

/// Whether a statement can make others run.
fn runs_others(statement: &Statement<'_>) -> bool {
    let text = statement.text;
    first_word(text, statement.dialect)
        .is_some_and(|first| first.is_any(text, &["CALL", "EXECUTE"]) || is_block(first, text))
}

fn first_word(text: &str, dialect: Dialect) -> Option<Token> {
    Lexer::new(text, dialect).significant().next()
}

/// BEGIN NOT ATOMIC, and what stands without it. BEGIN alone begins a transaction, which has no body.
fn is_block(first: Token, text: &str) -> bool {
    first.is_any(text, &["BEGIN", "IF", "CASE", "LOOP", "WHILE", "REPEAT", "FOR"])
}

/// Whether a text begins as statements do that change tables, rows, or how they replicate.
fn begins_with_change_verb(text: &str, dialect: Dialect) -> bool {
    const CHANGE_VERBS: &[&str] = &[
        "ALTER", "CREATE", "DELETE", "DROP", "FLUSH", "INSERT", "LOAD", "OPTIMIZE", "RENAME", "REPLACE", "SET",
        "TRUNCATE", "UPDATE",
    ];
    let mut tokens = Lexer::new(text, dialect).significant();
    tokens.next().is_some_and(|first| first.is_any(text, CHANGE_VERBS))
        // A variable of the user's own changes nothing.
        && !tokens.next().is_some_and(|next| next.kind == TokenKind::Variable && !next.text(text).starts_with("@@"))
}

/// A statement that was found inside of another one.
#[derive(Debug)]
struct InnerStatement<'a> {
    /// The number of the statement of the file that makes it run.
    number: usize,
    /// Its text, where it stands in the file as it is.
    here: Option<&'a str>,
    /// Its text, where it does not.
    made: Option<String>,
    place: Range<usize>,
    by: By,
    database: Option<Arc<str>>,
    dialect: Dialect,
}

/// A part of the file that is read for statements.
#[derive(Clone, Debug)]
struct SourceText<'a> {
    text: &'a str,
    offset: usize,
    database: Option<Arc<str>>,
    dialect: Dialect,
}

impl SourceText<'_> {
    fn place(&self, span: Span) -> Range<usize> {
        self.offset + span.start as usize..self.offset + span.end as usize
    }

    fn name(&self, token: Token) -> String {
        token.text(self.text).trim_start_matches('@').trim_matches(['`', '\'', '"']).to_lowercase()
    }
}

/// A value that an expression may have.
#[derive(Clone, Debug)]
struct PossibleValue<'a> {
    text: String,
    /// The same, where it stands in the file as it is.
    here: Option<&'a str>,
    place: Range<usize>,
    /// Some of it is written in the file.
    written: bool,
    /// The CALL that it depends on.
    call: Option<Range<usize>>,
}

type PossibleValues<'a> = Vec<PossibleValue<'a>>;
type Bindings<'a> = HashMap<String, PossibleValues<'a>>;

#[derive(Debug)]
struct Procedure<'a> {
    source: SourceText<'a>,
    parameters: Vec<String>,
    statements: Vec<Span>,
}

#[derive(Debug, Default)]
struct Interpreter<'a> {
    /// The number of the statement of the file that is followed.
    number: usize,
    found: Vec<InnerStatement<'a>>,
    /// What was found is not found again when a procedure is called twice.
    seen: HashSet<(Range<usize>, String)>,
    variables: Bindings<'a>,
    prepared: Bindings<'a>,
    procedures: HashMap<String, Rc<Procedure<'a>>>,
}

impl<'a> Interpreter<'a> {
    /// Follows one statement that runs. `locals` are the parameters and variables of the program that it stands in.
    fn follow(&mut self, source: &SourceText<'a>, locals: &mut Bindings<'a>, depth: usize) {
        let text = source.text;
        let Some(first) = first_word(text, source.dialect) else { return };
        if depth > MAX_DEPTH || self.found.len() >= MOST_STATEMENTS {
            return;
        }
        if is_block(first, text) {
            self.run_body(source, &body(text, source.dialect), locals, depth);
            return;
        }
        if !first.is_any(text, &["SET", "SELECT", "DECLARE", "PREPARE", "EXECUTE", "CALL", "CREATE"]) {
            return;
        }
        let tokens = tokens(text, source.dialect);
        let rest = tokens.get(1..).unwrap_or_default();
        match ProgramStatement::read(text, source.dialect, &tokens) {
            Some(ProgramStatement::Declare { names, default, .. }) if !default.is_empty() => {
                let values = self.values(source, default, locals, 0);
                locals.extend(names.into_iter().map(|name| (source.name(name), values.clone())));
            }
            Some(ProgramStatement::Prepare { name, text }) => {
                self.prepared.insert(source.name(name), self.values(source, text, locals, 0));
            }
            Some(ProgramStatement::ExecuteImmediate { text, .. }) => {
                self.values(source, text, locals, 0).into_iter().for_each(|value| self.run_text(source, value));
            }
            Some(ProgramStatement::Execute { name, .. }) => {
                let values = self.prepared.get(&source.name(name)).cloned().unwrap_or_default();
                values.into_iter().for_each(|value| self.run_text(source, value));
            }
            Some(ProgramStatement::Call { name, arguments, .. }) => self.call(source, name, &arguments, locals, depth),
            _ if first.is_word(text, "SET") => comma_separated(rest).for_each(|part| self.assign(source, part, locals)),
            _ if first.is_word(text, "SELECT") => self.select(source, rest, locals),
            _ if first.is_word(text, "CREATE") => self.define_procedure(source, &tokens),
            _ => {}
        }
    }

    /// A text that is executed.
    fn run_text(&mut self, source: &SourceText<'a>, value: PossibleValue<'a>) {
        let PossibleValue { text, here, mut place, written, call } = value;
        // A semicolon in a text that is prepared is allowed, and no part of the statement.
        let end = |text: &str| text.trim_end_matches(|char: char| char == ';' || char.is_whitespace()).len();
        let here = here.map(|here| {
            place.end -= here.len() - end(here);
            &here[..end(here)]
        });
        let text = text[..end(&text)].to_owned();
        if !written || !begins_with_change_verb(&text, source.dialect) {
            return;
        }
        let place = call.filter(|_| here.is_none()).unwrap_or(place);
        if self.seen.insert((place.clone(), text.clone())) {
            let (database, dialect) = (source.database.clone(), source.dialect);
            let made = here.is_none().then_some(text);
            self.found.push(InnerStatement { number: self.number, here, made, place, by: By::Text, database, dialect });
        }
    }

    fn run_body(&mut self, source: &SourceText<'a>, statements: &[Span], locals: &mut Bindings<'a>, depth: usize) {
        for span in statements {
            let (text, place) = (span.of(source.text), source.place(*span));
            let inner = SourceText { text, offset: place.start, ..source.clone() };
            if begins_with_change_verb(text, source.dialect) && self.seen.insert((place.clone(), String::new())) {
                let (database, dialect) = (source.database.clone(), source.dialect);
                let (number, here) = (self.number, Some(text));
                self.found.push(InnerStatement { number, here, made: None, place, by: By::Body, database, dialect });
            }
            self.follow(&inner, locals, depth + 1);
        }
    }

    /// CREATE PROCEDURE: it runs when it is called.
    fn define_procedure(&mut self, source: &SourceText<'a>, tokens: &[Token]) {
        let Some(head) = ProcedureHead::read(&mut Cursor::new(source.text, source.dialect, tokens)) else { return };
        let parameters = head.parameters.iter().map(|parameter| source.name(parameter.name)).collect();
        let procedure = Procedure { source: source.clone(), parameters, statements: body(source.text, source.dialect) };
        self.procedures.insert(source.name(head.name), Rc::new(procedure));
    }

    fn call(
        &mut self,
        source: &SourceText<'a>,
        name: Token,
        arguments: &[&[Token]],
        locals: &Bindings<'a>,
        depth: usize,
    ) {
        let Some(procedure) = self.procedures.get(&source.name(name)).cloned() else { return };
        let whole = source.offset..source.offset + source.text.len();
        let mut own = Bindings::default();
        for (name, argument) in procedure.parameters.iter().zip(arguments) {
            let mut values = self.values(source, argument, locals, 0);
            values.iter_mut().for_each(|value| value.call = Some(whole.clone()));
            own.insert(name.clone(), values);
        }
        self.run_body(&procedure.source, &procedure.statements, &mut own, depth + 1);
    }

    /// `@a = value`, `a := value`
    fn assign(&mut self, source: &SourceText<'a>, part: &[Token], locals: &mut Bindings<'a>) {
        let (name, value) = match part {
            [name, colon, equal, value @ ..] if colon.is_punct(b':') && equal.is_punct(b'=') => (name, value),
            [name, equal, value @ ..] if equal.is_punct(b'=') => (name, value),
            _ => return,
        };
        let values = self.values(source, value, locals, 0);
        self.set(source, *name, values, locals);
    }

    fn set(&mut self, source: &SourceText<'a>, name: Token, values: PossibleValues<'a>, locals: &mut Bindings<'a>) {
        let written = name.text(source.text);
        let of = if written.starts_with('@') { &mut self.variables } else { locals };
        // What a server's own variable holds is no text that runs.
        if !written.starts_with("@@") {
            of.insert(source.name(name), values);
        }
    }

    /// `SELECT a, b INTO @x, @y`, `SELECT @x := a`
    fn select(&mut self, source: &SourceText<'a>, rest: &[Token], locals: &mut Bindings<'a>) {
        let text = source.text;
        let list = up_to(rest, text, &["INTO", "FROM", "WHERE", "LIMIT"]);
        let names = rest.get(find_word(rest, text, &["INTO"]) + 1..).unwrap_or_default();
        let names = up_to(names, text, &["FROM", "WHERE", "LIMIT"]);
        let mut names = comma_separated(names);
        for part in comma_separated(list) {
            if part.get(1).is_some_and(|token| token.is_punct(b':')) {
                self.assign(source, part, locals);
            } else if let Some([name]) = names.next() {
                let values = self.values(source, part, locals, 0);
                self.set(source, *name, values, locals);
            }
        }
    }

    /// What an expression may come to.
    fn values(
        &self,
        source: &SourceText<'a>,
        tokens: &[Token],
        locals: &Bindings<'a>,
        depth: usize,
    ) -> PossibleValues<'a> {
        let text = source.text;
        let (Some(first), Some(last)) = (tokens.first(), tokens.last()) else { return Vec::new() };
        let place = source.place(first.span.to(last.span));
        let of = |tokens: &[Token]| self.values(source, tokens, locals, depth + 1);
        let value =
            |text: String, written| vec![PossibleValue { text, here: None, place: place.clone(), written, call: None }];
        let unknown = || {
            let named = matches!(last.kind, TokenKind::Word | TokenKind::Quoted | TokenKind::Variable);
            value(source.name(if named { *last } else { *first }), false)
        };
        if depth > MAX_DEPTH {
            return unknown();
        }
        if first.is_punct(b'(') && closing_paren_index(tokens) + 1 == tokens.len() {
            return of(&tokens[1..tokens.len() - 1]);
        }
        if first.is_word(text, "SELECT") {
            let list = &tokens[1..];
            let list = up_to(list, text, &["FROM", "WHERE", "LIMIT", "UNION", "INTO"]);
            let one = comma_separated(list).next().unwrap_or_default();
            return of(up_to(one, text, &["AS"]));
        }
        if first.is_word(text, "CASE") && last.is_word(text, "END") {
            let branches = word_separated(&tokens[1..tokens.len() - 1], text, &["WHEN"]);
            let results = branches.flat_map(|branch| word_separated(branch, text, &["THEN", "ELSE"]).skip(1));
            return results.flat_map(of).take(MOST_VALUES).collect();
        }
        // _utf8mb4'..' is a text as well.
        let texts = if first.text(text).starts_with('_') { &tokens[1..] } else { tokens };
        if !texts.is_empty() && texts.iter().all(|token| token.kind == TokenKind::String) {
            let parts = texts.iter().map(|token| token.unquoted(text, source.dialect));
            let meant: String = parts.collect();
            let inner = Span::new(texts[0].span.start + 1, last.span.end.saturating_sub(1));
            let here = Some(inner.of(text)).filter(|written| *written == meant);
            let place = if here.is_some() { source.place(inner) } else { place };
            return vec![PossibleValue { text: meant, here, place, written: true, call: None }];
        }
        match tokens {
            [one] if one.kind == TokenKind::Variable => {
                self.variables.get(&source.name(*one)).cloned().unwrap_or_else(unknown)
            }
            [one] if one.is_word(text, "NULL") => Vec::new(),
            [one] => locals.get(&source.name(*one)).cloned().unwrap_or_else(unknown),
            [name, arguments @ ..] if closing_paren_index(arguments) + 1 == arguments.len() && arguments.len() > 1 => {
                let arguments = &arguments[1..arguments.len() - 1];
                let is = |words: &[&str]| name.is_any(text, words);
                if is(&["IF", "IFNULL", "COALESCE", "NVL"]) {
                    let results = comma_separated(arguments).skip(usize::from(is(&["IF"])));
                    return results.flat_map(of).take(MOST_VALUES).collect();
                }
                if is(&["CONCAT", "CONCAT_WS"]) {
                    let parts: Vec<PossibleValues<'a>> = comma_separated(arguments).map(of).collect();
                    return possible_concatenations(&parts, &place, is(&["CONCAT_WS"]));
                }
                match &source.database {
                    Some(database) if is(&["DATABASE", "SCHEMA"]) => value(database.as_ref().to_owned(), false),
                    _ => unknown(),
                }
            }
            _ => unknown(),
        }
    }
}

/// Every way to put the parts together; where they are separated, the first one goes between the others.
fn possible_concatenations<'a>(
    parts: &[PossibleValues<'a>],
    place: &Range<usize>,
    separated: bool,
) -> PossibleValues<'a> {
    let (separator, parts) = match parts.split_first() {
        Some((first, rest)) if separated => (first.first().map_or("", |value| value.text.as_str()), rest),
        _ => ("", parts),
    };
    let mut all =
        vec![PossibleValue { text: String::new(), here: None, place: place.clone(), written: false, call: None }];
    for (number, part) in parts.iter().enumerate() {
        let between = if number > 0 { separator } else { "" };
        let pairs = all.iter().flat_map(|one| part.iter().map(move |next| (one, next)));
        let fits =
            |(one, next): &(&PossibleValue<'a>, &PossibleValue<'a>)| one.text.len() + next.text.len() <= MAX_TEXT_LEN;
        let longer = pairs.filter(fits).take(MOST_VALUES).map(|(one, next)| PossibleValue {
            text: format!("{}{between}{}", one.text, next.text),
            here: None,
            place: place.clone(),
            written: one.written || next.written,
            call: one.call.clone().or_else(|| next.call.clone()),
        });
        all = longer.collect();
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::{ServerVersion, split};

    /// The statements that others make run, and where they are reported.
    fn inner(text: &str) -> Vec<(String, String)> {
        let texts = Texts::default();
        let statements = split(text, &Dialect::new(ServerVersion::new(10, 11, 19)));
        let all = with_nested_statements(statements.statements(), &texts);
        all.into_iter()
            .filter(|runs| runs.by != By::Itself)
            .map(|runs| {
                let place = runs.place.unwrap_or(runs.offset..runs.offset + runs.text.len());
                (runs.text.to_owned(), text[place].to_owned())
            })
            .collect()
    }

    fn check(text: &str, expected: &[(&str, &str)]) {
        let expected: Vec<_> = expected.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect();
        assert_eq!(inner(text), expected, "{text}");
    }

    #[test]
    fn what_runs_in_place_of_itself() {
        let same = |text: &'static str| (text, text);
        check("EXECUTE IMMEDIATE 'DROP TABLE t'", &[same("DROP TABLE t")]);
        check("EXECUTE IMMEDIATE 'DROP TABLE t; '", &[same("DROP TABLE t")]);
        check(
            "PREPARE s FROM 'DROP TABLE t'; EXECUTE s; EXECUTE s; PREPARE u FROM 'DROP TABLE u'",
            &[same("DROP TABLE t")],
        );
        check(
            "SET @s = IF(x > 0, 'ALTER TABLE t FORCE', 'DO 0'); PREPARE s FROM @s; EXECUTE s",
            &[same("ALTER TABLE t FORCE")],
        );
        check(
            "SELECT CASE WHEN a THEN 'DROP TABLE a' WHEN b THEN 'DROP TABLE b' ELSE NULL END INTO @s FROM x; EXECUTE IMMEDIATE @s",
            &[same("DROP TABLE a"), same("DROP TABLE b")],
        );
        check(
            "CREATE PROCEDURE p() BEGIN IF a THEN DROP TABLE t; END IF; END; CALL p(); CALL p",
            &[same("DROP TABLE t")],
        );
        check("CREATE PROCEDURE p() DROP TABLE t", &[]);
        check("BEGIN NOT ATOMIC DROP TABLE t; SELECT 1; END", &[same("DROP TABLE t")]);
        check("BEGIN; DROP TABLE t; COMMIT", &[]);
    }

    #[test]
    fn texts_that_are_put_together() {
        check("EXECUTE IMMEDIATE 'DROP TABLE `it''s`'", &[("DROP TABLE `it's`", "'DROP TABLE `it''s`'")]);
        check(
            "SET @t = 'a', @c := \"b\"; SET @s = (SELECT IF(n > 0, 'SELECT 1', CONCAT('ALTER TABLE ', @t, ' DROP ', @c))); \
             PREPARE s FROM @s; EXECUTE s",
            &[("ALTER TABLE a DROP b", "CONCAT('ALTER TABLE ', @t, ' DROP ', @c)")],
        );
        check(
            "CREATE PROCEDURE p(IN t TEXT, c TEXT) BEGIN SET @s = CONCAT('ALTER TABLE ', t, ' ADD ', c); PREPARE s FROM @s; \
             EXECUTE s; END; CALL p('a', 'b INT'); CALL p('c', 'd INT')",
            &[("ALTER TABLE a ADD b INT", "CALL p('a', 'b INT')"), ("ALTER TABLE c ADD d INT", "CALL p('c', 'd INT')")],
        );
        check(
            "SELECT k.constraint_name INTO @k FROM x k; EXECUTE IMMEDIATE CONCAT('ALTER TABLE t DROP KEY ', @k)",
            &[("ALTER TABLE t DROP KEY constraint_name", "CONCAT('ALTER TABLE t DROP KEY ', @k)")],
        );
        check("EXECUTE IMMEDIATE @nobody_knows", &[]);
    }

    #[test]
    fn a_hostile_text_ends() {
        let doubling = "SET @a = CONCAT(@a, @a, 'x');".repeat(200) + "EXECUTE IMMEDIATE @a";
        check(&doubling, &[]);
        check("CREATE PROCEDURE p() CALL p(); CALL p()", &[]);
        check(&format!("EXECUTE IMMEDIATE {}", "(".repeat(50_000)), &[]);
    }
}
