//! The SQL of a watch's triggers, and the records that they write.

use super::replay::changed_condition;
use super::wanted::{Replayed, Writes};
use crate::ddl::handler::{Handler, NO_BULK_INSERT};
use crate::dml::Chunks;
use crate::plan::facts::TableName;
use crate::plan::method::temporary_names::wait_at_streaming_gate;
use crate::plan::{GuardObject, OWN_SESSION_VARIABLE, Replay};
use crate::sql::{quote_name, quote_text};

/// The table in the journal's database into which the triggers write.
pub(crate) const WRITTEN_KEYS_TABLE: &str = "written_key";
/// The definition of [`WRITTEN_KEYS_TABLE`]. Its second index only makes a lookup faster.
pub(crate) const WRITTEN_KEYS_COLUMNS: &str = "id bigint unsigned NOT NULL AUTO_INCREMENT PRIMARY KEY, watch varchar(64) NOT NULL, \
                                  row_key mediumblob NOT NULL, KEY by_row (watch, row_key(64))";

const REJECT_WRITE_SIGNAL: &str = "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205, MESSAGE_TEXT = 'A schema migration holds this table; \
                      try restarting transaction';";

/// What a row of [`WRITTEN_KEYS_TABLE`] says. Triggers write the first four kinds, and the run writes the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatchRecord {
    /// A client has written the row. Behind a fence, the record has no key.
    Written,
    /// A client has stored a value of its own in the row's new columns.
    ClientValue,
    /// It has set one of them back to its default, or has deleted a copy of the row. The record stays while the row keeps that.
    Cleared,
    /// A client has changed a row's key. The record has the old key, and then the new one.
    KeyChange,
    /// The row differs from what the backfill computes, and no trigger has recorded why.
    Doubted,
    /// The user has chosen to keep what the row holds.
    Kept,
    /// Digests of a fenced source's rows, from when the fence went up.
    Digests,
    /// What shows whether writes can have passed the triggers.
    Signs,
    /// When the table was last written before a stopped run took the triggers away.
    LastWrite,
}

impl WatchRecord {
    /// The value of the column `watch` in a record of this kind.
    pub(crate) fn tag(self, watch: &str) -> String {
        let suffix = match self {
            Self::Written => "",
            Self::ClientValue => " kept",
            Self::Cleared => " cleared",
            Self::KeyChange => " moved",
            Self::Doubted => " doubted",
            Self::Kept => " accepted",
            Self::Digests => " start",
            Self::Signs => " signs",
            Self::LastWrite => " last",
        };
        format!("{watch}{suffix}")
    }

    /// The kinds that a replay has yet to deal with.
    pub(crate) const PENDING: [Self; 3] = [Self::Written, Self::ClientValue, Self::Doubted];

    /// The condition for a watch's records of these kinds.
    pub(crate) fn condition(kinds: &[Self], watch: &str) -> String {
        format!("watch IN ('{}')", Vec::from_iter(kinds.iter().map(|kind| kind.tag(watch))).join("', '"))
    }
}

/// Where a watch records writes.
#[derive(Clone, Copy)]
pub(crate) struct RecordTable<'a> {
    /// The journal's database.
    pub(crate) home: &'a str,
    pub(crate) watch: &'a str,
}

impl RecordTable<'_> {
    /// `key` selects the literals of a row's key. It is empty where the row is unknown.
    fn insert(self, kind: WatchRecord, key: &str) -> String {
        let (home, tag) = (quote_name(self.home), kind.tag(self.watch));
        format!(
            "{NO_BULK_INSERT} FOR INSERT INTO {home}.{WRITTEN_KEYS_TABLE} (watch, row_key) VALUES ('{tag}', JSON_ARRAY({key}));"
        )
    }

    /// The statement by which the trigger for `event` records a write.
    fn record(self, event: &str, kind: WatchRecord, replay: Option<&Replay>) -> String {
        let row = if event == "DELETE" { "OLD." } else { "NEW." };
        let first = replay.and_then(|replay| replay.updates.first());
        self.insert(kind, &first.map_or_else(String::new, |update| update.chunks.trigger_key_literals_sql(row)))
    }

    /// The statement that records an UPDATE of the key. The copies under the old key must go, and a client's value moves along.
    fn record_key_change(self, replay: &Replay) -> Option<String> {
        let chunks = &replay.updates.first().filter(|_| replay.needs_check())?.chunks;
        let [old, new] = ["OLD.", "NEW."].map(|row| chunks.trigger_key_literals_sql(row));
        let insert = match replay.copies {
            Some(_) => self.insert(WatchRecord::Written, &old),
            None => self.insert(WatchRecord::KeyChange, &format!("{old}, {new}")),
        };
        Some(format!("IF {} THEN {insert} END IF;", changed_condition(chunks.key.iter().map(|column| &column.name))))
    }

    /// The table is absent where the triggers were restored from a dump, without the journal.
    pub(crate) fn handlers(self) -> String {
        let absent = Handler::TableAbsent { database: Some(self.home), table: WRITTEN_KEYS_TABLE, then: "" };
        let record = format!("{absent} {}", self.insert(WatchRecord::Written, ""));
        format!("{absent} {}", Handler::ColumnGone { record: &record })
    }
}

/// A trigger that only rejects writes uses no table. If a column of its key is gone, so is that key.
pub(crate) fn reject_only_handlers() -> String {
    Handler::ColumnGone { record: "" }.to_string()
}

/// The statement that rejects a write which meets the condition, while the watch's fence is up.
pub(crate) fn reject(condition: &str, watch: &str) -> String {
    format!("IF ({condition}) AND IS_USED_LOCK('{watch}') IS NOT NULL THEN {REJECT_WRITE_SIGNAL} END IF;")
}

/// What the triggers of one watch do.
pub(in crate::plan) struct WatchTriggers<'a> {
    pub(in crate::plan) name: &'a str,
    pub(in crate::plan) table: &'a TableName,
    pub(in crate::plan) records: Option<RecordTable<'a>>,
    pub(in crate::plan) fenced: &'a Writes,
    pub(in crate::plan) replayed: Option<&'a Replayed>,
}

impl WatchTriggers<'_> {
    pub(in crate::plan) fn objects(&self) -> Vec<GuardObject> {
        let none = Writes::default();
        let (watched, own_value) =
            self.replayed.map_or((self.fenced, &none), |it| (&it.watched, &it.client_values.stored));
        let events = watched.by_event().into_iter().zip(self.fenced.by_event()).zip(own_value.by_event());
        let trigger = |(((event, watched), (_, fenced)), (_, own))| Some(self.object(event, watched?, fenced, own));
        events.filter_map(trigger).collect()
    }

    fn object(&self, event: &str, watched: &str, fenced: Option<&str>, client_value: Option<&str>) -> GuardObject {
        let Self { name, table, records, replayed, .. } = *self;
        let replay = replayed.map(|it| &it.replay);
        let mut steps = Vec::new();
        if let Some(records) = records {
            steps.extend(replay.filter(|_| event == "UPDATE").and_then(|replay| records.record_key_change(replay)));
            let record = |kind| records.record(event, kind, replay);
            let cleared = replayed.and_then(|it| it.client_values.cleared.as_ref()).filter(|_| event == "UPDATE");
            steps.extend(cleared.map(|cleared| format!("IF {cleared} THEN {} END IF;", record(WatchRecord::Cleared))));
            let fills_nulls = replay.is_some_and(|replay| replay.where_null.is_some());
            steps.extend((event == "DELETE" && fills_nulls).then(|| record(WatchRecord::Cleared)));
            steps.push(match client_value {
                Some(own) => format!(
                    "IF {own} THEN {} ELSE {} END IF;",
                    record(WatchRecord::ClientValue),
                    record(WatchRecord::Written)
                ),
                None => record(WatchRecord::Written),
            });
        }
        // The trigger records the key before it tests the lock, so that raising the fence can wait for uncommitted records.
        steps.push(reject(fenced.unwrap_or("FALSE"), name));
        let handlers = records.map_or_else(reject_only_handlers, RecordTable::handlers);
        after_trigger(table, (name, "", event), &handlers, watched, &steps.join(" "))
    }
}

/// The triggers on the new table of a move. They record what clients store there, under the key of its source row.
pub(in crate::plan) fn triggers_on_copies(records: RecordTable<'_>, copies: &Chunks) -> Vec<GuardObject> {
    let trigger = |(event, rows): (&str, &[&str])| {
        let record = |row: &&str| {
            let has_key = copies.key.iter().map(|column| format!("{row}{} IS NOT NULL", quote_name(&column.name)));
            let key = copies.trigger_key_literals_sql(row);
            let cleared = if event == "DELETE" { records.insert(WatchRecord::Cleared, &key) } else { String::new() };
            let insert = records.insert(WatchRecord::ClientValue, &key) + &cleared;
            format!("IF {} THEN {insert} END IF; ", Vec::from_iter(has_key).join(" AND "))
        };
        let steps = String::from_iter(rows.iter().map(record)) + &reject("TRUE", records.watch);
        after_trigger(&copies.table, (records.watch, "copy", event), &records.handlers(), "TRUE", &steps)
    };
    [("INSERT", &["NEW."][..]), ("UPDATE", &["OLD.", "NEW."]), ("DELETE", &["OLD."])].map(trigger).into()
}

/// A trigger that runs `steps` for each write of a client that meets the condition. One that a dump has taken into a database of
/// another name does nothing.
fn after_trigger(
    table: &TableName,
    (watch, role, event): (&str, &str, &str),
    handlers: &str,
    condition: &str,
    steps: &str,
) -> GuardObject {
    let name = format!("{watch}_{role}{}", event.to_ascii_lowercase());
    let create = format!(
        "CREATE OR REPLACE TRIGGER {}.{} AFTER {event} ON {} FOR EACH ROW BEGIN {handlers} {} \
         IF {OWN_SESSION_VARIABLE} IS NULL AND DATABASE() = {} AND ({condition}) THEN {steps} END IF; END",
        quote_name(&table.database),
        quote_name(&name),
        table.quoted(),
        wait_at_streaming_gate(),
        quote_text(&table.database),
    );
    GuardObject { database: table.database.clone(), name, create }
}
