//! Procedures and blocks without DDL. They are sent as written, like any other row change.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::SessionUse;
use super::clauses::without_limit;
use super::dynamic_sql::Constants;
use super::parser::Name;
use super::statement::{Change, Verb, change};
use crate::ddl::ast::{Body, Class, Kind, Scope};
use crate::sql::{self, Cursor, Dialect, ProcedureHead, ProgramStatement, Span, Token, TokenKind, tokens};

/// The deepest nesting of procedure calls that is followed.
const MAX_CALL_DEPTH: usize = 16;
/// The highest LIMIT that still makes a batch.
const MAX_BATCH_ROWS: u64 = 50_000;

/// What a procedure or a block without DDL does, with all that it calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routine {
    /// The tables whose rows the routine changes.
    pub changed: Vec<Name>,
    /// Every table that the routine's row changes name.
    pub named: Vec<Name>,
    /// The routine begins or ends transactions, so it cannot run inside one.
    pub commits: bool,
    /// One of its transactions may touch any number of rows: a row change has no low LIMIT, no VALUES list and no loop variable
    /// in its condition, or a loop repeats it without a COMMIT inside a transaction.
    pub unbounded: bool,
    /// The user variables that the routine may set.
    pub sets: BTreeSet<String>,
}

/// Looks up a procedure by database and name, and returns its CREATE statement with the dialect to parse it in.
pub type Definitions<'a> = &'a dyn Fn(&Name) -> Option<(String, Dialect)>;

impl Routine {
    /// Analyzes a CALL, a block, or an EXECUTE IMMEDIATE with parameters. `None` if it may do more than read and change rows and
    /// variables: DDL, texts that are not known beforehand, settings, or a call of a procedure that `definitions` does not know.
    pub fn of(sql: &str, dialect: Dialect, definitions: Definitions<'_>) -> Option<Self> {
        let (mut routine, place) = (Self::default(), Place::outermost(dialect));
        match crate::ddl::parse(sql, dialect).kind {
            Kind::Call => routine.add_call_effects(sql, place, definitions)?,
            Kind::Compound => routine.add_body_effects(sql, &Constants::default(), place, definitions)?,
            Kind::Execute => {
                routine.add_body_effects(&as_block(sql, dialect)?, &Constants::default(), place, definitions)?
            }
            _ => return None,
        }
        Some(routine)
    }

    /// The routine, described as a single row change that cannot run in chunks.
    pub fn change(&self) -> Change {
        Change {
            verb: Verb::Update,
            changed: self.changed.clone(),
            targets: Vec::new(),
            named: self.named.clone(),
            divisible: Err("it is a procedure or a block. Give each of its statements a LIMIT, in a loop"),
            lists: false,
            fills: Vec::new(),
            settles: false,
            needs_session: true,
        }
    }

    /// Adds the effects of the procedure that a CALL names.
    fn add_call_effects(&mut self, sql: &str, place: Place<'_>, definitions: Definitions<'_>) -> Option<()> {
        let (database, name) = called(sql, place.dialect).filter(|_| place.depth < MAX_CALL_DEPTH)?;
        let name = (database.or_else(|| place.home.map(ToOwned::to_owned)), name);
        // Any argument may be an OUT parameter.
        self.sets.extend(SessionUse::of(sql, place.dialect).names);
        let (create, dialect) = definitions(&name)?;
        let constants = Constants::of_call(sql, &create, &parameters(&create, dialect), dialect);
        let inner = Place { dialect, home: name.0.as_deref(), depth: place.depth + 1, ..place };
        self.add_body_effects(&create, &constants, inner, definitions)
    }

    fn add_body_effects(
        &mut self,
        text: &str,
        constants: &Constants,
        place: Place<'_>,
        definitions: Definitions<'_>,
    ) -> Option<()> {
        /// Statements that exist only for control flow, variables and cursors in stored programs. They change no rows.
        const PROGRAM_ONLY_STATEMENTS: &[&str] =
            &["CLOSE", "DECLARE", "FETCH", "GET", "ITERATE", "LEAVE", "OPEN", "RESIGNAL", "RETURN", "SIGNAL"];
        let Place { dialect, home, .. } = place;
        let statements = sql::body(text, dialect);
        // Parameters stand before the first statement.
        let head = &text[..statements.first().map_or(0, |first| first.start as usize)];
        let names = tokens(head, dialect).into_iter().filter(|token| token.is_name());
        let mut locals: HashSet<String> = names.map(|name| name.unquoted(head, dialect).to_lowercase()).collect();
        let mut high_locals = HashSet::new();
        self.sets.extend(SessionUse::of(text, dialect).sets);
        let loops = tokens(text, dialect).iter().any(|word| word.is_any(text, &["LOOP", "UNTIL", "WHILE"]));
        let (mut prepared, mut transactions) = (HashMap::new(), Transactions::of(text, &statements, dialect));
        for (at, statement) in statements.iter().map(|span| span.of(text)).enumerate() {
            let place = transactions.place_of(statements[at], place);
            let words = tokens(statement, dialect);
            let first = words.first()?;
            if let Some(ProgramStatement::Declare { names, .. }) = ProgramStatement::read(statement, dialect, &words) {
                let names = Vec::from_iter(names.iter().map(|name| name.unquoted(statement, dialect).to_lowercase()));
                let default = words.last().and_then(|last| last.text(statement).parse::<u64>().ok());
                high_locals.extend(names.iter().filter(|_| default > Some(MAX_BATCH_ROWS)).cloned());
                locals.extend(names);
            }
            if first.is_any(statement, PROGRAM_ONLY_STATEMENTS) || first.is_word(statement, "DEALLOCATE") {
                continue;
            }
            // A variable's value is known only right after its SET.
            let follows = |before: &&Span| text[before.end as usize..statements[at].start as usize].trim() == ";";
            let before = at.checked_sub(1).and_then(|before| statements.get(before)).filter(follows);
            let text_of = |expression: &[Token]| match (constants.text(statement, dialect, expression), expression) {
                (None, [variable]) => constants.assigned(before?.of(text), variable.text(statement), dialect),
                (known, _) => known,
            };
            let name_of = |name: Token| name.unquoted(statement, dialect).to_lowercase();
            let executed = match ProgramStatement::read(statement, dialect, &words) {
                Some(ProgramStatement::Prepare { name, text }) => {
                    // Which of two texts under one name runs would depend on the way through the program.
                    let text = text_of(text)?;
                    (*prepared.entry(name_of(name)).or_insert_with(|| text.clone()) == text).then_some(())?;
                    continue;
                }
                Some(ProgramStatement::Execute { name, .. }) => Some(prepared.get(&name_of(name))?.clone()),
                Some(ProgramStatement::ExecuteImmediate { text, .. }) => Some(text_of(text)?),
                _ => None,
            };
            if let Some(executed) = executed {
                // Any other text is planned as a statement of its own.
                let has_values = words.iter().any(|word| word.is_word(statement, "USING"));
                (has_values || transactions.is_in_loop(statements[at])).then_some(())?;
                let block = format!("BEGIN NOT ATOMIC {executed}\n; END");
                self.add_body_effects(&block, &Constants::default(), place, definitions)?;
                continue;
            }
            let quoted = with_quoted_target(statement, dialect, |name| locals.contains(name));
            let tree = crate::ddl::parse(quoted.as_deref().unwrap_or(statement), dialect);
            match (&tree.body, tree.kind) {
                (Body::Set(assignments), _) => {
                    let is_local = |name: &str| locals.contains(name) && !name.starts_with("wsrep_");
                    if !assignments.iter().all(|one| one.scope == Scope::User || is_local(&one.name)) {
                        return None;
                    }
                }
                (_, Kind::Query) if words.iter().any(|word| word.is_any(statement, &["OUTFILE", "DUMPFILE"])) => {
                    return None;
                }
                (_, Kind::Query | Kind::Do) => {}
                (_, Kind::Transaction) => {
                    self.commits = true;
                    // A ROLLBACK mostly stands in a handler or a branch.
                    transactions.is_open &= !first.is_word(statement, "COMMIT");
                    transactions.is_open |= first.is_any(statement, &["START", "BEGIN"]);
                }
                (_, Kind::Call) => self.add_call_effects(statement, place, definitions)?,
                (_, kind) if kind.class() == Class::Dml => {
                    let one =
                        change(statement, dialect).or_else(|| change(&without_limit(statement, dialect)?, dialect))?;
                    let at_home = |(database, table): Name| (database.or_else(|| home.map(ToOwned::to_owned)), table);
                    let condition = words.iter().skip_while(|word| !word.is_word(statement, "WHERE"));
                    let mut read = condition.filter(|word| word.is_name() || word.kind == TokenKind::Variable);
                    let is_picked = read.any(|word| {
                        word.kind == TokenKind::Variable
                            || locals.contains(&word.unquoted(statement, dialect).to_lowercase())
                    });
                    let is_high = |two: &[Token]| {
                        let limit = constants.text(statement, dialect, &two[1..]).and_then(|it| it.parse().ok());
                        two[0].is_word(statement, "LIMIT")
                            && (limit > Some(MAX_BATCH_ROWS)
                                || high_locals.contains(&two[1].unquoted(statement, dialect).to_lowercase()))
                    };
                    let is_batch = without_limit(statement, dialect).is_some() && !words.windows(2).any(is_high);
                    self.unbounded |= !one.lists && (place.adds_up || !(loops && is_picked || is_batch));
                    self.changed.extend(one.changed.into_iter().map(at_home));
                    self.named.extend(one.named.into_iter().map(at_home));
                }
                _ => return None,
            }
        }
        Some(())
    }
}

/// Where a statement of a program stands.
#[derive(Clone, Copy)]
struct Place<'a> {
    dialect: Dialect,
    /// The database of its procedure.
    home: Option<&'a str>,
    /// How many calls lead to it.
    depth: usize,
    /// The program has begun a transaction before it.
    is_in_transaction: bool,
    /// A loop repeats it within that transaction.
    adds_up: bool,
}

impl Place<'_> {
    const fn outermost(dialect: Dialect) -> Self {
        Self { dialect, home: None, depth: 0, is_in_transaction: false, adds_up: false }
    }
}

/// The loops of a program, and its transactions as far as it has been read.
struct Transactions {
    /// The bytes of each loop, and whether a transaction ends in it. Inner loops come first.
    loops: Vec<(Range<u32>, bool)>,
    is_open: bool,
}

impl Transactions {
    fn of(text: &str, statements: &[Span], dialect: Dialect) -> Self {
        const LOOP_WORDS: &[&str] = &["FOR", "LOOP", "REPEAT", "WHILE"];
        let (all, mut open, mut loops) = (tokens(text, dialect), Vec::<Token>::new(), Vec::new());
        let is_in_statement = |word: &Token| statements.iter().any(|it| (it.start..it.end).contains(&word.span.start));
        let ends_transaction = |span: &&Span| {
            let first = all.iter().find(|word| word.span.start == span.start);
            first.is_some_and(|word| word.is_any(text, &["COMMIT", "START"]))
        };
        let ends = Vec::from_iter(statements.iter().filter(ends_transaction));
        for (at, word) in all.iter().enumerate().filter(|(_, it)| it.is_any(text, LOOP_WORDS) && !is_in_statement(it)) {
            if at == 0 || !all[at - 1].is_word(text, "END") {
                open.push(*word);
            } else if let Some(begun) = open.iter().rposition(|it| it.text(text).eq_ignore_ascii_case(word.text(text)))
            {
                let bytes = open[begun].span.start..word.span.end;
                open.truncate(begun);
                loops.push((bytes.clone(), ends.iter().any(|end| bytes.contains(&end.start))));
            }
        }
        Self { loops, is_open: false }
    }

    fn is_in_loop(&self, statement: Span) -> bool {
        self.loops.iter().any(|(bytes, _)| bytes.contains(&statement.start))
    }

    /// `caller` is the place from which the program was called.
    fn place_of<'a>(&self, statement: Span, caller: Place<'a>) -> Place<'a> {
        let is_in_transaction = self.is_open || caller.is_in_transaction;
        let repeats = self.loops.iter().any(|(bytes, commits)| bytes.contains(&statement.start) && !commits);
        Place { is_in_transaction, adds_up: caller.adds_up || is_in_transaction && repeats, ..caller }
    }
}

/// The names of the parameters in CREATE PROCEDURE, in lower case.
fn parameters(create: &str, dialect: Dialect) -> Vec<String> {
    let all = tokens(create, dialect);
    let parameters = ProcedureHead::read(&mut Cursor::new(create, dialect, &all)).map(|head| head.parameters);
    parameters.iter().flatten().map(|parameter| parameter.name.unquoted(create, dialect).to_lowercase()).collect()
}

/// Quotes the name in `SET role = 1` where it is a local variable. Parsed outside its program, SET ROLE or SET PASSWORD would be
/// taken for another statement.
pub(crate) fn with_quoted_target(sql: &str, dialect: Dialect, is_local: impl Fn(&str) -> bool) -> Option<String> {
    let tokens = tokens(sql, dialect);
    let [set, name, sign, ..] = tokens.as_slice() else { return None };
    let assigns =
        set.is_word(sql, "SET") && name.kind == TokenKind::Word && (sign.is_punct(b'=') || sign.is_punct(b':'));
    (assigns && is_local(&name.text(sql).to_lowercase()))
        .then(|| sql::spliced(sql, [(name.span.range(), sql::quote_name(name.text(sql)))]))
}

/// Wraps the text of `EXECUTE IMMEDIATE 'text' USING ..` in an equivalent block. `None` without USING: such a text is planned as
/// a statement of its own.
fn as_block(sql: &str, dialect: Dialect) -> Option<String> {
    let tokens = tokens(sql, dialect);
    let ProgramStatement::ExecuteImmediate { text: [text], using } = ProgramStatement::read(sql, dialect, &tokens)?
    else {
        return None;
    };
    let is_it = text.kind == TokenKind::String && !using.is_empty();
    is_it.then(|| format!("BEGIN NOT ATOMIC {}\n; END", text.unquoted(sql, dialect)))
}

/// The procedure that `CALL name(..)` names.
pub fn called(sql: &str, dialect: Dialect) -> Option<Name> {
    let tokens = tokens(sql, dialect);
    let ProgramStatement::Call { database, name, .. } = ProgramStatement::read(sql, dialect, &tokens)? else {
        return None;
    };
    let text = |name: Token| name.unquoted(sql, dialect).into_owned();
    Some((database.map(text), text(name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    fn of(body: &str) -> Option<Routine> {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let definitions = |(_, name): &Name| {
            let body = match name.as_str() {
                "p" => body,
                "inner" => "DELETE FROM w;",
                _ => return None,
            };
            Some((format!("CREATE PROCEDURE p(IN a INT) BEGIN DECLARE i INT DEFAULT 0; {body} END"), dialect))
        };
        Routine::of("CALL p(1)", dialect, &definitions)
    }

    #[test]
    fn only_rows_are_changed() {
        for (body, expected) in [
            (
                "DECLARE c CURSOR FOR SELECT id FROM t; OPEN c; l: LOOP FETCH c INTO i; IF i > 3 THEN LEAVE l; END IF; \
                 UPDATE t SET n = i WHERE id = i; END LOOP; CLOSE c;",
                Some("t"),
            ),
            (
                "WHILE i < 10 DO INSERT INTO u VALUES (i); SET i = i + 1; DELETE FROM v WHERE id = i; END WHILE;",
                Some("u v"),
            ),
            ("SET @x = 1, a = 2; UPDATE t SET n = @x;", Some("t")),
            ("UPDATE t SET n = 1; CALL `inner`();", Some("t w")),
            ("SELECT 1;", Some("")),
            ("DECLARE role INT; SET role = 1; DELETE FROM t;", Some("t")),
            ("EXECUTE IMMEDIATE 'DELETE FROM t WHERE id = ?' USING a;", Some("t")),
            ("EXECUTE IMMEDIATE 'DROP TABLE t' USING a;", None),
            ("UPDATE t SET n = 1; ALTER TABLE t ADD m INT;", None),
            ("UPDATE t SET n = 1; CALL q();", None),
            ("CALL p(2);", None),
            ("SET sql_log_bin = 0; UPDATE t SET n = 1;", None),
            ("UPDATE t SET n = 1; EXECUTE IMMEDIATE 'DROP TABLE t';", None),
            ("WHILE i DO EXECUTE IMMEDIATE CONCAT('DELETE FROM t', a, ' LIMIT 9'); END WHILE;", Some("t1")),
            (
                "REPEAT SET @q = CONCAT('DELETE FROM t', a); PREPARE s FROM @q; EXECUTE s; DEALLOCATE PREPARE s; UNTIL i END REPEAT;",
                Some("t1"),
            ),
            ("WHILE i DO EXECUTE IMMEDIATE CONCAT('DELETE FROM t', a); SET a = a + 1; END WHILE;", None),
            ("WHILE i DO EXECUTE IMMEDIATE CONCAT('DELETE FROM t', i); END WHILE;", None),
            ("WHILE i DO EXECUTE IMMEDIATE CONCAT('DROP TABLE t', a); END WHILE;", None),
            ("WHILE i DO IF i THEN SET @q = 'DELETE FROM t'; END IF; EXECUTE IMMEDIATE @q; END WHILE;", None),
        ] {
            let names = |routine: Routine| routine.changed.into_iter().map(|(_, name)| name).collect::<Vec<_>>();
            assert_eq!(of(body).map(|routine| names(routine).join(" ")).as_deref(), expected, "{body}");
        }
    }

    #[test]
    fn batches_and_transactions_are_seen() {
        for (body, commits, unbounded) in [
            ("UPDATE t SET n = 1 WHERE id < a;", false, true),
            (
                "WHILE i < 9 DO UPDATE t SET n = 1 WHERE id BETWEEN i AND i + 999; SET i = i + 1000; END WHILE;",
                false,
                false,
            ),
            ("START TRANSACTION; REPEAT DELETE FROM t LIMIT 9; UNTIL i END REPEAT; COMMIT;", true, true),
            ("REPEAT START TRANSACTION; DELETE FROM t LIMIT 9; COMMIT; UNTIL i END REPEAT;", true, false),
            (
                "START TRANSACTION; l: LOOP DELETE FROM t LIMIT 9; COMMIT; START TRANSACTION; END LOOP; COMMIT;",
                true,
                false,
            ),
            ("WHILE i DO DELETE FROM t LIMIT 500000; END WHILE;", false, true),
            ("DECLARE b INT DEFAULT 500000; WHILE i DO DELETE FROM t LIMIT b; END WHILE;", false, true),
            (
                "START TRANSACTION; WHILE i DO DELETE FROM t LIMIT 9; IF i THEN ROLLBACK; END IF; END WHILE; COMMIT;",
                true,
                true,
            ),
            ("START TRANSACTION; SAVEPOINT s; WHILE i DO DELETE FROM t LIMIT 9; END WHILE; COMMIT;", true, true),
            ("START TRANSACTION; WHILE i DO INSERT INTO t VALUES (i); END WHILE; COMMIT;", true, false),
            ("UPDATE t SET n = 1 WHERE n IS NULL LIMIT a; INSERT INTO u VALUES (1);", false, false),
            ("DELETE FROM t WHERE id IN (SELECT id FROM (SELECT id FROM u LIMIT 5) x); COMMIT;", true, true),
        ] {
            let routine = of(body).unwrap();
            assert_eq!((routine.commits, routine.unbounded), (commits, unbounded), "{body}");
        }
    }
}
