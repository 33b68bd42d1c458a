//! Finds a folder's pending migrations for each database, from its records, its tables, and a framework's version table.
//!
//! A Liquibase changeset is named `file::author:id`. Only records of this folder count against taking a database over.

use std::collections::{BTreeMap, BTreeSet};

use super::Selector;
use super::unplaced::refuse_unplaced;
use crate::cluster::journal::Ledgers;
use crate::cluster::{ClusterError, Session, quote_text};
use crate::consent::{Question, Risk, Subject};
use crate::ddl::ast::Kind;
use crate::engine::planner::Baseline;
use crate::engine::planner::cluster_state::unobservable_failure;
use crate::failure::Failure;
use crate::migration::{CHANGESET_MARK, Text, VERSION_TABLES};
use crate::plan::check::Finding;
use crate::plan::facts::TableName;
use crate::plan::files::HISTORY_TABLE;
use crate::plan::files::ledger::{Ledger, Origin};
use crate::plan::files::own_tables::touch_only_their_own;
use crate::plan::files::pending::{Candidate, Matched, Taken, Target};
use crate::plan::files::planned::{FileState, PlannedFile};
use crate::plan::files::version_table::{listed_files, version_query};
use crate::reason_code::ReasonCode;

/// The check that names applied files which the folder lacks.
const MISSING_FILES: &str = "missing-files";

impl Selector<'_> {
    pub(super) async fn of_folder(
        &self,
        databases: &[String],
        tables: &BTreeMap<String, Vec<String>>,
        files: &[Candidate<'_>],
        baseline: Baseline,
        ledgers: &Ledgers,
    ) -> Result<(Vec<PlannedFile>, Vec<Finding>), Failure> {
        let (mut all, mut missing, none) = (Vec::new(), BTreeSet::new(), Ledger::default());
        // The questions of all tenants come together.
        let mut asked = Vec::new();
        let mut note_question = |failure: Failure| {
            if failure.questions.is_empty() {
                return Err(failure);
            }
            asked.push(failure);
            Ok(())
        };
        for database in databases {
            let ledger = ledgers.by_database.get(database).unwrap_or(&none);
            let made_a_table = |text: &Text| {
                let record = text.id.as_ref().and_then(|id| ledger.named(&id.name));
                record.is_some_and(|record| record.state == FileState::Applied)
                    && self.has_statement_of_kind(text, |kind| kind == Kind::CreateTable)
            };
            let tables = tables.get(database).map(Vec::as_slice).unwrap_or_default();
            let is_emptied = tables.is_empty() && self.request.texts.iter().any(made_a_table);
            let is_lost = ledger.origin == Origin::LostTable && !is_emptied;
            let had_folder = is_lost && ledger.newest().any(|record| record.in_folder);
            let ledger = if is_lost { &none } else { ledger };
            let target = Target { database, ledger, consent: &self.request.consent };
            if let Baseline::Undo(first) = baseline {
                all.extend(target.undo_baseline(files, first));
                continue;
            }
            let mut taken = match self.files_taken_as_applied(database, tables, files, baseline, ledger).await {
                Ok(taken) => taken,
                Err(failure) => {
                    note_question(failure)?;
                    continue;
                }
            };
            taken.files.extend(self.recorded_as_a_whole(files, ledger)?);
            if had_folder && taken.files.is_empty() {
                let why = format!(
                    "`{database}` has lost its table `{HISTORY_TABLE}`, as by a restore from before its first run."
                );
                self.require_none_applied(database, &why).or_else(&mut note_question)?;
            }
            let (matched, texts) = (Matched::of(files, ledger, taken.files.is_empty()), &self.request.texts);
            let is_pending = |at: &usize| {
                matched.records[*at].is_none()
                    && !taken.files.contains(at)
                    && !matched.is_never_to_run(*at, &files[*at])
            };
            refuse_unplaced((0..texts.len()).filter(is_pending).map(|at| &texts[at]))?;
            if ledger.newest().any(|record| record.in_folder) {
                (0..texts.len()).filter(is_pending).try_for_each(|at| self.refuse_dropped_history(&texts[at]))?;
            }
            let is_in_use = tables.iter().any(|it| is_of_application(it));
            if taken.files.is_empty()
                && !had_folder
                && is_in_use
                && !(self.is_beside_framework(database) && tables.iter().any(|table| is_version_table(table)))
                && !target.knows_position(files)
                && !touch_only_their_own(&self.request.texts, tables, self.dialect)
            {
                let why = format!("`{database}` has tables, but no record of this folder.");
                self.require_none_applied(database, &why).or_else(&mut note_question)?;
            }
            match target.pending_files_of_folder(files, &taken, is_emptied) {
                Ok(pending) => all.extend(pending),
                Err(failure) => note_question(failure)?,
            }
            missing.extend(Matched::of(files, ledger, false).missing().map(|record| &record.id.name));
        }
        if let Some(failure) = Failure::asking_all(asked) {
            return Err(failure);
        }
        if let (Baseline::Undo(first), []) = (baseline, all.as_slice()) {
            let path = files[first].path;
            return Err(Failure::refused(format!("No file from `{path}` on is a baseline. Nothing was changed.")));
        }
        missing.retain(|name| !all.iter().any(|file| file.state == FileState::Undone && file.name == **name));
        // Tenants that lag must not change the order in which a plan lists the files.
        let places: BTreeMap<&String, usize> = files.iter().enumerate().map(|(at, file)| (&file.id.name, at)).collect();
        all.sort_by_key(|file| places.get(&file.name).filter(|_| file.state != FileState::Undone).copied());
        let named = Vec::from_iter(missing.iter().take(3).map(|name| name.as_str())).join(", ");
        let saw = format!("{} applied file(s) are no longer in the folder, such as {named}.", missing.len());
        let finding = Finding::note(MISSING_FILES, ReasonCode::MissingFiles, saw, "`schema migrations` lists them.");
        Ok((all, Vec::from_iter((!missing.is_empty()).then_some(finding))))
    }

    /// Refuses a dump of another database as a migration, if it would replace this one's record.
    fn refuse_dropped_history(&self, text: &Text) -> Result<(), Failure> {
        if memchr::memmem::find(&text.bytes, HISTORY_TABLE.as_bytes()).is_none()
            || !self.has_statement_of_kind(text, |kind| kind == Kind::DropTable)
        {
            return Ok(());
        }
        Err(Failure::refused(format!(
            "`{}` drops tables and names `{HISTORY_TABLE}`, the record of the applied files. Nothing was changed.",
            text.name
        ))
        .hint("Take that table out of the file. `mariadb-dump` leaves it out with `--ignore-table`."))
    }

    /// The files to record as applied without running them (`--baseline`, `--take-over`). Refuses a database that a framework tracks.
    async fn files_taken_as_applied(
        &self,
        database: &str,
        tables: &[String],
        files: &[Candidate<'_>],
        baseline: Baseline,
        ledger: &Ledger,
    ) -> Result<Taken, Failure> {
        let readable = Vec::from_iter(tables.iter().filter(|table| version_query(table, &[]).is_some()));
        let any = tables.iter().find(|table| is_version_table(table));
        let version_table = readable.first().copied().or(any);
        let refused = |text: String| Failure::refused(format!("{text} Nothing was changed."));
        match (baseline, version_table) {
            (Baseline::UpTo(last), _) => Ok(Taken::up_to(last)),
            // Once the journal tracks this folder, the framework's version table is out of date.
            _ if ledger.newest().any(|record| record.in_folder) => Ok(Taken::default()),
            (Baseline::VersionTable, _) if readable.len() > 1 => {
                let text = format!("`{database}` has two version tables, `{}` and `{}`.", readable[0], readable[1]);
                Err(refused(text).hint(BY_BASELINE))
            }
            (Baseline::VersionTable, None) if !tables.is_empty() => {
                Err(refused(format!("`{database}` has no version table of a known name.")).hint(BY_BASELINE))
            }
            (Baseline::VersionTable, Some(table)) => {
                let table = TableName::new(database, table);
                let not_read =
                    |why| refused(format!("The version table {table} cannot be taken over. {why}")).hint(BY_BASELINE);
                Ok(Taken { files: self.files_listed_in(&table, files).await?.map_err(not_read)?, named: None })
            }
            (Baseline::None, Some(_)) if self.is_beside_framework(database) => Ok(Taken::default()),
            // Two records of one history would contradict each other.
            (Baseline::None, Some(table)) => {
                let listed = self.files_listed_in(&TableName::new(database, table), files).await;
                let without_it = match listed {
                    Ok(Ok(_)) if readable.len() == 1 => "add `--take-over`",
                    _ => "name the last file that the database has with `--baseline FILE`",
                };
                let cause = format!("A framework records the migrations of `{database}` in the table `{table}`.");
                let safer = format!(
                    "To go on with it, run it through `schema migrate`. To go on without it, {without_it}. The folder can run \
                     beside it only if it is not the framework's, and none of its files has run without `schema`."
                );
                Err(Failure::unanswered(
                    Question::new(Risk::BesideFramework, &Subject::named(&[database]), cause).safer(safer),
                ))
            }
            (_, None) | (Baseline::Undo(_), _) => Ok(Taken::default()),
        }
    }

    fn is_beside_framework(&self, database: &str) -> bool {
        self.request.consent.allows(Risk::BesideFramework, &Subject::named(&[database]))
    }

    /// Asks about a database that may have had the files by other means. Only a person knows which.
    fn require_none_applied(&self, database: &str, why: &str) -> Result<(), Failure> {
        let cause = format!("{why} Old files could run a second time, and destroy data.");
        let question = Question::new(Risk::NoneApplied, &Subject::named(&[database]), cause);
        self.request
            .consent
            .require(question.safer(format!("If some have run there, {BY_BASELINE}")))
            .map_err(Failure::unanswered)
    }

    /// The indexes in `files` of those that a version table lists as applied, or why it cannot be taken over.
    async fn files_listed_in(
        &self,
        table: &TableName,
        files: &[Candidate<'_>],
    ) -> Result<Result<BTreeSet<usize>, String>, Failure> {
        let rows = self.version_rows(table).await?.ok_or_else(|| "Its form is not known.".to_owned());
        Ok(rows.and_then(|rows| listed_files(&rows, files)))
    }

    /// The indexes in `files` of applied Liquibase changesets without a record, because an older release recorded whole changelogs.
    pub(super) fn recorded_as_a_whole(
        &self,
        files: &[Candidate<'_>],
        ledger: &Ledger,
    ) -> Result<BTreeSet<usize>, Failure> {
        let mut changelogs: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (at, file) in files.iter().enumerate() {
            file.id
                .name
                .split_once(CHANGESET_MARK)
                .into_iter()
                .for_each(|(name, _)| changelogs.entry(name).or_default().push(at));
        }
        changelogs.retain(|_, changesets| changesets.iter().all(|at| ledger.named(&files[*at].id.name).is_none()));
        let mut taken = BTreeSet::new();
        for (record, changesets) in
            changelogs.iter().filter_map(|(name, changesets)| Some((ledger.named(name)?, changesets)))
        {
            let text = |at: &usize| self.request.texts.iter().find(|text| text.name == files[*at].path);
            let last = changesets
                .iter()
                .rposition(|at| text(at).is_some_and(|it| it.matches_changelog_checksum(&record.id.checksum)));
            let Some(last) = last.filter(|_| record.state != FileState::Partial) else {
                let text = format!(
                    "Run {} has applied `{}` as a whole, and it is unknown which changesets it had then.",
                    record.run, record.id.name
                );
                return Err(Failure::refused(format!("{text} Nothing was changed."))
                    .hint("Apply the changelog once as it was then. That runs nothing, and records its changesets."));
            };
            taken.extend(&changesets[..=last]);
        }
        Ok(taken)
    }

    /// The tables of each of the databases that has any.
    pub(super) async fn tables_of(&self, databases: &[String]) -> Result<BTreeMap<String, Vec<String>>, Failure> {
        let names = Vec::from_iter(databases.iter().map(|name| quote_text(name))).join(", ");
        let sql = format!(
            "SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema IN ({names}) AND table_name <> \
             '{HISTORY_TABLE}'"
        );
        let mut tables: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (database, table) in self
            .connector
            .observe(self.node, async |session| pairs(session, &sql).await)
            .await
            .map_err(unobservable_failure)?
        {
            tables.entry(database).or_default().push(table);
        }
        Ok(tables)
    }

    /// Reads the migrations that a framework's version table lists. `None` if the table's layout is not recognised.
    async fn version_rows(&self, table: &TableName) -> Result<Option<Vec<(String, String)>>, Failure> {
        let read = async |session: &mut Session| {
            let columns = pairs(session, &format!("SHOW COLUMNS FROM {}", table.quoted())).await?;
            let columns = Vec::from_iter(columns.into_iter().map(|(name, _)| name.to_lowercase()));
            let Some(query) = version_query(&table.table, &columns) else { return Ok(None) };
            pairs(session, &format!("SET STATEMENT wsrep_sync_wait = 1 FOR {}", query.replace("{}", &table.quoted())))
                .await
                .map(Some)
        };
        self.connector.observe(self.node, read).await.map_err(unobservable_failure)
    }
}

const BY_BASELINE: &str =
    "`--baseline FILE` records the files up to the last one that the database has, without running them.";

/// False for a framework's version table, and for what this program keeps of a dropped table.
fn is_of_application(table: &str) -> bool {
    !is_version_table(table) && !table.starts_with("galera_schema_")
}

fn is_version_table(table: &str) -> bool {
    VERSION_TABLES.contains(&table.to_lowercase().as_str())
}

async fn pairs(session: &mut Session, sql: &str) -> Result<Vec<(String, String)>, ClusterError> {
    session.query(sql).await?.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect()
}
