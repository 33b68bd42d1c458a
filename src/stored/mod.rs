//! The one door for what another release has stored. It refuses a newer format, and migrates an earlier one forward, so the rest
//! of the program reads today's format only.
//!
//! | what was stored | how it becomes current |
//! |---|---|
//! | the plan of a run, and a saved plan | `plan.rs`, whenever it is read |
//! | the entries of a `migrate` command | `migrate_entries.rs`, whenever they are read |
//! | `forbid` in `schema.toml` | [`forbidden_today`] |
//! | triggers, proofs and copies in the cluster | `engine/apply/earlier/`, once, when a run is taken over |
//!
//! A new field with a `#[serde(default)]` needs no migration, if its default says what earlier releases did. These defaults stand
//! for evidence that cannot be made afterwards:
//!
//! | up to format | what is missing |
//! |---|---|
//! | 4 | of a shadow table: the proof by ranges, and what the handover has seen of tables and triggers. Its temporary keys are named by digests |
//! | 8 | of a watch: the signs of writes that pass triggers. Its fence is not total, and its replay lists no columns |
//!
//! `fixtures/releases` has a recording of each earlier format.

pub(crate) mod migrate_entries;
mod plan;
mod saved_plan;
pub(crate) mod triggers;

use serde_json::{Value, json};

pub(crate) use plan::{migrate_run, optional_plan};
pub(crate) use saved_plan::{Difference, SavedPlan};

use crate::plan::FORMAT;

/// The member of a run's plan that names the release which has stored the run.
const STORED_BY: &str = "stored_by";
const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Why something that was stored cannot be read. Each text ends a sentence.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unreadable {
    #[error("{0} has stored it, and this is schema {RELEASE} (format {FORMAT}). Use that release, or a later one")]
    Newer(String),
    #[error("{0}")]
    Broken(#[from] serde_json::Error),
}

/// The plan of a run as this release stores it.
pub(crate) fn stamped(plan: &Value) -> Value {
    let mut plan = plan.clone();
    if let Some(members) = plan.as_object_mut() {
        members.insert(STORED_BY.to_owned(), json!({ "format": FORMAT, "release": RELEASE }));
    }
    plan
}

/// The format of a stored plan. Up to format 9 only the seal of a schema change has it, and formats 1 and 2 count as 0.
pub(crate) fn format_of(plan: &Value) -> u64 {
    [&plan[STORED_BY], &plan["basis"]].iter().filter_map(|it| it["format"].as_u64()).max().unwrap_or(0)
}

fn refuse_newer(plan: &Value) -> Result<(), Unreadable> {
    let format = format_of(plan);
    if format <= FORMAT.into() {
        return Ok(());
    }
    let release = plan[STORED_BY]["release"].as_str().filter(|release| *release != RELEASE);
    let release = release.map_or_else(|| "a newer release".to_owned(), |release| format!("schema {release}"));
    Err(Unreadable::Newer(format!("{release} (format {format})")))
}

/// The words of a `forbid` list that forbid no less today. `pt-osc` has always forbidden every copy of a table.
pub(crate) fn forbidden_today<'w>(words: impl IntoIterator<Item = &'w str>) -> Vec<&'w str> {
    let mut today = Vec::new();
    for word in words.into_iter().filter(|word| *word != "new-column") {
        let word = if word == "pt-osc" { "shadow-table" } else { word };
        if !today.contains(&word) {
            today.push(word);
        }
    }
    today
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_format_is_refused_with_its_release() {
        assert!(refuse_newer(&stamped(&json!({}))).is_ok());
        for (plan, named) in [
            (json!({ "stored_by": { "format": 99, "release": "7.1.0" } }), "schema 7.1.0 (format 99)"),
            (stamped(&json!({ "basis": { "format": 99 } })), "a newer release (format 99)"),
        ] {
            let said = refuse_newer(&plan).unwrap_err().to_string();
            assert!(said.starts_with(named), "{said}");
        }
    }

    #[test]
    fn retired_methods_in_forbid_forbid_no_less() {
        assert_eq!(forbidden_today(["rsu", "pt-osc"]), ["rsu", "shadow-table"]);
        assert_eq!(forbidden_today(["new-column", "shadow-table", "pt-osc"]), ["shadow-table"]);
    }
}
