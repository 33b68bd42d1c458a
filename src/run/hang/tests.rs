use std::time::Duration;

use super::*;
use crate::sql::{Dialect, ServerVersion};

const INDEX: &str = "CREATE INDEX i ON parent (n)";
const METADATA_LOCK: &str = "Waiting for table metadata lock";
const ISOLATION: &str = "Waiting to execute in isolation";

fn client(id: u64, state: &str, sql: &str) -> Thread {
    let kind = crate::ddl::parse(sql, Dialect::new(ServerVersion::new(10, 11, 19))).kind;
    let ddl = (!sql.is_empty()).then(|| Ddl { kind, text: sql.to_owned() });
    Thread { id, state: state.to_owned(), ddl, ..Thread::default() }
}

fn applier(id: u64, state: &str, sql: &str) -> Thread {
    Thread { is_applier: true, ..client(id, state, sql) }
}

/// Thread 8, with a write set that comes after the DDL.
fn later_write_set() -> Thread {
    applier(8, "Waiting for certification", "")
}

fn deadlock() -> Vec<Thread> {
    let ddl = applier(2, "Committing alter table to storage engine", INDEX);
    vec![Thread { blocked_by: vec![8], ..ddl }, later_write_set()]
}

/// Four rounds, a second apart. The first `behind` of three nodes have these threads, and the others are ahead.
fn rounds(behind: usize, threads: &[Thread]) -> Vec<Round> {
    let mut nodes = Vec::new();
    for number in 1..=3 {
        let (last_committed, threads) = if number <= behind { (24, threads.to_vec()) } else { (60, Vec::new()) };
        let (node, state) = (format!("n{number}"), "Synced".to_owned());
        nodes.push(NodeSample { node, state, members: 3, last_committed, threads, waits_beside_streaming: false });
    }
    (0..4).map(|second| Round { at: Duration::from_secs(second), nodes: nodes.clone() }).collect()
}

#[track_caller]
fn hang(rounds: &[Round]) -> Hang {
    match judge(rounds) {
        Judgement::Hangs(hang) => hang,
        other => panic!("{other:?}: {:#?}", rounds.last()),
    }
}

#[test]
fn the_stuck_thread_is_found() {
    let rename = Thread { blocked_by: vec![8], ..client(2, ISOLATION, "RENAME TABLE parent TO elder") };
    let queued = || applier(7, METADATA_LOCK, "");
    for (threads, cause) in [
        (deadlock(), Cause::Deadlock),
        (vec![rename, later_write_set()], Cause::Deadlock),
        (vec![client(12, ISOLATION, INDEX), applier(2, ISOLATION, INDEX), queued(), later_write_set()], Cause::Lock),
        (vec![client(2, METADATA_LOCK, "ALTER TABLE alarm DROP x"), queued(), later_write_set()], Cause::Lock),
        (vec![client(2, ISOLATION, INDEX), queued(), later_write_set()], Cause::Lock),
        (vec![client(2, ISOLATION, INDEX), later_write_set()], Cause::Lock),
        (vec![applier(2, METADATA_LOCK, INDEX)], Cause::Lock),
    ] {
        let hang = hang(&rounds(1, &threads));
        let found: Vec<_> = hang.stuck.iter().map(|stuck| (stuck.node.as_str(), stuck.thread, stuck.cause)).collect();
        assert_eq!(found, [("n1", 2, cause)], "{threads:#?}");
        assert_eq!(hang.way_out[0].contains("LOCK TABLES"), cause == Cause::Lock);
    }
}

#[test]
fn slow_work_is_no_hang() {
    let second_ddl = || client(12, METADATA_LOCK, INDEX);
    for mut threads in [
        vec![applier(2, "altering table", INDEX), second_ddl()],
        vec![client(2, "copy to tmp table", "ALTER TABLE parent FORCE"), second_ddl()],
        vec![client(2, ISOLATION, "DROP TABLE child"), applier(7, METADATA_LOCK, "")],
        vec![applier(2, "Waiting for TOI DDL", "DROP TABLE child")],
        vec![client(2, ISOLATION, INDEX), applier(7, "Commit", "")],
        vec![applier(2, "Write_rows_log_event::write_row(25) on table `parent`", ""), second_ddl()],
        vec![applier(2, METADATA_LOCK, INDEX), Thread { rolls_back: true, ..client(12, "Rollback", "") }],
    ] {
        threads.push(later_write_set());
        assert_eq!(judge(&rounds(1, &threads)), Judgement::Clear, "{threads:#?}");
    }
}

#[test]
fn ddl_that_holds_up_no_commit_is_no_hang() {
    let waiting = [client(2, METADATA_LOCK, INDEX)];
    assert_eq!(judge(&rounds(3, &waiting)), Judgement::Clear);
    let mut in_rsu = rounds(1, &waiting);
    for round in &mut in_rsu {
        round.nodes[0].state = "Donor/Desynced".to_owned();
    }
    assert_eq!(judge(&in_rsu), Judgement::Clear);
}

#[test]
fn a_hang_needs_three_seconds_without_a_commit() {
    let mut rounds = rounds(1, &deadlock());
    assert_eq!(judge(&rounds[..3]), Judgement::Undecided);
    rounds[0].nodes[0].last_committed -= 1;
    assert_eq!(judge(&rounds), Judgement::Undecided);
}

#[test]
fn one_missing_answer_does_not_clear_a_node() {
    let mut rounds = rounds(1, &deadlock());
    rounds[3].nodes.remove(0);
    assert_eq!(judge(&rounds), Judgement::Undecided);
}

#[test]
fn the_way_out_depends_on_the_quorum() {
    let [one, two, all] = [1, 2, 3].map(|stuck| hang(&rounds(stuck, &deadlock())).text());
    assert!(one.contains("On n1, delete") && !one.contains("bootstrap"), "{one}");
    assert!(two.contains("On n1 and n2, delete") && two.contains("'pc.bootstrap=YES'` on n3 only"), "{two}");
    assert!(all.contains("delete no file") && all.contains("galera_new_cluster"), "{all}");
}

#[test]
fn an_alter_that_waits_for_the_table_cache_is_stuck_and_a_slow_drop_is_not() {
    for thread in [client, applier] {
        let idle = applier(7, "wsrep applier committed", "");
        let hang = hang(&rounds(1, &[thread(2, AFTER_ABORT_STATE, INDEX), idle.clone()]));
        assert!(hang.way_out[0].contains("FLUSH LOCAL TABLES"), "{hang:?}");
        assert_eq!(judge(&rounds(1, &[thread(2, AFTER_ABORT_STATE, "DROP TABLE t"), idle])), Judgement::Clear);
    }
}

#[test]
fn an_applier_is_stuck_only_on_the_row_of_a_client_that_stays() {
    let waiting = || Thread { blocked_by: vec![12], ..applier(2, "Update_rows_log_event::find_row(25)", "") };
    let found = hang(&rounds(1, &[waiting(), client(12, "Commit", "")]));
    assert_eq!((found.stuck[0].cause, found.stuck[0].holders.clone()), (Cause::RowLock, vec![12]));
    assert!(!found.text().contains("kill -9"));
    for holder in [applier(12, "Commit", ""), Thread { rolls_back: true, ..client(12, "Rollback", "") }] {
        assert_eq!(judge(&rounds(1, &[waiting(), holder])), Judgement::Clear);
    }
}

#[test]
fn a_deadlock_is_found_by_the_states_of_old_servers() {
    let mut threads = deadlock();
    threads[1] = applier(8, "committing", "");
    threads.iter_mut().for_each(Thread::translate_old_state);
    assert_eq!(hang(&rounds(1, &threads)).stuck[0].cause, Cause::Deadlock);
}

/// The process list and the lock waits of 10.11.19, after a RENAME beside clients with `wsrep_trx_fragment_size`.
#[test]
fn ddl_that_has_aborted_a_streaming_transaction_is_named() {
    let threads = |blocked_by: Vec<u64>| {
        vec![
            Thread { blocked_by, ..client(1, "wsrep aborter active", "") },
            applier(1, "", ""),
            applier(2, ISOLATION, "RENAME TABLE IF EXISTS absent TO item"),
            applier(7, "Waiting for certification", ""),
            client(74, "Freeing items", ""),
            client(76, METADATA_LOCK, ""),
        ]
    };
    let found = hang(&rounds(1, &threads(vec![7])));
    assert_eq!((found.stuck[0].thread, found.stuck[0].cause), (2, Cause::Streaming));
    assert!(found.way_out[0].contains("kill -9"), "{found:?}");
    assert_eq!(hang(&rounds(1, &threads(Vec::new()))).stuck[0].cause, Cause::Lock);
}

/// The process list of 10.11.19, with clients that stream by statements, and a trigger on their table.
#[test]
fn a_lost_turn_to_commit_is_named_only_beside_streaming() {
    let beside_streaming = |threads: &[Thread]| {
        let mut rounds = rounds(1, threads);
        rounds.iter_mut().for_each(|round| round.nodes[0].waits_beside_streaming = true);
        rounds
    };
    let mut threads = vec![
        applier(1, "", ""),
        applier(2, "wsrep applier committed", ""),
        later_write_set(),
        client(447, "Commit", ""),
    ];
    let found = hang(&beside_streaming(&threads));
    assert_eq!((found.stuck[0].thread, found.stuck[0].cause), (8, Cause::CommitOrder));
    assert!(found.way_out[0].contains("after a minute") && found.way_out[1].contains("kill -9"), "{found:?}");
    assert_eq!(judge(&rounds(1, &threads)), Judgement::Clear);
    threads[1] = applier(2, "Write_rows_log_event::write_row(25)", "");
    assert_eq!(judge(&beside_streaming(&threads)), Judgement::Clear);
}
