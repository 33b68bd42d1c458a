//! Names that stand for nothing, for something else, or for something already.

use std::collections::HashSet;

use super::{Scene, is_conditional};
use crate::ddl::Refusal;
use crate::ddl::ast::{Body, CreateSource, Kind, ObjectName, Operation, Statement};
use crate::ddl::model::{IF_EXISTS_HINT, Lookup, accounts};
use crate::sql::{Span, tokens};

/// What a name stands for, in a message.
fn kind(found: Lookup<'_>) -> Option<&'static str> {
    match found {
        // SHOW CREATE TABLE prints one as a table, in some modes without options.
        Lookup::Known(table) if table.columns.first().is_some_and(|column| column.name == "next_not_cached_value") => {
            Some("a sequence")
        }
        Lookup::Known(_) => Some("a table"),
        Lookup::View => Some("a view"),
        Lookup::Sequence => Some("a sequence"),
        Lookup::Absent | Lookup::Unknown => None,
    }
}

/// What is wrong with the names that a statement is about. The table model says itself where a table is missing.
pub(super) fn refusals(scene: &Scene<'_>) -> Vec<Refusal> {
    let mut found = Vec::new();
    let mut refuse = |name: &ObjectName, text: String| found.push(Refusal::does_not_fit(name.span(), text));
    let shown = |name: &ObjectName| name.qualified(scene.database);
    match &scene.statement.body {
        Body::AlterTable(alter) => {
            let lookup = scene.table(&alter.table);
            let moves = alter.operations().all(|operation| matches!(operation, Operation::RenameTable(_)));
            match lookup {
                Lookup::View => refuse(&alter.table, format!("{} is a view, and no table.", shown(&alter.table))),
                Lookup::Sequence if !moves && alter.operations().any(changes_columns_or_keys) => {
                    refuse(
                        &alter.table,
                        format!("{} is a sequence, which has the columns that it has.", shown(&alter.table)),
                    );
                }
                _ => {}
            }
        }
        Body::CreateIndex(create) => refuse_non_table(scene, &create.table, &mut refuse),
        // A sequence has no keys, and IF EXISTS skips that.
        Body::DropIndex(drop) if drop.if_exists && kind(scene.table(&drop.table)) == Some("a sequence") => {}
        Body::DropIndex(drop) => refuse_non_table(scene, &drop.table, &mut refuse),
        Body::TruncateTable { table, .. } => refuse_non_table(scene, table, &mut refuse),
        Body::CreateTable(create) if !create.temporary => {
            // The table model says so of tables.
            let other = kind(scene.table(&create.table)).filter(|other| *other != "a table");
            if let Some(other) = other.filter(|_| !create.or_replace && !create.if_not_exists) {
                refuse(&create.table, format!("There is {other} {} already.", shown(&create.table)));
            }
            if let Some(CreateSource::Like(source)) = &create.source {
                match scene.table(source) {
                    Lookup::Absent => refuse(source, format!("The table {} does not exist.", shown(source))),
                    Lookup::View => refuse(source, format!("{} is a view, and no table.", shown(source))),
                    _ => {}
                }
            }
        }
        Body::RenameTable { renames, .. } => {
            // Each pair sees what the ones before it did, so only the first is sure.
            if let Some(rename) = renames.first().filter(|rename| shown(&rename.from) == shown(&rename.to)) {
                refuse(&rename.to, format!("{} has that name already.", shown(&rename.from)));
            }
        }
        Body::Drop(drop) if !drop.temporary => {
            let mut seen = HashSet::new();
            for name in &drop.names {
                if !seen.insert(shown(name)) {
                    refuse(name, format!("{} is named twice.", shown(name)));
                } else if !drop.if_exists {
                    check_drop_target(scene, name, &mut refuse);
                }
            }
        }
        Body::View(view) => {
            let old = scene.table(&view.view);
            match (scene.statement.kind, kind(old)) {
                (Kind::AlterView, _) if old == Lookup::Absent => {
                    refuse(&view.view, format!("The view {} does not exist.", shown(&view.view)));
                }
                (_, Some(other)) if other != "a view" => {
                    refuse(&view.view, format!("{} is {other}, and no view.", shown(&view.view)));
                }
                (Kind::CreateView, Some(_)) if !view.or_replace && !view.if_not_exists => {
                    let text =
                        format!("There is a view {} already. CREATE OR REPLACE VIEW changes it.", shown(&view.view));
                    refuse(&view.view, text);
                }
                _ => {}
            }
        }
        Body::Sequence(sequence) => {
            let name = &sequence.sequence;
            let old = scene.table(name);
            if scene.statement.kind == Kind::AlterSequence {
                match kind(old) {
                    Some("a sequence") => {}
                    Some(other) => refuse(name, format!("{} is {other}, and no sequence.", shown(name))),
                    None if old == Lookup::Absent && !sequence.if_clause => {
                        refuse(name, format!("The sequence {} does not exist. {IF_EXISTS_HINT}", shown(name)));
                    }
                    None => {}
                }
            } else if let Some(other) = kind(old)
                && !sequence.or_replace
                && !sequence.if_clause
                && !sequence.temporary
            {
                refuse(name, format!("There is {other} {} already.", shown(name)));
            }
        }
        Body::Head => {
            if let (Kind::Grant, Some(name)) = (scene.statement.kind, scene.statement.objects.first())
                && scene.table(name) == Lookup::Absent
            {
                refuse(name, format!("The table {} does not exist.", shown(name)));
            }
            check_stored_program(scene, &mut refuse);
            check_account(scene, &mut found);
        }
        Body::Database(def)
            if scene.statement.kind == Kind::CreateDatabase && !def.or_replace && !def.if_not_exists =>
        {
            if let Some(name) = def.name.as_ref().filter(|name| scene.catalog.is_known_to_exist(&name.value)) {
                let text = format!("There is a database {} already. IF NOT EXISTS skips that.", name.value);
                found.push(Refusal::does_not_fit(name.span, text));
            }
        }
        _ => {}
    }
    found
}

/// Whether a clause is about columns or keys, and sure to do something.
fn changes_columns_or_keys(operation: &Operation) -> bool {
    let passes = is_conditional(operation) && !matches!(operation, Operation::AddKey(_));
    !passes
        && matches!(
            operation,
            Operation::AddColumn { .. }
                | Operation::DropColumn { .. }
                | Operation::AddKey(_)
                | Operation::RenameColumn { .. }
        )
}

fn refuse_non_table(scene: &Scene<'_>, name: &ObjectName, refuse: &mut impl FnMut(&ObjectName, String)) {
    if let Some(other) = kind(scene.table(name)).filter(|other| *other != "a table") {
        refuse(name, format!("{} is {other}, and no table.", name.qualified(scene.database)));
    }
}

/// A name that DROP is given, of the kind that it asks for.
fn check_drop_target(scene: &Scene<'_>, name: &ObjectName, refuse: &mut impl FnMut(&ObjectName, String)) {
    let wanted = match scene.statement.kind {
        Kind::DropView => "a view",
        Kind::DropSequence => "a sequence",
        Kind::DropTable => "a table",
        _ => return,
    };
    let shown = name.qualified(scene.database);
    match (scene.table(name), wanted) {
        (Lookup::Absent, "a view") => refuse(name, format!("The view {shown} does not exist. {IF_EXISTS_HINT}")),
        (Lookup::Absent, "a sequence") => {
            refuse(name, format!("The sequence {shown} does not exist. {IF_EXISTS_HINT}"))
        }
        (other, wanted) => {
            // DROP TABLE takes sequences, too.
            let taken = |other: &&str| *other == wanted || (*other, wanted) == ("a sequence", "a table");
            if let Some(other) = kind(other).filter(|other| !taken(other)) {
                refuse(name, format!("{shown} is {other}, and not {wanted}."));
            }
        }
    }
}

/// Whether `IF [NOT] EXISTS` or OR REPLACE stands before a name.
fn has_existence_clause(scene: &Scene<'_>, name: Span) -> bool {
    let head = scene.text.get(..name.start as usize).unwrap_or_default();
    let words = tokens(head, scene.profile.settings.dialect);
    words.iter().any(|word| word.is_word(head, "EXISTS") || word.is_word(head, "REPLACE"))
}

/// Users and roles.
fn check_account(scene: &Scene<'_>, found: &mut Vec<Refusal>) {
    let kind = scene.statement.kind;
    let wanted = match kind {
        Kind::CreateUser | Kind::CreateRole => false,
        Kind::AlterUser | Kind::DropUser | Kind::DropRole => true,
        _ => return,
    };
    let named = accounts(kind, scene.text, scene.profile.settings.dialect);
    if named.first().is_none_or(|first| has_existence_clause(scene, first.span)) {
        return;
    }
    for account in named {
        // CURRENT_USER is whoever asks.
        if scene.catalog.has_account(&account.name) == Some(!wanted) && !account.name.starts_with("CURRENT_USER") {
            let shown = account.name.trim_end_matches('@');
            let text = if wanted {
                format!("There is no {shown}. {IF_EXISTS_HINT}")
            } else {
                format!("There is {shown} already. IF NOT EXISTS skips that.")
            };
            found.push(Refusal::does_not_fit(account.span, text));
        }
    }
}

/// Triggers, routines and events.
fn check_stored_program(scene: &Scene<'_>, refuse: &mut impl FnMut(&ObjectName, String)) {
    let Statement { kind, objects, .. } = scene.statement;
    let Some(name) = objects.first() else { return };
    let shown = name.qualified(scene.database);
    let there = |kind| scene.catalog.program(name.database_or(scene.database), kind, &name.name.value);
    let (dropped, word) = match kind {
        Kind::DropTrigger => (Some(Kind::CreateTrigger), "trigger"),
        Kind::DropProcedure | Kind::AlterProcedure => (Some(Kind::CreateProcedure), "procedure"),
        Kind::DropFunction | Kind::AlterFunction => (Some(Kind::CreateFunction), "function"),
        Kind::DropEvent | Kind::AlterEvent => (Some(Kind::CreateEvent), "event"),
        Kind::CreateTrigger => (None, "trigger"),
        Kind::CreateProcedure => (None, "procedure"),
        Kind::CreateFunction => (None, "function"),
        Kind::CreateEvent => (None, "event"),
        _ => return,
    };
    let spared = has_existence_clause(scene, name.span());
    match dropped {
        Some(made) if !spared && there(made) == Some(false) => {
            refuse(name, format!("The {word} {shown} does not exist. {IF_EXISTS_HINT}"));
        }
        None if !spared && there(*kind) == Some(true) => {
            refuse(name, format!("There is a {word} {shown} already. CREATE OR REPLACE changes it."));
        }
        _ => {}
    }
    if let (Kind::CreateTrigger, Some(table)) = (kind, objects.get(1)) {
        match scene.table(table) {
            Lookup::Absent => refuse(table, format!("The table {} does not exist.", table.qualified(scene.database))),
            Lookup::View | Lookup::Sequence => {
                refuse(table, format!("{} is no table, and has no triggers.", table.qualified(scene.database)));
            }
            Lookup::Known(_) | Lookup::Unknown => {}
        }
    }
}
