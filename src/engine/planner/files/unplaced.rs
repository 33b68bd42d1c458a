//! The refusal for pending files whose place in their folder is not certain.

use std::collections::{BTreeMap, BTreeSet};

use crate::failure::Failure;
use crate::migration::{CHANGESET_MARK, Doubt, Text};

/// For how many files the reason is given. The proposed lines cover all.
const MOST_EXPLAINED: usize = 6;

/// Fails if one of these texts has a doubt, with the lines of the configuration that settle all of them.
pub(super) fn refuse_unplaced<'a>(pending: impl Iterator<Item = &'a Text>) -> Result<(), Failure> {
    let doubted = |text: &'a Text| {
        let name = text.id.as_ref()?.name.split(CHANGESET_MARK).next()?;
        Some((name, text.doubt.as_ref()?))
    };
    let doubts: BTreeMap<&str, &Doubt> = pending.filter_map(doubted).collect();
    if doubts.is_empty() {
        return Ok(());
    }
    let reasons = doubts.iter().take(MOST_EXPLAINED).map(|(name, doubt)| format!("`{name}` {}. ", doubt.why));
    let mut failure = Failure::refused(format!(
        "It is not certain whether {} pending file(s) are to run. {}Nothing was changed.",
        doubts.len(),
        String::from_iter(reasons)
    ))
    .hint("Give each a version of its own, or check these lines and put them under `[migrations]` in schema.toml:");
    for (key, belongs) in [("include", true), ("exclude", false)] {
        let names =
            Vec::from_iter(doubts.iter().filter(|(_, it)| it.seems_to_belong == belongs).map(|(name, _)| *name));
        let patterns = BTreeSet::from_iter(names.iter().map(|name| pattern_for(name, &names)));
        if !patterns.is_empty() {
            failure = failure.hint(format!("{key} = {:?}", Vec::from_iter(patterns)));
        }
    }
    Err(failure)
}

/// One pattern stands for the files of one name in many folders.
fn pattern_for(name: &str, all: &[&str]) -> String {
    let own_name = name.rfind('/').map(|at| &name[at..]);
    match own_name.filter(|own| all.iter().any(|other| *other != name && other.ends_with(own))) {
        Some(own) => format!("*{}", globset::escape(own)),
        None => globset::escape(name),
    }
}
