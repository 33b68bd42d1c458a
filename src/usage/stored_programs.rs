//! Views, triggers, routines and events: what their texts use.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;

use super::normalize::words;
use super::references::{Columns, ProgramContext, Reading, Thing, Use, Uses, find_uses, lower, result_columns};
use crate::ddl::ast::{Kind, Statement};
use crate::dml::Verb;
use crate::sql::{self, Dialect, Parentheses, Span, TableName, Token, TokenKind, comma_separated, text_of, tokens};
use crate::verify::{Object, ObjectKind};

/// A view, trigger, routine or event with its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The program's kind and name.
    pub object: Object,
    /// For a trigger: the table, and the change that runs it.
    pub on: Option<(TableName, Verb)>,
    /// The parameters of a routine, as they are written.
    pub parameters: String,
    /// The program's body, without the head of its CREATE statement.
    pub text: String,
    pub dialect: Dialect,
}

/// The body of a routine is found after a head.
const DUMMY_ROUTINE_HEADS: [&str; 2] = ["CREATE PROCEDURE p() ", "CREATE FUNCTION f() "];

/// Words between which conditions stand.
const CONTROL_WORDS: &[&str] = &[
    "BEGIN", "CASE", "DO", "ELSE", "ELSEIF", "ELSIF", "END", "FOR", "IF", "IN", "LOOP", "REPEAT", "THEN", "UNTIL",
    "WHEN", "WHILE",
];

impl Program {
    /// The object that a statement makes; `None` when it makes none with a text.
    pub fn made(tree: &Statement, text: &str, database: Option<&str>, dialect: Dialect) -> Option<Self> {
        let kind = match tree.kind {
            Kind::CreateView | Kind::AlterView => ObjectKind::View,
            Kind::CreateTrigger => ObjectKind::Trigger,
            Kind::CreateFunction => ObjectKind::Function,
            Kind::CreateProcedure => ObjectKind::Procedure,
            Kind::CreatePackage => ObjectKind::Package,
            Kind::CreatePackageBody => ObjectKind::PackageBody,
            Kind::CreateEvent | Kind::AlterEvent => ObjectKind::Event,
            _ => return None,
        };
        let name = tree.objects.first()?;
        let home = name.database_or(database).unwrap_or_default();
        let object = Object::new(kind, home, &name.name.value);
        let all = tokens(text, dialect);
        let after_name = all.partition_point(|token| token.span.end <= name.span().end);
        let head = &all[after_name..];
        let find = |word: &str| head.iter().position(|token| token.is_word(text, word));
        let between =
            |range: Range<usize>| head.get(range).and_then(|part| text_of(text, part)).unwrap_or_default().to_owned();
        let mut parameters = String::new();
        let mut on = None;
        let begins = match kind {
            ObjectKind::View => find("AS")? + 1,
            ObjectKind::Event => find("DO")? + 1,
            ObjectKind::Trigger => {
                let row = find("ROW")? + 1;
                let verb = head.iter().find_map(|token| Verb::of_trigger(token.text(text)))?;
                let table = head.get(find("ON")? + 1..row)?;
                let names: Vec<String> = (table.iter().filter(|token| !token.is_punct(b'.')))
                    .map(|token| token.unquoted(text, dialect).into_owned())
                    .take_while(|name| !name.eq_ignore_ascii_case("for"))
                    .collect();
                on = match names.as_slice() {
                    [table] => Some((TableName::new(home, table), verb)),
                    [database, table] => Some((TableName::new(database, table), verb)),
                    _ => None,
                };
                let order = head.get(row).is_some_and(|token| token.is_any(text, &["FOLLOWS", "PRECEDES"]));
                if order { row + 2 } else { row }
            }
            ObjectKind::Function | ObjectKind::Procedure => {
                let close = closing_paren_index(head);
                parameters = between(1..close);
                close + 1
            }
            _ => 0,
        };
        let text = between(begins..head.len());
        Some(Self { object, on, parameters, text, dialect })
    }

    /// The database and the name, in lower case.
    pub(crate) fn name(&self) -> TableName {
        lower(&TableName::new(&self.object.database, &self.object.name))
    }

    /// The columns of a view, in lower case; `None` when they are not known.
    pub fn columns(&self) -> Option<BTreeSet<String>> {
        (self.object.kind == ObjectKind::View).then(|| result_columns(&self.text, self.dialect))?
    }

    /// How the program uses one thing. A text that cannot name it is not parsed.
    pub(crate) fn use_of(&self, thing: &Thing, known: &dyn Columns) -> Option<Use> {
        // A trigger calls its own table NEW and OLD.
        match self.on.as_ref().map(|(table, _)| lower(table)) {
            Some(own) if *thing == Thing::Table(own.clone()) => Some(Use::Names),
            Some(own) if own.table == thing.needle() => self.uses(known).of(thing),
            _ if self.text.to_lowercase().contains(thing.needle()) => self.uses(known).of(thing),
            _ => None,
        }
    }

    pub fn uses(&self, known: &dyn Columns) -> Uses {
        let database = Some(self.object.database.as_str());
        let reading = Reading { dialect: self.dialect, database, known };
        let mut around =
            ProgramContext { row_of: self.on.as_ref().map(|(table, _)| lower(table)), locals: HashSet::new() };
        if self.object.kind == ObjectKind::View {
            return find_uses(&self.text, &reading, &around);
        }
        let parameters = tokens(&self.parameters, self.dialect);
        for part in comma_separated(&parameters) {
            let name = part.iter().find(|token| !token.is_any(&self.parameters, &["IN", "OUT", "INOUT"]));
            around.locals.extend(name.map(|name| name.unquoted(&self.parameters, self.dialect).to_lowercase()));
        }
        // What stands in a file has its type before the body; the server keeps the body alone.
        let typed = tokens(&self.text, self.dialect).first().is_some_and(|first| first.is_word(&self.text, "RETURNS"));
        let head = DUMMY_ROUTINE_HEADS[usize::from(typed)];
        let text = format!("{head}{}", self.text);
        let statements = sql::body(&text, self.dialect);
        let mut uses = Uses::default();
        if statements.is_empty() {
            uses.unread.push(words(&self.text, self.dialect).into_iter().collect());
            return uses;
        }
        for declared in statements.iter().map(|span| span.of(&text)) {
            around.locals.extend(self.declared(declared));
        }
        let all = tokens(&text, self.dialect);
        for span in &statements {
            uses.add(find_uses(span.of(&text), &reading, &around));
        }
        for condition in conditions(&text, head.len(), &all, &statements) {
            uses.add(find_uses(&format!("DO {condition}"), &reading, &around));
        }
        // What is put together as a text may name anything that stands in the texts.
        if all.iter().any(|token| token.is_any(&text, &["PREPARE", "EXECUTE"])) {
            let texts = all.iter().filter(|token| token.kind == TokenKind::String);
            let texts: Vec<&str> = texts.map(|token| token.text(&text)).collect();
            uses.unread.push(words(&texts.join(" "), self.dialect).into_iter().collect());
        }
        uses
    }

    /// The variables that DECLARE makes.
    fn declared(&self, statement: &str) -> Vec<String> {
        let all = tokens(statement, self.dialect);
        if !all.first().is_some_and(|first| first.is_word(statement, "DECLARE")) {
            return Vec::new();
        }
        let mut names = Vec::new();
        for pair in all[1..].chunks(2) {
            names.extend(pair.first().map(|name| name.unquoted(statement, self.dialect).to_lowercase()));
            if pair.get(1).is_none_or(|next| !next.is_punct(b',')) {
                break;
            }
        }
        names
    }
}

/// The number of the parenthesis that closes the first one.
fn closing_paren_index(tokens: &[Token]) -> usize {
    let mut depth = 0_usize;
    for (at, token) in tokens.iter().enumerate() {
        match token.kind {
            TokenKind::Punct(b'(') => depth += 1,
            TokenKind::Punct(b')') if depth <= 1 => return at,
            TokenKind::Punct(b')') => depth -= 1,
            _ => {}
        }
    }
    tokens.len()
}

/// What stands between the statements of a body, and is looked at to find out which of them run.
fn conditions<'t>(text: &'t str, begin: usize, all: &[Token], statements: &[Span]) -> Vec<&'t str> {
    let mut found = Vec::new();
    let mut open: Vec<Token> = Vec::new();
    let mut parentheses = Parentheses::default();
    let mut statements = statements.iter().peekable();
    for token in all.iter().filter(|token| token.span.start as usize >= begin) {
        while statements.next_if(|span| span.end <= token.span.start).is_some() {}
        let inside = statements.peek().is_some_and(|span| span.start <= token.span.start);
        let is_control = parentheses.advance_is_top_level(*token)
            && (matches!(token.kind, TokenKind::Punct(b';' | b':')) || token.is_any(text, CONTROL_WORDS));
        if inside || is_control {
            found.extend(text_of(text, &open));
            open.clear();
            parentheses = Parentheses::default();
        } else {
            open.push(*token);
        }
    }
    found.extend(text_of(text, &open));
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    fn use_of(create: &str, thing: &Thing) -> Option<Use> {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let tree = crate::ddl::parse(create, dialect);
        let program = Program::made(&tree, create, Some("app"), dialect).unwrap_or_else(|| panic!("{create}"));
        program.use_of(thing, &crate::usage::Known::default())
    }

    #[test]
    fn bodies_are_read_whole() {
        let t = TableName::new("app", "t");
        for (create, expected) in [
            ("CREATE VIEW v AS SELECT state FROM t", Some(Use::Names)),
            (
                "CREATE VIEW v AS SELECT `app`.`t`.`state` AS `x` FROM (`app`.`t` JOIN `app`.`u` ON((1 = 1)))",
                Some(Use::Names),
            ),
            ("CREATE VIEW v AS SELECT a FROM t", None),
            ("CREATE TRIGGER x BEFORE UPDATE ON t FOR EACH ROW SET NEW.state = 'a'", Some(Use::Names)),
            (
                "CREATE TRIGGER x BEFORE UPDATE ON t FOR EACH ROW BEGIN IF OLD.state = 'a' THEN SET NEW.a = 1; END IF; END",
                Some(Use::Names),
            ),
            ("CREATE TRIGGER x BEFORE UPDATE ON t FOR EACH ROW FOLLOWS y SET NEW.a = 1", None),
            ("CREATE TRIGGER x AFTER INSERT ON u FOR EACH ROW INSERT INTO t (state) VALUES (NEW.a)", Some(Use::Names)),
            ("CREATE TRIGGER x AFTER INSERT ON u FOR EACH ROW INSERT INTO t (a) VALUES (NEW.state)", None),
            ("CREATE FUNCTION f() RETURNS INT RETURN (SELECT COUNT(state) FROM t)", Some(Use::Names)),
            ("CREATE PROCEDURE p(state INT) BEGIN SELECT state FROM t; END", None),
            ("CREATE PROCEDURE p() BEGIN DECLARE state, b INT; SELECT a INTO state FROM t; END", None),
            (
                "CREATE PROCEDURE p() BEGIN IF EXISTS (SELECT 1 FROM t WHERE state = 1) THEN SELECT 1; END IF; END",
                Some(Use::Names),
            ),
            (
                "CREATE PROCEDURE p() BEGIN WHILE (SELECT MAX(state) FROM t) > 1 DO CALL q(); END WHILE; END",
                Some(Use::Names),
            ),
            (
                "CREATE PROCEDURE p() BEGIN FOR r IN (SELECT state FROM t) DO SELECT r.state; END FOR; END",
                Some(Use::Names),
            ),
            (
                "CREATE PROCEDURE p() BEGIN DECLARE c CURSOR FOR SELECT state FROM t; OPEN c; CLOSE c; END",
                Some(Use::Names),
            ),
            (
                "CREATE PROCEDURE p() BEGIN SET @s = 'UPDATE t SET state = 1'; PREPARE s FROM @s; EXECUTE s; END",
                Some(Use::May),
            ),
            ("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DELETE FROM t WHERE state = 1", Some(Use::Names)),
            ("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DELETE FROM u WHERE state = 1", None),
        ] {
            assert_eq!(use_of(create, &Thing::column(&t, "state")), expected, "{create}");
        }
    }

    #[test]
    fn a_trigger_uses_its_table_without_naming_it() {
        let create = "CREATE TRIGGER x AFTER INSERT ON Orders FOR EACH ROW INSERT INTO audit VALUES (NEW.note)";
        let orders = TableName::new("app", "orders");
        assert_eq!(use_of(create, &Thing::column(&orders, "note")), Some(Use::Names));
        assert_eq!(use_of(create, &Thing::column(&orders, "total")), None);
        assert_eq!(use_of(create, &Thing::Table(orders)), Some(Use::Names));
        assert_eq!(use_of(create, &Thing::Table(TableName::new("other", "orders"))), None);
    }
}
