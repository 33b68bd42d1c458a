//! What the statements that a migration tool has sent so far mean for its next one.
//!
//! `apply` sees a whole migration, and puts triggers before a backfill whose source will go. A tool sends one statement at a
//! time. So the same analysis runs over its past and its next statement, and says what must be noted now, or checked now.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::analyze::analyzer::StatementAnalyzer;
use super::analyze::input::Input;
use super::backfill::key_gaps::{KeyGap, key_gaps};
use super::backfill::{RowHistory, SourceColumn};
use super::facts::TableName;
use super::shadow_table::{joins_alike, parent_of};
use super::watch::late::LateWatch;
use super::watch::wanted::{Purpose, WantedWatch};
use super::{Analysis, EarlierFill, Gap, NewNames, PartOf, Replay};
use crate::ddl::model::{Catalog, ForeignKey, Object, Table};
use crate::ddl::{ServerProfile, parse};
use crate::plan::backfill::OWN_CLOCK_TEXT;
use crate::sql::{Dialect, Position, dialect_after, quote_name, tokens};
use crate::usage::Program;

/// A statement that the tool has sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Sent {
    /// Identifies the statement and its values.
    pub(crate) digest: String,
    pub(crate) sql: String,
    pub(crate) kind: SentKind,
    pub(crate) database: Option<String>,
    /// The SETs that give another session the settings of the tool's.
    pub(crate) settings: Vec<String>,
    /// Another session can run the row change again, with the same result.
    pub(crate) may_replay: bool,
    /// The statement has committed. A query is done once the tool has written something after it.
    pub(crate) is_done: bool,
    /// The tool has inserted rows after this query, and so may have copied what it has read.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_be_copied: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) was_chunked: bool,
    /// The NOW() of a statement that copies rows by their age, or removes such rows, in microseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) clock: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SentKind {
    #[default]
    Schema,
    Rows,
    Query,
}

/// A table as it was when the tool first named it. It has no definition if it was not there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FirstDefinition {
    pub(crate) table: TableName,
    pub(crate) sql: Option<String>,
}

pub(crate) struct Past<'a> {
    pub(crate) definitions: Vec<&'a FirstDefinition>,
    /// The default collation of each database, which a table gets that the tool creates there.
    pub(crate) collations: &'a BTreeMap<String, String>,
    pub(crate) programs: &'a [Program],
    pub(crate) statements: Vec<&'a Sent>,
    pub(crate) dialect: Dialect,
}

/// What the next statement has to do with the writes of clients.
#[derive(Default)]
pub(crate) struct Concerns {
    /// The tables that a row change or a query uses. The rest holds only if all of them have a [`FirstDefinition`].
    pub(crate) tables: BTreeSet<TableName>,
    /// The columns that it reads, of those that clients may write.
    pub(crate) reads: Vec<SourceColumn>,
    /// The columns that it may change itself, before it and after it. One that it drops has no second value.
    pub(crate) changes: Vec<(SourceColumn, Option<SourceColumn>)>,
    /// It completes a fill that can be replayed. The id of a fill is the digest of its first statement.
    pub(crate) fill: Option<(String, Replay)>,
    /// The fills that are replayed before it.
    pub(crate) replays: Vec<LateWatch>,
    /// The fences on the tables whose writes cascade into what it removes.
    pub(crate) parents: Vec<WantedWatch>,
    /// What it takes away from readers that no replay covers.
    pub(crate) removes: Vec<RemovedSource>,
    /// The table of which it fills a column that has a name which clients know.
    pub(crate) fills_known_name: Option<TableName>,
    /// A query for a row in which a client has stored a value that this fill would overwrite.
    pub(crate) overwrites: Option<String>,
    /// The foreign keys that it adds, and that an earlier statement has dropped.
    pub(crate) restores_keys: Vec<RestoredKey>,
    /// The same for unique indexes, by their former names.
    pub(crate) restores_indexes: Vec<String>,
    /// The gaps that it opens, in which nothing can protect the writes of clients.
    pub(crate) opens: Vec<Gap>,
    /// The tables and columns that the earlier statements have made.
    pub(crate) made: NewNames,
    /// It copies rows that the present time selects.
    pub(crate) copies_by_clock: bool,
    /// It removes rows of such a copy by their age, and so needs this [time of that copy](Sent::clock).
    pub(crate) clock_of_copy: Option<u64>,
    /// Why it cannot have that time, although it needs it.
    pub(crate) own_clock: Option<&'static str>,
}

pub(crate) struct RemovedSource {
    /// The column, or all columns of a table.
    pub(crate) columns: Vec<SourceColumn>,
    pub(crate) is_whole_table: bool,
    /// The place of the reader among the statements of the past.
    pub(crate) reader: usize,
}

/// A foreign key that has been off for a while.
pub(crate) struct RestoredKey {
    pub(crate) name: String,
    /// The FROM and WHERE of the rows that have no parent.
    pub(crate) orphans: String,
}

impl Past<'_> {
    pub(crate) fn concerns(&self, next: &Sent) -> Concerns {
        // The tool's session may allow what the defaults do not. A statement that the model refused would get no care.
        let mut profile = ServerProfile {
            foreign_key_checks: false,
            innodb_strict_mode: false,
            keeps_history: true,
            sql_mode: String::new(),
            ..ServerProfile::of(self.dialect.version)
        };
        profile.settings.dialect = self.dialect;
        let mut catalog = self.first_catalog(&profile);
        let mut analyzer = StatementAnalyzer::new(&mut catalog, self.programs, &profile);
        for sent in &self.statements {
            self.add(&mut analyzer, sent, sent.may_replay && sent.is_done);
        }
        let (_, history, catalog) = analyzer.so_far();
        let before = history.columns(catalog);
        let made = history.new_names(catalog);
        history.exposed.clear();
        self.add(&mut analyzer, next, next.may_replay);
        let (analyses, history, catalog) = analyzer.so_far();
        let Some(analysis) = analyses.last() else { return Concerns::default() };

        let (index, after) = (analysis.index, history.columns(catalog));
        let replays = if next.kind == SentKind::Schema { self.replays(analysis) } else { Vec::new() };
        let change = |old: &SourceColumn| {
            let new = after.iter().find(|new| new.id == old.id);
            let is_emptied = history.exposed.iter().any(|(removed, _)| removed.for_good && old.is_in(removed));
            let is_changed = match next.kind {
                SentKind::Schema => is_emptied || new.is_none_or(|new| !new.is_stored_as(old)),
                SentKind::Rows => history.is_written_by(index, old),
                SentKind::Query => false,
            };
            is_changed.then(|| (old.clone(), new.cloned()))
        };
        let ends_here = |it: &&WantedWatch| matches!(it.purpose, Purpose::Cascade { .. }) && it.until == index;
        let parents = analysis.backfill.watches.iter().filter(|_| next.kind == SentKind::Schema).filter(ends_here);
        let parents = Vec::from_iter(parents.cloned());
        Concerns {
            // A parent's definition shows its own parents.
            tables: history
                .tables_used_by(index)
                .into_iter()
                .chain(parents.iter().map(|it| it.table.clone()))
                .collect(),
            parents,
            reads: before.iter().filter(|source| history.is_read_by(index, source)).cloned().collect(),
            changes: before.iter().filter_map(change).collect(),
            fill: self.fill(history, next),
            removes: self.removed_sources(history, &before, &replays, next),
            replays,
            fills_known_name: table_with_known_name(analysis).cloned(),
            overwrites: overwritten_values_query(analysis),
            restores_keys: restored_keys(analyses),
            opens: match next.kind {
                SentKind::Schema => Gap::opened_by(analysis, history),
                _ => Vec::from_iter(self.gap_between_fills(analysis, history)),
            },
            made,
            copies_by_clock: next.kind != SentKind::Query && history.copies_by_clock(index),
            clock_of_copy: self.clock_of_copy(history, index),
            own_clock: history.own_clock.contains(&index).then_some(OWN_CLOCK_TEXT),
            restores_indexes: closed_gaps(analyses)
                .filter(|it| it.foreign_key.is_none())
                .map(|it| it.name.to_owned())
                .collect(),
        }
    }

    /// The earliest time of the copies whose rows a statement removes. Of a copy that a loop repeats, the last round counts.
    fn clock_of_copy(&self, history: &RowHistory, statement: usize) -> Option<u64> {
        let copies = history.copies_removed_by(statement).filter_map(|copy| self.statements.get(copy - 1));
        BTreeMap::from_iter(copies.filter_map(|copy| Some((&copy.digest, copy.clock?)))).into_values().min()
    }

    fn gap_between_fills(&self, analysis: &Analysis, history: &RowHistory) -> Option<Gap> {
        self.statements.get(history.dividing_fill()?.statement - 1).filter(|first| first.was_chunked)?;
        analysis.effect.names.first().cloned().map(Gap::between_fills)
    }

    fn first_catalog(&self, profile: &ServerProfile) -> Catalog {
        let mut catalog = Catalog::new(profile.settings.clone());
        for (name, collation) in self.collations.iter().filter(|(_, collation)| !collation.is_empty()) {
            let database = catalog.databases.entry(name.clone()).or_default();
            database.charset = collation.split('_').next().map(str::to_owned);
            database.collation = Some(collation.clone());
        }
        // The server prints definitions in its plain dialect.
        let printed = Dialect::new(self.dialect.version);
        for FirstDefinition { table, sql } in &self.definitions {
            match sql {
                Some(sql) => drop(catalog.apply(&parse(sql, printed), sql, Some(&table.database))),
                None => {
                    let database = catalog.databases.entry(table.database.clone()).or_default();
                    database.objects.insert(table.table.clone(), Object::Gone);
                }
            }
        }
        catalog
    }

    fn add(&self, analyzer: &mut StatementAnalyzer<'_>, sent: &Sent, may_replay: bool) {
        analyzer.add_statement(Input {
            file: "",
            tenant: None,
            position: Position { line: 1, column: 1 },
            text: &sent.sql,
            dialect: dialect_after(&sent.settings, self.dialect),
            database: sent.database.as_deref(),
            known: None,
            part_of: PartOf { written: 0, number: 1, of: 1 },
            written: None,
            question_id: None,
            answers: &[],
            steps: Vec::new(),
            routine: None,
        });
        let (analyses, history, catalog) = analyzer.so_far();
        history.forbid_archiving();
        match (sent.kind, analyses.last()) {
            (SentKind::Query, Some(analysis)) => history.record_query(analysis, &sent.sql, catalog),
            (SentKind::Rows, Some(analysis)) if !may_replay => history.forbid_replay(analysis.index),
            _ => {}
        }
    }

    fn fill(&self, history: &RowHistory, next: &Sent) -> Option<(String, Replay)> {
        let replay = history.replay_of_last(self.dialect).filter(|_| next.kind == SentKind::Rows)?;
        let first = self.statements.get(replay.statement - 1).copied().unwrap_or(next);
        Some((first.digest.clone(), replay))
    }

    /// Of the watches that `apply` would end at a statement, those whose replay needs no record of the writes so far: it is
    /// computed again, or finds its rows by their NULL.
    fn replays(&self, analysis: &Analysis) -> Vec<LateWatch> {
        let late = |wanted: &WantedWatch| {
            let replayed = wanted.replay.as_ref().filter(|_| wanted.until == analysis.index)?;
            let finds_its_rows = match wanted.purpose {
                Purpose::Source { for_good, .. } => {
                    for_good && replayed.replay.why_not_recomputable(self.dialect).is_none()
                }
                _ => !replayed.replay.needs_check(),
            };
            let sent = |number: &usize| self.statements.get(number - 1).copied();
            let first = sent(&replayed.replay.statement).filter(|_| finds_its_rows)?;
            let Sent { digest: id, database, settings, .. } = first.clone();
            let shares_settings = replayed.statements.iter().filter_map(sent).all(|it| it.settings == settings);
            let fill = EarlierFill { id, database, settings, fires_triggers: false };
            shares_settings.then(|| LateWatch::of_fill(wanted.clone(), fill, analysis))
        };
        let mut replays = Vec::<LateWatch>::new();
        for watch in analysis.backfill.watches.iter().filter_map(late) {
            if !replays.iter().any(|other| other.replay() == watch.replay()) {
                replays.push(watch);
            }
        }
        replays
    }

    fn removed_sources(
        &self,
        history: &RowHistory,
        before: &[SourceColumn],
        replays: &[LateWatch],
        next: &Sent,
    ) -> Vec<RemovedSource> {
        let mut sources = Vec::new();
        let has = |word| tokens(&next.sql, self.dialect).iter().any(|token| token.is_word(&next.sql, word));
        let empties_table = has("DELETE") && !has("WHERE") && !has("JOIN") && !has("LIMIT");
        for (removed, number) in history.exposed.iter().filter(|(removed, _)| removed.for_good) {
            let Some(reader) = self.statements.get(number - 1) else { continue };
            // Between its own queries and row changes, and inside one transaction, the tool is as safe as without `schema`.
            // But to empty a table is to remove it, and so is a DELETE after its rows were copied. That does not hold where the
            // tool keeps its own records, as in its version table.
            let is_written =
                |column: &SourceColumn| (1..=self.statements.len()).any(|at| history.is_written_by(at, column));
            let was_copied = || reader.may_be_copied && has("DELETE");
            let removes_table =
                (empties_table || was_copied()) && !before.iter().filter(|it| it.is_in(removed)).any(is_written);
            let is_tools_own =
                next.kind == SentKind::Rows && (reader.kind == SentKind::Query && !removes_table || !reader.is_done);
            if !is_tools_own && !replays.iter().any(|watch| watch.covers(*number, &removed.table)) {
                let columns = before.iter().filter(|source| source.is_in(removed)).cloned().collect();
                sources.push(RemovedSource { columns, is_whole_table: removed.column.is_none(), reader: number - 1 });
            }
        }
        sources
    }
}

fn table_with_known_name(analysis: &Analysis) -> Option<&TableName> {
    let is_target = |watch: &&WantedWatch| matches!(watch.purpose, Purpose::Target { .. });
    analysis.backfill.watches.iter().find(is_target).map(WantedWatch::table)
}

/// Where a fill writes a new column or table under a name that clients know, they may have been there first.
fn overwritten_values_query(analysis: &Analysis) -> Option<String> {
    let table = table_with_known_name(analysis)?.quoted();
    let chunks = analysis.backfill.rows.as_ref()?.chunks.as_ref().filter(|chunks| chunks.shown.is_none())?;
    Some(format!("SELECT 1 FROM {table} WHERE NOT ({}) LIMIT 1", chunks.only_where.as_ref()?))
}

/// The keys that an earlier statement has dropped, and that the last one adds again.
fn closed_gaps(analyses: &[Analysis]) -> impl Iterator<Item = KeyGap<'_>> {
    let last = analyses.len().saturating_sub(1);
    let in_use = (0..last).filter(|at| !analyses[*at].data.fresh);
    in_use.flat_map(|at| key_gaps(analyses, at)).filter(move |gap| gap.again == last)
}

fn restored_keys(analyses: &[Analysis]) -> Vec<RestoredKey> {
    let Some(Analysis { after: Some(table), .. }) = analyses.last() else { return Vec::new() };
    let name = TableName::new(table.database.as_deref().unwrap_or_default(), &table.name);
    let added = |dropped| table.foreign_keys.iter().find(|key| joins_alike(&name, dropped, key));
    closed_gaps(analyses).filter_map(|gap| RestoredKey::of(table, added(gap.foreign_key?)?)).collect()
}

impl RestoredKey {
    fn of(table: &Table, key: &ForeignKey) -> Option<Self> {
        let child = TableName::new(table.database.as_ref()?, &table.name);
        let (parent, mut is_set, mut joins) = (parent_of(&child, key), Vec::new(), Vec::new());
        for (id, referenced) in key.columns.iter().zip(&key.parent_columns) {
            let column = format!("child.{}", quote_name(&table.column_by_id(*id)?.name));
            is_set.push(format!("{column} IS NOT NULL"));
            joins.push(format!("parent.{} = {column}", quote_name(referenced)));
        }
        let orphans = format!(
            "FROM {} child WHERE {} AND NOT EXISTS (SELECT 1 FROM {} parent WHERE {})",
            child.quoted(),
            is_set.join(" AND "),
            parent.quoted(),
            joins.join(" AND ")
        );
        Some(Self { name: key.name.clone(), orphans })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    const TABLES: [(&str, Option<&str>); 4] = [
        (
            "t",
            Some("CREATE TABLE t (id INT PRIMARY KEY, old INT, n INT, CONSTRAINT k FOREIGN KEY (n) REFERENCES p (id))"),
        ),
        ("p", Some("CREATE TABLE p (id INT PRIMARY KEY)")),
        ("u", None),
        ("l", Some("CREATE TABLE l (id CHAR(9) PRIMARY KEY, old INT) CHARSET latin1")),
    ];

    /// The concerns of the last statement, after all others have committed.
    fn concerns(script: &str) -> Concerns {
        let sent = |sql: &str| Sent {
            sql: sql.to_owned(),
            kind: match sql.split(' ').next() {
                Some("SELECT") => SentKind::Query,
                Some("UPDATE" | "INSERT" | "DELETE") => SentKind::Rows,
                _ => SentKind::Schema,
            },
            database: Some("d".to_owned()),
            may_replay: !sql.contains('?'),
            is_done: true,
            may_be_copied: script.contains("INSERT"),
            was_chunked: sql.contains("chunked"),
            ..Sent::default()
        };
        let all = Vec::from_iter(script.split("; ").map(sent));
        let definitions =
            TABLES.map(|(name, sql)| FirstDefinition { table: TableName::new("d", name), sql: sql.map(String::from) });
        let (next, earlier) = all.split_last().unwrap();
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let collations = &BTreeMap::from([("d".to_owned(), "utf8mb4_general_ci".to_owned())]);
        Past {
            definitions: definitions.iter().collect(),
            collations,
            programs: &[],
            statements: earlier.iter().collect(),
            dialect,
        }
        .concerns(next)
    }

    #[test]
    fn a_removed_source_is_replayed_or_compared() {
        for (middle, replays, compared) in [
            ("UPDATE t SET new = old", 1, 0),
            ("UPDATE t SET new = old; UPDATE t SET new = 0 WHERE id = 5", 1, 0),
            ("UPDATE t SET new = old; ALTER TABLE t MODIFY new INT NOT NULL", 1, 0),
            ("UPDATE t SET new = old; UPDATE t SET new = ? WHERE id = ?", 0, 1),
            ("UPDATE t SET new = old; INSERT INTO t (id, new) VALUES (1, 1)", 0, 1),
            ("UPDATE t SET new = old + RAND()", 0, 1),
            ("SELECT * FROM t; UPDATE t SET new = ? WHERE id = ?", 0, 1),
            ("SELECT n FROM t; UPDATE t SET new = ? WHERE id = ?", 0, 0),
            ("CREATE TABLE u (id INT PRIMARY KEY, v INT); INSERT INTO u SELECT id, old FROM t", 1, 0),
        ] {
            let found = concerns(&format!("ALTER TABLE t ADD new INT; {middle}; ALTER TABLE t DROP old"));
            assert_eq!((found.replays.len(), found.removes.len()), (replays, compared), "{middle}");
        }
    }

    #[test]
    fn a_fill_of_the_rows_that_chunks_have_left_out_opens_a_gap() {
        for (first, second, gaps) in [
            ("new = 1 WHERE old < 5 /* chunked */", "new = 2 WHERE old >= 5", 1),
            ("new = 1 WHERE old < 5", "new = 2 WHERE old >= 5", 0),
            ("new = old /* chunked */", "new = 2 WHERE old >= 5", 0),
            ("new = 1 WHERE old < 5 /* chunked */", "new = 2 WHERE id = 5", 0),
        ] {
            let found = concerns(&format!("ALTER TABLE t ADD new INT; UPDATE t SET {first}; UPDATE t SET {second}"));
            assert_eq!(found.opens.len(), gaps, "{first}; {second}");
        }
    }

    #[test]
    fn a_new_table_has_the_character_set_of_its_database() {
        for (charset, replays) in [("", 0), ("CHARSET latin1", 1)] {
            let create = format!("CREATE TABLE u (id CHAR(9) PRIMARY KEY, n INT) {charset}");
            let found = concerns(&format!("{create}; INSERT INTO u SELECT id, old FROM l; ALTER TABLE l DROP old"));
            assert_eq!((found.replays.len(), found.removes.len()), (replays, 1 - replays), "{create}");
        }
    }

    #[test]
    fn a_delete_removes_what_a_query_has_read_if_it_takes_all_rows_or_follows_a_copy() {
        for (delete, removes) in [
            ("DELETE FROM t", 1),
            ("DELETE FROM t WHERE id = 1", 0),
            ("INSERT INTO p VALUES (1); DELETE FROM t WHERE id = 1", 1),
            ("INSERT INTO t (id) VALUES (1); DELETE FROM t", 0),
        ] {
            assert_eq!(concerns(&format!("SELECT * FROM t; {delete}")).removes.len(), removes, "{delete}");
        }
    }

    #[test]
    fn what_only_a_setting_of_the_session_allows_gets_its_care_too() {
        let versioned = "ALTER TABLE t ADD SYSTEM VERSIONING; ALTER TABLE t ADD new INT; UPDATE t SET new = old";
        assert_eq!(concerns(&format!("{versioned}; ALTER TABLE t DROP old")).replays.len(), 1);
        let copied = "CREATE TABLE u (id INT PRIMARY KEY); INSERT INTO u SELECT id + 1 FROM p";
        assert_eq!(concerns(&format!("{copied}; DROP TABLE p")).removes.len(), 1);
    }

    #[test]
    fn a_source_is_known_again_under_another_name() {
        let read = concerns("SELECT old FROM t").reads;
        let found = concerns(
            "SELECT old FROM t; RENAME TABLE t TO u; ALTER TABLE u CHANGE old was INT; ALTER TABLE u DROP was",
        );
        let removed = &found.removes[0].columns[0];
        assert_eq!((&removed.id, &*removed.table.table, &*removed.column.name), (&read[0].id, "u", "was"));
    }

    #[test]
    fn a_statement_changes_only_what_it_sets_unless_rows_come_or_go() {
        for (sql, changed) in
            [("UPDATE t SET n = 1", "n"), ("UPDATE t SET id = -id", "id old n"), ("DELETE FROM p", "id")]
        {
            let names = Vec::from_iter(concerns(sql).changes.into_iter().map(|(before, _)| before.column.name));
            assert_eq!(names.join(" "), changed, "{sql}");
        }
    }

    #[test]
    fn a_foreign_key_that_comes_back_is_known_as_the_one_that_was_dropped() {
        let drop = "ALTER TABLE t DROP FOREIGN KEY k";
        let restored = concerns(&format!("{drop}; ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES p (id)")).restores_keys;
        assert!(restored[0].orphans.contains("parent.`id` = child.`n`"));
        assert!(concerns("ALTER TABLE t ADD FOREIGN KEY (old) REFERENCES p (id)").restores_keys.is_empty());
    }
}
