//! Keys: names, order, and what the server adds or leaves out.

use super::charset::bytes_per_character;
use super::column::same_name;
use super::{Column, ColumnId, Key, KeyId, KeyPart, Table};
use crate::ddl::Refusal;
use crate::ddl::ast::{BaseType, IndexType, KeyDef, KeyOption, KeyType};

impl Table {
    /// A new identity.
    pub(super) fn fresh_id(&mut self) -> u32 {
        self.next_id += 1;
        self.next_id
    }

    /// The key that a definition makes; `None` where it names a column that is not there.
    pub(super) fn add_key_def(&mut self, def: &KeyDef) -> Result<(), Refusal> {
        let kind = def.key_type;
        let mut parts = Vec::with_capacity(def.parts.len());
        for part in &def.parts {
            let Some(column) = self.column(&part.column.value) else {
                let text = format!("The key names the column `{}`, which does not exist.", part.column.value);
                return Err(Refusal::does_not_fit(part.span, text));
            };
            let prefix = part.prefix.filter(|prefix| is_effective_prefix(column, *prefix));
            // The other kinds have no order, and a hash neither.
            let ordered = kind.is_ordinary() && def.using() != Some(IndexType::Hash);
            parts.push(KeyPart { column: column.id, prefix, descending: part.descending && ordered });
        }
        let name = def.written_name().map(|name| name.value.clone()).unwrap_or_default();
        let without_overlaps = def.without_overlaps.as_ref().map(|period| period.value.clone());
        let mut key = Key { name, kind, parts, without_overlaps, ..Key::default() };
        for option in &def.options {
            match option {
                KeyOption::Using(using) => key.using = Some(*using),
                KeyOption::KeyBlockSize(size) => key.key_block_size = Some(*size),
                KeyOption::Comment(comment) => key.comment.clone_from(comment),
                KeyOption::Parser(parser) => key.parser = Some(parser.clone()),
                KeyOption::Ignored(ignored) => key.ignored = *ignored,
                KeyOption::Clustering(on) => {
                    key.options.insert("clustering".to_owned(), on.to_string());
                }
                KeyOption::Other(option) => {
                    key.options.insert(option.name.clone(), option.value.clone());
                }
            }
        }
        self.add_key(key);
        Ok(())
    }

    /// Gives a key its identity and adds it. One with an empty name gets a name when it is known which keys stay.
    pub(super) fn add_key(&mut self, mut key: Key) {
        key.id = KeyId(self.fresh_id());
        if key.kind == KeyType::Primary {
            "PRIMARY".clone_into(&mut key.name);
        }
        self.keys.push(key);
    }

    /// The first column's name, with a number where it is taken.
    fn free_key_name(&self, parts: &[KeyPart]) -> String {
        let column = parts.first().and_then(|part| self.column_by_id(part.column));
        let column = column.map_or("", |column| column.name.as_str());
        if self.key(column).is_none() && !same_name(column, "PRIMARY") {
            return column.to_owned();
        }
        let taken = |number: u32| self.key(&format!("{column}_{number}")).is_some();
        let number = (2..100).find(|number| !taken(*number)).unwrap_or(100);
        format!("{column}_{number}")
    }

    /// What the server does when all columns and keys are there: NOT NULL for the primary key, hashes for unique keys
    /// that are too long, one key where a foreign key's own would be a second, and its order.
    pub(super) fn settle_keys(&mut self) {
        let primary: Vec<ColumnId> =
            self.primary_key().map(|key| key.parts.iter().map(|part| part.column).collect()).unwrap_or_default();
        for id in primary {
            // A column that stays as it is stays shared with the table before.
            let changes = |place: &usize| self.columns[*place].nullable || self.columns[*place].maybe_nullable;
            let Some(place) = self.columns.place_of(id).filter(changes) else { continue };
            let column = &mut self.columns[place];
            column.maybe_nullable = false;
            if column.nullable {
                column.nullable = false;
                if column.default == super::ColumnDefault::Null {
                    column.default = super::ColumnDefault::None;
                }
            }
        }
        self.drop_needless_generated_keys();
        for index in 0..self.keys.len() {
            if self.keys[index].name.is_empty() {
                self.keys[index].name = self.free_key_name(&self.keys[index].parts);
            }
            self.cut_long_parts(index);
        }
        for index in 0..self.keys.len() {
            self.keys[index].long_hash = self.needs_hash(&self.keys[index]);
        }
        let mut keys = std::mem::take(&mut self.keys);
        keys.sort_by_key(|key| self.rank(key));
        self.keys = keys;
    }

    /// Source: sort_keys() in sql/sql_table.cc.
    fn rank(&self, key: &Key) -> (u8, bool) {
        let partial = key.parts.iter().any(|part| part.prefix.is_some());
        let nullable =
            key.parts.iter().any(|part| self.column_by_id(part.column).is_some_and(|column| column.nullable));
        match key.kind {
            KeyType::Primary => (0, false),
            KeyType::Unique if !nullable => (1, partial),
            KeyType::Unique => (2, partial),
            KeyType::Index | KeyType::Spatial => (3, false),
            KeyType::Fulltext => (4, false),
            KeyType::Vector => (5, false),
        }
    }

    /// A key that the server made for a foreign key goes when another key begins with its columns.
    fn drop_needless_generated_keys(&mut self) {
        let mut needless = Vec::new();
        for (index, key) in self.keys.iter().enumerate().filter(|(_, key)| key.generated_for_fk) {
            let covers = |(other_index, other): (usize, &Key)| {
                other_index != index
                    && other.kind.is_ordinary()
                    && other.parts.len() >= key.parts.len()
                    && other.parts.iter().zip(&key.parts).all(|(a, b)| a.column == b.column && a.prefix == b.prefix)
                    // If two generated keys have the same columns, the last stays.
                    && (!other.generated_for_fk || other.parts.len() > key.parts.len() || other_index > index)
                    && !needless.contains(&other.id)
            };
            if self.keys.iter().enumerate().any(covers) {
                needless.push(key.id);
            }
        }
        self.keys.retain(|key| !needless.contains(&key.id));
    }

    /// The longest part and the longest key, in bytes, with pages of 16 KiB.
    fn key_limits(&self) -> Option<(u64, u64)> {
        match (self.options.engine.as_str(), self.options.row_format.as_deref()) {
            ("InnoDB", Some("REDUNDANT" | "COMPACT")) => Some((767, 3072)),
            ("InnoDB", _) => Some((3072, 3072)),
            ("MyISAM", _) => Some((1000, 1000)),
            ("Aria", _) => Some((2300, 2300)),
            _ => None,
        }
    }

    /// The longest column of a key, in bytes.
    pub(crate) fn longest_part(&self, key: &Key) -> Option<(u64, &Column)> {
        let bytes = |part: &KeyPart| {
            self.column_by_id(part.column).and_then(|column| Some((part_bytes(column, part)?, column)))
        };
        key.parts.iter().filter_map(bytes).max_by_key(|(bytes, _)| *bytes)
    }

    /// Parts that are too long for a plain key are cut, with a warning; a key on a POINT holds its 25 bytes.
    fn cut_long_parts(&mut self, index: usize) {
        let key = &self.keys[index];
        if !key.kind.is_ordinary() {
            return;
        }
        let limit = self.key_limits().filter(|_| key.kind == KeyType::Index).map(|(part, _)| part);
        let mut parts = key.parts.clone();
        for part in &mut parts {
            let Some(column) = self.column_by_id(part.column) else { continue };
            if column.data_type.base == BaseType::Point && part.prefix.is_none() {
                part.prefix = Some(25);
            } else if let Some(limit) = limit
                && part_bytes(column, part).is_none_or(|bytes| bytes > limit)
            {
                part.prefix = Some(limit / character_bytes(column));
            }
        }
        self.keys[index].parts = parts;
    }

    /// Source: mysql_prepare_create_table() in sql/sql_table.cc.
    fn needs_hash(&self, key: &Key) -> bool {
        if key.kind != KeyType::Unique || key.without_overlaps.is_some() {
            return false;
        }
        let engine = self.options.engine.as_str();
        if key.using == Some(IndexType::Hash) && !matches!(engine, "MEMORY" | "ndbcluster") {
            return true;
        }
        let Some((part_limit, limit)) = self.key_limits() else { return false };
        let mut total = 0;
        for part in &key.parts {
            let Some(column) = self.column_by_id(part.column) else { return false };
            let Some(bytes) = part_bytes(column, part) else { return true };
            if bytes > part_limit {
                return true;
            }
            total += bytes;
        }
        total > limit
    }
}

/// Whether a written prefix is one: the server forgets a prefix as long as the column.
fn is_effective_prefix(column: &Column, prefix: u64) -> bool {
    !column.data_type.base.is_sized_string() || column.data_type.length.is_none_or(|length| prefix < length)
}

/// Bytes of the longest character of a column; 1 where it has no character set.
fn character_bytes(column: &Column) -> u64 {
    let data_type = &column.data_type;
    if data_type.base.has_charset() { bytes_per_character(data_type.charset.as_deref()) } else { 1 }
}

/// How many bytes of a column a key holds; `None` for a blob without a prefix.
fn part_bytes(column: &Column, part: &KeyPart) -> Option<u64> {
    let data_type = &column.data_type;
    let width = character_bytes(column);
    let characters = match part.prefix {
        Some(prefix) => prefix,
        None if data_type.base.is_text_or_blob() => return None,
        None if data_type.base.is_sized_string() => data_type.length.unwrap_or(1),
        None => 8 / width,
    };
    Some(characters * width)
}
