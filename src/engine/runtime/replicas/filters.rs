//! What a plan with a copy says about replicas: those that it cannot see, and those whose filters it would break.

use super::reach;
use crate::cluster::{Connector, Row};
use crate::plan::check::{Finding, Verdict};
use crate::plan::facts::TableName;
use crate::plan::{Plan, ShadowTable, like};

const CHECK: &str = "replicas";

/// `named` are the addresses of `--replica`.
pub(crate) async fn findings(plan: &Plan, named: &[String], connector: &Connector) -> Vec<Finding> {
    const UNPROTECTED: &str = "A dump that begins there during the copy can lack rows.";
    if !plan.passes.iter().any(|pass| pass.method.swaps()) {
        return Vec::new();
    }
    let (reached, unseen) = Box::pin(reach(connector, named)).await;
    let mut found = Vec::new();
    for why in unseen {
        let saw = format!("{why} {UNPROTECTED} A filter by table there can stop its replication.");
        let advice = "Name it with `--replica HOST:PORT`. The account needs PROCESS and SLAVE MONITOR there.";
        found.push(Finding::new(CHECK, Verdict::Warned, saw, advice));
    }
    for replica in reached {
        let name = &replica.server.name;
        if replica.stays_behind() {
            let saw =
                format!("The replica {name} is stopped or delayed, so the swap does not wait for it. {UNPROTECTED}");
            found.push(Finding::new(CHECK, Verdict::Warned, saw, ""));
        }
        for filters in replica.status.iter().map(|source| Filters::of(&source)) {
            for table in plan.statements.iter().flat_map(|statement| statement.shadow_tables()) {
                if let Some(advice) = filters.remedy(&table.table, &temporary_tables(table)) {
                    let saw = format!(
                        "The replica {name} filters {} and its shadow table differently, so its replication would stop.",
                        table.table
                    );
                    found.push(Finding::new(CHECK, Verdict::Failed, saw, advice));
                }
            }
        }
        replica.session.close().await;
    }
    found
}

fn temporary_tables(table: &ShadowTable) -> [TableName; 4] {
    [table.draft(), table.shadow(), table.old(), table.retired()]
}

/// A replica's filters by table, each a list with commas.
struct Filters {
    do_table: String,
    ignore_table: String,
    wild_do_table: String,
    wild_ignore_table: String,
}

impl Filters {
    fn of(status: &Row<'_>) -> Self {
        let list = |column: &str| status.get::<String>(column).unwrap_or_default();
        Self {
            do_table: list("Replicate_Do_Table"),
            ignore_table: list("Replicate_Ignore_Table"),
            wild_do_table: list("Replicate_Wild_Do_Table"),
            wild_ignore_table: list("Replicate_Wild_Ignore_Table"),
        }
    }

    /// The first list that has the table decides (`Rpl_filter::tables_ok` in the server's source).
    fn replicates(&self, table: &TableName) -> bool {
        let name = format!("{}.{}", table.database, table.table);
        let names = |list: &str| list.split(',').any(|entry| entry == name);
        let matches = |list: &str| list.split(',').any(|pattern| like(pattern.as_bytes(), name.as_bytes()));
        if names(&self.do_table) || names(&self.ignore_table) {
            return names(&self.do_table);
        }
        let takes_others = self.do_table.is_empty() && self.wild_do_table.is_empty();
        matches(&self.wild_do_table) || takes_others && !matches(&self.wild_ignore_table)
    }

    /// How to make the filters treat the temporary tables as they treat `table`; `None` if they do.
    fn remedy(&self, table: &TableName, temporary: &[TableName]) -> Option<String> {
        let replicates = self.replicates(table);
        if temporary.iter().all(|it| self.replicates(it) == replicates) {
            return None;
        }
        let (verb, list) = if replicates { ("replicate", "do") } else { ("ignore", "ignore") };
        Some(format!(
            "Let it {verb} `{}.galera_schema_%` during the change (replicate_wild_{list}_table).",
            table.database
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_must_treat_both_tables_alike() {
        for (lists, is_broken) in [
            (["", "", "", ""], false),
            (["d.t,d.u", "", "", ""], true),
            (["d.u", "", "", ""], false),
            (["d.t", "", "d.galera_schema_%", ""], false),
            (["", "d.t", "", ""], true),
            (["", "d.t", "", "d.galera_schema_%"], false),
            (["", "", "d.%", ""], false),
            (["", "", "d.t%", ""], true),
            (["", "", "", "galera_schema.%"], false),
            (["", "", "", "%.%shadow%"], true),
        ] {
            let [do_table, ignore_table, wild_do_table, wild_ignore_table] = lists.map(str::to_owned);
            let filters = Filters { do_table, ignore_table, wild_do_table, wild_ignore_table };
            let remedy = filters.remedy(&TableName::new("d", "t"), &[TableName::new("d", "galera_schema_shadow_1")]);
            assert_eq!(remedy.is_some(), is_broken, "{lists:?}");
        }
    }
}
