//! Procedures and blocks without DDL. They are sent as written, like any other row change.

use std::collections::{BTreeSet, HashSet};

use serde::{Deserialize, Serialize};

use super::SessionUse;
use super::clauses::without_limit;
use super::parser::Name;
use super::statement::{Change, Verb, change};
use crate::ddl::ast::{Body, Class, Kind, Scope};
use crate::sql::{self, Dialect, ProgramStatement, Token, TokenKind, tokens};

/// The deepest nesting of procedure calls that is followed.
const MAX_CALL_DEPTH: usize = 16;

/// What a procedure or a block without DDL does, with all that it calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routine {
    /// The tables whose rows the routine changes.
    pub changed: Vec<Name>,
    /// Every table that the routine's row changes name.
    pub named: Vec<Name>,
    /// The routine begins or ends transactions, so it cannot run inside one.
    pub commits: bool,
    /// One of its row changes may touch any number of rows: no LIMIT, no VALUES list, and no loop variable in its condition.
    pub unbounded: bool,
    /// The user variables that the routine may set.
    pub sets: BTreeSet<String>,
}

/// Looks up a procedure by database and name, and returns its CREATE statement with the dialect to parse it in.
pub type Definitions<'a> = &'a dyn Fn(&Name) -> Option<(String, Dialect)>;

impl Routine {
    /// Analyzes a CALL, a block, or an EXECUTE IMMEDIATE with parameters. `None` if it may do more than read and change rows and
    /// variables: DDL, prepared statements, settings, or a call of a procedure that `definitions` does not know.
    pub fn of(sql: &str, dialect: Dialect, definitions: Definitions<'_>) -> Option<Self> {
        let mut routine = Self::default();
        match crate::ddl::parse(sql, dialect).kind {
            Kind::Call => routine.add_call_effects(sql, dialect, None, definitions, 0)?,
            Kind::Compound => routine.add_body_effects(sql, dialect, None, definitions, 0)?,
            Kind::Execute => routine.add_body_effects(&as_block(sql, dialect)?, dialect, None, definitions, 0)?,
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

    /// Adds the effects of the procedure that a CALL names. `home` is the database of the calling procedure.
    fn add_call_effects(
        &mut self,
        sql: &str,
        dialect: Dialect,
        home: Option<&str>,
        definitions: Definitions<'_>,
        depth: usize,
    ) -> Option<()> {
        let (database, name) = called(sql, dialect).filter(|_| depth < MAX_CALL_DEPTH)?;
        let name = (database.or_else(|| home.map(ToOwned::to_owned)), name);
        // Any argument may be an OUT parameter.
        self.sets.extend(SessionUse::of(sql, dialect).names);
        let (create, dialect) = definitions(&name)?;
        self.add_body_effects(&create, dialect, name.0.as_deref(), definitions, depth + 1)
    }

    fn add_body_effects(
        &mut self,
        text: &str,
        dialect: Dialect,
        home: Option<&str>,
        definitions: Definitions<'_>,
        depth: usize,
    ) -> Option<()> {
        /// Statements that exist only for control flow, variables and cursors in stored programs. They change no rows.
        const PROGRAM_ONLY_STATEMENTS: &[&str] =
            &["CLOSE", "DECLARE", "FETCH", "GET", "ITERATE", "LEAVE", "OPEN", "RESIGNAL", "RETURN", "SIGNAL"];
        let statements = sql::body(text, dialect);
        // Parameters stand before the first statement.
        let head = &text[..statements.first().map_or(0, |first| first.start as usize)];
        let names = tokens(head, dialect).into_iter().filter(|token| token.is_name());
        let mut locals: HashSet<String> = names.map(|name| name.unquoted(head, dialect).to_lowercase()).collect();
        self.sets.extend(SessionUse::of(text, dialect).sets);
        let loops = tokens(text, dialect).iter().any(|word| word.is_any(text, &["LOOP", "UNTIL", "WHILE"]));
        for statement in statements.iter().map(|span| span.of(text)) {
            let words = tokens(statement, dialect);
            let first = words.first()?;
            if let Some(ProgramStatement::Declare { names, .. }) = ProgramStatement::read(statement, dialect, &words) {
                locals.extend(names.iter().map(|name| name.unquoted(statement, dialect).to_lowercase()));
            }
            if first.is_any(statement, PROGRAM_ONLY_STATEMENTS) {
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
                (_, Kind::Transaction) => self.commits = true,
                (_, Kind::Execute) => {
                    self.add_body_effects(&as_block(statement, dialect)?, dialect, home, definitions, depth)?
                }
                (_, Kind::Call) => self.add_call_effects(statement, dialect, home, definitions, depth)?,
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
                    self.unbounded |= !(one.lists || loops && is_picked || without_limit(statement, dialect).is_some());
                    self.changed.extend(one.changed.into_iter().map(at_home));
                    self.named.extend(one.named.into_iter().map(at_home));
                }
                _ => return None,
            }
        }
        Some(())
    }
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
            ("UPDATE t SET n = 1 WHERE n IS NULL LIMIT a; INSERT INTO u VALUES (1);", false, false),
            ("DELETE FROM t WHERE id IN (SELECT id FROM (SELECT id FROM u LIMIT 5) x); COMMIT;", true, true),
        ] {
            let routine = of(body).unwrap();
            assert_eq!((routine.commits, routine.unbounded), (commits, unbounded), "{body}");
        }
    }
}
