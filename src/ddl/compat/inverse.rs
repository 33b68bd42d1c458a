//! The clauses of ALTER TABLE that lead from one form of a table to another: for the rollback, and for the repair of a node.

use std::collections::VecDeque;

use super::render::{self, definition, own_checks, qualified};
use crate::ddl::ast::KeyType;
use crate::ddl::model::{Check, Column, ColumnId, ForeignKey, Key, KeyId, Table, Versioning, Visibility};
use crate::ddl::{Instead, Loss, Lost};
use crate::sql::{quote_name as quote, quote_text};

/// Whether a table is versioned by columns of its own, not by hidden ones.
pub(super) fn has_own_period(table: &Table) -> bool {
    let of = |versioning: &Versioning| table.column_by_id(versioning.start).map(|column| column.visibility);
    table.versioning.as_ref().and_then(of).is_some_and(|visibility| visibility != Visibility::System)
}

/// Options that can be set and taken back by a word or a number.
pub(super) const SIMPLE_OPTIONS: &[&str] = &[
    "avg_row_length",
    "checksum",
    "delay_key_write",
    "encrypted",
    "encryption_key_id",
    "max_rows",
    "min_rows",
    "pack_keys",
    "page_compressed",
    "page_compression_level",
    "stats_auto_recalc",
    "stats_persistent",
    "stats_sample_pages",
    "transactional",
];

/// Those of them that take no DEFAULT: 0 removes them.
pub(super) const OPTIONS_RESET_BY_ZERO: &[&str] =
    &["avg_row_length", "checksum", "delay_key_write", "max_rows", "min_rows"];

/// Clauses that lead from one form of a table to the one before.
pub(super) struct Inverse<'a> {
    before: &'a Table,
    after: &'a Table,
    /// Keys of `before` that are dropped and added even where they are equal, to change their place.
    moved: &'a [Key],
    pub(super) clauses: Vec<String>,
    /// What they do not bring back.
    pub(super) lost: Vec<String>,
    /// What was written since and goes with them.
    pub(super) destroys: Vec<Loss>,
}

impl<'a> Inverse<'a> {
    /// From `after` to `before`, without partitions. A column is the same one in both where it has the same id.
    pub(super) fn of(before: &'a Table, after: &'a Table, moved: &'a [Key]) -> Self {
        let mut inverse = Self { before, after, moved, clauses: Vec::new(), lost: Vec::new(), destroys: Vec::new() };
        inverse.collect_clauses();
        inverse
    }

    fn collect_clauses(&mut self) {
        if self.after.versioning.is_some() && self.before.versioning.is_none() {
            self.clauses.push("DROP SYSTEM VERSIONING".to_owned());
            self.lost.push("the history that was collected meanwhile goes".to_owned());
            self.destroys.push(Loss::of(Lost::History, self.after.database.as_deref(), &self.after.name));
        }
        self.drop_constraints();
        let renamed = self.drop_keys();
        self.restore_columns();
        self.add_keys(&renamed);
        self.add_constraints();
        self.restore_options();
        let (before, after) = (self.before, self.after);
        if before.versioning.is_some() && after.versioning.is_none() {
            self.clauses.push("ADD SYSTEM VERSIONING".to_owned());
            self.lost.push("the history stays lost".to_owned());
        }
        if !self.clauses.is_empty() {
            for old in before.columns.iter() {
                let Some(clause) = old.restated_default() else { continue };
                let restated = definition(before, old);
                if !self.clauses.iter().any(|other| other.contains(&restated)) {
                    self.clauses.push(clause);
                }
            }
        }
        if before.name != after.name || before.database != after.database {
            self.clauses.push(format!("RENAME TO {}", qualified(before.database.as_deref(), &before.name)));
        }
    }

    fn drop_constraints(&mut self) {
        let (before, after) = (self.before, self.after);
        for key in foreign_keys_beyond(after, before) {
            self.clauses.push(format!("DROP FOREIGN KEY {}", quote(&key.name)));
        }
        for check in checks_beyond(after, before) {
            self.clauses.push(format!("DROP CONSTRAINT {}", quote(&check.name)));
        }
        for period in after.periods.iter().filter(|period| !before.periods.contains(period)) {
            self.clauses.push(format!("DROP PERIOD FOR {}", quote(&period.name)));
        }
    }

    fn add_constraints(&mut self) {
        let (before, after) = (self.before, self.after);
        for key in foreign_keys_beyond(before, after) {
            self.clauses.push(format!("ADD {}", render::foreign_key(before, key)));
        }
        for check in checks_beyond(before, after) {
            self.clauses.push(format!("ADD CONSTRAINT {} CHECK ({})", quote(&check.name), check.text));
        }
    }

    /// A key's own size in blocks stays when the table's goes, so all keys are made anew then.
    fn can_keep_key(&self, old: &Key, new: &Key) -> bool {
        self.before.options.key_block_size == self.after.options.key_block_size
            && !self.moved.contains(old)
            && old.kind == new.kind
            && old.parts == new.parts
            && old.using == new.using
            && old.key_block_size == new.key_block_size
            && old.parser == new.parser
            && old.comment == new.comment
            && old.options == new.options
            && old.without_overlaps == new.without_overlaps
    }

    /// The keys of before that only get their names again.
    fn drop_keys(&mut self) -> Vec<KeyId> {
        let (before, after) = (self.before, self.after);
        let mut renamed = Vec::new();
        for key in &after.keys {
            let clause = match before.key(&key.name) {
                Some(old) if self.can_keep_key(old, key) => {
                    let word = if old.ignored { "IGNORED" } else { "NOT IGNORED" };
                    (old.ignored != key.ignored).then(|| format!("ALTER KEY {} {word}", quote(&key.name)))
                }
                None => {
                    match before.keys.iter().find(|old| self.can_keep_key(old, key) && after.key(&old.name).is_none()) {
                        Some(old) => {
                            renamed.push(old.id);
                            Some(format!("RENAME KEY {} TO {}", quote(&key.name), quote(&old.name)))
                        }
                        None => Some(drop_key(key)),
                    }
                }
                Some(_) => Some(drop_key(key)),
            };
            self.clauses.extend(clause);
        }
        renamed
    }

    fn add_keys(&mut self, renamed: &[KeyId]) {
        let (before, after) = (self.before, self.after);
        for period in before.periods.iter().filter(|period| !after.periods.contains(period)) {
            let column = |id| before.column_by_id(id).map(|column| quote(&column.name)).unwrap_or_default();
            let (start, end) = (column(period.start), column(period.end));
            self.clauses.push(format!("ADD PERIOD FOR {} ({start}, {end})", quote(&period.name)));
        }
        for key in before.keys.iter().filter(|key| !renamed.contains(&key.id)) {
            if !after.key(&key.name).is_some_and(|new| self.can_keep_key(key, new)) {
                self.clauses.push(format!("ADD {}", render::key(before, key)));
            }
        }
    }

    fn restore_columns(&mut self) {
        let (before, after) = (self.before, self.after);
        let shown = |column: &&Column| column.visibility != Visibility::System;
        for column in after
            .columns
            .apart_from(&before.columns)
            .filter(shown)
            .filter(|column| before.column_by_id(column.id).is_none())
        {
            self.clauses.push(format!("DROP COLUMN {}", quote(&column.name)));
            if column.generated.is_none() && !column.row_start && !column.row_end {
                self.lost.push(format!("what was written to `{}` goes", column.name));
                let lost = Lost::Column { column: column.name.clone(), then: Instead::Nothing };
                self.destroys.push(Loss::of(lost, after.database.as_deref(), &after.name));
            }
        }
        // Those at the beginning that the statement has not touched stay where they are.
        let first = before.columns_apart_from(after).next().and_then(|column| before.column_index(column.id));
        let same = before.columns.shared_prefix_len(&after.columns).min(first.unwrap_or(usize::MAX));
        // The columns that have not got their place yet, in their present order.
        let kept =
            after.columns.starting_at(same).filter(shown).filter(|column| before.column_by_id(column.id).is_some());
        let mut waiting: VecDeque<ColumnId> = kept.map(|column| column.id).collect();
        let mut previous = (0..same).rev().filter_map(|at| before.columns.get(at)).find(shown);
        for old in before.columns.starting_at(same).filter(shown) {
            let place = match previous {
                None => " FIRST".to_owned(),
                Some(column) => format!(" AFTER {}", quote(&column.name)),
            };
            match after.column_by_id(old.id) {
                None => {
                    let place = if waiting.is_empty() { String::new() } else { place };
                    self.clauses.push(format!("ADD COLUMN {}{place}", definition(before, old)));
                    if old.generated.is_none() {
                        self.lost.push(format!("the values of `{}` stay lost", old.name));
                    }
                }
                Some(new) => {
                    let moved = waiting.front() != Some(&old.id);
                    self.clauses.extend(self.redefinition(old, new, if moved { &place } else { "" }));
                    if old.data_type != new.data_type {
                        self.lost.push(format!(
                            "values of `{}` that {} cannot hold make it fail, or were cut on the way here",
                            new.name, old.data_type
                        ));
                    }
                    if let Some(at) = waiting.iter().position(|id| *id == old.id) {
                        waiting.remove(at);
                    }
                }
            }
            previous = Some(old);
        }
    }

    /// The clause that gives a column its old name and definition; `None` where it has them.
    fn redefinition(&self, old: &Column, new: &Column, place: &str) -> Option<String> {
        let (before, after) = (self.before, self.after);
        let same_definition = || {
            let named = Column { name: old.name.clone(), ..new.clone() };
            *old == named && own_checks(before, old) == own_checks(after, new)
        };
        // The server does not find a column of a period that CHANGE gives another name.
        let in_period = |id| after.periods.iter().any(|period| period.start == id || period.end == id);
        if old.name != new.name && in_period(new.id) && place.is_empty() && same_definition() {
            return Some(format!("RENAME COLUMN {} TO {}", quote(&new.name), quote(&old.name)));
        }
        if old.name != new.name {
            return Some(format!("CHANGE COLUMN {} {}{place}", quote(&new.name), definition(before, old)));
        }
        (!place.is_empty() || !same_definition()).then(|| format!("MODIFY COLUMN {}{place}", definition(before, old)))
    }

    fn restore_options(&mut self) {
        let (a, b) = (&self.before.options, &self.after.options);
        let clauses = &mut self.clauses;
        if !a.engine.eq_ignore_ascii_case(&b.engine) {
            clauses.push(format!("ENGINE={}", a.engine));
        }
        if a.row_format != b.row_format {
            clauses.push(format!("ROW_FORMAT={}", a.row_format.as_deref().unwrap_or("DEFAULT")));
        }
        if a.key_block_size != b.key_block_size {
            clauses.push(format!("KEY_BLOCK_SIZE={}", a.key_block_size.unwrap_or(0)));
        }
        if a.auto_increment != b.auto_increment {
            clauses.push(format!("AUTO_INCREMENT={}", a.auto_increment.unwrap_or(1)));
        }
        if (&a.charset, &a.collation) != (&b.charset, &b.collation)
            && let (Some(charset), Some(collation)) = (&a.charset, &a.collation)
        {
            clauses.push(format!("DEFAULT CHARACTER SET {charset} COLLATE {collation}"));
        }
        if a.comment != b.comment {
            clauses.push(format!("COMMENT={}", quote_text(&a.comment)));
        }
        for name in SIMPLE_OPTIONS {
            let (old, new) = (a.others.get(*name), b.others.get(*name));
            if old != new {
                let none = if OPTIONS_RESET_BY_ZERO.contains(name) { "0" } else { "DEFAULT" };
                clauses.push(format!("{}={}", name.to_ascii_uppercase(), old.map_or(none, String::as_str)));
            }
        }
    }
}

/// The foreign keys of one form of a table that the other does not have. Names that the server chose follow the table's.
fn foreign_keys_beyond<'a>(table: &'a Table, other: &'a Table) -> impl Iterator<Item = &'a ForeignKey> {
    table.foreign_keys.iter().filter(move |key| {
        let number = key.name.strip_prefix(&format!("{}_ibfk_", table.name));
        let renamed = number.and_then(|number| other.foreign_key(&format!("{}_ibfk_{number}", other.name)));
        renamed.or(other.foreign_key(&key.name)).is_none()
    })
}

/// The checks of one form of a table that the other does not have, without those of columns.
fn checks_beyond<'a>(table: &'a Table, other: &'a Table) -> impl Iterator<Item = &'a Check> {
    let there = |check: &Check| other.checks.iter().any(|one| one.name == check.name && one.text == check.text);
    table.checks.iter().filter(move |check| check.column.is_none() && !there(check))
}

fn drop_key(key: &Key) -> String {
    if key.kind == KeyType::Primary { "DROP PRIMARY KEY".to_owned() } else { format!("DROP KEY {}", quote(&key.name)) }
}
