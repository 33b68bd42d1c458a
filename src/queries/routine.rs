//! Procedures that change rows and nothing else. Such a call runs as a whole, like any other row change.

use std::collections::HashSet;

use super::change::{Change, Verb, change, needs_session};
use super::syntax::Name;
use crate::ddl::ast::{Body, Class, Kind, Scope};
use crate::sql::{self, Dialect, tokens};

/// The procedure that `CALL name(..)` names.
pub fn called(sql: &str, dialect: Dialect) -> Option<Name> {
    let tokens = tokens(sql, dialect);
    let named = tokens.get(1..)?.iter().take_while(|token| !token.is_punct(b'('));
    let names: Vec<String> =
        named.filter(|token| token.is_name()).map(|token| token.unquoted(sql, dialect).into_owned()).collect();
    match names.as_slice() {
        [name] => Some((None, name.clone())),
        [database, name] => Some((Some(database.clone()), name.clone())),
        _ => None,
    }
}

/// What a procedure changes, by the CREATE PROCEDURE statement that makes it; `None` where it does anything else than to read and
/// change rows: definitions, prepared texts, transactions, settings and other calls.
pub fn changes(create: &str, dialect: Dialect) -> Option<Change> {
    /// What stored programs are made of besides SQL.
    const OWN: &[&str] = &["DECLARE", "OPEN", "FETCH", "CLOSE", "LEAVE", "ITERATE", "SIGNAL", "RESIGNAL"];
    let statements = sql::body(create, dialect);
    let mut locals = HashSet::new();
    let mut all = Change {
        verb: Verb::Update,
        changed: Vec::new(),
        named: Vec::new(),
        divisible: Err("it is a procedure"),
        lists: false,
        settles: false,
        chains: true,
        needs_session: needs_session(create, dialect),
    };
    for statement in statements.iter().map(|span| span.of(create)) {
        let words = tokens(statement, dialect);
        let first = words.first()?;
        if first.is_word(statement, "DECLARE") {
            let names = words.iter().filter(|token| token.is_name());
            locals.extend(names.map(|token| token.unquoted(statement, dialect).to_lowercase()));
        }
        if first.is_any(statement, OWN) {
            continue;
        }
        let tree = crate::ddl::parse(statement, dialect);
        match (&tree.body, tree.kind) {
            (Body::Set(assignments), _) => {
                let own = |name: &str| locals.contains(&name.to_lowercase());
                if !assignments.iter().all(|one| one.scope == Scope::User || own(&one.name)) {
                    return None;
                }
            }
            (_, Kind::Query) => {}
            (_, kind) if kind.class() == Class::Dml => {
                let one = change(statement, dialect)?;
                all.changed.extend(one.changed);
                all.named.extend(one.named);
            }
            _ => return None,
        }
    }
    (!all.changed.is_empty()).then_some(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn only_rows_are_changed() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let of = |body: &str| {
            let create = format!("CREATE PROCEDURE p(IN a INT) BEGIN DECLARE i INT DEFAULT 0; {body} END");
            changes(&create, dialect).map(|change| change.changed.into_iter().map(|(_, name)| name).collect::<Vec<_>>())
        };
        let found = |names: &[&str]| Some(names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>());
        for (body, expected) in [
            (
                "DECLARE c CURSOR FOR SELECT id FROM t; OPEN c; l: LOOP FETCH c INTO i; IF i > 3 THEN LEAVE l; END IF; \
                 UPDATE t SET n = i WHERE id = i; END LOOP; CLOSE c;",
                found(&["t"]),
            ),
            (
                "WHILE i < 10 DO INSERT INTO u VALUES (i); SET i = i + 1; DELETE FROM v WHERE id = i; END WHILE;",
                found(&["u", "v"]),
            ),
            ("SET @x = 1; UPDATE t SET n = @x;", found(&["t"])),
            ("UPDATE t SET n = 1; ALTER TABLE t ADD m INT;", None),
            ("UPDATE t SET n = 1; COMMIT;", None),
            ("UPDATE t SET n = 1; CALL q();", None),
            ("SET sql_log_bin = 0; UPDATE t SET n = 1;", None),
            ("UPDATE t SET n = 1; EXECUTE IMMEDIATE 'DROP TABLE t';", None),
            ("SELECT 1;", None),
        ] {
            assert_eq!(of(body), expected, "{body}");
        }
    }
}
