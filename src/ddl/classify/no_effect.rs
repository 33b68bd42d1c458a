//! Clauses that the server accepts and ignores.

use crate::ddl::Reason;
use crate::ddl::ast::{Body, KeyDef, Operation, Statement};
use crate::ddl::model::Table;
use crate::ddl::profile::ServerProfile;
use crate::quirk::Quirk;
use crate::reason_code::ReasonCode;

/// Says so of WAIT, ONLINE and DESC where they do nothing, and of a format that the table has. `before` is the table, where it
/// is known.
pub(crate) fn no_effect_reasons(statement: &Statement, before: Option<&Table>, profile: &ServerProfile) -> Vec<Reason> {
    let mut reasons = Vec::new();
    if let (Body::AlterTable(alter), Some(table)) = (&statement.body, before)
        && alter.operations().any(
            |operation| matches!(operation, Operation::Option(option) if table.has_format(option, &profile.settings)),
        )
    {
        reasons.push(Reason::new(
            ReasonCode::FormatAsBefore,
            "The table has this ROW_FORMAT or KEY_BLOCK_SIZE already, and the server rebuilds it anyway. Leave the option out.",
        ));
    }
    let (wait, online) = match &statement.body {
        Body::AlterTable(alter) => (alter.wait, alter.online),
        Body::CreateIndex(create) => (create.wait, false),
        Body::DropIndex(drop) => (drop.wait, false),
        Body::Drop(drop) => (drop.wait, false),
        Body::TruncateTable { wait, .. } => (*wait, false),
        Body::Maintenance(maintenance) => (maintenance.wait, false),
        _ => (None, false),
    };
    if wait.is_some() {
        reasons.push(Reason::new(ReasonCode::WaitIgnored, "WAIT and NOWAIT do nothing in TOI: transactions that have the table open are aborted at once, and LOCK TABLES is waited for as long as it holds."));
    }
    if online {
        reasons.push(Reason::new(
            ReasonCode::OnlineInToi,
            "ONLINE is LOCK=NONE, which does not shorten the time for which the cluster waits in TOI.",
        ));
    }
    let keys: Vec<&KeyDef> = match &statement.body {
        Body::AlterTable(alter) => alter.operations().filter_map(added_key).collect(),
        Body::CreateIndex(create) => vec![&create.key],
        Body::CreateTable(create) => create.keys.iter().collect(),
        _ => Vec::new(),
    };
    let descends = keys.iter().any(|key| key.parts.iter().any(|part| part.descending));
    if descends && !Quirk::DescendingIndexes.is_in(profile.version) {
        reasons.push(Reason::new(
            ReasonCode::DescIgnored,
            format!(
                "Before {} a key has no order of its own: the server reads DESC, and ignores it.",
                Quirk::DescendingIndexes.since()
            ),
        ));
    }
    reasons
}

fn added_key(operation: &Operation) -> Option<&KeyDef> {
    match operation {
        Operation::AddKey(key) => Some(key),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::model::Catalog;

    #[test]
    fn what_does_nothing_is_named() {
        for (version, sql, expected) in [
            ("10.11.19", "ALTER ONLINE TABLE t ADD COLUMN a INT", Some("online-in-toi")),
            ("10.11.19", "CREATE INDEX i ON t (a) NOWAIT", Some("wait-ignored")),
            ("10.6.20", "ALTER TABLE t ADD KEY (a DESC)", Some("desc-ignored")),
            ("10.11.19", "ALTER TABLE t ADD KEY (a DESC)", None),
        ] {
            let profile = ServerProfile::of(version.parse().unwrap());
            let found = no_effect_reasons(&crate::ddl::parse(sql, profile.settings.dialect), None, &profile);
            assert_eq!(found.first().map(|reason| reason.code.as_str()), expected, "{sql}");
        }
    }

    #[test]
    fn a_format_that_the_table_has_is_needless() {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let dump = "CREATE TABLE t (a INT) ENGINE=InnoDB; CREATE TABLE z (a INT) ENGINE=InnoDB ROW_FORMAT=COMPRESSED KEY_BLOCK_SIZE=8;";
        let catalog = Catalog::from_dump(dump, profile.settings.clone());
        for (table, option, needless) in [
            ("t", "ROW_FORMAT=DYNAMIC", true),
            ("t", "ROW_FORMAT=COMPACT", false),
            ("z", "KEY_BLOCK_SIZE=8", true),
            ("z", "KEY_BLOCK_SIZE=4", false),
            ("t", "COMMENT='DYNAMIC'", false),
        ] {
            let statement = crate::ddl::parse(&format!("ALTER TABLE {table} {option}"), profile.settings.dialect);
            let found =
                no_effect_reasons(&statement, catalog.table(None, table).table().map(|table| &**table), &profile);
            assert_eq!(found.iter().any(|reason| reason.is(ReasonCode::FormatAsBefore)), needless, "{table} {option}");
        }
    }
}
