//! Warnings about the account and the servers, which every plan on a cluster repeats.
//!
//! A plan gives each one line. `plan -v` and `status -v` print the whole text.

use super::Level;
use super::accounts::is_read_only;
use super::facts::{NodeObservation, seen_nodes};

pub(crate) const CHECK_DISK_ADVICE: &str = "Check it yourself, or let the servers report it. That takes INSTALL SONAME 'disks', and \
    GRANT FILE to this account, which also lets it read and write files on the nodes.";
pub(crate) const CHANGE_ACCOUNT_ADVICE: &str =
    "Name it in schema.toml (change_defaults_file). `schema init --create-accounts` makes it.";
pub(crate) const REHEARSE_BY_DRY_RUN: &str =
    "The rules alone say what the server will do. `schema apply --dry-run` asks it, with the account that changes.";

/// What a run that has changed each node by itself means for all other copies of the data.
pub(crate) const ONLY_BY_SST: &str = "A node that is away during this run, or is restored from an older backup, can \
    join only by a full state transfer (SST).";

/// The command that puts a node of `--gone-node` back into the load balancers.
pub(crate) fn admit_command(node: &str) -> String {
    format!("schema balancer check --admit {}", crate::text::shell_word(node))
}

/// The notes for `status`. `scratch` is a name that a scratch database could have.
pub(crate) fn setup_notes(nodes: &[NodeObservation], has_change_account: bool, scratch: String) -> Vec<String> {
    let Some((_, facts)) = seen_nodes(nodes).next() else { return Vec::new() };
    let account = &facts.account;
    let mut notes = Vec::new();
    if is_read_only(facts) && !has_change_account {
        notes.push(format!("{account} is read-only. A change needs another account. {CHANGE_ACCOUNT_ADVICE}"));
    }
    if facts.privileges.is_ok() && !facts.may_on("CREATE", &Level::Database(scratch)) {
        notes.push(format!("{account} may not rehearse plans in a scratch database. {REHEARSE_BY_DRY_RUN}"));
    }
    if seen_nodes(nodes).any(|(_, facts)| facts.disk_free.is_err()) {
        notes.push(format!("Plans cannot see how much disk is free. {CHECK_DISK_ADVICE}"));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::facts::{Unseen, healthy};

    #[test]
    fn only_what_is_missing_is_noted() {
        let mut nodes = [healthy("n1")];
        nodes[0].facts.as_mut().unwrap().privileges = Ok(["CREATE".to_owned()].into());
        assert!(setup_notes(&nodes, false, "scratch".into()).is_empty());
        let facts = nodes[0].facts.as_mut().unwrap();
        facts.privileges = Ok(["SELECT".to_owned()].into());
        facts.grants.clear();
        facts.disk_free = Err(Unseen { why: "no plugin".into(), grant: None });
        let notes = setup_notes(&nodes, false, "scratch".into());
        assert!(notes[0].contains("read-only") && notes[1].contains("rehearse") && notes[2].contains("disk"));
        assert_eq!(setup_notes(&nodes, true, "scratch".into()), notes[1..]);
    }
}
