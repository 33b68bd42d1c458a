//! `pull`, `diff` and `--to`: compares a database with a folder of CREATE statements, and tests the migration between the two.

mod scratch;

use std::collections::BTreeSet;

use scratch::Scratch;

use crate::cluster::{Connector, Node, Session, quote_name, snapshot};
use crate::failure::Failure;
use crate::sql::Dialect;
use crate::verify::{Object, Scope};
use crate::wanted::{ForeignKeys, Ignored, Migration, Schema, differing, printed, with_related};

/// The schema that a migration starts from.
#[derive(Default)]
pub(crate) struct Present {
    pub(crate) schema: Schema,
    /// The character set and collation of its database, as options of CREATE DATABASE.
    defaults: String,
    /// The server's `sql_mode`.
    pub(crate) usual_mode: String,
}

impl Present {
    pub(crate) fn of_files(schema: Schema) -> Self {
        Self { schema, usual_mode: "DEFAULT".to_owned(), ..Self::default() }
    }

    /// # Errors
    /// There is no such database (exit 2), or the account may not read all of it (exit 4).
    pub(crate) async fn read(
        connector: &Connector,
        node: &Node,
        database: &str,
        ignored: &Ignored,
    ) -> Result<Self, Failure> {
        const DEFAULTS: &str = "SELECT CONCAT('CHARACTER SET ', default_character_set_name, ' COLLATE ', default_collation_name), \
            @@GLOBAL.sql_mode FROM information_schema.schemata WHERE schema_name = ?";
        let read = async |session: &mut Session| {
            let Some((defaults, usual_mode)) =
                session.query_with(DEFAULTS, (database,)).await?.first().map(|row| (row.get(0), row.get(1)))
            else {
                return Ok(None);
            };
            // In its own database the server prints a view without the database's name.
            session.query(&format!("USE {}", quote_name(database))).await?;
            let seen = snapshot(session, &Scope::of_databases(vec![database.to_owned()])).await;
            session.query(&format!("USE {}", crate::cluster::OWN_DATABASE)).await?;
            Ok(Some((seen?, Dialect::new(session.version()?), defaults?, usual_mode?)))
        };
        let missing = || {
            Failure::usage(format!(
                "There is no database `{database}`, or the account cannot see it. Nothing was changed."
            ))
        };
        let (seen, dialect, defaults, usual_mode) = connector.observe(node, read).await?.ok_or_else(missing)?;
        Ok(Self { schema: printed(seen, database, dialect, ignored)?, defaults, usual_mode })
    }
}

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
        let first = Migration::between(&loaded.present, &loaded.wanted, ForeignKeys::OfRetypedColumns)?;
        let Err(failure) = self.prove(&first, &loaded.wanted, sources).await else { return Ok(first) };
        let second = Migration::between(&loaded.present, &loaded.wanted, ForeignKeys::OfChangedColumns)?;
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
        let reached = scratch.printed().await?;
        let is_missed = |object: &&Object| {
            reached.get(object).zip(wanted.get(object)).is_none_or(|(it, wanted)| !it.has_text_of(wanted))
        };
        let Some(object) = wanted.keys().chain(reached.keys()).find(is_missed) else { return Ok(()) };
        let text = |schema: &Schema| schema.get(object).map(|it| it.on_trial() + "\n").unwrap_or_default();
        let lines =
            similar::TextDiff::from_lines(&text(&reached), &text(wanted)).unified_diff().context_radius(0).to_string();
        Err(unproven(object, "The one that was tried leaves another definition.".to_owned()).hint(lines.trim_end()))
    }
}
