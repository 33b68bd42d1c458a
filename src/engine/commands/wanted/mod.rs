//! `pull`, `diff` and `--to`: compares a database with a folder of CREATE statements, and tests the migration between the two.

mod present;
mod scratch;

use std::collections::BTreeSet;

pub(crate) use present::Present;
use scratch::Scratch;

use crate::cluster::{Connector, Node};
use crate::failure::Failure;
use crate::verify::Object;
use crate::wanted::{ForeignKeys, Ignored, Migration, Schema, differing, with_related};

/// Compares schemas by their SHOW CREATE output, so that spelling does not count. Opens a scratch database only if the texts differ.
pub(crate) struct Differ<'a> {
    cluster: Option<(&'a Connector, &'a Node)>,
    ignored: &'a Ignored,
    scratch: Option<Scratch>,
}

/// Both versions of the differing objects and of related ones, as SHOW CREATE prints them. The scratch database is left at `present`.
struct Loaded {
    present: Schema,
    wanted: Schema,
}

impl<'a> Differ<'a> {
    pub(crate) fn new(cluster: Option<(&'a Connector, &'a Node)>, ignored: &'a Ignored) -> Self {
        Self { cluster, ignored, scratch: None }
    }

    pub(crate) async fn close(self) {
        if let Some(scratch) = self.scratch {
            scratch.close().await;
        }
    }

    async fn scratch(&mut self) -> Result<&mut Scratch, Failure> {
        let scratch = match self.scratch.take() {
            Some(scratch) => scratch,
            None => Scratch::open(self.cluster).await?,
        };
        Ok(self.scratch.insert(scratch))
    }

    /// Normalizes the objects that differ between `present` and the files (`sources`) on a server. `None` if they mean the same.
    async fn load(&mut self, present: &Present, sources: &Schema) -> Result<Option<Loaded>, Failure> {
        let in_other_words = differing(&present.schema, sources);
        if in_other_words.is_empty() {
            return Ok(None);
        }
        let only = |schema: &Schema, objects: &BTreeSet<Object>| -> Schema {
            objects.iter().filter_map(|object| Some((object.clone(), schema.get(object)?.clone()))).collect()
        };
        let related = with_related(&in_other_words, [&present.schema, sources]);
        let mut wanted = self.scratch().await?.load(&only(sources, &related), &present.defaults).await?;
        // Most files that are written by hand turn out to mean what the database has.
        let changed = differing(&only(&present.schema, &related), &wanted);
        if changed.is_empty() {
            return Ok(None);
        }
        let related = &with_related(&changed, [&present.schema, sources]) & &related;
        // Recreate the present objects too: a definition stored by an older server version may print differently from a new one.
        let present = self.scratch().await?.load(&only(&present.schema, &related), &present.defaults).await?;
        wanted.retain(|object, _| related.contains(object));
        for (object, declared) in &mut wanted {
            if let Some((source, present)) = sources.get(object).zip(present.get(object)) {
                declared.keep_times(source, present);
                declared.keep_key_names(source, present);
            }
        }
        self.ignored.keep_partitions(&present, &mut wanted);
        Ok(Some(Loaded { present, wanted }))
    }

    /// The objects whose files mean something else than the database has, and those that only one side has.
    pub(crate) async fn differences(
        &mut self,
        present: &Present,
        sources: &Schema,
    ) -> Result<BTreeSet<Object>, Failure> {
        Ok(self.load(present, sources).await?.map(|it| differing(&it.present, &it.wanted)).unwrap_or_default())
    }

    /// The migration from `present` to the files' schema (`sources`), verified by running it in the scratch database.
    ///
    /// # Errors
    /// The server refuses a file (exit 2), or no migration is found that it takes (exit 3).
    pub(crate) async fn migration(&mut self, present: &Present, sources: &Schema) -> Result<Migration, Failure> {
        let Some(loaded) = self.load(present, sources).await? else { return Ok(Migration::default()) };
        let version = self.scratch().await?.dialect.version;
        let first = Migration::between(&loaded.present, &loaded.wanted, ForeignKeys::OfRetypedColumns, version)?;
        let Err(failure) = self.prove(&first, &loaded.wanted, sources).await else { return Ok(first) };
        let second = Migration::between(&loaded.present, &loaded.wanted, ForeignKeys::OfChangedColumns, version)?;
        if second == first {
            return Err(failure);
        }
        self.scratch().await?.load(&loaded.present, &present.defaults).await?;
        self.prove(&second, &loaded.wanted, sources).await.map(|()| second)
    }

    async fn prove(&mut self, migration: &Migration, wanted: &Schema, sources: &Schema) -> Result<(), Failure> {
        let unproven = |object: &Object, why: String| {
            let place = sources
                .get(object)
                .and_then(|it| it.place.as_ref())
                .map_or_else(String::new, |place| format!("{place}: "));
            Failure::refused(format!(
                "{place}No migration was found for the {} `{}`. {why} Nothing was changed.",
                object.kind.word(),
                object.name
            ))
            .hint("Make this change by a statement of your own, with `schema apply -e`.")
        };
        let scratch = self.scratch().await?;
        for step in &migration.steps {
            let sql_mode = step.sql_mode.as_ref();
            let refused = |why| {
                unproven(
                    &step.object,
                    format!("The server refuses `{}`: {why}.", crate::report::run::one_line(&step.sql)),
                )
            };
            scratch.run(&step.on_trial, sql_mode).await?.map_err(refused)?;
        }
        let reached = scratch.read_printed_schema().await?;
        let is_missed = |object: &&Object| {
            reached.get(object).zip(wanted.get(object)).is_none_or(|(it, wanted)| !it.has_text_of(wanted))
        };
        let Some(object) = wanted.keys().chain(reached.keys()).find(is_missed) else { return Ok(()) };
        let text = |schema: &Schema| schema.get(object).map(|it| it.scratch_statement() + "\n").unwrap_or_default();
        let lines =
            similar::TextDiff::from_lines(text(&reached), text(wanted)).unified_diff().context_radius(0).to_string();
        Err(unproven(object, "The one that was tried leaves another definition.".to_owned()).hint(lines.trim_end()))
    }
}
