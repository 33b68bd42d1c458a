//! Turns what a server prints of one database into a schema that can be compared with any other.

use std::collections::{BTreeMap, BTreeSet};

use super::declared::without_lines;
use super::ignored::OWN_PREFIX;
use super::{Declared, Ignored, Schema};
use crate::failure::Failure;
use crate::sql::{Dialect, Token, TokenKind, leading_name, quote_name, tokens};
use crate::verify::{Definition, ObjectKind, SchemaSnapshot};

/// In a scratch database this stands before the name of another database that a foreign key refers to. So it finds no real parent.
pub(crate) const OTHER_DATABASE_PREFIX: &str = "galera_schema_x_";

/// The objects of `database` in a snapshot, without the ignored ones and the columns that `keep_dropped` has kept.
///
/// # Errors
/// A definition that the account may not read (exit 4).
pub(crate) fn schema_of_snapshot(
    snapshot: SchemaSnapshot,
    database: &str,
    dialect: Dialect,
    ignored: &Ignored,
) -> Result<Schema, Failure> {
    let (mut schema, mut triggers) = (Schema::new(), BTreeMap::new());
    for (object, definition) in snapshot.objects {
        let (context, sql) = match definition {
            _ if object.kind == ObjectKind::Database || ignored.has(&object.name) => continue,
            Definition::Known { context, sql } => (context, sql),
            Definition::Unreadable(unseen) => {
                let failure =
                    Failure::unobservable(format!("The definition of {object} cannot be read: {}.", unseen.why));
                return Err(unseen.grant.into_iter().fold(failure, Failure::next));
            }
        };
        let value = |name: &str| context.iter().find(|(own, _)| own == name).map(|(_, value)| value.clone());
        let sql_mode = value("sql_mode").unwrap_or_default();
        let not_understood = || Failure::unobservable(format!("The definition of {object} is not understood."));
        let mut declared = Declared::parse(&sql, dialect.with_sql_mode(&sql_mode)).ok_or_else(not_understood)?;
        (declared.database, declared.sql_mode) = (None, Some(sql_mode));
        // The text of a trigger has its name as it was typed, and the server may fold that.
        declared.object.name = object.name;
        if object.kind == ObjectKind::Table && declared.sql.contains(OWN_PREFIX) {
            let is_kept = |line: &str| line.strip_prefix("  `").is_some_and(|name| name.starts_with(OWN_PREFIX));
            declared.sql = without_lines(&declared.sql, is_kept).replace(OTHER_DATABASE_PREFIX, "");
        }
        // InnoDB ignores this option, and no ALTER TABLE removes it from a table that was once Aria.
        if let Some((columns, options)) = declared.sql.split_once("\n) ENGINE=InnoDB") {
            declared.sql = format!("{columns}\n) ENGINE=InnoDB{}", options.replacen(" PAGE_CHECKSUM=1", "", 1));
        }
        let order = value("action_order").and_then(|order| order.parse::<u32>().ok());
        triggers.extend(declared.fires.clone().zip(order).map(|place| (place, declared.object.clone())));
        schema.insert(declared.object.clone(), declared);
    }
    for (((fires, _), earlier), ((next_fires, _), later)) in triggers.iter().zip(triggers.iter().skip(1)) {
        if let Some(later) = schema.get_mut(later).filter(|_| fires == next_fires) {
            later.set_order("FOLLOWS", &earlier.name);
        }
    }
    unqualify(&mut schema, database);
    ignored.remove_from(&mut schema);
    Ok(schema)
}

pub(super) fn unqualify(schema: &mut Schema, database: &str) {
    let names: BTreeSet<String> = schema.keys().map(|object| object.name.clone()).collect();
    schema.values_mut().for_each(|declared| declared.unqualify(database, |name| names.contains(name)));
}

impl Declared {
    /// Gives what a scratch database has printed the parts of its `source` that were not sent there.
    pub(crate) fn complete_from(&mut self, source: &Self) {
        (self.definer, self.is_disabled) = (source.definer.clone(), source.is_disabled);
        (self.keeps_status, self.first_id) = (source.keeps_status, source.first_id);
        (self.renamed_from, self.renamed_columns) = (source.renamed_from.clone(), source.renamed_columns.clone());
        self.sql_mode = self.sql_mode.take().filter(|_| source.sql_mode.is_some());
    }

    /// An event whose `source` gives no fixed time has got the time of its creation. It keeps that of `present`.
    pub(crate) fn keep_times(&mut self, source: &Self, present: &Self) {
        for word in ["ENDS", "STARTS", "AT"].into_iter().filter(|_| source.object.kind == ObjectKind::Event) {
            if let (None, Some(own), Some(today)) =
                (source.time_after(word), self.time_after(word), present.time_after(word))
            {
                self.sql.replace_range(own.span.start as usize..own.span.end as usize, today.text(&present.sql));
            }
        }
    }

    /// The server numbers the foreign keys that `source` does not name. Each keeps the name of its like in `present`.
    pub(crate) fn keep_key_names(&mut self, source: &Self, present: &Self) {
        let is_written = |name: &str| {
            let mut texts = source.indexes.iter().map(|(_, sql)| sql).chain([&source.sql]);
            texts.any(|sql| {
                tokens(sql, source.dialect).iter().any(|it| it.is_name() && it.unquoted(sql, source.dialect) == name)
            })
        };
        let unnamed =
            |table: &Self| Vec::from_iter(table.auto_named_foreign_keys().filter(|(name, _)| !is_written(name)));
        let (own, mut theirs) = (unnamed(self), unnamed(present));
        let mut like = |definition: &String| Some(theirs.remove(theirs.iter().position(|it| it.1 == *definition)?).0);
        let kept = Vec::from_iter(own.iter().map(|(_, definition)| like(definition)));
        let mut free = own.iter().map(|(name, _)| name).filter(|name| !kept.iter().flatten().any(|it| it == *name));
        for ((old, definition), new) in own.iter().zip(&kept) {
            let line = |name: &str| format!("CONSTRAINT {}{definition}", quote_name(name));
            self.sql = self.sql.replacen(&line(old), &line(new.as_ref().or_else(|| free.next()).unwrap_or(old)), 1);
        }
    }

    /// The name and the definition of each foreign key that is called `t_ibfk_1`, or from 12.1 on `1`.
    fn auto_named_foreign_keys(&self) -> impl Iterator<Item = (String, String)> {
        self.sql.lines().filter_map(|line| {
            let (name, definition) = leading_name(line.strip_prefix("  CONSTRAINT ")?.trim_end_matches(','))?;
            let is_numbered = name.rsplit("_ibfk_").next()?.parse::<u32>().is_ok();
            (is_numbered && definition.starts_with(" FOREIGN KEY")).then(|| (name, definition.to_owned()))
        })
    }

    fn time_after(&self, word: &str) -> Option<Token> {
        let all = tokens(&self.sql, self.dialect);
        let mut head = all.windows(2).take_while(|two| !two[0].is_word(&self.sql, "DO"));
        head.find(|two| two[0].is_word(&self.sql, word) && two[1].kind == TokenKind::String).map(|two| two[1])
    }
}
