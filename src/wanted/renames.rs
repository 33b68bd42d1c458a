//! Renames that the files declare. Each is carried out, has happened already, or is refused.

use std::collections::BTreeMap;

use super::{Declared, Schema};
use crate::failure::Failure;
use crate::sql::{quote_name, tokens};
use crate::verify::{Object, ObjectKind};

/// The comment that declares a rename, before the old name.
pub(super) const RENAMED_MARK: &str = "@renamed from=";
pub(super) const MISPLACED_MARK_MESSAGE: &str =
    "`@renamed` belongs at the end of a table's first line, or of a column's own line.";

/// An old and a new name.
type Rename = (String, String);

/// Reads the comments in a statement. One belongs to the table or the column that its line begins with.
pub(super) fn read(declared: &mut Declared, text: &str) -> Result<(), String> {
    let dialect = declared.dialect;
    let first = |text: &str| {
        let all = tokens(text, dialect);
        let first = all.iter().find(|token| !token.is_punct(b','))?;
        Some((first.is_word(text, "CREATE"), first.unquoted(text, dialect).into_owned()))
    };
    for (line, old) in text.lines().filter_map(|line| line.split_once(RENAMED_MARK)) {
        match first(line).zip(first(old)) {
            Some(((true, _), (_, old))) => declared.renamed_from = Some(old),
            Some(((false, new), (_, old))) => declared.renamed_columns.push((old, new)),
            None => return Err(MISPLACED_MARK_MESSAGE.to_owned()),
        }
    }
    refuse_exchange(&declared.renamed_columns)
}

/// After names were exchanged, nothing shows whether that has happened.
pub(super) fn refuse_exchange(renames: &[Rename]) -> Result<(), String> {
    let next = BTreeMap::from_iter(renames.iter().filter(|(old, new)| old != new).cloned());
    for (old, new) in &next {
        if std::iter::successors(Some(new), |name| next.get(*name)).take(next.len()).any(|name| name == old) {
            return Err(format!("`{old}` and `{new}` exchange their names. Do that with `schema apply -e`."));
        }
    }
    Ok(())
}

pub(super) fn declared_table_renames(wanted: &Schema) -> Vec<Rename> {
    wanted.values().filter_map(|it| Some((it.renamed_from.clone()?, it.object.name.clone()))).collect()
}

pub(super) fn pending_table_renames(present: &Schema, wanted: &Schema) -> Result<Vec<Rename>, Failure> {
    let has = |schema: &Schema, name: &str| schema.contains_key(&Object::new(ObjectKind::Table, "", name));
    pending_in_order(declared_table_renames(wanted), |name| has(present, name), |name| has(wanted, name))
}

/// Both tables are as a server has printed them.
pub(super) fn pending_column_renames(present: &Declared, wanted: &Declared) -> Result<Vec<Rename>, Failure> {
    let has = |table: &Declared, name: &str| {
        table.sql.to_lowercase().contains(&format!("\n  {} ", quote_name(&name.to_lowercase())))
    };
    if let Some((_, new)) = wanted.renamed_columns.iter().find(|(_, new)| !has(wanted, new)) {
        return Err(Failure::usage(format!(
            "`{}` has no column `{new}`. {MISPLACED_MARK_MESSAGE}",
            wanted.object.name
        )));
    }
    pending_in_order(wanted.renamed_columns.clone(), |name| has(present, name), |name| has(wanted, name))
}

/// The renames that have not happened yet, each after the one that frees its new name.
fn pending_in_order(
    mut left: Vec<Rename>,
    exists: impl Fn(&str) -> bool,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<Rename>, Failure> {
    let refused = |text: String| Err(Failure::refused(format!("{text} Nothing was changed.")));
    let mut due: Vec<Rename> = Vec::new();
    left.retain(|(old, _)| exists(old));
    while let Some(at) = left.iter().position(|(_, new)| !exists(new) || due.iter().any(|(freed, _)| freed == new)) {
        if due.iter().any(|(old, _)| *old == left[at].0) {
            return refused(format!("`{}` is declared as renamed twice.", left[at].0));
        }
        due.push(left.remove(at));
    }
    match left.iter().find(|(old, _)| !is_wanted(old)) {
        Some((old, new)) => {
            refused(format!("`{old}` cannot be renamed to `{new}`: both exist. Drop one of them first."))
        }
        None => Ok(due),
    }
}
