//! Which triggers can reach a table: by themselves, or through routines and views.

use std::collections::BTreeSet;

use super::{Known, Program, Thing, Use, lower};
use crate::sql::{TableName, tokens};

/// The triggers among `programs` that may read or write one of the tables.
pub(crate) fn triggers_reaching<'p>(programs: &'p [Program], tables: &[TableName]) -> Vec<&'p Program> {
    let mut names = BTreeSet::from_iter(tables.iter().map(lower));
    let (mut others, mut triggers) = (Vec::from_iter(programs), Vec::new());
    while !names.is_empty() {
        let users = others.extract_if(.., |program| program.uses_any(&names));
        let (found, between): (Vec<&Program>, Vec<&Program>) = users.partition(|program| program.on.is_some());
        triggers.extend(found);
        names = between.into_iter().map(Program::name).collect();
    }
    triggers
}

impl Program {
    /// The database and the name, in lower case.
    pub(crate) fn name(&self) -> TableName {
        lower(&TableName::new(&self.object.database, &self.object.name))
    }

    /// For a trigger that reaches `table`: whether it may lock the table for a write, and then write no row there.
    pub(crate) fn may_skip_write_to(&self, table: &TableName) -> bool {
        /// Without these words, a trigger only inserts rows that it lists.
        const CONDITIONAL: &[&str] = &["CASE", "DELETE", "HANDLER", "IF", "IGNORE", "SELECT", "UPDATE", "WHILE"];
        let (table, uses) = (lower(table), self.uses(&Known::new()));
        if uses.written.iter().any(|(written, _)| *written == table) {
            return tokens(&self.text, self.dialect).iter().any(|token| token.is_any(&self.text, CONDITIONAL));
        }
        // A trigger that names the table only reads it. What a routine or a view in between does is not known.
        uses.of(&Thing::Table(table)) != Some(Use::Names)
    }

    fn uses_any(&self, names: &BTreeSet<TableName>) -> bool {
        // A server may have thousands of programs, so only those are parsed whose text has such a name.
        let (home, text) = (self.object.database.to_lowercase(), self.text.to_lowercase().replace("``", "`"));
        let is_in_text =
            |name: &TableName| text.contains(&name.table) && (name.database == home || text.contains(&name.database));
        names.iter().any(is_in_text) && {
            let uses = self.uses(&Known::new());
            let mut things = names.iter().flat_map(|name| [Thing::Table(name.clone()), Thing::Routine(name.clone())]);
            things.any(|thing| uses.of(&thing).is_some())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::Dialect;

    #[test]
    fn a_trigger_reaches_a_table_through_routines_views_and_other_databases() {
        let (dialect, table) = (Dialect::new("10.11.19".parse().unwrap()), TableName::new("d", "t"));
        let program = |database, sql: &str| {
            Program::made(&crate::ddl::parse(sql, dialect), sql, Some(database), dialect).unwrap()
        };
        // The last value is `None` where the trigger does not reach the table.
        for (database, body, may_skip) in [
            ("d", "DELETE FROM t WHERE NEW.n < 0", Some(true)),
            ("d", "IF NEW.n < 0 THEN INSERT INTO t VALUES (1); END IF", Some(true)),
            ("d", "INSERT INTO t VALUES (NEW.n)", Some(false)),
            ("d", "SET NEW.n = (SELECT COUNT(*) FROM t)", Some(false)),
            ("d", "SET NEW.n = counted(NEW.n)", Some(true)),
            ("d", "CALL clear()", Some(true)),
            ("e", "UPDATE d.t SET n = 1", Some(true)),
            ("e", "UPDATE t SET n = 1", None),
            ("d", "SET NEW.t = 1", None),
        ] {
            let programs = [
                program(database, &format!("CREATE TRIGGER g BEFORE UPDATE ON other FOR EACH ROW {body}")),
                program("d", "CREATE FUNCTION counted(n INT) RETURNS INT BEGIN CALL clear(); RETURN n; END"),
                program("d", "CREATE PROCEDURE clear() DELETE FROM v"),
                program("d", "CREATE VIEW v AS SELECT n FROM t"),
            ];
            let found = triggers_reaching(&programs, std::slice::from_ref(&table));
            assert_eq!(found.first().map(|trigger| trigger.may_skip_write_to(&table)), may_skip, "{body}");
        }
    }
}
