//! The files and databases of a request: which file is still to run in which database.

pub(super) mod corrected;
mod earlier_work;
mod folder;
pub(super) mod listing;
mod table_lists;
pub(super) mod tenant_patterns;
mod unplaced;

use std::collections::{BTreeMap, BTreeSet};

use tenant_patterns::tenant_names;

use super::cluster_state::unobservable_failure;
use super::{Once, Request};
use crate::cluster::journal::{Journal, Ledgers};
use crate::cluster::{Connector, Node};
use crate::config::Settings;
use crate::consent::{Question, Risk, Subject, advice};
use crate::ddl::ast::Kind;
use crate::failure::Failure;
use crate::migration::{Direction, Rank, Text};
use crate::plan::check::Finding;
use crate::plan::files::ledger::{Origin, Record};
use crate::plan::files::pending::{APPLIED_BEFORE, Candidate, Target};
use crate::plan::files::planned::{FileState, PlannedFile, PlannedFiles};
use crate::plan::files::tenants::order_with_session_resets;
use crate::reason_code::ReasonCode;
use crate::sql::Dialect;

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
    /// No database matches (exit 2), a file runs only with an answer (exit 3), or the journal cannot be read (exit 4).
    pub(super) async fn select(&self) -> Result<Selected, Failure> {
        let Request { texts, way, once, tenants, .. } = self.request;
        let databases = self.databases().await?;
        let is_folder = matches!(once, Once::Folder { .. });
        let candidates: Vec<Candidate<'_>> = texts.iter().filter_map(|text| candidate(text, is_folder)).collect();
        let (mut ledgers, corrected_run) = self.ledgers(&databases, &candidates).await?;
        let tables = if is_folder { self.tables_of(&databases).await? } else { BTreeMap::new() };
        ledgers.by_database.values_mut().for_each(|ledger| ledger.is_for_named_files = !is_folder);
        let (mut all, mut findings) = match once {
            Once::Folder { baseline } => self.of_folder(&databases, &tables, &candidates, *baseline, &ledgers).await?,
            Once::Named | Once::No => self.of_named(&databases, &candidates, &ledgers, corrected_run.as_deref())?,
        };
        let homes: Vec<String> = all.iter().map(|file| file.database.clone()).collect();
        let mut journal = Journal::new(self.connector.clone(), &self.settings.journal.database);
        let resumed =
            corrected::resume_partial_files(&mut journal, &mut all, self.request, &ledgers, self.dialect).await;
        journal.close().await;
        let (passed, continued) = resumed?;
        findings.extend(continued);
        // Tenants in which a file has failed at different statements get a text each.
        let mut runs: BTreeMap<&str, BTreeMap<BTreeSet<usize>, Vec<String>>> = BTreeMap::new();
        for (path, home) in all.iter().zip(homes).filter_map(|(file, home)| Some((file.file.as_deref()?, home))) {
            let passed = passed.get(&(path.to_owned(), home.clone())).cloned().unwrap_or_default();
            runs.entry(path).or_default().entry(passed).or_default().push(home);
        }
        let has_own_sessions = !tenants.included.is_empty() || is_folder;
        let mut to_run: Vec<Text> = Vec::new();
        for text in texts {
            let everywhere = if text.databases.is_empty() { &databases } else { &text.databases };
            let everywhere = BTreeMap::from([(BTreeSet::new(), everywhere.clone())]);
            let groups = if text.id.is_some() { runs.get(text.name.as_str()).cloned() } else { Some(everywhere) };
            for (passed, mut databases) in groups.into_iter().flatten() {
                // A file that is named twice would list its databases twice.
                databases.dedup();
                databases.retain(|_| has_own_sessions);
                to_run.push(Text { databases, passed, ..text.clone() });
            }
        }
        let has_changesets = candidates.iter().any(|file| file.changeset.is_some());
        let runs_once = *once != Once::No || has_changesets || corrected_run.is_some() || !passed.is_empty();
        if runs_once {
            // A file with only comments is recorded as applied, but not planned.
            to_run.retain(|text| self.has_statement_of_kind(text, |_| true));
        }
        let keeps_history = *once == Once::Named || !is_folder && has_changesets;
        for text in to_run.iter().filter(|_| is_folder || keeps_history) {
            table_lists::refuse_list_of_tables(text, &databases, *way, self.dialect)?;
        }
        let texts = if has_own_sessions { order_with_session_resets(to_run, *way, self.dialect) } else { to_run };
        let unmoved = ledgers.by_database.iter().filter(|(name, ledger)| {
            (is_folder || keeps_history) && ledger.origin == Origin::Journal && databases.contains(name)
        });
        let unmoved = unmoved.map(|(name, _)| name.clone()).collect();
        let once = runs_once.then_some(ledgers.as_of);
        Ok(Selected {
            texts,
            files: PlannedFiles { all, once, mends: corrected_run, keeps_history, unmoved },
            findings,
        })
    }

    /// The databases that the request names; none where the statements name their own.
    async fn databases(&self) -> Result<Vec<String>, Failure> {
        if self.request.tenants.included.is_empty() {
            return Ok(self.request.database.iter().map(|name| self.dialect.fold(name).into()).collect());
        }
        tenant_names(self.connector, self.node, self.settings, &self.request.tenants).await
    }

    /// The journal's records of applied files, and the id of the open run if the request fixes the file in which it failed.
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
            Ok(mut ledgers) => corrected::add_progress(&mut journal, self.request, &mut ledgers)
                .await
                .map(|corrected_run| (ledgers, corrected_run)),
            // An account that only plans may not be allowed to read the journal, and without `--once` it need not.
            Err(error) if self.request.once == Once::No => {
                tracing::info!("It is unknown whether the files have run before. {error}");
                Ok(Default::default())
            }
            Err(error) => Err(unobservable_failure(error)),
        };
        journal.close().await;
        read
    }

    fn of_named(
        &self,
        databases: &[String],
        files: &[Candidate<'_>],
        ledgers: &Ledgers,
        corrected_run: Option<&str>,
    ) -> Result<(Vec<PlannedFile>, Vec<Finding>), Failure> {
        let Request { way, once, consent, texts, .. } = self.request;
        let state = if *way == Direction::Up { FileState::Applied } else { FileState::Undone };
        let unnamed = [String::new()];
        let (mut all, mut findings) = (Vec::new(), Vec::new());
        let of_whole = |(name, ledger)| Ok((name, self.recorded_as_a_whole(files, ledger)?));
        let taken: BTreeMap<&String, _> = ledgers.by_database.iter().map(of_whole).collect::<Result<_, Failure>>()?;
        for (at, file) in files.iter().enumerate() {
            let mut before = Vec::new();
            // The id names the last run, so an answer lets the file run once more, and not for ever.
            let subject = |record: &Record| Subject::named(&[&file.id.checksum, &record.run]);
            let may_run_each_time =
                || texts.iter().any(|text| text.name == file.path && text.may_run_each_time(self.dialect));
            for home in if databases.is_empty() { &unnamed } else { databases } {
                if taken.get(home).is_some_and(|taken| taken.contains(&at)) {
                    all.push(PlannedFile::new(home, file.id, false, FileState::Baseline));
                    continue;
                }
                let known = ledgers.by_database.iter().filter(|(name, _)| home.is_empty() || *name == home);
                let (mut runs, mut is_passed_over) = (true, false);
                for (database, ledger) in known.filter(|_| *way == Direction::Up) {
                    // On a retry, skip the files that the failed run has completed, even without `--once`.
                    let failed = files
                        .iter()
                        .filter_map(|file| Some(ledger.resume_point(&file.id.name)?.0))
                        .chain(corrected_run);
                    let is_of_it = |record: &Record| failed.clone().any(|run| run == record.run);
                    let (same, namesake) = (ledger.find_by_name_and_checksum(file.id), ledger.find_namesake(file.id));
                    // Without a version, neither another text under this path nor this text under another path is surely this file.
                    let is_loose = !file.rank.has_version() && file.changeset.is_none();
                    let unsure = ledger.named(&file.id.name).filter(|it| {
                        is_loose
                            && !it.in_folder
                            && it.state != FileState::Partial
                            && it.id != *file.id
                            && !is_of_it(it)
                    });
                    // The record may be of another file, or of a database that was restored since.
                    let doubted =
                        if ledger.origin == Origin::LostTable || same.is_none() { same.or(namesake) } else { None };
                    let doubted = doubted.or(unsure);
                    // Liquibase never runs a changeset twice.
                    match if file.changeset.is_some() { &Once::Named } else { once } {
                        Once::No if ledger.resume_point(&file.id.name).is_some() => {}
                        Once::No if same.is_some_and(is_of_it) => runs = false,
                        Once::No => match same.or(namesake) {
                            Some(record) if record.state != FileState::Partial && may_run_each_time() => {}
                            record => before.extend(record.map(|record| (database, record))),
                        },
                        _ if let Some(record) = doubted => {
                            before.push((database, record));
                            is_passed_over = consent.allows(Risk::PassOver, &subject(record));
                        }
                        _ => runs &= Target { database, ledger, consent }.may_run_under_once(file)?,
                    }
                }
                if is_passed_over {
                    before.pop();
                    all.push(PlannedFile::new(home, file.id, false, FileState::Baseline));
                } else if runs {
                    all.push(PlannedFile {
                        file: Some(file.path.to_owned()),
                        ..PlannedFile::new(home, file.id, false, state)
                    });
                }
            }
            if let Some((database, record)) = before.first() {
                let part = if record.state == FileState::Partial { "A part of " } else { "" };
                let more = if before.len() > 1 { format!(" and {} more", before.len() - 1) } else { String::new() };
                let other = match &record.id {
                    id if id.checksum != file.id.checksum => ", with another text".to_owned(),
                    id if id.name != file.id.name => format!(", as `{}`", id.name),
                    _ => String::new(),
                };
                let saw = format!(
                    "{part}`{}` has run before in `{database}`{more}{other}: run {}, {} UTC.",
                    file.path, record.run, record.at
                );
                let question = Question::new(Risk::RunAgain, &subject(record), saw);
                let question = match *once == Once::No && file.changeset.is_none() {
                    true => question.safer("`--once` skips it.").safer(advice::to_run_each_time()),
                    false => question.safer("Nothing shows that the database has it now.").or(Risk::PassOver),
                };
                findings.push(match consent.require(question.clone()) {
                    Ok(()) => Finding::note(
                        APPLIED_BEFORE,
                        ReasonCode::AppliedBefore,
                        format!("{} It will run again.", question.cause),
                        "",
                    ),
                    Err(question) => Finding::open(APPLIED_BEFORE, question),
                });
            }
        }
        Ok((all, findings))
    }

    /// Whether a text has a statement of a `wanted` kind. True also if the text cannot be read.
    fn has_statement_of_kind(&self, text: &Text, wanted: impl Fn(Kind) -> bool) -> bool {
        let mut found = false;
        let read = text.visit_statements(self.request.way, self.dialect, |statement| {
            found = found || wanted(crate::ddl::parse(statement.text, statement.dialect).kind);
            Ok(())
        });
        found || read.is_err()
    }
}

fn candidate(text: &Text, is_in_folder: bool) -> Option<Candidate<'_>> {
    text.id.as_ref().map(|id| Candidate {
        path: &text.name,
        id,
        rank: Rank::of_named(&id.name, is_in_folder),
        runs_always: text.runs_always(),
        changeset: text.changeset.as_ref(),
    })
}
