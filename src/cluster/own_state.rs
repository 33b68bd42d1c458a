//! What a node has for itself, and Galera neither replicates nor keeps through a restart or an SST: its connections to sources
//! outside the cluster, the events that it runs, and the rows of other engines than InnoDB.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::replication_links::{Link, STATUS, has_backlog, starts};
use super::{ClusterError, Row, Session, quote_name, quote_text};
use crate::sql::quote_account;
use crate::verify::SYSTEM_DATABASES;

/// How many tables with unreplicated rows are named.
const MOST_TABLES: usize = 8;
/// The list of engines needs the file of each table.
const TABLES_WITHIN: Duration = Duration::from_secs(300);
const FILTERS: [&str; 6] = [
    "Replicate_Do_DB",
    "Replicate_Ignore_DB",
    "Replicate_Do_Table",
    "Replicate_Ignore_Table",
    "Replicate_Wild_Do_Table",
    "Replicate_Wild_Ignore_Table",
];

/// The journal holds it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnState {
    pub(crate) connections: Vec<SourceConnection>,
    pub(crate) gtid_slave_pos: String,
    /// By their quoted names.
    pub(crate) events: BTreeMap<String, EventState>,
    pub(crate) scheduler_runs: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SourceConnection {
    link: Link,
    /// The options of CHANGE MASTER that let it go on behind what it has applied.
    position: String,
    /// By the names of their variables. A restart forgets those that SET GLOBAL has set.
    filters: BTreeMap<String, String>,
    /// It was started with UNTIL, which a new start would lose.
    pub(crate) has_end: bool,
    /// Its relay log holds transactions that it has not applied.
    has_backlog: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EventState {
    definer: String,
    status: String,
    altered: String,
    /// The UPDATE that gives it back the character sets which an ALTER EVENT takes from its own session.
    keep_charsets_sql: String,
}

impl SourceConnection {
    fn of(row: &Row<'_>, link: Link) -> Result<Self, ClusterError> {
        let (text, number) = (|column: &str| row.get::<String>(column), |column: &str| row.get::<u64>(column));
        let (mode, file) = (text("Using_Gtid")?, text("Relay_Master_Log_File")?);
        let mut position = format!(
            "MASTER_HOST = {}, MASTER_PORT = {}, MASTER_DELAY = {}, MASTER_HEARTBEAT_PERIOD = {}, MASTER_USE_GTID = {mode}",
            quote_text(&text("Master_Host")?),
            number("Master_Port")?,
            number("SQL_Delay")?,
            row.get::<f64>("Slave_heartbeat_period")?,
        );
        if mode == "No" && !file.is_empty() {
            position += &format!(
                ", MASTER_LOG_FILE = {}, MASTER_LOG_POS = {}",
                quote_text(&file),
                number("Exec_Master_Log_Pos")?
            );
        }
        let filters = FILTERS.iter().map(|column| Ok((column.to_lowercase(), text(column)?)));
        Ok(Self {
            position,
            filters: filters.collect::<Result<_, ClusterError>>()?,
            has_end: text("Until_Condition")? != "None",
            has_backlog: has_backlog(row)?,
            link,
        })
    }

    /// Its name in a sentence.
    pub(crate) fn label(&self) -> String {
        match self.link.connection.as_str() {
            "" => format!("replication from {}", self.link.source),
            name => format!("replication `{name}` from {}", self.link.source),
        }
    }

    /// Whether its I/O thread and its SQL thread run.
    pub(crate) const fn threads(&self) -> [bool; 2] {
        [self.link.reads, self.link.applies]
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.threads().contains(&false)
    }

    /// Whether its relay log has transactions that it is neither about to apply nor to fetch again.
    pub(crate) fn keeps_relay_log(&self) -> bool {
        self.has_backlog && !self.threads().contains(&true)
    }

    /// The statements that give it the filters back which it had `before`, and lacks now.
    pub(crate) fn lost_filters_sql(&self, before: &Self) -> Vec<String> {
        let owner = match self.link.connection.as_str() {
            "" => String::new(),
            name => format!("{}.", quote_name(name)),
        };
        let is_lost = |(name, value): &(&String, &String)| {
            !value.is_empty() && self.filters.get(*name).is_none_or(String::is_empty)
        };
        before
            .filters
            .iter()
            .filter(is_lost)
            .map(|(name, value)| format!("SET GLOBAL {owner}{name} = {}", quote_text(value)))
            .collect()
    }

    pub(crate) fn has_source_of(&self, other: &Self) -> bool {
        self.link.source == other.link.source
    }

    /// The statement that starts or stops these of its threads. `None` for no thread.
    pub(crate) fn switch_sql(&self, verb: &str, threads: [bool; 2]) -> Option<String> {
        let which = match threads {
            [false, false] => return None,
            [true, false] => " IO_THREAD",
            [false, true] => " SQL_THREAD",
            [true, true] => "",
        };
        Some(format!("{verb} SLAVE {}{which}", quote_text(&self.link.connection)))
    }

    /// The statement that makes it again. The server takes its login from the `master.info` that it finds.
    pub(crate) fn change_master_sql(&self) -> String {
        format!("CHANGE MASTER {} TO {}", quote_text(&self.link.connection), self.position)
    }
}

impl EventState {
    /// Reads a row of `mysql.event`.
    fn of(row: &Row<'_>) -> Result<Self, ClusterError> {
        let equal = |column: &str| {
            let value = row.get::<Option<String>>(column)?.map_or("NULL".to_owned(), |it| quote_text(&it));
            Ok::<_, ClusterError>(format!("{column} = {value}"))
        };
        let keep_charsets_sql = format!(
            "UPDATE mysql.event SET {}, {}, {}, created = created WHERE {} AND {}",
            equal("character_set_client")?,
            equal("collation_connection")?,
            equal("db_collation")?,
            equal("db")?,
            equal("name")?
        );
        Ok(Self {
            definer: row.get("definer")?,
            status: row.get("status")?,
            altered: row.get("altered")?,
            keep_charsets_sql,
        })
    }

    pub(crate) fn runs(&self) -> bool {
        self.status == "ENABLED"
    }

    /// The statement that gives the event `name` this status. It names the definer, who would otherwise become its sender.
    fn alter_sql(&self, name: &str, status: &str) -> String {
        let clause = match status {
            "ENABLED" => "ENABLE",
            "DISABLED" => "DISABLE",
            _ => "DISABLE ON SLAVE",
        };
        format!("ALTER DEFINER = {} EVENT {name} {clause}; {}", quote_account(&self.definer), self.keep_charsets_sql)
    }
}

/// What becomes of an event whose status on a restarted node is not right.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum EventRepair {
    /// These statements mend it on that node alone.
    Alter(String),
    /// The node has run it, somebody has changed it since, and no node runs it now.
    RunsNowhere,
}

impl OwnState {
    pub(crate) async fn read(session: &mut Session) -> Result<Self, ClusterError> {
        const OTHERS: &str = "SELECT @@GLOBAL.gtid_slave_pos, @@GLOBAL.event_scheduler = 'ON'; \
            SELECT db, name, definer, status, CAST(UNIX_TIMESTAMP(modified) AS CHAR) AS altered, character_set_client, \
            collation_connection, db_collation FROM mysql.event";
        let (node, starts, mut state) = (session.node().to_owned(), starts(session).await?, Self::default());
        for row in session.query(STATUS).await?.iter() {
            state.connections.push(SourceConnection::of(&row, Link::of(&row, &node, starts)?)?);
        }
        let [globals, events] = session.query_sets(OTHERS).await?;
        for row in globals.iter() {
            (state.gtid_slave_pos, state.scheduler_runs) = (row.get(0)?, row.get(1)?);
        }
        for row in events.iter() {
            let name = format!("{}.{}", quote_name(&row.get::<String>("db")?), quote_name(&row.get::<String>("name")?));
            state.events.insert(name, EventState::of(&row)?);
        }
        Ok(state)
    }

    /// The statement that raises each domain of its `gtid_slave_pos` which is behind that of `earlier`, as after an SST. None is
    /// lowered: it, or another node, may have applied more since.
    pub(crate) fn catch_up_position_sql(&self, earlier: &Self) -> Option<String> {
        let position = raised_position(&self.gtid_slave_pos, &earlier.gtid_slave_pos)?;
        // Strict mode would demand the domains of the node's own binary log too, which move with each write of the cluster.
        let restore = "SET GLOBAL gtid_strict_mode = was_strict";
        Some(format!(
            "BEGIN NOT ATOMIC DECLARE was_strict BOOL DEFAULT @@GLOBAL.gtid_strict_mode; DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN \
             {restore}; RESIGNAL; END; SET GLOBAL gtid_strict_mode = OFF; SET GLOBAL gtid_slave_pos = {}; {restore}; END",
            quote_text(&position)
        ))
    }

    /// Its connection with the name of `other`.
    pub(crate) fn connection_like(&self, other: &SourceConnection) -> Option<&SourceConnection> {
        self.connections.iter().find(|own| own.link.connection == other.link.connection)
    }
}

/// The later GTID of each domain. `None` if that is what `now` has.
fn raised_position(now: &str, earlier: &str) -> Option<String> {
    fn by_domain(position: &str) -> BTreeMap<&str, (u64, &str)> {
        let gtids = position.split(',').map(str::trim);
        gtids
            .filter_map(|gtid| Some((gtid.split_once('-')?.0, (gtid.rsplit_once('-')?.1.parse().ok()?, gtid))))
            .collect()
    }
    let (mut raised, mut behind) = (by_domain(now), by_domain(earlier));
    behind.retain(|domain, (number, _)| raised.get(domain).is_none_or(|(own, _)| own < number));
    behind.first_key_value()?;
    raised.extend(behind);
    Some(Vec::from_iter(raised.into_values().map(|(_, gtid)| gtid)).join(","))
}

/// The states of the nodes that answer, by their names.
pub(crate) type OwnStates = BTreeMap<String, OwnState>;

/// A clause on another node than `node` that has begun to replicate between `then` and `now`, as in a failover.
pub(crate) fn takeover(node: &str, then: &OwnStates, now: &OwnStates) -> Option<String> {
    let links = |states: &OwnStates| {
        Vec::from_iter(states.values().flat_map(|state| &state.connections).map(|it| it.link.clone()))
    };
    let (then, now) = (links(then), links(now));
    // A connection that was only set up has taken nothing over.
    let has_run =
        |link: &Link| link.reads || link.applies || link.as_in(&then).is_some_and(|it| it.applied != link.applied);
    let begun = now.iter().find(|link| link.node != node && has_run(link) && link.has_begun_since(&then))?;
    Some(format!("{} has been set to replicate from {}", begun.node, begun.source))
}

/// Another node whose scheduler was switched on between `then` and `now`, and runs an event that `node` has run.
pub(crate) fn scheduler_takeover<'s>(node: &str, then: &OwnStates, now: &'s OwnStates) -> Option<&'s str> {
    let own = then.get(node)?;
    let has_taken_over = |(other, state): &(&String, &OwnState)| {
        let is_shared =
            |(name, event): (&String, &EventState)| event.runs() && own.events.get(name).is_some_and(EventState::runs);
        *other != node
            && state.scheduler_runs
            && then.get(*other).is_some_and(|then| !then.scheduler_runs)
            && state.events.iter().any(is_shared)
    };
    now.iter().find(has_taken_over).map(|(other, _)| other.as_str())
}

/// What gives the events of `node` the status that they had `then`. One that somebody has changed on another node since stays as it
/// is, unless it would run twice.
pub(crate) fn event_repairs<'s>(node: &str, then: &OwnStates, now: &'s OwnStates) -> Vec<(&'s str, EventRepair)> {
    let others = || now.iter().filter(|(other, _)| *other != node);
    let repair = |(name, event): (&'s String, &EventState)| {
        let is_untouched = others()
            .all(|(other, state)| then.get(other).is_none_or(|then| then.events.get(name) == state.events.get(name)));
        let runs_elsewhere = others().any(|(_, state)| state.events.get(name).is_some_and(EventState::runs));
        let repair = match then.get(node)?.events.get(name) {
            Some(before) if is_untouched && before.status == event.status => return None,
            Some(before) if is_untouched => EventRepair::Alter(event.alter_sql(name, &before.status)),
            _ if event.runs() && runs_elsewhere => EventRepair::Alter(event.alter_sql(name, "")),
            Some(before) if before.runs() && !event.runs() && !runs_elsewhere => EventRepair::RunsNowhere,
            _ => return None,
        };
        Some((name.as_str(), repair))
    };
    now.get(node).into_iter().flat_map(|own| &own.events).filter_map(repair).collect()
}

/// The first tables whose rows only this node holds, each with its engine. An SST replaces them.
pub(crate) async fn unreplicated_tables(session: &mut Session) -> Result<Vec<String>, ClusterError> {
    let sql = format!(
        "SELECT table_schema, table_name, engine FROM information_schema.tables WHERE table_schema NOT IN ({}) AND engine IN ('MyISAM', \
         'Aria', 'CSV', 'ARCHIVE', 'ROCKSDB', 'Mroonga') AND NOT EXISTS (SELECT 1 FROM information_schema.global_variables WHERE \
         variable_name = 'WSREP_MODE' AND FIND_IN_SET(CONCAT('REPLICATE_', UPPER(engine)), variable_value)) ORDER BY 1, 2",
        SYSTEM_DATABASES.map(quote_text).join(", ")
    );
    let mut found = Vec::new();
    for row in session.ask(&sql, TABLES_WITHIN).await?.iter() {
        let (database, table, engine): (String, String, String) = (row.get(0)?, row.get(1)?, row.get(2)?);
        let look = format!("SELECT 1 FROM {}.{} LIMIT 1", quote_name(&database), quote_name(&table));
        // A table that cannot be read may have rows.
        if session.query(&look).await.is_ok_and(|rows| rows.is_empty()) {
            continue;
        }
        if found.len() == MOST_TABLES {
            found.push("more tables".to_owned());
            break;
        }
        found.push(format!("{database}.{table} ({engine})"));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One letter for the status of the event on each of three nodes; `-` where it does not exist.
    fn states(statuses: &str) -> OwnStates {
        let of_node = |(letter, node): (char, &str)| {
            let status = match letter {
                'E' => "ENABLED",
                'D' => "DISABLED",
                _ => "SLAVESIDE_DISABLED",
            };
            let event = EventState {
                definer: "app@%".into(),
                status: status.into(),
                altered: "1".into(),
                keep_charsets_sql: String::new(),
            };
            let events = (letter != '-').then(|| ("e".to_owned(), event)).into_iter().collect();
            (node.to_owned(), OwnState { events, ..OwnState::default() })
        };
        statuses.chars().zip(["n1", "n2", "n3"]).map(of_node).collect()
    }

    #[test]
    fn no_domain_of_a_position_goes_back() {
        for (now, earlier, expected) in [
            ("", "71-1-9", Some("71-1-9")),
            ("71-1-10,72-2-5", "71-1-9,72-2-4", None),
            ("71-1-8,72-2-5", "71-3-10,72-2-4", Some("71-3-10,72-2-5")),
            ("", "", None),
        ] {
            assert_eq!(raised_position(now, earlier).as_deref(), expected, "{now} {earlier}");
        }
    }

    #[test]
    fn a_scheduler_takes_over_only_the_events_that_it_would_run_too() {
        for (statuses, expected) in [("EES", Some("n2")), ("ESS", None)] {
            let (then, mut now) = (states(statuses), states(statuses));
            now.get_mut("n2").unwrap().scheduler_runs = true;
            assert_eq!(scheduler_takeover("n1", &then, &now), expected);
            assert_eq!(scheduler_takeover("n1", &now, &now), None);
        }
    }

    #[test]
    fn an_event_runs_where_it_ran_unless_somebody_has_moved_it() {
        for (then, now, expected) in [
            ("ESS", "ESS", ""),
            ("ESS", "SSS", "ENABLE"),
            ("SES", "EES", "DISABLE ON SLAVE"),
            ("DSS", "SSS", "DISABLE"),
            ("EES", "SES", "ENABLE"),
            ("ESS", "SES", ""),
            ("ESS", "EES", "DISABLE ON SLAVE"),
            ("---", "EES", "DISABLE ON SLAVE"),
            ("ESS", "SDS", "nowhere"),
            ("ESS", "---", ""),
        ] {
            let after = states(now);
            let said = |(_, repair)| match repair {
                EventRepair::Alter(sql) => sql.replace("ALTER DEFINER = `app`@`%` EVENT e ", "").replace("; ", ""),
                EventRepair::RunsNowhere => "nowhere".to_owned(),
            };
            let found = String::from_iter(event_repairs("n1", &states(then), &after).into_iter().map(said));
            assert_eq!(found, expected, "{then} {now}");
        }
    }
}
