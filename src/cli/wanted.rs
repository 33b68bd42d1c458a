//! What `pull`, `diff` and `--to` share: the folder of a declarative schema, and the migration of each database to it.

use std::path::{Path, PathBuf};

use super::input::read_file;
use super::terminal::output;
use crate::cluster::{Connector, Node};
use crate::consent::{Consent, Question, Risk, Subject};
use crate::engine::commands::wanted::{Differ, Present};
use crate::failure::Failure;
use crate::sql::{Dialect, ServerVersion};
use crate::wanted::{
    IGNORE_FILE, Ignored, Migration, Schema, drops_everything, in_utf8mb4, read_files, refuse_drop_by_empty_file,
};

/// What a declarative schema says nothing about.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct IgnoreArgs {
    /// Leave objects of such names alone, such as 'tmp_*'; may be repeated. [default: the folder's .schemaignore]
    #[arg(long, value_name = "PATTERN")]
    ignore: Vec<String>,
    /// Leave the lists of partitions of such tables alone; may be repeated.
    #[arg(long, value_name = "PATTERN")]
    ignore_partitions: Vec<String>,
}

/// The files of a declarative schema.
pub(super) struct Folder {
    path: PathBuf,
    pub(super) files: Vec<(String, Vec<u8>)>,
    pub(super) ignored: Ignored,
    /// There are no files: the wanted schema is the present one, in utf8mb4.
    is_conversion: bool,
}

impl Folder {
    /// A folder that is yet to be made.
    pub(super) fn empty(path: &Path, args: &IgnoreArgs) -> Self {
        let ignored = Ignored { objects: args.ignore.clone(), partitions: args.ignore_partitions.clone() };
        Self { path: path.to_owned(), files: Vec::new(), ignored, is_conversion: false }
    }

    pub(super) fn of_conversion(args: &IgnoreArgs) -> Self {
        Self { is_conversion: true, ..Self::empty(Path::new("utf8mb4"), args) }
    }

    /// Reads the `.sql` files of a folder and of those in it, or one file.
    pub(super) fn read(path: &Path, args: &IgnoreArgs) -> Result<Self, Failure> {
        let mut ignored = Self::empty(path, args).ignored;
        if path.join(IGNORE_FILE).exists() {
            ignored.read(&String::from_utf8_lossy(&read_file(&path.join(IGNORE_FILE))?).replace('\u{feff}', ""));
        }
        let mut paths = Vec::new();
        for entry in ignore::WalkBuilder::new(path).standard_filters(false).hidden(true).follow_links(true).build() {
            let unreadable = |error| {
                Failure::usage(format!("`{}` could not be read: {error}. Nothing was changed.", path.display()))
            };
            let entry = entry.map_err(unreadable)?;
            let (depth, found) = (entry.depth(), entry.into_path());
            // skeema keeps each database of a host in a folder of its own.
            let settings = std::fs::read_to_string(found.join(".skeema")).unwrap_or_default();
            if depth > 0 && settings.lines().any(|line| line.replace(' ', "").starts_with("schema=")) {
                let text = format!(
                    "`{}` holds a database of its own. Name that folder. Nothing was changed.",
                    found.display()
                );
                return Err(Failure::usage(text));
            }
            let is_sql = found.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("sql"));
            paths.extend((!found.is_dir() && (is_sql || depth == 0)).then_some(found));
        }
        paths.sort();
        let files = paths.iter().map(|path| Ok((path.display().to_string(), read_file(path)?)));
        Ok(Self { path: path.to_owned(), files: files.collect::<Result<_, Failure>>()?, ignored, is_conversion: false })
    }

    /// All objects of the files, also the ignored ones.
    pub(super) fn objects(&self, database: Option<&str>) -> Result<Schema, Failure> {
        // The newest grammar reads the executable comments of any server's dump.
        read_files(&self.files, database, Dialect::new(ServerVersion::new(11, 8, 99)))
    }

    pub(super) fn wanted(&self, database: Option<&str>) -> Result<Schema, Failure> {
        let mut schema = self.objects(database)?;
        self.ignored.remove_from(&mut schema);
        Ok(schema)
    }

    /// The migration from `present` to this folder. With `may_drop_all` it may keep no table.
    pub(super) async fn migration(
        &self,
        differ: &mut Differ<'_>,
        present: &mut Present,
        database: Option<&str>,
        consent: &Consent,
    ) -> Result<Migration, Failure> {
        let subject = Subject::named(&[database.unwrap_or_default()]);
        let may_drop_all = consent.allows(Risk::DropAll, &subject);
        if self.is_conversion {
            return differ.migration(present, &in_utf8mb4(&present.schema)).await;
        }
        let mut wanted = self.wanted(database)?;
        present.refuse_unknown(&wanted)?;
        if !may_drop_all && drops_everything(&present.schema, &wanted) {
            let has = if wanted.is_empty() { "no CREATE statement" } else { "none of the present tables" };
            let text =
                format!("`{}` has {has}, so everything would be dropped. Nothing was changed.", self.path.display());
            let question = Question::new(Risk::DropAll, &subject, text.clone());
            return Err(Failure::usage(text).hint("Check the folder's name.").asking(vec![question]));
        }
        if let Some(writer) = self.partial_dump_tool() {
            let spared = present.spare_other_kinds(&mut wanted).join(", ");
            if !spared.is_empty() {
                output::note(&format!("Left alone, because {writer} has written none: {spared}."));
            }
        }
        if !(may_drop_all && wanted.is_empty()) {
            refuse_drop_by_empty_file(&self.files, &present.schema, &wanted)?;
        }
        differ.migration(present, &wanted).await
    }

    /// The tool that has written the files, if it leaves some kinds of object out.
    fn partial_dump_tool(&self) -> Option<&'static str> {
        const DUMP_LINE_PREFIXES: [&str; 4] = ["-- MariaDB dump", "-- MySQL dump", "/*!40101 SET ", "/*M!999999"];
        let has_mark = |line: &[u8]| DUMP_LINE_PREFIXES.iter().any(|mark| line.starts_with(mark.as_bytes()));
        let folder = if self.path.is_dir() { &self.path } else { self.path.parent()? };
        if folder.join(".skeema").exists() {
            return Some("skeema");
        }
        self.files.iter().any(|(_, bytes)| bytes.split(|byte| *byte == b'\n').any(has_mark)).then_some("the dump")
    }

    /// The migration of each of these databases, with its text. Those that need none are left out.
    pub(super) async fn migrations(
        &self,
        (connector, node): (&Connector, &Node),
        databases: &[String],
        consent: &Consent,
    ) -> Result<Vec<Pending>, Failure> {
        let mut differ = Differ::new(Some((connector, node)), &self.ignored);
        let all = async {
            let mut all = Vec::new();
            for database in databases {
                connector.report_wait(format!("comparing {database} with {}", self.path.display()));
                let mut present = Present::read(connector, node, database, &self.ignored).await?;
                let migration = self.migration(&mut differ, &mut present, Some(database), consent).await?;
                let mut script = migration.script(&present.usual_mode);
                if self.is_conversion {
                    let version = connector.observe(node, async |session| session.version()).await?;
                    script.extend(present.conversion_of_defaults(database, Dialect::new(version)));
                }
                all.extend(
                    (!migration.steps.is_empty() || self.is_conversion && !script.is_empty()).then(|| Pending {
                        database: database.clone(),
                        script,
                        migration,
                    }),
                );
            }
            Ok(all)
        };
        let all = all.await;
        differ.close().await;
        all
    }
}

/// The migration of one database.
pub(super) struct Pending {
    pub(super) database: String,
    pub(super) script: String,
    pub(super) migration: Migration,
}
