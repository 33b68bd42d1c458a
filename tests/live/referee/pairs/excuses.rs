//! Which differences in rows a leniency excuses. This looks at no server.

use std::collections::BTreeSet;

use super::ending::Ending;
use crate::referee::leniency::{Leniency, Used};
use crate::referee::snapshot::{Difference, Snapshot};

/// What is known of a run that has left other rows than the plain client.
pub struct Evidence<'a> {
    pub ending: Ending<'a>,
    /// The keys of the rows of `t` that the client's writes change, as [`written_keys`] finds them.
    pub written: BTreeSet<String>,
    /// How the rows differ from those that the migration leaves without a client.
    pub without_client: Vec<Difference>,
}

/// The keys in which `t` differs between the loaded tables, and these after the client's writes.
pub fn written_keys(loaded: &Snapshot, written: &Snapshot) -> BTreeSet<String> {
    written.differences(&[loaded]).into_iter().filter(|row| row.table == "t").map(|row| row.key).collect()
}

impl Evidence<'_> {
    /// Those of all `rows` that nothing excuses.
    pub fn unexcused<'a>(&self, rows: &'a [Difference], used: &mut Used) -> Vec<&'a Difference> {
        let mut left = Vec::new();
        for row in rows {
            match self.excuse(row, rows) {
                Some(leniency) => drop(used.insert(leniency)),
                None => left.push(row),
            }
        }
        left
    }

    fn excuse(&self, row: &Difference, all: &[Difference]) -> Option<Leniency> {
        let Ending { case, story } = self.ending;
        let allows = |leniency: Leniency| case.words("allows").contains(&leniency.name());
        // The tables that a migration or a trigger fills have the key of `t` first.
        let key = self.written.iter().find(|key| row.begins_with(key))?;
        // A swap fills `t` itself, which clients must find complete.
        let fills = Vec::from_iter(case.words("fills").into_iter().filter(|name| *name != "t"));
        let (is_filled, is_triggers) = (row.is_in(&fills), row.is_in(&case.words("triggers write")));
        let is_set_off = (is_triggers || row.is_in(&case.words("stamps")))
            && all.iter().any(|other| other.begins_with(key) && other.is_in(&fills));
        let is_of_old_source = row.column.is_some()
            && !self.without_client.iter().any(|other| {
                (&other.table, &other.key) == (&row.table, &row.key)
                    && (other.column.is_none() || other.column == row.column)
            });
        if (is_filled || is_set_off) && self.ending.has_unfinished_fill() {
            Some(Leniency::UnfinishedFill)
        } else if is_triggers && row.excess == Some(1) && story.answered_codes().contains("recompute-values") {
            Some(Leniency::Recomputed)
        } else if is_triggers && row.excess == Some(-1) && allows(Leniency::FilledByClient) {
            Some(Leniency::FilledByClient)
        } else if is_filled && is_of_old_source && allows(Leniency::SourceStays) {
            Some(Leniency::SourceStays)
        } else {
            None
        }
    }
}

/// Those of `rows` that must not differ after `abort`: all but what the run fills, and what that sets off.
pub fn beside_aborted_fill<'a>(ending: Ending<'_>, rows: &'a [Difference]) -> Vec<&'a Difference> {
    let mut filled = Vec::from_iter(["fills", "stamps", "triggers write"].iter().flat_map(|it| ending.case.words(it)));
    filled.retain(|name| *name != "t");
    rows.iter().filter(|row| !row.is_in(&filled)).collect()
}
