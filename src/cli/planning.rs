//! What `plan` and `apply` share: which statements, for which database, under which wishes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;

use super::databases::DatabaseArgs;
use super::input::InputArgs;
use super::terminal::output;
use super::wanted::{Folder, IgnoreArgs};
use crate::cli::accept::AcceptArg;
use crate::cluster::Connector;
use crate::config::{Offline, Settings, parse_duration};
use crate::engine::migrate::choose_node;
use crate::engine::planner::{Baseline, Once, Request};
use crate::failure::Failure;
use crate::migration::{CHANGESET_MARK, Direction, Framework, Rank, Text};
use crate::plan::{Override, Policy};

/// The statements and what is wished of them.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct RequestArgs {
    #[command(flatten)]
    pub(super) input: InputArgs,
    /// Migrate to the schema of this folder, as `schema diff` prints it.
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["files", "execute", "once", "baseline", "take_over", "down", "framework", "placeholders"])]
    to: Option<PathBuf>,
    /// Convert all tables of the database to utf8mb4. Each column keeps the kind of its collation.
    #[arg(long, conflicts_with_all = ["to", "files", "execute", "once", "baseline", "undo_baseline", "take_over", "down", "framework", "placeholders"])]
    to_utf8mb4: bool,
    /// Write the script that a refusal proposes to this file, and run nothing.
    #[arg(long, value_name = "FILE")]
    write_script: Option<PathBuf>,
    #[command(flatten)]
    ignore: IgnoreArgs,
    #[command(flatten)]
    pub(super) databases: DatabaseArgs,
    /// Skip a file that has run in the database.
    #[arg(long, conflicts_with_all = ["down", "execute"])]
    once: bool,
    /// Record the files of the folder up to this one as applied, without running them.
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Take the baseline back from this file on, so that these files no longer count as applied. Nothing runs.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["baseline", "take_over", "to"])]
    undo_baseline: Option<PathBuf>,
    /// Record those files of the folder as applied that the version table of Flyway, Liquibase or another tool lists.
    #[arg(long, conflicts_with = "baseline")]
    take_over: bool,
    /// Run the file's down migration instead of its up migration: its down section, or the file beside it that undoes it.
    #[arg(long)]
    down: bool,
    /// Whose migrations these are, such as flyway, liquibase, dbmate, goose or plain. [default: what each file shows]
    #[arg(long, value_name = "NAME")]
    framework: Option<Framework>,
    /// The configuration may name the framework too.
    #[arg(from_global)]
    config: Option<PathBuf>,
    /// The value of a placeholder in the files, `${NAME}` or `{{.NAME}}`; may be repeated.
    #[arg(long = "placeholder", value_name = "NAME=VALUE", value_parser = parse_name_value)]
    placeholders: Vec<(String, String)>,
    /// How statements reach the nodes.
    #[arg(long, value_enum, default_value_t, value_name = "METHOD")]
    pub(super) method: MethodArg,
    #[command(flatten)]
    pub(super) accept: AcceptArg,
    /// How long the questions to the rows (duplicates, orphans, ...) of one statement may take, such as 30s.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    pub(super) check_timeout: Duration,
    /// Show values, and not only keys, in the samples of a failed row check.
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    keep_dropped: KeepArg,
    /// Keep the old table of a shadow table current for so long, such as 30m: `schema revert` then swaps it back at once.
    /// [default: `keep_old` of the configuration]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    keep_old: Option<Duration>,
}

/// `--keep-dropped`.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(super) struct KeepArg {
    /// Keep dropped columns and tables for so long, such as 7d: `schema restore` brings them back. 0 drops them for good.
    /// [default: `keep_dropped` of the configuration]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    keep_dropped: Option<Duration>,
}

impl KeepArg {
    /// The policy with what was typed.
    pub(super) fn adjust(self, policy: &mut Policy) {
        policy.keep_dropped = time_to_keep(self.keep_dropped, policy.keep_dropped);
    }
}

/// What was typed wins over the configuration, and 0 turns keeping off.
fn time_to_keep(typed: Option<Duration>, configured: Option<Duration>) -> Option<Duration> {
    typed.or(configured).filter(|time| !time.is_zero())
}

/// `--method`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum MethodArg {
    /// The plan chooses.
    #[default]
    Auto,
    /// Total Order Isolation: everywhere at once, and all writes of the cluster wait meanwhile.
    Toi,
    /// Rolling Schema Upgrade: node by node, out of the load balancer.
    Rsu,
    /// A second table is filled in chunks and swapped in, for ALTER TABLE; other statements as in auto.
    ShadowTable,
}

impl From<MethodArg> for Override {
    fn from(method: MethodArg) -> Self {
        match method {
            MethodArg::Auto => Self::Auto,
            MethodArg::Toi => Self::Toi,
            MethodArg::Rsu => Self::Rsu,
            MethodArg::ShadowTable => Self::ShadowTable,
        }
    }
}

impl RequestArgs {
    /// The policy with what was typed.
    pub(super) fn adjust(&self, policy: &mut Policy) {
        self.keep_dropped.adjust(policy);
        policy.keep_old = time_to_keep(self.keep_old, policy.keep_old);
    }

    /// What the engine is to plan, and whether it is about to run.
    pub(super) fn request(&self, to_run: bool) -> Result<Request, Failure> {
        let texts = if self.to.is_some() || self.to_utf8mb4 { Vec::new() } else { self.texts()? };
        Ok(Request {
            carried: None,
            swaps_back: Vec::new(),
            keeps_values: false,
            late_watches: Vec::new(),
            made: None,
            aside: Vec::new(),
            stand_in: None,
            once: self.once_mode(&texts)?,
            texts,
            tenants: self.databases.tenants(),
            way: self.direction(),
            database: self.databases.database.clone(),
            wanted: self.method.into(),
            consent: self.accept.consent(),
            check_timeout: self.check_timeout,
            shows_values: self.values,
            to_run,
        })
    }

    /// Whether neither statements nor a declarative schema are given.
    pub(super) fn names_nothing(&self) -> bool {
        self.to.is_none() && !self.to_utf8mb4 && self.input.is_empty()
    }

    /// With `--write-script`, ends the command after writing that file.
    pub(super) fn write_script_if_wanted(&self, plan: &crate::plan::Plan) -> Result<(), Failure> {
        self.write_script.as_ref().map_or(Ok(()), |file| {
            Err(super::refusal::write_script(plan, file, &self.databases).unwrap_or_else(|it| it))
        })
    }

    /// The declarative schema of `--to` or `--to-utf8mb4`.
    pub(super) fn wanted_schema(&self) -> Result<Option<Folder>, Failure> {
        if self.to_utf8mb4 {
            return self.databases.require().map(|()| Some(Folder::of_conversion(&self.ignore)));
        }
        self.to
            .as_ref()
            .map(|path| self.databases.require().and_then(|()| Folder::read(path, &self.ignore)))
            .transpose()
    }

    /// Gives a request the migrations to a declarative schema. Tenants that need the same one take it together.
    pub(super) async fn add_migrations_to_wanted(
        &self,
        folder: &Folder,
        request: &mut Request,
        connector: &Connector,
        settings: &Settings,
    ) -> Result<(), Failure> {
        let node = choose_node(connector, None).await?;
        let databases = self.databases.names(connector, &node, settings).await?;
        for pending in folder.migrations((connector, &node), &databases, &self.accept.consent()).await? {
            let tenant = self.databases.are_tenants().then_some(pending.database);
            if let Some(alike) = request.texts.iter_mut().find(|text| *text.bytes == pending.script.as_bytes()) {
                alike.databases.extend(tenant);
                continue;
            }
            pending.migration.notes.iter().for_each(|note| output::note(&crate::report::printable(note)));
            let name = tenant.as_ref().map_or_else(|| "diff".to_owned(), |tenant| format!("diff of {tenant}"));
            let mut text = Text { databases: Vec::from_iter(tenant), ..Text::new(name, pending.script) };
            text.reading.framework = Some(Framework::Plain);
            request.texts.push(text);
        }
        Ok(())
    }

    fn once_mode(&self, texts: &[Text]) -> Result<Once, Failure> {
        let wrong = |text: &str| Err(Failure::usage(format!("{text} Nothing was changed.")));
        match (self.input.folder(), self.baseline.as_ref().or(self.undo_baseline.as_ref())) {
            (None, Some(_)) => wrong("A baseline needs a folder."),
            (None, None) if self.take_over => wrong("`--take-over` needs a folder."),
            (None, None) if self.once && texts.iter().any(|text| text.id.is_none()) => {
                wrong("`--once` needs files: standard input has no name to be recorded.")
            }
            (None, None) => Ok(if self.once { Once::Named } else { Once::No }),
            (Some(_), _) if self.databases.database.is_none() && !self.databases.are_tenants() => {
                wrong("A folder is recorded for each database. Add `--database NAME` or `--databases GLOB`.")
            }
            (Some(_), None) if self.take_over => Ok(Once::Folder { baseline: Baseline::VersionTable }),
            (Some(_), None) => Ok(Once::Folder { baseline: Baseline::None }),
            (Some(folder), Some(file)) => {
                let real = |path: &Path| path.canonicalize().ok();
                let wanted = self.input.files.iter().find_map(|folder| real(&folder.join(file))).or_else(|| real(file));
                let path = |text: &Text| real(Path::new(text.name.split(CHANGESET_MARK).next().unwrap_or_default()));
                // Prisma and Diesel name a migration by its folder.
                let own_folder =
                    |text: &Text| Some(path(text)?.parent()?.to_owned()).filter(|it| Some(it) != real(folder).as_ref());
                let is_wanted = |text: &Text| wanted.is_some() && (path(text) == wanted || own_folder(text) == wanted);
                let baseline = match self.undo_baseline {
                    Some(_) => texts.iter().position(is_wanted).map(Baseline::Undo),
                    None => texts.iter().rposition(is_wanted).map(Baseline::UpTo),
                };
                match baseline {
                    None => wrong(&format!("`{}` is no migration of `{}`.", file.display(), folder.display())),
                    Some(baseline) => Ok(Once::Folder { baseline }),
                }
            }
        }
    }

    /// Whether the up or the down migration is meant.
    pub(super) fn direction(&self) -> Direction {
        if self.down { Direction::Down } else { Direction::Up }
    }

    pub(super) fn texts(&self) -> Result<Vec<Text>, Failure> {
        let config = Offline::load(self.config.as_deref().filter(|path| !path.as_os_str().is_empty()))?;
        let input = if self.down { &self.input.with_down_files() } else { &self.input };
        let mut texts = input.read(&config.selection)?;
        if self.down && (texts.len() > 1 || self.input.folder().is_some()) {
            return Err(Failure::usage(
                "`--down` takes one file. Undo changes one by one, the last one first. Nothing was changed.",
            ));
        }
        let placeholders = self.placeholders.iter().cloned().collect();
        texts = apply_framework(texts, self.input.folder().is_some(), self.framework, &config, &placeholders);
        if let Some((name, file)) = Text::disputed_property(&texts) {
            return Err(Failure::usage(format!(
                "{file} gives the property `{name}` another value than an earlier changelog, and Liquibase may keep the first. \
                 Nothing was changed."
            ))
            .hint(format!("Rename one of them, or add `--placeholder {name}=VALUE`.")));
        }
        if !self.down {
            texts = texts.into_iter().flat_map(Text::into_changesets).collect();
        }
        // Neither Flyway nor Liquibase records such a migration, so that it can run once it is switched on.
        if self.once || self.input.folder().is_some() {
            for text in texts.extract_if(.., |text| text.is_switched_off()) {
                let why = if text.changeset.is_some() { "Liquibase skips it" } else { "its `shouldExecute` is false" };
                output::note(&format!("Left out, because {why}: {}.", text.name));
            }
        }
        Ok(texts)
    }
}

/// Gives the texts their framework and placeholders. Those of a folder get that framework's order and checksums.
pub(super) fn apply_framework(
    mut texts: Vec<Text>,
    is_folder: bool,
    framework: Option<Framework>,
    config: &Offline,
    placeholders: &BTreeMap<String, String>,
) -> Vec<Text> {
    for text in &mut texts {
        // The configuration speaks of the project's files, not of a statement that is typed or piped.
        text.reading.framework = framework.or(config.framework.filter(|_| text.id.is_some()));
        text.reading.values.clone_from(placeholders);
        text.add_placeholders_to_checksum();
    }
    let has_version = |text: &&Text| text.id.as_ref().is_some_and(|id| Rank::of(&id.name).has_version());
    let versioned = texts.iter().take_while(has_version).count();
    if is_folder && texts[..versioned].iter().all(Text::is_ordered_by_name) {
        texts[..versioned].sort_by_key(|text| text.id.clone().map(|id| id.name));
    }
    texts
}

pub(super) fn parse_name_value(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}
