//! Whether a replica's filters treat a table and this program's tables beside it alike. If not, a RENAME between them fails there.

use super::{Replica, find_audience};
use crate::cluster::{Connector, Row};
use crate::ordering::{AWAITING_DROP_PREFIX, DISCARDED_PREFIX};
use crate::plan::facts::TableName;
use crate::plan::like;

impl Replica {
    /// How to make its filters treat the `temporary` tables as they treat `table`; `None` if they do.
    pub(super) fn remedy(&self, table: &TableName, temporary: &[TableName]) -> Option<String> {
        self.status.iter().find_map(|source| Filters::of(&source).remedy(table, temporary))
    }
}

/// Names like those to which a DROP or TRUNCATE renames this table.
pub(super) fn sample_discard_names(table: &TableName) -> [TableName; 2] {
    [DISCARDED_PREFIX, AWAITING_DROP_PREFIX].map(|prefix| TableName::new(&table.database, format!("{prefix}1")))
}

/// Why a table should not be swapped with an empty one.
pub(crate) enum Filtering {
    /// A replica would stop, as these sentences say.
    Seen(String),
    /// A replica's filters are unknown.
    Possible,
}

pub(crate) async fn filtering_against_rename(
    connector: &Connector,
    named: &[String],
    table: &TableName,
) -> Option<Filtering> {
    let audience = Box::pin(find_audience(connector, named)).await;
    let filtering = audience.reached.iter().find_map(|replica| {
        let remedy = replica.remedy(table, &sample_discard_names(table))?;
        Some(format!("It would stop the replica {}. {remedy}", replica.server.name))
    });
    let unseen = audience.unseen.first().map(|_| Filtering::Possible);
    audience.close().await;
    filtering.map(Filtering::Seen).or(unseen)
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
