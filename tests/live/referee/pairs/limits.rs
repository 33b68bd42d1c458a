//! The limits that `docs/concepts/guarantees.md` states, and what each excuses. None may excuse more than its words do.

use std::collections::BTreeSet;

use super::clients::Manner;
use super::combination::Combination;
use super::migrations::Kind;
use crate::referee::case::Case;
use crate::referee::snapshot::Difference;

/// How the plan of a statement under `migrate` shows that it replays an earlier fill.
pub const LATE_REPLAY: &str = "\"earlier\":{\"fill\"";

pub struct Limit {
    pub name: &'static str,
    /// Whether a combination is one of which the limit speaks. Its case then names the limit.
    pub applies: fn(&Combination) -> bool,
    excuses: Excuse,
}

enum Excuse {
    /// A difference in a row that the client has written.
    Row(fn(&Evidence<'_>, &Difference) -> bool),
    /// A stop, by the error of the statement that has failed.
    Stop(fn(&str) -> bool),
}

pub const LIMITS: &[Limit] = &[
    // "Copies data by a backfill, and then drops the source: a write in between is lost [if] it came from
    // a foreign key's cascade, which fires no trigger, and no check could see it".
    Limit {
        name: "unchecked-cascade",
        applies: |it| it.client.manner == Manner::Cascades && it.shape.kind == Kind::Move,
        excuses: Excuse::Row(|evidence, row| evidence.plan_gives("backfill-unchecked") && evidence.lists("fills", row)),
    },
    // "Such a fence lets an INSERT pass that leaves the source at its default. That row may not get the backfill's values."
    Limit {
        name: "default-passes-long-fence",
        applies: |it| it.client.name == "inserts-defaults" && it.shape.kind == Kind::Move,
        excuses: Excuse::Row(|evidence, row| {
            evidence.plans.contains("at its default passes") && row.is_in(&written_by_backfill(evidence.case))
        }),
    },
    // "Changes rows in chunks, and the primary key is a single number: the row may be skipped, or changed twice."
    // Where a source goes, its watch holds the keys. Under `migrate` it repairs them, if the tool comes that far.
    Limit {
        name: "key-changed-in-chunks",
        applies: |it| {
            it.client.manner == Manner::ChangesKeys
                && it.has_numeric_key()
                && (matches!(it.shape.kind, Kind::InPlace | Kind::Fill)
                    || it.shape.kind == Kind::Move && it.is_migrate())
        },
        excuses: Excuse::Row(|evidence, row| {
            let is_lost = row.column.is_none() && !row.is_surplus() && !evidence.lists("triggers write", row);
            evidence.was_chunked && evidence.has_source && !is_lost
        }),
    },
    // A replay runs the table's own UPDATE triggers once more on a row that a client has written after its chunk.
    Limit {
        name: "replay-fires-triggers",
        applies: |it| !it.all(|it| it.triggers_write).is_empty() && matches!(it.shape.kind, Kind::Move | Kind::Fill),
        excuses: Excuse::Row(|evidence, row| {
            let has_replay = evidence.plan_gives("backfill-replayed")
                || evidence.plans.contains(LATE_REPLAY)
                || evidence.was_stopped && evidence.plan_gives("replays_only_after_stop");
            has_replay && evidence.lists("triggers write", row) && row.is_surplus()
        }),
    },
    // A backfill skips a row whose new columns a client has written, so the table's UPDATE triggers run once less on it.
    Limit {
        name: "backfill-skips-row",
        applies: |it| it.client.manner == Manner::WritesBothAlike && !it.all(|it| it.triggers_write).is_empty(),
        excuses: Excuse::Row(|evidence, row| evidence.lists("triggers write", row) && !row.is_surplus()),
    },
    // "Fills a column, and keeps its source: a write to the source is not copied." Here the table's trigger makes that write.
    Limit {
        name: "source-stays",
        applies: |it| it.shape.kind == Kind::Fill && it.traits.iter().any(|it| it.assigns_source),
        excuses: Excuse::Row(|evidence, row| row.column.is_some() && evidence.lists("fills", row)),
    },
    // A large backfill of a new column under an old name is not fenced. What a client computes from that column meanwhile is wrong.
    Limit {
        name: "old-name-not-fenced",
        applies: |it| it.shape.name == "name-taken-over" && it.policy.seems_large,
        excuses: Excuse::Row(|evidence, row| {
            evidence.plans.contains("What they compute from it until then is wrong")
                && row.is_in(&written_by_backfill(evidence.case))
        }),
    },
    // "Some checks can only run after earlier statements. If one fails, the run stops there." Under `migrate` that is all of them.
    Limit {
        name: "migrate-refuses-late",
        applies: Combination::is_migrate,
        excuses: Excuse::Stop(crate::referee::judge::is_refusal),
    },
];

/// What is known of a run that has left other rows than the plain client.
pub struct Evidence<'a> {
    pub case: &'a Case,
    /// The plans in the journal.
    pub plans: &'a str,
    pub was_chunked: bool,
    /// No statement that has run drops a source.
    pub has_source: bool,
    /// The case's fault has ended the first command.
    pub was_stopped: bool,
    /// The keys of the rows of `t` that the client's writes change.
    pub written: BTreeSet<String>,
}

impl Evidence<'_> {
    /// The limit that excuses a difference.
    pub fn excuse(&self, row: &Difference) -> Option<&'static str> {
        // The tables that a migration or a trigger fills have the key of `t` first.
        let is_written = row.key_prefixes().any(|key| self.written.contains(key));
        let excuses =
            |limit: &&Limit| matches!(limit.excuses, Excuse::Row(excuses) if is_written && excuses(self, row));
        named_by(self.case).find(excuses).map(|limit| limit.name)
    }

    fn plan_gives(&self, code: &str) -> bool {
        self.plans.contains(&format!("\"{code}\""))
    }

    fn lists(&self, setting: &str, row: &Difference) -> bool {
        row.is_in(&self.case.words(setting))
    }
}

/// The columns and tables that differ in a row which the backfill has missed.
pub fn written_by_backfill(case: &Case) -> Vec<&str> {
    ["fills", "stamps", "triggers write"].into_iter().flat_map(|setting| case.words(setting)).collect()
}

/// The limit that excuses a stop with this error.
pub fn excuse_for_stop(case: &Case, error: &str) -> Option<&'static str> {
    named_by(case)
        .find(|limit| matches!(limit.excuses, Excuse::Stop(excuses) if excuses(error)))
        .map(|limit| limit.name)
}

fn named_by(case: &Case) -> impl Iterator<Item = &'static Limit> {
    LIMITS.iter().filter(|limit| case.all("limit").any(|name| name == limit.name))
}
