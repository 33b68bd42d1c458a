//! The SQL of a watch's triggers.

use super::replay::changed_condition;
use super::wanted::{Replayed, Writes};
use crate::ddl::handler::{Handler, unsafe_handler};
use crate::plan::facts::TableName;
use crate::plan::{GuardObject, OWN_SESSION_VARIABLE, Replay};
use crate::sql::quote_name;

/// The table in the journal's database into which the triggers write.
pub(crate) const WRITTEN_KEYS_TABLE: &str = "written_key";
/// Follows a watch's name in the records of rows that keep what was written to them, and get no replay.
pub(crate) const NO_REPLAY_SUFFIX: &str = " kept";

const REJECT_WRITE_SIGNAL: &str = "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205, MESSAGE_TEXT = 'A schema migration holds this table; \
                      try restarting transaction';";

/// Where a watch records writes.
#[derive(Clone, Copy)]
pub(crate) struct RecordTable<'a> {
    /// The journal's database.
    pub(crate) home: &'a str,
    pub(crate) watch: &'a str,
}

impl RecordTable<'_> {
    /// `key` selects the literals of a row's key. It is empty where the row is unknown.
    fn insert(self, suffix: &str, key: &str) -> String {
        let Self { home, watch } = self;
        format!(
            "INSERT INTO {}.{WRITTEN_KEYS_TABLE} (watch, row_key) VALUES ('{watch}{suffix}', JSON_ARRAY({key}));",
            quote_name(home)
        )
    }

    /// The statements by which the trigger for `event` records a write. Where rows are copied, a key that goes counts too.
    fn record(self, event: &str, suffix: &str, replay: Option<&Replay>) -> String {
        let parts = replay.and_then(|replay| replay.updates.first()).map(|update| &update.parts);
        let insert = |row: &str| {
            self.insert(suffix, &parts.map_or_else(String::new, |parts| parts.trigger_key_literals_sql(row)))
        };
        match (event, parts) {
            ("DELETE", _) => insert("OLD."),
            ("UPDATE", Some(parts)) if replay.is_some_and(|replay| replay.copies.is_some()) => {
                let moves = changed_condition(parts.key.iter().map(|column| &column.name));
                format!("IF {moves} THEN {} END IF; {}", insert("OLD."), insert("NEW."))
            }
            _ => insert("NEW."),
        }
    }

    /// The table is absent where the triggers were restored from a dump, without the journal.
    fn handlers(self) -> String {
        let absent = Handler::TableAbsent { database: Some(self.home), table: WRITTEN_KEYS_TABLE, then: "" };
        let record = format!("{absent} {}", self.insert("", ""));
        format!("{absent} {}", Handler::ColumnGone { record: &record })
    }

    /// The text of a watch trigger that a release up to format 7 has written, with today's handlers.
    pub(crate) fn with_current_handlers(self, trigger: &str) -> String {
        let handlers = if trigger.contains(WRITTEN_KEYS_TABLE) { self.handlers() } else { reject_only_handlers() };
        trigger.replacen(unsafe_handler::WATCH_HANDLER, &handlers, 1)
    }
}

/// A trigger that only rejects writes uses no table. If a column of its key is gone, so is that key.
fn reject_only_handlers() -> String {
    Handler::ColumnGone { record: "" }.to_string()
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
        let (watched, kept) = self.replayed.map_or((self.fenced, &none), |it| (&it.watched, &it.kept));
        let events = watched.by_event().into_iter().zip(self.fenced.by_event()).zip(kept.by_event());
        let trigger = |(((event, watched), (_, fenced)), (_, kept))| Some(self.object(event, watched?, fenced, kept));
        events.filter_map(trigger).collect()
    }

    fn object(&self, event: &str, watched: &str, fenced: Option<&str>, kept: Option<&str>) -> GuardObject {
        let Self { name, table, records, replayed, .. } = *self;
        let record = |suffix: &str| {
            let replay = replayed.map(|it| &it.replay);
            records.map_or_else(String::new, |records| records.record(event, suffix, replay) + " ")
        };
        let otherwise =
            kept.map_or_else(String::new, |kept| format!("ELSEIF {kept} THEN {}", record(NO_REPLAY_SUFFIX)));
        let trigger = format!("{name}_{}", event.to_ascii_lowercase());
        // The trigger records the key before it tests the lock, so that raising the fence can wait for uncommitted records.
        let create = format!(
            "CREATE OR REPLACE TRIGGER {}.{} AFTER {event} ON {} FOR EACH ROW BEGIN {} \
             IF {OWN_SESSION_VARIABLE} IS NULL AND ({watched}) THEN {}\
             IF ({}) AND IS_USED_LOCK('{name}') IS NOT NULL THEN {REJECT_WRITE_SIGNAL} END IF; {otherwise}END IF; END",
            quote_name(&table.database),
            quote_name(&trigger),
            table.quoted(),
            records.map_or_else(reject_only_handlers, RecordTable::handlers),
            record(""),
            fenced.unwrap_or("FALSE"),
        );
        GuardObject { database: table.database.clone(), name: trigger, create }
    }
}
