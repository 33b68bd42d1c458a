//! Gives a node back what it had for itself: see [`crate::cluster::own_state`].
//!
//! Before the stop that state goes into the journal, and an option file keeps the next start from running a connection or an event.
//! That holds for a start by anybody, also with the host. Only the run switches them on again, once the node has caught up, and
//! unless another node has taken over.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::observe;
use super::runner::{Runner, SCHEMA_DIFF_NOTE_KEY};
use super::steps::list;
use crate::cluster::own_state::{
    EventRepair, OwnState, OwnStates, SourceConnection, event_repairs, scheduler_takeover, takeover,
    unreplicated_tables,
};
use crate::cluster::{ClusterError, Session};
use crate::consent::Risk;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::upgrade::{NodeRoles, WriteSetCache, needs_sst};

/// The key of the journal note with a node's [`Held`].
pub(super) const OWN_STATE_NOTE_KEY: &str = "own-state";
/// It sorts behind the site's own option files, so that it wins.
const HOLD_FILE: &str = "zz-galera-schema-upgrade.cnf";
/// STOP SLAVE waits for the transaction that is being applied.
const SWITCH_WITHIN: Duration = Duration::from_secs(600);
/// The time that a connection gets to fail after its start.
const TRIAL_TIME: Duration = Duration::from_millis(500);

/// What the journal holds of a node from before its stop until it has its state back.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Held {
    /// All nodes, before the run has touched this one.
    before: OwnStates,
    /// This node, once its connections stood still.
    stopped: OwnState,
    /// Whether the event scheduler is to run afterwards.
    scheduler_runs: bool,
    /// The run's option file, if the node needs one.
    option_file: Option<String>,
    /// The folder with the copies of its `master.info` files. It lies beside the data folder, which an SST empties.
    saved_sources: Option<String>,
    /// The next start runs no connection.
    skips_replication: bool,
    /// What an SST would discard for good.
    losses: Vec<String>,
    /// An SST may have replaced the node's files.
    is_replaced: bool,
}

impl Held {
    /// What the run may have put on the node's host.
    pub(super) fn files(&self) -> Vec<&str> {
        self.option_file.iter().chain(&self.saved_sources).map(String::as_str).collect()
    }
}

/// What the plan says about a node's own state.
pub(super) async fn roles(session: &mut Session) -> Result<NodeRoles, ClusterError> {
    let state = OwnState::read(session).await?;
    let labels = |wanted: fn(&&SourceConnection) -> bool| {
        Vec::from_iter(state.connections.iter().filter(wanted).map(SourceConnection::label))
    };
    Ok(NodeRoles {
        running: labels(|it| !it.is_stopped()),
        stopped: labels(|it| it.is_stopped()),
        events: state.events.values().filter(|event| event.runs() && state.scheduler_runs).count(),
        sst_losses: sst_losses(session, &state).await?,
    })
}

/// What an SST would discard on the node that has this `state`.
async fn sst_losses(session: &mut Session, state: &OwnState) -> Result<Vec<String>, ClusterError> {
    let tables = unreplicated_tables(session).await?.into_iter().map(|table| format!("the rows of {table}"));
    let with_relay_log = state.connections.iter().filter(|it| it.keeps_relay_log());
    Ok(tables.chain(with_relay_log.map(|it| format!("the relay log of {}", it.label()))).collect())
}

impl Runner<'_> {
    /// Records the state of a node that is about to stop, and brings its connections to a halt at a known position.
    pub(super) async fn hold_own_state(&mut self, name: &str) -> Result<(), String> {
        let mut held = match self.read_note::<Held>(name, OWN_STATE_NOTE_KEY) {
            Some(held) => held,
            None => match self.read_own_state(name).await {
                Ok(held) => held,
                Err(why) => return self.require(Risk::NodeState, name, why),
            },
        };
        self.write_note(name, OWN_STATE_NOTE_KEY, json!(held)).await?;
        let own = held.before.get(name).cloned().unwrap_or_default();
        if let Some(file) = &held.option_file {
            let mut options =
                String::from("# Written by `schema upgrade`, which removes it when this node is back.\n[mysqld]\n");
            options.extend((!own.connections.is_empty()).then_some("skip_slave_start\n"));
            options.extend(
                (own.scheduler_runs || held.scheduler_runs || !own.events.is_empty())
                    .then_some("event_scheduler = OFF\n"),
            );
            let written = self.hosts.write_file(name, file, &options).await;
            if !written.succeeded() {
                self.hint(name, format!("{file} could not be written: {}.", written.why()));
            }
        }
        // After an SST the node no longer knows the positions that an earlier attempt has recorded.
        if own.connections.is_empty() || held.is_replaced {
            return Ok(());
        }
        held.skips_replication =
            observe::next_start(self.connector, self.hosts, self.node(name)?).await.skips_replication;
        if let Some(stopped) = own.connections.iter().find(|it| it.is_stopped() && !held.skips_replication) {
            let cause = format!(
                "The start of {name} would run its stopped {}. Put `skip_slave_start` into its option files.",
                stopped.label()
            );
            self.require(Risk::ReplicationStarts, name, cause)?;
        }
        self.send_locally(name, "STOP ALL SLAVES").await?;
        held.stopped = self.own_state(name).await?;
        let folder = held.saved_sources.as_deref().unwrap_or_default();
        if !self.hosts.save_sources(name, &self.datadir(name), folder, own.connections.len()).await.succeeded() {
            held.losses.extend(own.connections.iter().map(|it| format!("the login of {}", it.label())));
        }
        self.write_note(name, OWN_STATE_NOTE_KEY, json!(held)).await
    }

    async fn read_own_state(&self, name: &str) -> Result<Held, String> {
        let (node, before) = (self.node(name)?, self.own_states(name).await?);
        let own = &before[name];
        let losses = self.connector.observe(node, async |session| sst_losses(session, own).await).await;
        let mut losses = losses.map_err(|error| error.to_string())?;
        let differed: Vec<String> = self.read_note(name, SCHEMA_DIFF_NOTE_KEY).unwrap_or_default();
        losses.extend((!differed.is_empty()).then(|| format!("its own form of {}", list(&differed))));
        let mut held = Held { scheduler_runs: own.scheduler_runs, losses, ..Held::default() };
        if own.scheduler_runs || !own.events.is_empty() || !own.connections.is_empty() {
            let next = observe::next_start(self.connector, self.hosts, node).await;
            let edited = next.changes.iter().find(|change| change.name == "event_scheduler");
            held.scheduler_runs = edited.map_or(own.scheduler_runs, |change| change.after.as_deref() == Some("ON"));
            held.option_file = next.option_folder.map(|folder| format!("{folder}/{HOLD_FILE}"));
        }
        if held.option_file.is_none() && held.scheduler_runs && own.events.values().any(|event| !event.runs()) {
            held.losses
                .push("the status of its events, so that those of its donor may run twice for a moment".to_owned());
        }
        if !own.connections.is_empty() {
            held.saved_sources = Some(format!("{}.galera-schema", self.datadir(name).trim_end_matches('/')));
        }
        Ok(Held { before, ..held })
    }

    async fn own_state(&self, name: &str) -> Result<OwnState, String> {
        self.connector.observe(self.node(name)?, OwnState::read).await.map_err(|error| error.to_string())
    }

    /// The states of `name`, and of the other nodes that are up. One that is up and cannot be read may have taken over.
    async fn own_states(&self, name: &str) -> Result<OwnStates, String> {
        let mut states = OwnStates::new();
        for (node, state) in self.connector.nodes().iter().zip(self.connector.observe_all(OwnState::read).await) {
            match state {
                Ok(state) => drop(states.insert(node.name.clone(), state)),
                Err(error) if error.is_connect_failure() && node.name != name => {}
                Err(error) => {
                    return Err(format!("The replication and the events of {} cannot be read. {error}", node.name));
                }
            }
        }
        Ok(states)
    }

    fn datadir(&self, name: &str) -> String {
        let datadir = self.settings_before_stop(name).and_then(|own| own.file("datadir"));
        datadir.unwrap_or_else(|| "/var/lib/mysql".to_owned())
    }

    /// Asks before a start that needs an SST, if that would discard something.
    pub(super) async fn require_no_loss_by_sst(&mut self, name: &str) -> Result<(), String> {
        let Some(held) = self.read_note::<Held>(name, OWN_STATE_NOTE_KEY) else { return Ok(()) };
        if held.losses.is_empty() || held.is_replaced || self.look_at(name).await.facts.is_ok() {
            return Ok(());
        }
        let cache = async |session: &mut Session| {
            let status = session.wsrep_status().await?;
            Ok(WriteSetCache {
                cluster: status.text("wsrep_cluster_state_uuid").to_owned(),
                first: status.text("wsrep_local_cached_downto").parse().ok(),
                last: status.text("wsrep_last_committed").parse().ok(),
            })
        };
        let caches = Vec::from_iter(self.connector.observe_all(cache).await.into_iter().flatten());
        if !needs_sst(&self.hosts.read_galera_state(name, &self.galera_folder(name)).await.stdout(), &caches) {
            return Ok(());
        }
        let cause = format!(
            "{name} was not started: its grastate.dat does not show that an IST will do, and an SST discards {}. Copy that from its \
             data folder first.",
            held.losses.join(", ")
        );
        self.require(Risk::SstDiscards, name, cause)
    }

    /// Notes that an SST has replaced the node's files, or may have. Where that `is_sure`, it says what went with them.
    pub(super) async fn note_sst(&mut self, name: &str, is_sure: bool) -> Result<(), String> {
        // Without a note the run has not stopped the node, and the log speaks of an earlier start.
        let Some(held) = self.read_note::<Held>(name, OWN_STATE_NOTE_KEY) else { return Ok(()) };
        if is_sure && self.look_at(name).await.facts.is_ok_and(|facts| facts.global("log_bin") == Some("ON")) {
            self.remark(name, "Its binary log has started anew. Its replicas need another source or a new position, and a recovery to a point in time needs a new backup.");
        }
        if is_sure && !held.losses.is_empty() {
            self.remark(name, format!("The SST has discarded {}.", held.losses.join(", ")));
        }
        self.write_note(name, OWN_STATE_NOTE_KEY, json!(Held { is_replaced: true, ..held })).await
    }

    /// Restores and compares the state of a node that has caught up, or that was not stopped after all.
    pub(super) async fn restore_own_state(&mut self, name: &str) -> Result<(), String> {
        let Some(held) = self.read_note::<Held>(name, OWN_STATE_NOTE_KEY) else { return Ok(()) };
        if let Err(why) = self.switch_on(name, &held).await {
            self.require(Risk::NodeState, name, format!("{name} is not as it was before its stop. {why}"))?;
            self.remark(name, why);
        }
        if let files @ [_, ..] = held.files().as_slice() {
            let removed = self.hosts.remove_files(name, files).await;
            if !removed.succeeded() {
                return Err(format!(
                    "{} could not be removed on the host of {name}: {}.",
                    files.join(" and "),
                    removed.why()
                ));
            }
        }
        self.write_note(name, OWN_STATE_NOTE_KEY, Value::Null).await
    }

    async fn switch_on(&mut self, name: &str, held: &Held) -> Result<(), String> {
        let now = self.own_states(name).await?;
        self.restore_events(name, held, &now).await?;
        self.restore_connections(name, held, &now).await
    }

    async fn restore_events(&mut self, name: &str, held: &Held, now: &OwnStates) -> Result<(), String> {
        for (event, repair) in event_repairs(name, &held.before, now) {
            match repair {
                EventRepair::Alter(sql) => {
                    self.send_locally(name, &sql).await?;
                    self.hint(name, format!("The status of the event {event} is mended, on this node alone."));
                }
                EventRepair::RunsNowhere => self.remark(
                    name,
                    format!("The event {event} runs on no node: somebody has changed it while this one was away."),
                ),
            }
        }
        let heir = scheduler_takeover(name, &held.before, now).filter(|_| held.scheduler_runs);
        if let Some(heir) = heir {
            self.remark(name, format!("Its event scheduler is off, because that of {heir} has taken its events over."));
        }
        let scheduler_runs = held.scheduler_runs && heir.is_none();
        if now[name].scheduler_runs != scheduler_runs {
            self.send_locally(name, &format!("SET GLOBAL event_scheduler = {}", u8::from(scheduler_runs))).await?;
        }
        Ok(())
    }

    async fn restore_connections(&mut self, name: &str, held: &Held, now: &OwnStates) -> Result<(), String> {
        let (own, successor) = (held.before.get(name).cloned().unwrap_or_default(), takeover(name, &held.before, now));
        let mut own_now = now[name].clone();
        if held.is_replaced && !own.connections.is_empty() {
            own_now = self.remake_connections(name, held, &own_now).await?;
        }
        let mut started = Vec::new();
        for before in &own.connections {
            let label = before.label();
            let Some(connection) = own_now.connection_like(before).filter(|it| it.has_source_of(before)) else {
                self.remark(name, format!("Its {label} has been removed or changed meanwhile, and stays so."));
                continue;
            };
            let obstacle =
                successor.clone().or_else(|| before.has_end.then(|| "a start would lose its UNTIL".to_owned()));
            let wanted = before.threads().map(|ran| ran && obstacle.is_none());
            for sql in connection.lost_filters_sql(before) {
                self.send_locally(name, &sql).await?;
                self.remark(
                    name,
                    format!("The option files lack a filter of its {label}, so the run has set it again: {sql}."),
                );
            }
            let differing =
                |is_wanted: bool| [0, 1].map(|at| wanted[at] == is_wanted && connection.threads()[at] != is_wanted);
            // If the server has started no connection, a person has started what runs.
            let stop = connection.switch_sql("STOP", differing(false)).filter(|_| !held.skips_replication);
            for sql in stop.into_iter().chain(connection.switch_sql("START", differing(true))) {
                self.send_locally(name, &sql).await?;
            }
            match obstacle.filter(|_| before.threads().contains(&true)) {
                Some(why) => self.remark(name, format!("Its {label} was not started again: {why}.")),
                None => started.push(before),
            }
        }
        self.compare_connections(name, &started).await
    }

    /// Makes the connections again that an SST has removed, and gives them the position at which they stopped.
    async fn remake_connections(&self, name: &str, held: &Held, now: &OwnState) -> Result<OwnState, String> {
        let stands_still = now.connections.iter().all(|it| !it.threads().contains(&true));
        if let Some(sql) = now.catch_up_position_sql(&held.stopped).filter(|_| stands_still) {
            self.send_locally(name, &sql).await?;
        }
        let folder = held.saved_sources.as_deref().unwrap_or_default();
        for missing in held.stopped.connections.iter().filter(|it| now.connection_like(it).is_none()) {
            let copied = self.hosts.put_sources_back(name, &self.datadir(name), folder).await;
            if !copied.succeeded() {
                return Err(format!(
                    "The SST has removed its {}. Give it its login: `{}, MASTER_USER = ..`.",
                    missing.label(),
                    missing.change_master_sql()
                ));
            }
            self.send_locally(name, &missing.change_master_sql()).await?;
        }
        self.own_state(name).await
    }

    async fn compare_connections(&self, name: &str, before: &[&SourceConnection]) -> Result<(), String> {
        if before.is_empty() {
            return Ok(());
        }
        Wait::new("replication to go on", TRIAL_TIME, Stop::BY_DROP).sit_out().await;
        let now = self.own_state(name).await?;
        for before in before {
            let threads = now.connection_like(before).map(SourceConnection::threads).unwrap_or_default();
            if before.threads().iter().zip(threads).any(|(ran, runs)| *ran && !runs) {
                return Err(format!(
                    "Its {} has stopped again. SHOW ALL SLAVES STATUS there says why.",
                    before.label()
                ));
            }
            let state = match threads {
                [true, true] => "runs",
                [true, false] => "runs only its I/O thread",
                [false, true] => "runs only its SQL thread",
                [false, false] => "is stopped",
            };
            let as_before =
                if threads == before.threads() { ", as before" } else { ", because somebody has started it" };
            self.hint(name, format!("Its {} {state}{as_before}.", before.label()));
        }
        Ok(())
    }

    /// Sends statements that reach no other node, and no replica.
    async fn send_locally(&self, name: &str, sql: &str) -> Result<(), String> {
        let node = self.node(name)?;
        let send = async {
            let mut session = self.connector.session(node).await?;
            session.query("SET SESSION sql_mode = '', wsrep_on = OFF, sql_log_bin = OFF").await?;
            let sent = session.query_all_within(sql, SWITCH_WITHIN).await;
            session.close().await;
            sent.map(drop)
        };
        send.await.map_err(|error: ClusterError| format!("`{sql}` failed. {error}"))
    }
}
