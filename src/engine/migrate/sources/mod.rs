//! Keeps the writes of clients when a migration tool removes what it has read: "add a column, fill it, drop the old one".
//!
//! Nobody knows at the fill that the DROP will come, so no trigger can stand in between. Instead:
//!
//! | when | what is noted | before the source goes |
//! |---|---|---|
//! | after a fill that can be replayed | a fingerprint of each row that it has stored | the watch and the check of `apply` replay it on the rows that differ |
//! | before any other statement reads a column | a checksum of that column | the checksum must be the same, also behind a fence; otherwise the user is asked |
//! | before a statement opens a gap (`plan/gaps.rs`) | whether [`clients`] use the table; if so, the user is asked | |
//! | when a foreign key is dropped | that statement | the key comes back only if no row has lost its parent; otherwise the user is asked |
//!
//! The tool's own writes are no client's. So a column that it changes is compared just before the commit, and gets a new checksum
//! after it. `plan/past.rs` says what a statement reads, changes and removes; the [`ledger`] remembers, and the [`probe`] reads.

mod clients;
mod filling;
pub(super) mod fingerprint_store;
mod ledger;
mod probe;

use std::collections::{BTreeMap, BTreeSet};

use clients::Clients;
use filling::Filling;
pub(super) use ledger::Ledger;
use ledger::{Evidence, Step};
use probe::Probe;

use crate::cluster::{ClusterError, Connector};
use crate::consent::Risk;
use crate::ddl::ast::{Body, Kind, ObjectName};
use crate::dml::with_sysdate_as_now;
use crate::endpoint::{Committed, Reply, Write};
use crate::engine::apply::context::fingerprints::{Fill, Fingerprints};
use crate::engine::apply::watch::checksums;
use crate::migration::is_framework_table;
use crate::plan::facts::TableName;
use crate::plan::past::{Concerns, FirstDefinition, Sent, SentKind};
use crate::plan::{Gap, LateWatch, NewNames, Replay, SourceColumn};
use crate::report::run::one_line;
use crate::sql::{Dialect, tokens};
use crate::text::thousands;
use crate::usage::{Program, lower, query_for_display};
use crate::verify::SYSTEM_DATABASES;

pub(super) struct Sources<'a> {
    probe: Probe<'a>,
    ledger: Ledger,
    clients: Clients,
    /// The views, triggers and routines. One that the tool drops stays here, because its earlier statements have run it.
    programs: Vec<Program>,
    are_programs_current: bool,
    /// The default collation of each database that the tool has used.
    collations: BTreeMap<String, String>,
    /// What is to be noted when a statement has committed, by its digest.
    uncommitted: BTreeMap<String, AfterCommit>,
    pub(super) fingerprints: Fingerprints,
    /// How each fill is replayed so far, by its id.
    replays: BTreeMap<String, Replay>,
}

struct AfterCommit {
    changes: Vec<(SourceColumn, Option<SourceColumn>)>,
    fill: Option<Filling>,
    is_of_rows: bool,
    made: NewNames,
    clock: Option<u64>,
}

/// What a statement needs so that it loses no write of a client.
#[derive(Default)]
pub(super) struct Care {
    sent: Sent,
    concerns: Concerns,
    /// The columns that it removes although they have changed, or may have.
    at_risk: Vec<String>,
    /// The watches for its run.
    pub(super) watches: Vec<LateWatch>,
    /// What the user must accept first: each risk, and why.
    pub(super) risks: Vec<(Risk, String)>,
    /// What is done for it, a sentence each.
    pub(super) notes: Vec<String>,
    /// It adds a foreign key that some rows break.
    pub(super) meets_orphans: bool,
}

impl Care {
    /// Tells the endpoint whether a row change must run as one transaction.
    pub(super) fn reply(&self) -> Reply {
        const WHY_WHOLE: &str =
            "It cannot run in chunks: clients could write between them, and it would lose their writes.";
        let is_harmless = self.notes.is_empty() && self.risks.is_empty() && self.concerns.overwrites.is_none();
        let mut reply = if is_harmless && self.concerns.clock_of_copy.is_none() {
            Reply::done()
        } else {
            Reply::hand_back(WHY_WHOLE.to_owned())
        };
        reply.clock = self.sent.clock;
        reply
    }

    /// Whether a write that comes after this look can stop the statement's run, and is worth a second look.
    pub(super) fn may_be_overtaken(&self) -> bool {
        !(self.watches.is_empty() && self.concerns.restores_keys.is_empty())
    }

    pub(super) fn made(&self) -> &NewNames {
        &self.concerns.made
    }

    /// What the user must know if the statement meets duplicates: it was to bring back a unique index.
    pub(super) fn missing_index_hint(&self) -> Option<String> {
        let name = self.concerns.restores_indexes.first()?;
        Some(format!(
            "The tool has dropped the unique index `{name}` before, so clients can write duplicates until it is back. Remove the \
             duplicates, and start the tool again."
        ))
    }

    pub(super) fn needs_nothing(&self) -> bool {
        self.risks.is_empty() && self.watches.is_empty()
    }
}

impl<'a> Sources<'a> {
    pub(super) fn new(connector: &'a Connector, is_dry: bool) -> Self {
        let (ledger, programs, uncommitted, fingerprints) = Default::default();
        let probe = Probe { connector, tools_node: String::new(), is_dry, is_hurried: false };
        Self {
            probe,
            ledger,
            clients: Clients::default(),
            programs,
            are_programs_current: false,
            collations: BTreeMap::new(),
            uncommitted,
            fingerprints,
            replays: BTreeMap::new(),
        }
    }

    /// Begins a start of the tool, whose sessions are with this node.
    pub(super) fn begin(&mut self, tools_node: &str) {
        tools_node.clone_into(&mut self.probe.tools_node);
        (self.ledger, self.are_programs_current) = (Ledger::default(), false);
        self.uncommitted.clear();
        self.replays.clear();
        self.clients = Clients::default();
    }

    /// Names the sessions that are no clients, by node and thread id.
    pub(super) fn set_aside(&mut self, sessions: Vec<(String, u64)>) {
        self.clients.aside = sessions;
    }

    /// What the tool had made before the row change of this digest, which has not committed yet.
    pub(super) fn made_before(&self, digest: &str) -> Option<NewNames> {
        self.uncommitted.get(digest).map(|it| it.made.clone())
    }

    /// The fill to which that row change belongs, if it gets fingerprints.
    pub(super) fn fill_of(&self, digest: &str) -> Option<Fill> {
        let filling = self.uncommitted.get(digest)?.fill.as_ref()?;
        filling.gets_fingerprints().then(|| filling.fill.clone())
    }

    /// Takes the fingerprints that the chunks of that row change have taken.
    pub(super) fn note_chunks(&mut self, digest: &str, fingerprints: Option<Vec<u64>>) {
        if let Some(filling) = self.uncommitted.get_mut(digest).and_then(|it| it.fill.as_mut()) {
            filling.note_chunks(fingerprints);
        }
    }

    /// Notes that clients have had the time of its chunks to write around that row change.
    pub(super) fn note_as_chunked(&mut self, digest: &str) {
        self.ledger.update(|sent| sent.digest == digest, |sent| sent.was_chunked = true);
    }

    /// Takes the fingerprints of a fill that has run whole, and has not committed yet.
    pub(super) async fn see_uncommitted_fill(&mut self, digest: &str) {
        if let Some(filling) = self.uncommitted.get_mut(digest).and_then(|it| it.fill.as_mut()) {
            filling.see_uncommitted(&self.probe, &self.fingerprints).await;
        }
    }

    /// Goes on with the ledger of an unfinished start. No fill of it is replayed if somebody has changed the definitions since.
    pub(super) fn inherit(&mut self, earlier: Option<Ledger>, has_schema_changed: bool) {
        self.ledger = earlier.unwrap_or_default();
        if has_schema_changed {
            self.forbid_replays();
        }
    }

    /// A run of `migrate` has ended. A service's migration may go on in its next one, whose entries begin anew.
    pub(super) fn end_run(&mut self, goes_on: bool) {
        self.ledger = if goes_on { std::mem::take(&mut self.ledger).unsaved() } else { Ledger::default() };
    }

    /// The part of the ledger that the journal has yet to get.
    pub(super) fn take_unsaved(&mut self, has_failed: bool) -> Option<Ledger> {
        self.ledger.take_unsaved(has_failed)
    }

    /// Notes whether the tool's transaction holds locks during what follows. Clients wait for those, so no large table is read then.
    pub(super) fn note_locks(&mut self, holds_locks: bool) {
        self.probe.is_hurried = holds_locks;
    }

    /// The tool has run something whose effect on the rows is unknown, so no fill is computed again after it.
    pub(super) fn forbid_replays(&mut self) {
        self.ledger.update(|sent| sent.may_replay, |sent| sent.may_replay = false);
    }

    /// Finds out what the next statement needs.
    pub(super) async fn examine(&mut self, sent: Sent, dialect: Dialect) -> Result<Care, ClusterError> {
        let mut care = Care { sent, ..Care::default() };
        let Some(tables) = self.tables_of(&care.sent, dialect) else {
            care.concerns.opens.extend(self.gap_of_dropped_trigger(&care.sent, dialect).await?);
            self.check_gaps(&mut care).await?;
            return Ok(care);
        };
        if care.sent.kind != SentKind::Schema && !std::mem::replace(&mut self.are_programs_current, true) {
            let present = self.probe.programs(dialect).await?;
            self.programs.retain(|known| present.iter().all(|program| program.object != known.object));
            self.programs.extend(present);
        }
        care.concerns.tables = tables;
        // Each round may find more tables behind the views and triggers of the last one's.
        let readers = loop {
            let mut tables = std::mem::take(&mut care.concerns.tables);
            self.learn(&tables).await?;
            let mut around = self.ledger.steps_around(&tables);
            // An attempt that was refused or rolled back has left nothing on which the same statement could build.
            around.0.retain(|step| step.sent.is_done || step.sent.digest != care.sent.digest);
            care.concerns = self.ledger.past(&around, &self.collations, &self.programs, dialect).concerns(&care.sent);
            care.concerns.tables.retain(|table| !is_left_alone(table));
            let is_complete =
                care.concerns.tables.iter().all(|it| around.1.contains(&lower(it)) && self.ledger.knows(it));
            care.concerns.tables.append(&mut tables);
            if is_complete {
                break Vec::from_iter(care.concerns.removes.iter().map(|it| around.0[it.reader].clone()));
            }
        };
        care.watches = std::mem::take(&mut care.concerns.replays);
        let replayed = care.watches.iter().map(|watch| watch.table().to_string());
        care.notes.extend(
            replayed
                .map(|table| format!("The fill is first replayed on the rows of {table} that clients have written.")),
        );
        self.check_sources(&mut care, &readers, dialect).await;
        LateWatch::add_fences_on_parents(&mut care.watches, &care.concerns.parents);
        self.check_targets_and_keys(&mut care).await?;
        self.choose_clock(&mut care, dialect).await?;
        self.check_gaps(&mut care).await?;
        Ok(care)
    }

    /// Gives a copy of old rows a fixed NOW(), and the same one to a statement that removes those rows.
    async fn choose_clock(&self, care: &mut Care, dialect: Dialect) -> Result<(), ClusterError> {
        care.sent.clock = care.concerns.clock_of_copy;
        care.risks.extend(care.concerns.own_clock.map(|text| (Risk::CopiedMeanwhile, text.to_owned())));
        if care.sent.clock.is_some() && with_sysdate_as_now(&care.sent.sql, dialect) != care.sent.sql {
            let text = "SYSDATE() has moved on since the tool copied rows by their age, so this statement would remove rows that \
                        were not copied. Write NOW() in both statements, or compute the limit once: SET @cut = ...";
            care.risks.push((Risk::CopiedMeanwhile, text.to_owned()));
        }
        if care.sent.clock.is_none() && care.concerns.copies_by_clock {
            care.sent.clock = Some(self.probe.count("SELECT CAST(@@timestamp * 1000000 AS UNSIGNED)").await?);
        }
        Ok(())
    }

    /// The fixed NOW() of the row change of this digest, which is about to run.
    pub(super) fn clock_of(&self, digest: &str) -> Option<u64> {
        self.uncommitted.get(digest)?.clock
    }

    async fn gap_of_dropped_trigger(&self, sent: &Sent, dialect: Dialect) -> Result<Option<Gap>, ClusterError> {
        let tree = crate::ddl::parse(&sent.sql, dialect);
        let trigger = tree.touched().into_iter().next().filter(|_| tree.kind == Kind::DropTrigger);
        let with_database =
            |name: ObjectName| Some(TableName::new(name.database_or(sent.database.as_deref())?, &name.name.value));
        let Some(trigger) = trigger.and_then(with_database) else { return Ok(None) };
        let is_old =
            |table: &TableName| !self.ledger.definitions.iter().any(|it| it.table == *table && it.sql.is_none());
        let table = self.probe.table_of_trigger(&trigger).await?.filter(is_old);
        Ok(table.map(|table| Gap::of_dropped_trigger(&trigger.table, table)))
    }

    /// Asks about the gaps that a statement opens on tables which clients use.
    async fn check_gaps(&mut self, care: &mut Care) -> Result<(), ClusterError> {
        // Once a name is gone, clients get errors, and nothing shows that they were there.
        let is_renamed = |(old, new): &&(SourceColumn, Option<SourceColumn>)| {
            new.as_ref().is_some_and(|new| (&new.table, &new.column.name) != (&old.table, &old.column.name))
        };
        let renamed = Vec::from_iter(care.concerns.changes.iter().filter(is_renamed).map(|(old, _)| old.table.clone()));
        self.clients.watch(&self.probe, &renamed).await?;
        for gap in std::mem::take(&mut care.concerns.opens) {
            if self.clients.use_any(&self.probe, &gap.tables).await? {
                self.clients.seen_at_gap.extend(gap.tables.iter().map(lower));
                care.risks.push((gap.risk, gap.text));
            }
        }
        // Clients may have come since the gap was opened. A write that finds the new column empty, and leaves it so, has no trace.
        if let Some(table) = &care.concerns.fills_known_name
            && !self.clients.seen_at_gap.contains(&lower(table))
            && care.risks.iter().all(|(risk, _)| *risk != Risk::CopiedMeanwhile)
            && self.clients.use_any(&self.probe, std::slice::from_ref(table)).await?
        {
            let text = format!(
                "Clients use {table}, and have found a name that they know empty. What they have written until now can be \
                 wrong or lost."
            );
            care.risks.push((Risk::CopiedMeanwhile, text));
        }
        Ok(())
    }

    /// The tables that a statement names. `None` for a schema change of anything else.
    fn tables_of(&mut self, sent: &Sent, dialect: Dialect) -> Option<BTreeSet<TableName>> {
        use Kind as K;
        let (tree, database) = (crate::ddl::parse(&sent.sql, dialect), sent.database.as_deref());
        if sent.kind != SentKind::Schema {
            let named = crate::dml::change(&sent.sql, dialect).map(|change| change.named).unwrap_or_default();
            let with_database =
                |(home, name): (Option<String>, String)| Some(TableName::new(home.as_deref().or(database)?, name));
            return Some(named.into_iter().filter_map(with_database).filter(|it| !is_left_alone(it)).collect());
        }
        let is_of_tables =
            matches!(tree.kind, K::AlterTable | K::CreateTable | K::DropTable | K::RenameTable | K::TruncateTable)
                || matches!(tree.kind, K::CreateIndex | K::DropIndex | K::DropDatabase);
        if !is_of_tables {
            self.are_programs_current = false;
            self.collations.clear();
            if tree.kind.is_of_trigger() {
                self.forbid_replays();
            }
            return None;
        }
        let mut names = tree.touched();
        if let Body::CreateTable(create) = &tree.body
            && let Some(crate::ddl::ast::CreateSource::Like(model)) = &create.source
        {
            names.push(model.clone());
        }
        let tables = Vec::from_iter(
            names.iter().filter_map(|it| Some(TableName::new(it.database_or(database)?, &it.name.value))),
        );
        // A fresh install has hundreds of these, and each fails unless its table is absent.
        if matches!(&tree.body, Body::CreateTable(create) if !create.if_not_exists && !create.or_replace)
            && let Some(table) = tables.first().filter(|table| !self.ledger.knows(table))
        {
            self.ledger.definitions.push(FirstDefinition { table: table.clone(), sql: None });
        }
        Some(tables.into_iter().collect())
    }

    /// Reads the definitions of the tables that the tool names for the first time.
    async fn learn(&mut self, tables: &BTreeSet<TableName>) -> Result<(), ClusterError> {
        let unknown = Vec::from_iter(tables.iter().filter(|table| !self.ledger.knows(table)).cloned());
        if !unknown.is_empty() {
            self.clients.note_quiet(&self.probe, &unknown).await?;
            self.ledger.definitions.extend(self.probe.definitions(unknown).await?);
        }
        for TableName { database, .. } in tables {
            if !self.collations.contains_key(database) {
                self.collations.insert(database.clone(), self.probe.collation(database).await?);
            }
        }
        Ok(())
    }

    /// Compares what the statement removes with what it was when its `readers` came.
    async fn check_sources(&mut self, care: &mut Care, readers: &[Step], dialect: Dialect) {
        let mut by_table = BTreeMap::<TableName, (Vec<SourceColumn>, bool, &Step)>::new();
        for (removed, reader) in care.concerns.removes.iter().zip(readers) {
            for source in removed.columns.iter().filter(|source| reader.reads.contains(&source.id)) {
                let (sources, is_whole_table, _) =
                    by_table.entry(source.table.clone()).or_insert((Vec::new(), false, reader));
                *is_whole_table |= removed.is_whole_table;
                sources.extend(sources.iter().all(|known| known.id != source.id).then(|| source.clone()));
            }
        }
        for (table, (mut sources, is_whole_table, reader)) in by_table {
            self.compare(&sources).await;
            sources.retain(|source| self.ledger.evidence.get(&source.id) != Some(&Evidence::Accepted));
            let names = Vec::from_iter(sources.iter().map(|source| format!("`{}`", source.column.name)));
            let what = if is_whole_table { table.to_string() } else { format!("{} of {table}", names.join(", ")) };
            let since =
                format!("since the tool read it by `{}`", one_line(&query_for_display(&reader.sent.sql, dialect)));
            let checksum = |source: &SourceColumn| match self.ledger.evidence.get(&source.id) {
                Some(Evidence::Checksum(checksum)) => Ok(checksum.clone()),
                Some(Evidence::Unknown(why)) => {
                    Err(format!("Clients may have written {what} {since}. That cannot be checked, because {why}."))
                }
                _ => Err(format!("Clients have written {what} {since}.")),
            };
            match sources.iter().map(checksum).collect::<Result<Vec<_>, _>>() {
                Ok(checksums) if checksums.is_empty() => {}
                Ok(checksums) => {
                    care.notes.push(format!(
                        "It runs only if no client has written {what} {since}. Otherwise you are asked."
                    ));
                    care.watches.extend(LateWatch::of_source(
                        &sources,
                        is_whole_table,
                        checksums::query(&sources),
                        checksums,
                    ));
                }
                Err(found) => {
                    let then = "This statement would lose such writes. Stop the writers, and bring their writes over first. `schema apply` sees both statements, and guards the time between them.";
                    care.risks.push((Risk::CopiedMeanwhile, format!("{found} {then}")));
                    care.at_risk.extend(sources.into_iter().map(|source| source.id));
                }
            }
        }
    }

    async fn check_targets_and_keys(&mut self, care: &mut Care) -> Result<(), ClusterError> {
        if let Some(query) = &care.concerns.overwrites
            && self.probe.count(query).await? > 0
        {
            let text = "Clients have already written the new column, which has a name that they know. This statement would \
                        overwrite their values.";
            care.risks.push((Risk::CopiedMeanwhile, text.to_owned()));
        }
        for key in &care.concerns.restores_keys {
            if let orphans @ 1.. = self.probe.count(&format!("SELECT COUNT(*) {}", key.orphans)).await? {
                let text = format!(
                    "The tool has dropped the foreign key `{}` before, and now {} row(s) have no parent. Repair them, or accept \
                     that the key comes back and they stay. This query lists them: SELECT child.* {}",
                    key.name,
                    thousands(orphans),
                    key.orphans
                );
                care.risks.push((Risk::ForeignKeyGap, text));
                care.meets_orphans = true;
            }
        }
        Ok(())
    }

    /// Notes a statement that is about to be sent. The user has accepted its risks.
    pub(super) async fn note(&mut self, care: Care, dialect: Dialect) {
        let Care { mut sent, concerns, at_risk, .. } = care;
        // A tool that has read rows, and now stores some, may be copying them.
        if sent.kind == SentKind::Rows && !concerns.tables.is_empty() {
            self.note_writes(&[Write::default()]);
            if crate::dml::change(&sent.sql, dialect).is_some_and(|it| it.verb.inserts()) {
                self.ledger.update(|it| it.kind == SentKind::Query && !it.may_be_copied, |it| it.may_be_copied = true);
            }
        }
        if concerns.tables.is_empty() || sent.kind == SentKind::Query && self.ledger.has_done(&sent.digest) {
            return;
        }
        sent.is_done = self.ledger.forget_attempts_at(&sent) && sent.kind == SentKind::Query;
        self.ledger.evidence.extend(at_risk.into_iter().map(|id| (id, Evidence::Accepted)));
        let unseen = concerns.reads.iter().filter(|source| !self.ledger.evidence.contains_key(&source.id));
        self.take_checksums(unseen.cloned().collect()).await;
        let Concerns { tables, reads, changes, fill, made, .. } = concerns;
        // An old column may get NOT NULL after an UPDATE of its NULLs, or of all rows.
        let has = |word| tokens(&sent.sql, dialect).iter().any(|token| token.is_word(&sent.sql, word));
        let may_fill = fill.is_some() || has("NULL") || !has("WHERE");
        if sent.kind != SentKind::Query {
            let is_of_rows = sent.kind == SentKind::Rows;
            let fill = match fill {
                Some((id, replay)) => {
                    let fill = Fill { earlier: self.replays.get(&id).cloned(), id, replay, dialect };
                    Some(Filling::begin(&self.probe, fill, &sent, &self.fingerprints).await)
                }
                None => None,
            };
            self.uncommitted
                .insert(sent.digest.clone(), AfterCommit { changes, fill, is_of_rows, made, clock: sent.clock });
        }
        if sent.kind == SentKind::Schema {
            self.before_commit(std::slice::from_ref(&sent.digest)).await;
        }
        let (tables, reads) = (tables.iter().map(lower).collect(), reads.into_iter().map(|it| it.id).collect());
        self.ledger.push(Step { sent, tables, reads, is_inherited: false }, may_fill, dialect);
    }

    /// Notes a statement that has run before its turn came. What it has read may have changed since, unseen.
    pub(super) async fn note_late(&mut self, care: Care, dialect: Dialect) {
        let unknown = Evidence::Unknown("`migrate` was busy with another statement when the tool read it".to_owned());
        for source in &care.concerns.reads {
            self.ledger.evidence.entry(source.id.clone()).or_insert_with(|| unknown.clone());
        }
        let (digest, is_of_rows) = (care.sent.digest.clone(), care.sent.kind == SentKind::Rows);
        self.note(Care { at_risk: Vec::new(), ..care }, dialect).await;
        if is_of_rows {
            self.committed(&[Committed { digest, is_sure: false }]).await;
        }
    }

    /// Finds the writes of clients to what these statements change, before their own writes become visible.
    pub(super) async fn before_commit(&mut self, digests: &[String]) {
        let changes = digests.iter().filter_map(|digest| self.uncommitted.get(digest)).flat_map(|it| &it.changes);
        let staying = changes.filter(|(_, after)| after.is_some()).map(|(before, _)| before.clone());
        self.compare(&staying.collect::<Vec<_>>()).await;
    }

    /// Notes what these statements have left.
    pub(super) async fn committed(&mut self, statements: &[Committed]) {
        self.note_locks(false);
        let (mut changed, mut fills) = (Vec::new(), BTreeMap::new());
        for Committed { digest, is_sure } in statements {
            let Some(AfterCommit { changes, fill, is_of_rows, .. }) = self.uncommitted.remove(digest) else {
                continue;
            };
            if is_of_rows {
                self.note_writes(&[Write::default()]);
            }
            let is_it = |sent: &Sent| sent.digest == *digest && !sent.is_done;
            self.ledger.update(is_it, |sent| (sent.is_done, sent.may_replay) = (true, sent.may_replay && *is_sure));
            for (before, after) in changes {
                match after {
                    Some(after) if self.has_checksum(&after) => changed.push(after),
                    Some(_) => {}
                    None => drop(self.ledger.evidence.remove(&before.id)),
                }
            }
            fills.extend(fill.map(|it| (it.fill.id.clone(), it)));
        }
        self.take_checksums(changed).await;
        for (id, mut filling) in fills {
            let stored = filling.fingerprints(&self.probe, &self.fingerprints).await;
            self.fingerprints.by_fill().remove(&id);
            stored.into_iter().for_each(|stored| self.fingerprints.add(&id, stored));
            self.replays.insert(id, filling.fill.replay);
        }
    }

    /// A query counts as the read of a source once the tool has written something. A note in its version table ends the step.
    pub(super) fn note_writes(&mut self, writes: &[Write]) {
        let is_open_query = |sent: &Sent| sent.kind == SentKind::Query && !sent.is_done;
        for write in writes {
            match !write.tables.is_empty() && write.tables.iter().all(|table| is_framework_table(table)) {
                true => self.ledger.remove(|step| is_open_query(&step.sent)),
                false => self.ledger.update(is_open_query, |sent| sent.is_done = true),
            }
        }
    }

    fn has_checksum(&self, source: &SourceColumn) -> bool {
        matches!(self.ledger.evidence.get(&source.id), Some(Evidence::Checksum(_)))
    }

    async fn take_checksums(&mut self, sources: Vec<SourceColumn>) {
        let taken = self.read_checksums(sources).await;
        self.ledger.evidence.extend(taken);
    }

    /// Marks those of the columns that no longer have their checksums.
    async fn compare(&mut self, sources: &[SourceColumn]) {
        let known = sources.iter().filter(|source| self.has_checksum(source)).cloned().collect();
        for (id, now) in self.read_checksums(known).await {
            if self.ledger.evidence.get(&id) != Some(&now) {
                self.ledger.is_unsaved = true;
                self.ledger
                    .evidence
                    .insert(id, if matches!(now, Evidence::Checksum(_)) { Evidence::Changed } else { now });
            }
        }
    }

    /// One scan for each table.
    async fn read_checksums(&self, mut sources: Vec<SourceColumn>) -> Vec<(String, Evidence)> {
        sources.sort_by(|one, other| (&one.table, &one.id).cmp(&(&other.table, &other.id)));
        sources.dedup_by(|one, other| one.id == other.id);
        let mut all = Vec::new();
        for of_table in sources.chunk_by(|one, next| one.table == next.table) {
            all.extend(of_table.iter().map(|source| source.id.clone()).zip(self.probe.checksums(of_table).await));
        }
        all
    }
}

/// The server's own tables and those of a framework are no sources.
fn is_left_alone(table: &TableName) -> bool {
    let table = lower(table);
    SYSTEM_DATABASES.contains(&table.database.as_str()) || is_framework_table(&table.table)
}
