//! One run for many files and tenant databases. Its result must equal that of a separate client for each.
//!
//! Tenants are interleaved statement by statement, so that their RSU statements are adjacent and share drains. That is done only
//! with a file that keeps nothing tenant-specific in the session. Any other file runs whole, for one tenant after the other.

use std::collections::{BTreeMap, BTreeSet};

use crate::ddl::ast::{Body, Class, Kind, Scope};
use crate::dml::SessionUse;
use crate::migration::{Direction, Text};
use crate::plan::analyze::autocommit::is_autocommit;
use crate::plan::analyze::framework_transaction::Bounds;
use crate::plan::check::Finding;
use crate::plan::facts::TableName;
use crate::plan::{Plan, StatementRole, role};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, Statement, quote_name};

/// The check that names tenants whose tables are not like those of the others.
pub(crate) const TENANTS_DIFFER: &str = "tenants-differ";

/// The files in the order in which they run for their tenants, with a SET between them that resets the session.
pub(crate) fn order_with_session_resets(texts: Vec<Text>, way: Direction, dialect: Dialect) -> Vec<Text> {
    let mut turns = Vec::new();
    let mut reset = None;
    for text in texts {
        let mut session = Leftovers::default();
        // What cannot be read is reported when the statements are analyzed.
        let _ = text.visit_statements(way, dialect, |statement| {
            session.follow(statement);
            Ok(())
        });
        let has_transaction = text.databases.len() > 1 && !Bounds::of(&text, way, dialect).firsts.is_empty();
        let together = if session.is_of_a_tenant || has_transaction { 1 } else { text.databases.len().max(1) };
        for databases in text.databases.chunks(together) {
            turns.extend(reset.take());
            turns.push(Text { databases: databases.to_vec(), ..text.clone() });
            reset = session.reset_statement().map(|sql| Text::new(format!("after {}", text.name), sql));
        }
    }
    turns
}

/// What a file leaves in its session.
#[derive(Default)]
struct Leftovers {
    /// The assignments that reset the session.
    assignments: BTreeSet<String>,
    /// The session holds tenant-specific state between statements, so tenants cannot be interleaved.
    is_of_a_tenant: bool,
}

impl Leftovers {
    fn follow(&mut self, statement: &Statement<'_>) {
        let Statement { text, dialect, .. } = *statement;
        let (tree, uses) = (crate::ddl::parse(text, dialect), SessionUse::of(text, dialect));
        self.assignments.extend(uses.sets.iter().map(|name| format!("@{} = NULL", quote_name(name))));
        let is_shared = match &tree.body {
            Body::Set(assignments) if role(&tree, text, dialect) == StatementRole::Session => {
                let settings = assignments.iter().filter(|one| one.scope == Scope::Session && !is_autocommit(one));
                self.assignments.extend(settings.map(|one| login_value_assignment(&one.name)));
                // A function or a query may give each tenant another value.
                !text.contains('(') && !assignments.iter().any(is_autocommit)
            }
            _ => {
                let stands_alone =
                    matches!(tree.kind.class(), Class::Ddl | Class::Admin | Class::Query) || tree.kind == Kind::Dml;
                stands_alone && uses.sets.is_empty() && !uses.looks_back
            }
        };
        self.is_of_a_tenant |= !is_shared || statement.database.is_some();
    }

    fn reset_statement(&self) -> Option<String> {
        let assignments: Vec<&str> = self.assignments.iter().map(String::as_str).collect();
        (!assignments.is_empty()).then(|| format!("SET {}", assignments.join(", ")))
    }
}

/// The assignment that gives a setting the value which a new session of a run has.
pub(crate) fn login_value_assignment(name: &str) -> String {
    match name {
        "max_statement_time" | "sql_safe_updates" => format!("{name} = 0"),
        "wait_timeout" => format!("{name} = 28800"),
        _ if name == "names" || name.starts_with("character_set") || name.starts_with("collation") => {
            "NAMES utf8mb4".to_owned()
        }
        _ => format!("{name} = DEFAULT"),
    }
}

/// Warns of tenants whose definition of a table differs from the majority of the tenants that get the same files.
pub(crate) fn differences(plan: &Plan, definitions: &BTreeMap<TableName, String>) -> Vec<Finding> {
    let mut work: BTreeMap<&str, (BTreeSet<&str>, BTreeSet<&str>)> = BTreeMap::new();
    for statement in plan.statements.iter().filter(|statement| statement.touches_cluster()) {
        let Some(tenant) = statement.source.tenant.as_deref() else { continue };
        let (files, tables) = work.entry(tenant).or_default();
        files.insert(&statement.source.file);
        tables.extend(
            statement.effect.tables.iter().filter(|table| table.database == tenant).map(|table| table.table.as_str()),
        );
    }
    let mut kinds = BTreeMap::<_, BTreeMap<Option<String>, Vec<&str>>>::new();
    for (tenant, (files, tables)) in &work {
        for table in tables {
            let definition = definitions.get(&TableName::new(*tenant, *table));
            let definition = definition.map(|sql| sql.replace(&format!("{}.", quote_name(tenant)), ""));
            kinds.entry((files, *table)).or_default().entry(definition).or_default().push(tenant);
        }
    }
    let differing = kinds.into_iter().filter(|(_, kinds)| kinds.len() > 1);
    differing
        .map(|((_, table), kinds)| {
            let mut kinds: Vec<Vec<&str>> = kinds.into_values().collect();
            kinds.sort_by_key(|tenants| (std::cmp::Reverse(tenants.len()), tenants[0]));
            let (usual, others) = (kinds[0][0], kinds[1..].concat().join(", "));
            let saw = format!("The table `{table}` is not the same in {others} as in {usual}.");
            Finding::note(TENANTS_DIFFER, ReasonCode::TenantsDiffer, saw, "Each tenant is planned on its own tables.")
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    /// The tenants of each turn, and the SETs between them.
    fn turns(sql: &str) -> Vec<String> {
        let text = Text { databases: vec!["a".to_owned(), "b".to_owned()], ..Text::new("m.sql", sql) };
        let word = |text: Text| {
            if text.databases.is_empty() {
                String::from_utf8(text.bytes.to_vec()).unwrap()
            } else {
                text.databases.concat()
            }
        };
        order_with_session_resets(vec![text], Direction::Up, Dialect::new(ServerVersion::new(10, 11, 19)))
            .into_iter()
            .map(word)
            .collect()
    }

    #[test]
    fn tenants_take_turns_unless_the_session_holds_something_of_one() {
        for sql in [
            "ALTER TABLE t ADD a INT; UPDATE t SET a = 1; OPTIMIZE TABLE t",
            "SET @old = @@unique_checks, unique_checks = 0; CREATE INDEX i ON t (a); SET unique_checks = @old",
        ] {
            assert_eq!(turns(sql), ["ab"], "{sql}");
        }
        for sql in [
            "INSERT INTO t VALUES (); INSERT INTO u VALUES (LAST_INSERT_ID())",
            "BEGIN; DELETE FROM t; COMMIT",
            "SET autocommit = 0; DELETE FROM t; COMMIT",
            "LOCK TABLES t WRITE; DELETE FROM t; UNLOCK TABLES",
            "CALL p()",
            "EXECUTE IMMEDIATE 'DELETE FROM t'",
            "USE other; DELETE FROM t",
        ] {
            assert_eq!(turns(sql), ["a", "b"], "{sql}");
        }
    }

    #[test]
    fn the_next_tenant_finds_a_new_session() {
        assert_eq!(
            turns("SET NAMES latin1, foreign_key_checks = 0; SET @db = DATABASE(); SELECT MAX(id) INTO @n FROM t"),
            ["a", "SET @`db` = NULL, @`n` = NULL, NAMES utf8mb4, foreign_key_checks = DEFAULT", "b"]
        );
    }
}
