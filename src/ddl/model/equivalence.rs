//! Whether two tables are the same to a server, whatever way led to them.

use std::collections::BTreeMap;

use super::{Catalog, Column, ColumnDefault, ColumnId, KeyId, Settings, Table};

impl Table {
    /// The table that SHOW CREATE TABLE prints. What it does not show is taken from `known`.
    pub fn shown(create: &str, database: &str, settings: &Settings, known: &Self) -> Option<Self> {
        let mut catalog = Catalog::new(settings.clone());
        let statement = crate::ddl::parse(create, settings.dialect);
        let after = catalog.apply(&statement, create, Some(database)).after?;
        let mut table = (*after).clone();
        table.hidden_doc_id = known.hidden_doc_id;
        table.old_format.clone_from(&known.old_format);
        table.supposed = known.supposed;
        // An empty copy restarts the counter.
        table.options.auto_increment = known.options.auto_increment;
        for column in table.columns.all_mut(|_| true) {
            let Some(known) = known.column(&column.name) else { continue };
            column.data_type.srid = known.data_type.srid;
            // Members and defaults are not always printed exactly.
            let members = &mut column.data_type.members;
            if members.len() == known.data_type.members.len() && members.iter().any(|member| member.contains('?')) {
                members.clone_from(&known.data_type.members);
            }
            if let (ColumnDefault::Literal(_), ColumnDefault::Literal(_)) = (&column.default, &known.default) {
                column.default = known.default.clone();
            }
        }
        for key in &mut table.keys {
            key.generated_for_fk = known.keys.iter().any(|other| other.name == key.name && other.generated_for_fk);
        }
        Some(table)
    }

    /// Whether SHOW CREATE TABLE would print the same for both: everything but the identities that the model gives.
    pub(crate) fn same_definition(&self, other: &Self) -> bool {
        self.columns.len() == other.columns.len() && self.renumbered() == other.renumbered()
    }

    /// Whether both are the same but for the words of their values and expressions, which a server prints in its own way.
    pub(crate) fn same_outline(&self, other: &Self) -> bool {
        let (mut one, mut other) = (self.outline(), other.outline());
        if let (Some(one), Some(other)) = (&mut one.partitioning, &mut other.partitioning)
            && std::mem::discriminant(&one.method) == std::mem::discriminant(&other.method)
        {
            one.method = other.method.clone();
        }
        one == other
    }

    fn outline(&self) -> Self {
        let mut table = self.renumbered();
        for column in table.columns.all_mut(|_| true) {
            match &mut column.default {
                ColumnDefault::Expression { text, columns, functions, .. } => {
                    text.clear();
                    columns.clear();
                    functions.clear();
                }
                // DEFAULT '0' of an INT is printed as 0.
                ColumnDefault::Literal(text) => text.clear(),
                _ => {}
            }
            if let Some(generated) = &mut column.generated {
                generated.text.clear();
                generated.functions.clear();
            }
        }
        table.checks.iter_mut().for_each(|check| check.text.clear());
        // A server lists them by name.
        table.foreign_keys.sort_by(|one, other| one.name.cmp(&other.name));
        if let Some(partitioning) = &mut table.partitioning {
            partitioning.text.clear();
            partitioning.subpartition.iter_mut().for_each(String::clear);
            for partition in &mut partitioning.partitions {
                partition.values = None;
                partition.options.clear();
            }
        }
        table
    }

    /// The same table, in which each column has the id that its name has in `other`. The rest get ids that `other` does not use.
    pub(crate) fn numbered_as(&self, other: &Self) -> Self {
        let id = |column: &Column| other.column(&column.name).map_or(other.next_id + column.id.0, |same| same.id.0);
        Self { next_id: self.next_id + other.next_id, ..self.with_ids(self.columns.iter().map(id)) }
    }

    /// The table with identities that follow from the order of its columns and keys alone, without what no definition shows.
    fn renumbered(&self) -> Self {
        Self { next_id: 0, old_format: None, charset_assumed: false, supposed: false, ..self.with_ids(0..) }
    }

    /// The table with these ids for its columns, in their order.
    fn with_ids(&self, ids: impl Iterator<Item = u32>) -> Self {
        let mut table = self.clone();
        let order: BTreeMap<ColumnId, u32> = table.columns.iter().map(|column| column.id).zip(ids).collect();
        // A column that is gone is the same nothing everywhere.
        let new = |id: &mut ColumnId| *id = ColumnId(order.get(id).copied().unwrap_or(u32::MAX));
        for column in table.columns.all_mut(|_| true) {
            new(&mut column.id);
            if let Some(generated) = &mut column.generated {
                generated.columns.iter_mut().for_each(new);
            }
        }
        for (key, number) in table.keys.iter_mut().zip(0..) {
            key.id = KeyId(number);
            key.parts.iter_mut().for_each(|part| new(&mut part.column));
        }
        for key in &mut table.foreign_keys {
            key.columns.iter_mut().for_each(new);
        }
        for check in &mut table.checks {
            check.columns.iter_mut().for_each(new);
            check.column.iter_mut().for_each(new);
        }
        for period in &mut table.periods {
            new(&mut period.start);
            new(&mut period.end);
        }
        if let Some(versioning) = &mut table.versioning {
            new(&mut versioning.start);
            new(&mut versioning.end);
        }
        if let Some(partitioning) = &mut table.partitioning {
            partitioning.columns.iter_mut().for_each(new);
            partitioning.subpartition_columns.iter_mut().for_each(new);
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_server_prints_in_its_own_way_is_no_difference() {
        let mut settings = Settings::of(crate::sql::ServerVersion::new(10, 11, 0));
        settings.charset = Some("latin1".to_owned());
        settings.collation = Some("latin1_swedish_ci".to_owned());
        for (written, printed, same) in [
            ("a INT NOT NULL DEFAULT '0'", "`a` int(11) NOT NULL DEFAULT 0", true),
            ("a DOUBLE DEFAULT '0.0000'", "`a` double DEFAULT 0", true),
            ("a POINT REF_SYSTEM_ID=4326 NOT NULL", "`a` point NOT NULL", true),
            ("a INT NOT NULL DEFAULT '0'", "`a` int(11) NOT NULL", false),
            ("a INT DEFAULT '0'", "`a` bigint(20) DEFAULT 0", false),
        ] {
            let sql = format!("CREATE TABLE t ({written})");
            let statement = crate::ddl::parse(&sql, settings.dialect);
            let foreseen = Catalog::new(settings.clone()).apply(&statement, &sql, Some("d")).after.unwrap();
            let create = format!(
                "CREATE TABLE `t` (\n  {printed}\n) ENGINE=InnoDB DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci"
            );
            let shown = Table::shown(&create, "d", &settings, &foreseen).unwrap();
            assert_eq!(shown.same_outline(&foreseen), same, "{written}: {shown:?} {foreseen:?}");
        }
    }
}
