//! A new index that another one makes needless, or that makes another one needless.

use crate::ddl::ast::KeyType;
use crate::ddl::model::{Key, KeyPart, Table};
use crate::lint::file::statement::Unit;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};

pub(crate) const ID: &str = "redundant-index";

pub(super) const RULE: Rule = Rule::new(ID, Group::Migration, Severity::Info)
    .needs_context()
    .page(include_str!("../../../docs/rules/redundant-index.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (at, unit) in file.units.iter().enumerate() {
        let (Some(before), Some(after)) = (unit.before.as_deref(), unit.after.as_deref()) else { continue };
        let is_new = |key: &&Key| !key.generated_for_fk && before.keys.iter().all(|old| old.id != key.id);
        for new in after.keys.iter().filter(is_new) {
            let others = || after.keys.iter().filter(|other| other.id != new.id && !other.generated_for_fk);
            let covering = others().find(|other| covers(other, new)).map(|other| (new, other));
            let Some((needless, by)) = covering.or_else(|| others().find(|it| covers(new, it)).map(|it| (it, new)))
            else {
                continue;
            };
            if drops_one_of(&file.units[at + 1..], unit, after, [needless, by]) {
                continue;
            }
            let how = if needless.parts == by.parts { "has the same columns" } else { "begins with its columns" };
            let message = format!(
                "The index `{}` of {} is redundant: `{}` {how}. It costs space, and time in each write.",
                needless.name,
                unit.quoted_table(),
                by.name
            );
            let help = if needless.id == new.id { "Leave it out." } else { "Drop it once the new index is there." };
            sink.report(unit.head(), message).help(help);
        }
    }
}

/// Whether `wide` finds all that `narrow` finds, and enforces all that it enforces.
fn covers(wide: &Key, narrow: &Key) -> bool {
    let is_within = |(wide, narrow): (&KeyPart, &KeyPart)| {
        (wide.column, wide.descending) == (narrow.column, narrow.descending)
            && wide.prefix.is_none_or(|wide| narrow.prefix.is_some_and(|narrow| narrow <= wide))
    };
    let is_plain = |key: &Key| key.is_ordered() && key.without_overlaps.is_none();
    if narrow.kind == KeyType::Fulltext {
        return (wide.kind, &wide.parts) == (narrow.kind, &narrow.parts);
    }
    is_plain(wide)
        && is_plain(narrow)
        && match narrow.kind {
            KeyType::Index => {
                narrow.parts.len() <= wide.parts.len() && wide.parts.iter().zip(&narrow.parts).all(is_within)
            }
            KeyType::Unique => wide.kind != KeyType::Index && wide.parts == narrow.parts,
            _ => false,
        }
}

/// Whether one of the `later` statements takes one of the keys from the `table` that `unit` has left.
fn drops_one_of(later: &[Unit<'_>], unit: &Unit<'_>, table: &Table, keys: [&Key; 2]) -> bool {
    let mut then = later.iter().filter(|it| it.direction == unit.direction).filter_map(|it| it.after.as_deref());
    then.any(|then| then.name == table.name && keys.iter().any(|key| then.keys.iter().all(|it| it.id != key.id)))
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds, lint_ok_with_schema};

    const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, c CHAR(9), KEY a_b (a, b), KEY by_c (c(4)))";

    #[test]
    fn both_indexes_are_named() {
        for (sql, needless, by) in [
            ("CREATE INDEX k ON t (a, b)", "k", "a_b"),
            ("CREATE INDEX k ON t (a)", "k", "a_b"),
            ("CREATE INDEX k ON t (id)", "k", "PRIMARY"),
            ("CREATE INDEX k ON t (c, a)", "by_c", "k"),
        ] {
            let message = lint_finds(&format!("{TABLE}; {sql}"), super::ID).message;
            assert!(message.starts_with(&format!("The index `{needless}` of `t` is redundant: `{by}`")), "{message}");
        }
    }

    #[test]
    fn an_index_that_finds_other_rows_is_not_redundant() {
        let keys = |parts: [&str; 2]| {
            let sql = format!("CREATE TABLE u (a INT, b INT, {}, {})", parts[0], parts[1]);
            let catalog = crate::ddl::model::Catalog::from_dump(
                &sql,
                crate::ddl::model::Settings::of("10.11.19".parse().unwrap()),
            );
            let keys = catalog.tables().next().unwrap().keys.clone();
            super::covers(&keys[0], &keys[1]) || super::covers(&keys[1], &keys[0])
        };
        for parts in [["KEY (a, b)", "KEY (b)"], ["KEY (a, b)", "UNIQUE (a)"], ["KEY (a, b)", "KEY (a, b DESC)"]] {
            assert!(!keys(parts), "{parts:?}");
        }
        lint_ok_with_schema(TABLE, "ALTER TABLE t DROP KEY a_b, ALGORITHM=NOCOPY");
    }
}
