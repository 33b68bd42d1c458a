//! The triggers that the statements of a migration have made so far. The server's catalogue does not show them yet.

use crate::ddl::ast::Kind;
use crate::plan::facts::TableName;

/// Each trigger, with every name that its table has had since.
#[derive(Default)]
pub(crate) struct NewTriggers(Vec<(TableName, Vec<TableName>)>);

impl NewTriggers {
    /// Tracks a statement on the objects `names`. Returns whether one of them has a trigger that the migration created.
    pub(crate) fn follow(&mut self, kind: Kind, names: &[TableName]) -> bool {
        match (kind, names) {
            (Kind::CreateTrigger, [trigger, table]) => self.0.push((trigger.clone(), vec![table.clone()])),
            (Kind::DropTrigger, [trigger]) => self.0.retain(|(name, _)| name != trigger),
            _ => {}
        }
        let mut has_one = false;
        for (_, tables) in self.0.iter_mut().filter(|(_, tables)| tables.iter().any(|table| names.contains(table))) {
            has_one = true;
            if matches!(kind, Kind::AlterTable | Kind::RenameTable) {
                tables.extend(names.iter().skip(1).cloned());
            }
        }
        has_one
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trigger_follows_its_table_until_it_is_dropped() {
        let mut triggers = NewTriggers::default();
        for (kind, names, expected) in [
            (Kind::AlterTable, "t", false),
            (Kind::CreateTrigger, "note t", true),
            (Kind::AlterTable, "other", false),
            (Kind::RenameTable, "t u", true),
            (Kind::AlterTable, "u", true),
            (Kind::DropTrigger, "note", false),
            (Kind::AlterTable, "u", false),
        ] {
            let names: Vec<TableName> = names.split(' ').map(|name| TableName::new("d", name)).collect();
            assert_eq!(triggers.follow(kind, &names), expected, "{kind} {names:?}");
        }
    }
}
