//! The objects that a declarative schema says nothing about.

use super::Schema;
use crate::verify::{ObjectKind, matches};

/// The file in a folder that lists them.
pub(crate) const IGNORE_FILE: &str = ".schemaignore";

/// What the names of this program's own tables, columns and triggers begin with.
pub(super) const OWN_PREFIX: &str = "galera_schema_";

/// Patterns with `*` and `?`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ignored {
    pub(crate) objects: Vec<String>,
    /// The tables whose partitions rotate. How they are partitioned still counts.
    pub(crate) partitions: Vec<String>,
}

impl Ignored {
    /// Adds the lines of an ignore file: a pattern, or `partitions` and a pattern. `#` begins a comment.
    pub(crate) fn read(&mut self, text: &str) {
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match line.strip_prefix("partitions ") {
                Some(pattern) => self.partitions.push(pattern.trim().to_owned()),
                None => self.objects.push(line.to_owned()),
            }
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        name.starts_with(OWN_PREFIX) || self.objects.iter().any(|pattern| matches(pattern, name))
    }

    /// Takes the ignored objects out, and the triggers of ignored tables.
    pub(crate) fn remove_from(&self, schema: &mut Schema) {
        schema.retain(|object, it| {
            !self.has(&object.name) && it.fires.as_ref().is_none_or(|(table, _)| !self.has(table))
        });
    }

    /// Gives each wanted table whose partitions rotate the list that it has today. Both schemas are as a server has printed them.
    pub(crate) fn keep_partitions(&self, present: &Schema, wanted: &mut Schema) {
        let rotates = |name: &str| self.partitions.iter().any(|pattern| matches(pattern, name));
        let list = |sql: &str| sql.find("\n(PARTITION ").or_else(|| sql.find("\nPARTITIONS "));
        let scheme = |sql: &str| Some(sql.get(sql.find(" PARTITION BY ")?..list(sql)?)?.to_owned());
        // With AUTO the server adds history partitions by itself.
        let is_auto = |sql: &str| scheme(sql).is_some_and(|it| it.contains(" SYSTEM_TIME") && it.contains(" AUTO"));
        for (object, wanted) in wanted.iter_mut().filter(|(it, _)| it.kind == ObjectKind::Table) {
            if !rotates(&object.name) && !is_auto(&wanted.sql) {
                continue;
            }
            let Some(present) = present.get(object).map(|it| &it.sql).filter(|it| scheme(it) == scheme(&wanted.sql))
            else {
                continue;
            };
            if let Some((own, today)) = list(&wanted.sql).zip(list(present)) {
                wanted.sql.replace_range(own.., &present[today..]);
            }
        }
    }
}
