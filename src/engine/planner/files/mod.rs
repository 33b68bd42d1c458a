//! The files and databases of a request: which file is still to run in which database.

pub(super) mod mended;

use std::collections::{BTreeMap, BTreeSet};

use super::cluster_state::unseen;
use super::{Once, Request};
use crate::cluster::journal::{Journal, Ledgers};
use crate::cluster::{ClusterError, Connector, Node, Session, quote_text};
use crate::config::Settings;
use crate::ddl::ast::Kind;
use crate::failure::Failure;
use crate::migration::{Direction, Rank, Text};
use crate::plan::check::{Finding, Verdict};
use crate::plan::files::ledger::{Ledger, Record};
use crate::plan::files::pending::{APPLIED_BEFORE, Candidate, Target};
use crate::plan::files::planned::{FileState, PlannedFile, PlannedFiles};
use crate::plan::files::tenants::in_turns;
use crate::sql::Dialect;
use crate::verify::{SCRATCH_PREFIX, SYSTEM_DATABASES};

/// Tables in which frameworks record what has run, in lower case.
#[rustfmt::skip]
const VERSION_TABLES: &[&str] = &[
    "__diesel_schema_migrations", "__drizzle_migrations", "_prisma_migrations", "_sqlx_migrations", "_yoyo_migration",
    "alembic_version", "atlas_schema_revisions", "databasechangelog", "django_migrations", "flyway_schema_history",
    "goose_db_version", "gorp_migrations", "knex_migrations", "play_evolutions", "schema_migrations", "schemaversion",
];

/// The texts of a request that are still to run, and the file records to write for them.
pub(super) struct Selected {
    pub(super) texts: Vec<Text>,
    pub(super) files: PlannedFiles,
    pub(super) findings: Vec<Finding>,
}

/// Asks the cluster which databases are meant, and what has run in them.
pub(super) struct Selector<'a> {
    pub(super) connector: &'a Connector,
    pub(super) settings: &'a Settings,
    pub(super) node: &'a Node,
    pub(super) request: &'a Request,
    pub(super) dialect: Dialect,
}

impl Selector<'_> {
    /// Selects the texts to run. Needs no query for plain statements in one database.
    ///
    /// # Errors
    /// No database matches (exit 2), a file needs a person's word (exit 3), or the journal cannot be read (exit 4).
    pub(super) async fn select(&self) -> Result<Selected, Failure> {
        let Request { texts, way, once, tenants, .. } = self.request;
        let databases = self.databases().await?;
        let candidates: Vec<Candidate<'_>> = texts.iter().filter_map(candidate).collect();
        let (ledgers, mends) = self.ledgers(&databases, &candidates).await?;
        let (mut all, mut findings) = match once {
            Once::Folder { baseline } => {
                (self.of_folder(&databases, &candidates, *baseline, &ledgers).await?, Vec::new())
            }
            Once::Named | Once::No => self.of_named(&databases, &candidates, &ledgers, mends.as_deref())?,
        };
        let homes: Vec<String> = all.iter().map(|file| file.database.clone()).collect();
        let (passed, continued) = mended::go_on(&mut all, self.request, &ledgers, self.dialect)?;
        findings.extend(continued);
        // Tenants in which a file has failed at different statements get a text each.
        let mut runs: BTreeMap<&str, BTreeMap<BTreeSet<usize>, Vec<String>>> = BTreeMap::new();
        for (path, home) in all.iter().zip(homes).filter_map(|(file, home)| Some((file.file.as_deref()?, home))) {
            let passed = passed.get(&(path.to_owned(), home.clone())).cloned().unwrap_or_default();
            runs.entry(path).or_default().entry(passed).or_default().push(home);
        }
        let has_own_sessions = !tenants.is_empty() || matches!(once, Once::Folder { .. });
        let mut to_run: Vec<Text> = Vec::new();
        for text in texts {
            let everywhere = BTreeMap::from([(BTreeSet::new(), databases.clone())]);
            let groups = if text.id.is_some() { runs.get(text.name.as_str()).cloned() } else { Some(everywhere) };
            for (passed, mut databases) in groups.into_iter().flatten() {
                // A file that is named twice would list its databases twice.
                databases.dedup();
                databases.retain(|_| has_own_sessions);
                to_run.push(Text { databases, passed, ..text.clone() });
            }
        }
        let runs_once = *once != Once::No || mends.is_some() || !passed.is_empty();
        if runs_once {
            // A file with only comments is recorded as applied, but not planned.
            to_run.retain(|text| self.has(text, |_| true));
        }
        let texts = if has_own_sessions { in_turns(to_run, *way, self.dialect) } else { to_run };
        Ok(Selected { texts, files: PlannedFiles { all, once: runs_once.then_some(ledgers.as_of), mends }, findings })
    }

    /// The databases that the request names; none where the statements name their own.
    async fn databases(&self) -> Result<Vec<String>, Failure> {
        if self.request.tenants.is_empty() {
            return Ok(self.request.database.iter().map(|name| self.dialect.fold(name).into()).collect());
        }
        let mut names = self.column("SELECT schema_name FROM information_schema.schemata").await?;
        names.retain(|name| {
            let is_ours = *name == self.settings.journal.database || name.starts_with(SCRATCH_PREFIX);
            self.request.is_for(name) && !is_ours && !SYSTEM_DATABASES.contains(&name.as_str())
        });
        names.sort();
        // Every pattern must match: a misspelt one beside a good one would silently leave tenants out.
        match self.request.tenants.iter().find(|glob| !names.iter().any(|name| glob.is_match(name))) {
            Some(glob) => Err(Failure::usage(format!("No database matches `{}`. Nothing was changed.", glob.glob()))),
            None => Ok(names),
        }
    }

    /// What has run in the databases, and the id of the open run if the request mends its file.
    async fn ledgers(
        &self,
        databases: &[String],
        files: &[Candidate<'_>],
    ) -> Result<(Ledgers, Option<String>), Failure> {
        if files.is_empty() {
            return Ok(Default::default());
        }
        let checksums: Vec<&str> = files.iter().map(|file| file.id.checksum.as_str()).collect();
        let mut journal = Journal::new(self.connector.clone(), &self.settings.journal.database);
        let read = match journal.ledgers(databases, &checksums).await {
            Ok(mut ledgers) => {
                mended::add_progress(&mut journal, self.request, &mut ledgers).await.map(|mends| (ledgers, mends))
            }
            // An account that only plans may not be allowed to read the journal, and without `--once` it need not.
            Err(error) if self.request.once == Once::No => {
                tracing::info!("It is unknown whether the files have run before. {error}");
                Ok(Default::default())
            }
            Err(error) => Err(unseen(error)),
        };
        journal.close().await;
        read
    }

    async fn of_folder(
        &self,
        databases: &[String],
        files: &[Candidate<'_>],
        baseline: Option<usize>,
        ledgers: &Ledgers,
    ) -> Result<Vec<PlannedFile>, Failure> {
        let with_tables = self.with_tables(databases).await?;
        let (mut all, none) = (Vec::new(), Ledger::default());
        for database in databases {
            let ledger = ledgers.by_database.get(database).unwrap_or(&none);
            let made_a_table = |text: &Text| {
                let record = text.id.as_ref().and_then(|id| ledger.named(&id.name));
                record.is_some_and(|record| record.state == FileState::Applied)
                    && self.has(text, |kind| kind == Kind::CreateTable)
            };
            let is_emptied = !with_tables.contains(database) && self.request.texts.iter().any(made_a_table);
            all.extend(
                Target { database, ledger, accepted: &self.request.accepted }.of_folder(files, baseline, is_emptied)?,
            );
        }
        // Tenants that lag must not change the order in which a plan lists the files.
        let places: BTreeMap<&String, usize> = files.iter().enumerate().map(|(at, file)| (&file.id.name, at)).collect();
        all.sort_by_key(|file| places.get(&file.name).filter(|_| file.state != FileState::Undone).copied());
        Ok(all)
    }

    /// Those of the databases that contain a table. Fails if one has a migration framework's version table, because two records
    /// of one history would contradict each other.
    async fn with_tables(&self, databases: &[String]) -> Result<BTreeSet<String>, Failure> {
        let sql = format!(
            "SELECT table_schema, MAX(IF(LOWER(table_name) IN ({}), table_name, NULL)) FROM information_schema.tables WHERE table_schema \
             IN ({}) GROUP BY BINARY table_schema, table_schema",
            VERSION_TABLES.iter().map(|name| quote_text(name)).collect::<Vec<_>>().join(", "),
            databases.iter().map(|name| quote_text(name)).collect::<Vec<_>>().join(", "),
        );
        let read = async |session: &mut Session| -> Result<Vec<(String, Option<String>)>, ClusterError> {
            session.query(&sql).await?.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect()
        };
        let mut found = self.connector.observe(self.node, read).await.map_err(unseen)?;
        found.retain(|(database, _)| databases.contains(database));
        if let Some((database, Some(table))) = found.iter().find(|(_, table)| table.is_some()) {
            let text = format!(
                "A framework records the migrations of `{database}` in the table `{table}`. Nothing was changed."
            );
            return Err(Failure::refused(text)
                .hint("Let it run them through `schema migrate`. If it is no longer used, rename that table, and use `--baseline`.")
                .next("schema migrate -- COMMAND"));
        }
        Ok(found.into_iter().map(|(database, _)| database).collect())
    }

    fn of_named(
        &self,
        databases: &[String],
        files: &[Candidate<'_>],
        ledgers: &Ledgers,
        mends: Option<&str>,
    ) -> Result<(Vec<PlannedFile>, Vec<Finding>), Failure> {
        let Request { way, once, accepted, .. } = self.request;
        let state = if *way == Direction::Up { FileState::Applied } else { FileState::Undone };
        let unnamed = [String::new()];
        let (mut all, mut findings) = (Vec::new(), Vec::new());
        for file in files {
            let mut before = Vec::new();
            for home in if databases.is_empty() { &unnamed } else { databases } {
                let known = ledgers.by_database.iter().filter(|(name, _)| home.is_empty() || *name == home);
                let mut runs = true;
                for (database, ledger) in known.filter(|_| *way == Direction::Up) {
                    // The command that has failed in a later file does not repeat the files before it.
                    let failed = files.iter().filter_map(|file| Some(ledger.goes_on(&file.id.name)?.0)).chain(mends);
                    let is_of_it = |record: &Record| failed.into_iter().any(|run| run == record.run);
                    match once {
                        Once::No if ledger.goes_on(&file.id.name).is_some() => {}
                        Once::No if ledger.of_text(file.id).is_some_and(is_of_it) => runs = false,
                        Once::No => before.extend(ledger.of_text(file.id).map(|record| (database, record))),
                        _ => runs &= Target { database, ledger, accepted }.runs_once(file)?,
                    }
                }
                all.extend(runs.then(|| PlannedFile {
                    file: Some(file.path.to_owned()),
                    ..PlannedFile::new(home, file.id, false, state)
                }));
            }
            if let Some((database, record)) = before.first() {
                let part = if record.state == FileState::Partial { "A part of " } else { "" };
                let more = if before.len() > 1 { format!(" and {} more", before.len() - 1) } else { String::new() };
                let saw = format!(
                    "{part}`{}` has run before in `{database}`{more}: run {}, {} UTC. It will run again.",
                    file.path, record.run, record.at
                );
                findings.push(Finding::new(
                    APPLIED_BEFORE,
                    Verdict::Warned,
                    saw,
                    "`--once` skips a file that has run.",
                ));
            }
        }
        Ok((all, findings))
    }

    /// Whether a text has a statement of a `wanted` kind. True also if the text cannot be read.
    fn has(&self, text: &Text, wanted: impl Fn(Kind) -> bool) -> bool {
        let mut found = false;
        let read = text.each(self.request.way, self.dialect, |statement| {
            found = found || wanted(crate::ddl::parse(statement.text, statement.dialect).kind);
            Ok(())
        });
        found || read.is_err()
    }

    async fn column(&self, sql: &str) -> Result<Vec<String>, Failure> {
        let read = async |session: &mut Session| -> Result<Vec<String>, ClusterError> {
            session.query(sql).await?.iter().map(|row| row.get(0)).collect()
        };
        self.connector.observe(self.node, read).await.map_err(unseen)
    }
}

fn candidate(text: &Text) -> Option<Candidate<'_>> {
    text.id.as_ref().map(|id| Candidate { path: &text.name, id, rank: Rank::of(&id.name) })
}
