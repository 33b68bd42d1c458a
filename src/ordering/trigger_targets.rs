//! What a trigger locks: by itself, or through routines and views.
//!
//! This reads tokens and no grammar, so no syntax can hide a table, and thousands of triggers take milliseconds. In
//! doubt a name counts as a table: one too many costs clients a retry, and one too few can hang the cluster.

use std::collections::{BTreeMap, BTreeSet};

use super::server::Server;
use crate::sql::{TableName, Token, tokens};
use crate::usage::{Program, lower};
use crate::verify::ObjectKind;

/// The words that can stand directly before the table of an INSERT or a REPLACE.
const WORDS_BEFORE_INSERT_TABLE: &[&str] =
    &["INSERT", "REPLACE", "INTO", "IGNORE", "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED"];
/// The other words that can stand directly before a table or a sequence.
const WORDS_BEFORE_TABLE: &[&str] = &["UPDATE", "FROM", "JOIN", "STRAIGHT_JOIN", "USING", "FOR", "OJ"];
/// A statement with one of these words may lock each of its tables for writing. That includes SELECT .. FOR UPDATE.
const WRITE_LOCKING_WORDS: &[&str] = &["UPDATE", "DELETE", "NEXT", "NEXTVAL", "SETVAL"];

/// Pairs of a table, and something that the server locks for its triggers.
#[derive(Clone, Debug, Default)]
pub(super) struct TriggerTargets {
    /// The tables that are locked for writing.
    pub(super) written: BTreeSet<(TableName, TableName)>,
    /// All tables, views and routines, in lower case.
    pub(super) used: BTreeSet<(TableName, TableName)>,
}

/// What a name in a program's text may stand for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mention {
    /// A table or view that is locked for writing.
    Written,
    /// A table or view that is read, or a routine that is called.
    Used,
    Other,
}

impl TriggerTargets {
    pub(super) fn extend(&mut self, more: Self) {
        self.written.extend(more.written);
        self.used.extend(more.used);
    }
}

/// What these `triggers` lock. They may use the `programs`.
pub(super) fn trigger_targets(triggers: &[Program], programs: &[Program], server: &Server) -> TriggerTargets {
    let mut callable: BTreeMap<TableName, Vec<&Program>> = BTreeMap::new();
    for program in programs.iter().filter(|it| !matches!(it.object.kind, ObjectKind::Trigger | ObjectKind::Event)) {
        callable.entry(program.name()).or_default().push(program);
    }
    let mut targets = TriggerTargets::default();
    for trigger in triggers {
        let Some((table, _)) = &trigger.on else { continue };
        let table = server.fold(table.clone());
        let mut seen = BTreeSet::new();
        let mut waiting = mentions(trigger, false);
        while let Some((name, mention)) = waiting.pop() {
            let name = server.fold(name);
            if !seen.insert((name.clone(), mention)) {
                continue;
            }
            let is_written = mention == Mention::Written;
            let mut is_view = false;
            for next in callable.get(&lower(&name)).into_iter().flatten() {
                let is_this_view = next.object.kind == ObjectKind::View
                    && server.fold(TableName::new(&next.object.database, &next.object.name)) == name;
                is_view |= is_this_view;
                waiting.extend(mentions(next, is_this_view && is_written));
            }
            if mention != Mention::Other {
                targets.used.insert((table.clone(), lower(&name)));
            }
            if is_written && !is_view {
                targets.written.insert((table.clone(), name));
            }
        }
    }
    targets
}

/// Each name in a program's text.
fn mentions(program: &Program, is_written_view: bool) -> Vec<(TableName, Mention)> {
    let (text, home) = (program.text.as_str(), program.object.database.as_str());
    let unquoted = |token: &Token| token.unquoted(text, program.dialect).into_owned();
    let mut found = Vec::new();
    for statement in tokens(text, program.dialect).split(|token| token.is_punct(b';')) {
        // ON DUPLICATE KEY UPDATE locks no further table.
        let up_to_upsert =
            statement.windows(2).position(|two| two[0].is_word(text, "KEY") && two[1].is_word(text, "UPDATE"));
        let verbs = &statement[..up_to_upsert.unwrap_or(statement.len())];
        let locks_all = is_written_view || verbs.iter().any(|token| token.is_any(text, WRITE_LOCKING_WORDS));
        let from = statement.iter().position(|token| token.is_word(text, "FROM")).unwrap_or(statement.len());
        for at in 0..statement.len() {
            let (name, rest) = match &statement[at..] {
                [first, dot, second, rest @ ..] if first.is_name() && dot.is_punct(b'.') && second.is_name() => {
                    // The first part may also be a package, or the sequence of `name.NEXTVAL`.
                    let mention = if second.is_word(text, "NEXTVAL") { Mention::Written } else { Mention::Other };
                    found.push((TableName::new(home, unquoted(first)), mention));
                    (TableName::new(unquoted(first), unquoted(second)), rest)
                }
                [only, rest @ ..] if only.is_name() => (TableName::new(home, unquoted(only)), rest),
                _ => continue,
            };
            let is_before = |test: &dyn Fn(&Token) -> bool| statement[..at].last().is_some_and(test);
            let is_next = |punct: u8| rest.first().is_some_and(|next| next.is_punct(punct));
            let follows_keyword = is_before(&|it| it.is_any(text, WORDS_BEFORE_TABLE));
            let is_in_list = is_before(&|it| it.is_punct(b',') || it.is_punct(b'('));
            let may_be_table = (follows_keyword || is_in_list) && !is_next(b'=');
            let mention = if is_before(&|it| it.is_any(text, WORDS_BEFORE_INSERT_TABLE)) || locks_all && may_be_table {
                Mention::Written
            } else if may_be_table && at > from || is_next(b'(') || is_before(&|it| it.is_word(text, "CALL")) {
                Mention::Used
            } else {
                Mention::Other
            };
            // The server takes no lock for its own tables of metadata.
            if !name.database.eq_ignore_ascii_case("information_schema") {
                found.push((name, mention));
            }
        }
    }
    found
}
