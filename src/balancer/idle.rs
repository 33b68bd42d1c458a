//! When is a node empty? A machine without I/O: it gets what the balancers and the node's process list show, and
//! says what to do next.
//!
//! Neither end is believed alone. A balancer that says DRAIN may still hold sessions; one that counts no session may
//! be one of two, or may have been reloaded, with the old process still serving. So a node is empty when the balancers
//! count nothing *and* the node's own process list shows no client, several times in a row.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Watch;
use crate::plan::{AfterDrainTimeout, Policy};

/// How many polls in a row must show no client at both ends.
const EMPTY_POLLS_NEEDED: u32 = 3;
/// The time between two looks.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time between two looks once nothing was seen.
const POLL_INTERVAL_EMPTY: Duration = Duration::from_millis(100);
/// The time between two looks while connections are being closed.
const POLL_INTERVAL_CLOSING: Duration = Duration::from_millis(50);
/// How long a connection must have been idle to be closed: first the pool's true idlers, and as the time runs out
/// those with ever shorter pauses. A transaction that has begun and not run its first statement cannot be distinguished from
/// idleness on MariaDB, so a pause that an application makes between the two must never be long enough.
const IDLE_THRESHOLDS: [Duration; 4] =
    [Duration::from_secs(1), Duration::from_millis(200), Duration::from_millis(50), Duration::from_millis(15)];
/// Connections are closed in rounds: InnoDB refreshes its transaction list only after 100 ms without a reader.
const CLOSE_ROUND_INTERVAL: Duration = Duration::from_millis(150);
/// How long after the time is over the balancers may still end sessions whose connection to the node is closed.
const LEFTOVER_SESSIONS_GRACE: Duration = Duration::from_secs(2);
/// With `close-all`, how long those in the middle of something get once the idle ones are being closed.
const BUSY_CLIENTS_GRACE: Duration = Duration::from_secs(3);

/// With `move_pools`, a pause of this length counts as one between two transactions. A client that never pauses is not closed,
/// because it may be committing, and would then get an error for a write that was kept.
const MIN_TRANSACTION_GAP: Duration = Duration::from_millis(5);

/// A client's connection, as the node's process list shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// The connection's id on the node.
    pub id: u64,
    pub user: String,
    /// Host and port, as the node sees them: behind a balancer it is the balancer.
    pub host: String,
    /// `Sleep`, `Query`, `Execute`...
    pub command: String,
    /// The id of its last statement: as long as it is the same, the connection has run nothing new.
    pub query_id: u64,
    /// How long the connection has been in this state.
    pub since: Duration,
    /// The connection's account can write nothing, or the policy ignores it. It counts as a client only if it came through a
    /// balancer.
    pub bystander: bool,
}

/// How long to wait, and what then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// How long sessions may take to leave by themselves. Before that no connection is closed that is in use.
    pub timeout: Duration,
    /// A connection that has been idle for so long is not in use.
    pub unused: Option<Duration>,
    /// Connections that are in use are closed too, between two transactions.
    pub moves_pools: bool,
    /// What happens to connections that remain after `timeout`.
    pub then: AfterDrainTimeout,
}

impl From<&Policy> for Rules {
    fn from(policy: &Policy) -> Self {
        Self {
            timeout: policy.drain_timeout,
            unused: policy.close_unused,
            moves_pools: policy.move_pools,
            then: policy.after_drain_timeout,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The node is empty, seen from both ends.
    Empty,
    /// Look again after this time.
    Look(Duration),
    /// Close those of these connections that idle outside a transaction and have run nothing since, then look again.
    CloseIdle(Vec<Client>),
    /// Close these connections, busy or not, then look again.
    CloseAll(Vec<Client>),
    /// Let the balancers end the sessions that they still count: none of them has a connection on the node any more.
    EndLeftovers,
    /// The time is over and the node is not empty.
    Stayed,
}

/// The proof that a node is empty, from the moment of the drain on.
#[derive(Clone, Debug)]
pub struct Proof {
    rules: Rules,
    empty: u32,
    /// How many sessions the balancers had begun by the last look.
    begun: Option<u64>,
    /// How many came while the node was drained.
    came: u64,
    /// When connections were closed last.
    round: Option<Duration>,
    /// How many looks in a row have shown sessions at the balancers and no client on the node.
    left: u32,
    /// At some look the balancers counted no more sessions than there were clients: no bystander is among theirs.
    bystanders_are_direct: bool,
}

impl Proof {
    pub fn new(rules: Rules) -> Self {
        Self { rules, empty: 0, begun: None, came: 0, round: None, left: 0, bystanders_are_direct: false }
    }

    /// Takes in one look at both ends, `now` after the drain was set.
    pub fn next_step(&mut self, now: Duration, balancers: &Watch, clients: &[Client]) -> Next {
        let real = clients.iter().filter(|client| !client.bystander).count() as u64;
        self.bystanders_are_direct |= balancers.holds && balancers.sessions.unwrap_or(0) <= real;
        let clients: &[Client] = &self.clients_that_must_leave(clients);
        let came = balancers.begun.zip(self.begun).map_or(0, |(now, before)| now.saturating_sub(before));
        self.begun = balancers.begun.or(self.begun);
        self.came += came;
        // A balancer that cannot count leaves the answer to the process list.
        let counted = balancers.sessions.unwrap_or(0) > 0;
        let quiet = balancers.holds && came == 0 && clients.is_empty();
        let nothing = quiet && !counted;
        self.empty = if nothing { self.empty + 1 } else { 0 };
        // A pool does not notice that its idle connection was closed before it uses it, and HAProxy keeps such a session.
        self.left = if quiet && counted { self.left + 1 } else { 0 };
        if self.empty >= EMPTY_POLLS_NEEDED {
            return Next::Empty;
        }
        if nothing {
            // Whatever the time: a proof that has begun may end.
            return Next::Look(POLL_INTERVAL_EMPTY);
        }
        let Some(late) = now.checked_sub(self.rules.timeout) else {
            return self.close_unused(now, if balancers.keeps_idle_connections { &[] } else { clients });
        };
        let then = self.rules.then;
        // What is closed at the last call needs time to go.
        let grace = self.rules.timeout.max(if then == AfterDrainTimeout::CloseAll {
            BUSY_CLIENTS_GRACE * 2
        } else {
            BUSY_CLIENTS_GRACE
        });
        let over = if then == AfterDrainTimeout::Stop { Some(late) } else { late.checked_sub(grace) };
        if let Some(over) = over {
            // The balancers still hold their half of the most recently closed connections.
            let leftovers = quiet && counted && self.round.is_some() && over < LEFTOVER_SESSIONS_GRACE;
            return match leftovers {
                false => Next::Stayed,
                true if self.left >= EMPTY_POLLS_NEEDED && self.begin_round(now) => Next::EndLeftovers,
                true => Next::Look(POLL_INTERVAL_CLOSING),
            };
        }
        match then {
            AfterDrainTimeout::Stop => Next::Stayed,
            AfterDrainTimeout::CloseIdle | AfterDrainTimeout::CloseAll
                if self.left >= EMPTY_POLLS_NEEDED && self.begin_round(now) =>
            {
                Next::EndLeftovers
            }
            AfterDrainTimeout::CloseAll
                if late >= BUSY_CLIENTS_GRACE && !clients.is_empty() && self.begin_round(now) =>
            {
                Next::CloseAll(clients.to_vec())
            }
            AfterDrainTimeout::CloseIdle => self.close_idle(now, late, grace, clients),
            AfterDrainTimeout::CloseAll => self.close_idle(now, late, BUSY_CLIENTS_GRACE, clients),
        }
    }

    /// The connections that must leave the node.
    pub(super) fn clients_that_must_leave(&self, all: &[Client]) -> Vec<Client> {
        all.iter().filter(|client| !(client.bystander && self.bystanders_are_direct)).cloned().collect()
    }

    /// The node was closed further after the proof: one more look must show nothing.
    pub fn confirm(&mut self) {
        self.empty = EMPTY_POLLS_NEEDED - 1;
    }

    /// How many sessions came to the node while it was drained, by the balancers' count.
    pub fn came(&self) -> u64 {
        self.came
    }

    fn close_unused(&mut self, now: Duration, clients: &[Client]) -> Next {
        if self.round.is_some() && self.left >= EMPTY_POLLS_NEEDED && self.begin_round(now) {
            return Next::EndLeftovers;
        }
        if self.rules.moves_pools {
            return match idle_for(MIN_TRANSACTION_GAP, clients) {
                idle if !idle.is_empty() && self.begin_round(now) => Next::CloseIdle(idle),
                _ => Next::Look(POLL_INTERVAL_CLOSING),
            };
        }
        let Some(pause) = self.rules.unused else { return Next::Look(POLL_INTERVAL) };
        let unused = idle_for(pause, clients);
        if !unused.is_empty() && self.begin_round(now) { Next::CloseIdle(unused) } else { Next::Look(POLL_INTERVAL) }
    }

    fn close_idle(&mut self, now: Duration, late: Duration, grace: Duration, clients: &[Client]) -> Next {
        let stage = (IDLE_THRESHOLDS.len() as u128 * late.as_millis() / grace.as_millis().max(1)) as usize;
        let idle = idle_for(IDLE_THRESHOLDS[stage.min(IDLE_THRESHOLDS.len() - 1)], clients);
        if !idle.is_empty() && self.begin_round(now) {
            Next::CloseIdle(idle)
        } else {
            Next::Look(POLL_INTERVAL_CLOSING)
        }
    }

    fn begin_round(&mut self, now: Duration) -> bool {
        let due = self.round.is_none_or(|last| now.saturating_sub(last) >= CLOSE_ROUND_INTERVAL);
        if due {
            self.round = Some(now);
        }
        due
    }
}

fn idle_for(pause: Duration, clients: &[Client]) -> Vec<Client> {
    clients.iter().filter(|client| client.command == "Sleep" && client.since >= pause).cloned().collect()
}

/// Counts connections by user and host, for a message: `app@10.0.0.9 (3), cron@db7 (1)`.
pub(crate) fn by_user_and_host(clients: &[Client]) -> String {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for client in clients {
        let host = match client.host.rsplit_once(':') {
            Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
            _ => &client.host,
        };
        *counts.entry(format!("{}@{host}", client.user)).or_default() += 1;
    }
    counts.iter().map(|(who, n)| format!("{who} ({n})")).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(id: u64, command: &str, since: u64) -> Client {
        let (user, host) = ("app".into(), "10.0.0.9:4711".into());
        Client { id, user, host, command: command.into(), query_id: id, since: at(since), bystander: false }
    }

    #[test]
    fn a_connection_that_a_busy_session_keeps_is_not_unused() {
        let (clients, rules) = ([client(1, "Sleep", 9_000)], Rules::from(&Policy::default()));
        for keeps_idle_connections in [false, true] {
            let watch = Watch { holds: true, sessions: Some(1), keeps_idle_connections, ..Watch::default() };
            let next = Proof::new(rules).next_step(at(100), &watch, &clients);
            assert_eq!(matches!(next, Next::CloseIdle(_)), !keeps_idle_connections);
        }
    }

    fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn proof(then: AfterDrainTimeout) -> Proof {
        Proof::new(Rules { timeout: at(6000), unused: None, moves_pools: false, then })
    }

    fn quiet() -> Watch {
        Watch { holds: true, sessions: Some(0), notes: vec![], ..Watch::default() }
    }

    #[test]
    fn empty_is_what_both_ends_show_three_times_in_a_row() {
        let mut proof = proof(AfterDrainTimeout::Stop);
        let busy = Watch { sessions: Some(1), ..quiet() };
        let lost = Watch { holds: false, ..quiet() };
        for (balancers, clients, expected) in [
            (quiet(), vec![], Next::Look(POLL_INTERVAL_EMPTY)),
            (quiet(), vec![], Next::Look(POLL_INTERVAL_EMPTY)),
            (busy, vec![], Next::Look(POLL_INTERVAL)),
            (quiet(), vec![], Next::Look(POLL_INTERVAL_EMPTY)),
            (quiet(), vec![client(1, "Sleep", 1)], Next::Look(POLL_INTERVAL)),
            (quiet(), vec![], Next::Look(POLL_INTERVAL_EMPTY)),
            (lost, vec![], Next::Look(POLL_INTERVAL)),
            (quiet(), vec![], Next::Look(POLL_INTERVAL_EMPTY)),
            (quiet(), vec![], Next::Look(POLL_INTERVAL_EMPTY)),
            (quiet(), vec![], Next::Empty),
        ] {
            assert_eq!(proof.next_step(at(10), &balancers, &clients), expected);
        }
    }

    #[test]
    fn what_was_closed_last_is_ended_at_the_balancers_too() {
        let mut proof = proof(AfterDrainTimeout::Stop);
        proof.rules.unused = Some(at(3000));
        let busy = Watch { sessions: Some(1), ..quiet() };
        let idle = client(1, "Sleep", 3000);
        assert_eq!(proof.next_step(at(5990), &busy, std::slice::from_ref(&idle)), Next::CloseIdle(vec![idle]));
        for (now, expected) in [
            (6010, Next::Look(POLL_INTERVAL_CLOSING)),
            (6060, Next::Look(POLL_INTERVAL_CLOSING)),
            (6200, Next::EndLeftovers),
            (8100, Next::Stayed),
        ] {
            assert_eq!(proof.next_step(at(now), &busy, &[]), expected, "{now}");
        }
    }

    #[test]
    fn a_session_that_came_and_went_between_two_looks_begins_the_proof_anew() {
        let mut proof = proof(AfterDrainTimeout::Stop);
        let count = |begun| Watch { begun: Some(begun), ..quiet() };
        for (begun, expected) in [
            (7, Next::Look(POLL_INTERVAL_EMPTY)),
            (7, Next::Look(POLL_INTERVAL_EMPTY)),
            (8, Next::Look(POLL_INTERVAL)),
            // A balancer that was reloaded counts from the start.
            (0, Next::Look(POLL_INTERVAL_EMPTY)),
            (0, Next::Look(POLL_INTERVAL_EMPTY)),
            (0, Next::Empty),
        ] {
            assert_eq!(proof.next_step(at(10), &count(begun), &[]), expected, "{begun}");
        }
        assert_eq!(proof.came(), 1);
    }

    #[test]
    fn a_node_that_was_closed_further_is_looked_at_once_more() {
        let mut proof = proof(AfterDrainTimeout::Stop);
        proof.confirm();
        assert_eq!(proof.next_step(at(10), &quiet(), &[]), Next::Empty);
        proof.confirm();
        assert_eq!(proof.next_step(at(10), &Watch { sessions: Some(1), ..quiet() }, &[]), Next::Look(POLL_INTERVAL));
        assert_eq!(proof.next_step(at(10), &quiet(), &[]), Next::Look(POLL_INTERVAL_EMPTY));
    }

    #[test]
    fn a_proof_that_has_begun_in_time_may_end_after_it() {
        let mut proof = proof(AfterDrainTimeout::Stop);
        assert_eq!(proof.next_step(at(5900), &quiet(), &[]), Next::Look(POLL_INTERVAL_EMPTY));
        assert_eq!(proof.next_step(at(6100), &quiet(), &[]), Next::Look(POLL_INTERVAL_EMPTY));
        assert_eq!(proof.next_step(at(6300), &quiet(), &[]), Next::Empty);
    }

    #[test]
    fn nothing_is_closed_before_the_deadline_whatever_the_policy() {
        for then in [AfterDrainTimeout::Stop, AfterDrainTimeout::CloseIdle, AfterDrainTimeout::CloseAll] {
            let mut proof = proof(then);
            for now in (0..6000).step_by(200) {
                assert_eq!(
                    proof.next_step(at(now), &quiet(), &[client(1, "Sleep", 1)]),
                    Next::Look(POLL_INTERVAL),
                    "{then:?} {now}"
                );
            }
        }
    }

    #[test]
    fn what_is_not_in_use_is_closed_at_once() {
        let mut proof = proof(AfterDrainTimeout::Stop);
        proof.rules.unused = Some(at(3000));
        let (pooled, used, busy) = (client(1, "Sleep", 3000), client(2, "Sleep", 2999), client(3, "Query", 9000));
        let next = proof.next_step(at(0), &quiet(), &[pooled.clone(), used.clone(), busy.clone()]);
        assert_eq!(next, Next::CloseIdle(vec![pooled]));
        assert_eq!(proof.next_step(at(200), &quiet(), &[used.clone(), busy]), Next::Look(POLL_INTERVAL));
        // HAProxy keeps the client's half of what was closed.
        let counted = Watch { sessions: Some(1), ..quiet() };
        for expected in [Next::Look(POLL_INTERVAL), Next::Look(POLL_INTERVAL), Next::EndLeftovers] {
            assert_eq!(proof.next_step(at(400), &counted, &[]), expected);
        }
        assert_eq!(proof.next_step(at(6000), &quiet(), &[used]), Next::Stayed);
    }

    #[test]
    fn pools_are_moved_only_between_transactions() {
        let mut proof = proof(AfterDrainTimeout::Stop);
        proof.rules.moves_pools = true;
        let (pauses, never) = (client(1, "Sleep", 5), client(2, "Query", 1));
        assert_eq!(proof.next_step(at(0), &quiet(), &[pauses.clone(), never.clone()]), Next::CloseIdle(vec![pauses]));
        assert_eq!(
            proof.next_step(at(5999), &quiet(), std::slice::from_ref(&never)),
            Next::Look(POLL_INTERVAL_CLOSING)
        );
        assert_eq!(proof.next_step(at(6000), &quiet(), &[never]), Next::Stayed);
    }

    #[test]
    fn a_bystander_is_waited_for_only_while_a_balancer_may_count_it() {
        let reader = [Client { bystander: true, ..client(1, "Query", 1) }];
        let mut proof = proof(AfterDrainTimeout::Stop);
        proof.round = Some(at(0));
        for _ in 0..EMPTY_POLLS_NEEDED {
            assert_eq!(
                proof.next_step(at(500), &Watch { sessions: Some(1), ..quiet() }, &reader),
                Next::Look(POLL_INTERVAL)
            );
        }
        for expected in [Next::Look(POLL_INTERVAL_EMPTY), Next::Look(POLL_INTERVAL_EMPTY), Next::Empty] {
            assert_eq!(proof.next_step(at(500), &quiet(), &reader), expected);
        }
    }

    #[test]
    fn stop_stops_at_the_deadline() {
        let mut proof = proof(AfterDrainTimeout::Stop);
        assert_eq!(proof.next_step(at(6000), &quiet(), &[client(1, "Sleep", 1)]), Next::Stayed);
    }

    #[test]
    fn close_idle_takes_only_those_that_sleep() {
        let mut proof = proof(AfterDrainTimeout::CloseIdle);
        let (idler, worker) = (client(1, "Sleep", 1000), client(2, "Query", 9000));
        let next = proof.next_step(at(6000), &quiet(), &[idler.clone(), worker.clone(), client(3, "Sleep", 999)]);
        assert_eq!(next, Next::CloseIdle(vec![idler.clone()]));
        // The next round waits, and the time that is left ends in giving up.
        assert_eq!(
            proof.next_step(at(6050), &quiet(), &[idler.clone(), worker.clone()]),
            Next::Look(POLL_INTERVAL_CLOSING)
        );
        assert_eq!(proof.next_step(at(6200), &quiet(), &[idler.clone(), worker.clone()]), Next::CloseIdle(vec![idler]));
        assert_eq!(proof.next_step(at(12_000), &quiet(), &[worker]), Next::Stayed);
    }

    #[test]
    fn shorter_pauses_count_as_idle_when_the_time_runs_out() {
        for (late, pause) in [(0, 1000), (1499, 1000), (1500, 200), (3000, 50), (4500, 15), (5999, 15)] {
            for (since, closed) in [(pause, true), (pause - 1, false)] {
                let next = proof(AfterDrainTimeout::CloseIdle).next_step(
                    at(6000 + late),
                    &quiet(),
                    &[client(1, "Sleep", since)],
                );
                assert_eq!(matches!(next, Next::CloseIdle(_)), closed, "{late} {since} {next:?}");
            }
        }
    }

    #[test]
    fn close_all_lets_the_idle_go_first_and_then_takes_the_rest() {
        let mut proof = proof(AfterDrainTimeout::CloseAll);
        let worker = client(2, "Query", 8);
        assert_eq!(
            proof.next_step(at(6000), &quiet(), std::slice::from_ref(&worker)),
            Next::Look(POLL_INTERVAL_CLOSING)
        );
        assert_eq!(
            proof.next_step(at(8900), &quiet(), std::slice::from_ref(&worker)),
            Next::Look(POLL_INTERVAL_CLOSING)
        );
        assert_eq!(proof.next_step(at(9000), &quiet(), std::slice::from_ref(&worker)), Next::CloseAll(vec![worker]));
    }

    #[test]
    fn close_all_closes_after_a_short_timeout_too() {
        let mut proof = proof(AfterDrainTimeout::CloseAll);
        proof.rules.timeout = at(1000);
        let worker = client(2, "Query", 8);
        assert_eq!(proof.next_step(at(4000), &quiet(), std::slice::from_ref(&worker)), Next::CloseAll(vec![worker]));
    }

    #[test]
    fn sessions_without_a_connection_on_the_node_are_ended_where_closing_is_allowed() {
        let left = Watch { sessions: Some(2), begun: Some(9), ..quiet() };
        for then in [AfterDrainTimeout::CloseIdle, AfterDrainTimeout::CloseAll] {
            let mut proof = proof(then);
            // Not before the time is over, and not before several looks have shown the same.
            assert_eq!(proof.next_step(at(5000), &left, &[]), Next::Look(POLL_INTERVAL));
            assert_eq!(proof.next_step(at(6000), &left, &[client(1, "Query", 1)]), Next::Look(POLL_INTERVAL_CLOSING));
            assert_eq!(proof.next_step(at(6050), &left, &[]), Next::Look(POLL_INTERVAL_CLOSING));
            assert_eq!(proof.next_step(at(6100), &left, &[]), Next::Look(POLL_INTERVAL_CLOSING));
            assert_eq!(proof.next_step(at(6250), &left, &[]), Next::EndLeftovers);
            // One that has just come is none of them.
            let more = Watch { begun: Some(10), ..left.clone() };
            assert_eq!(proof.next_step(at(6450), &more, &[]), Next::Look(POLL_INTERVAL_CLOSING));
        }
        let mut stop = proof(AfterDrainTimeout::Stop);
        assert_eq!(stop.next_step(at(6000), &left, &[]), Next::Stayed);
    }

    #[test]
    fn those_that_stay_are_counted_by_user_and_host() {
        let mut other = client(3, "Sleep", 1);
        other.host = "localhost".into();
        assert_eq!(
            by_user_and_host(&[client(1, "Sleep", 1), client(2, "Query", 2), other]),
            "app@10.0.0.9 (2), app@localhost (1)"
        );
    }
}
