//! Whole answers of commands, so that a changed sentence shows in review. `INSTA_UPDATE=always cargo test --lib report::` writes them.

use std::collections::BTreeMap;

use super::Style;
use super::plan::{Detail, human};
use super::run::{Line, answer, show};
use super::status::{self, BalancerStatus, NodeInBalancer, Status};
use crate::ddl::ServerProfile;
use crate::ddl::model::Catalog;
use crate::event::{EVENT_VERSION, Event, Seconds, Stamped, UpgradeEvent};
use crate::migration::{Direction, Text};
use crate::plan::check::{Finding, Verdict};
use crate::plan::facts::{TableFacts, TableName, Unseen, healthy};
use crate::plan::{Analyzer, Keeping, Policy, Rolling, Situation, build};
use crate::run::{self, Ending, Holds, Life, OpenRun, Outcome, Standing, StatementStanding};

const PAGE: Style = Style::plain(120);

/// The pages of a plan for three nodes, the brief one and the full one.
fn planned(sql: &str) -> String {
    let profile = ServerProfile::of("10.11.19".parse().unwrap());
    let dump = "CREATE DATABASE app; USE app; CREATE TABLE log (id INT PRIMARY KEY); \
                CREATE TABLE orders (id INT PRIMARY KEY, n INT, note VARCHAR(20), KEY (n)) ENGINE=InnoDB CHARACTER SET utf8mb4; \
                CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(20), old INT) ENGINE=InnoDB CHARACTER SET utf8mb4;";
    let mut catalog = Catalog::from_dump(dump, profile.settings.clone());
    let table = |name: &str, rows: u64| {
        let facts = TableFacts {
            rows: Some(rows),
            data_bytes: Some(rows * 200),
            index_bytes: Some(0),
            ..TableFacts::default()
        };
        (TableName::new("app", name), facts)
    };
    let sizes = BTreeMap::from([table("orders", 20_000_000), table("users", 900), table("log", 100_000)]);
    let (policy, nodes) = (Policy::default(), ["n1", "n2", "n3"].map(str::to_owned));
    let situation = Situation {
        rolling: Rolling::Nodes(3),
        nodes: &nodes,
        sizes: &sizes,
        ..Situation::new("10.11.19-MariaDB", &policy, "galera_schema")
    };
    let texts = [Text::new("change.sql", sql)];
    let analyzer = Analyzer {
        texts: &texts,
        way: Direction::Up,
        database: Some("app"),
        profile: &profile,
        programs: &[],
        made: None,
    };
    let analyses = analyzer.analyze_with_rewrites(&mut catalog, &situation, &Keeping::default()).unwrap();
    let plan = build(analyses.statements, &situation);
    let finding = Finding::new("disk-space", Verdict::Warned, "12 GB are free on n2.", "Make room.");
    let repeated = Finding { brief: Some("Little room.".into()), ..finding.clone() };
    let page = |detail| human(&plan.shown(), std::slice::from_ref(&repeated), detail, PAGE);
    assert!(page(Detail::Brief).contains("note  Little room.\n") && page(Detail::Full).contains("Make room."));
    let findings = [Finding { node: Some("n2".to_owned()), ..finding }];
    [Detail::Brief, Detail::Full].map(|detail| human(&plan.shown(), &findings, detail, PAGE)).join("\n====\n\n")
}

#[test]
fn a_plan_that_can_run() {
    insta::assert_snapshot!(planned(
        "ALTER TABLE orders ADD COLUMN sent DATETIME; ALTER TABLE orders MODIFY n BIGINT; \
         UPDATE users SET name = 'x'; ALTER TABLE users DROP COLUMN old;"
    ));
}

#[test]
fn a_plan_that_is_refused() {
    insta::assert_snapshot!(planned("ALTER TABLE users ADD COLUMN name INT; DROP TABLE gone;"));
}

#[test]
fn the_status_of_a_cluster() {
    let mut nodes = ["n1", "n2", "n3"].map(healthy);
    nodes[1].facts.as_mut().unwrap().desync_count = 1;
    nodes[2].facts = Err(Unseen { why: "connection refused".to_owned(), grant: None });
    let standing = |node: &str, standing: &str, usable: bool| {
        (
            node.to_owned(),
            NodeInBalancer { standing: standing.to_owned(), usable, sessions: Some(7), places: Vec::new() },
        )
    };
    let balancer = BalancerStatus {
        name: "haproxy a".to_owned(),
        error: None,
        nodes: [standing("n1", "maintenance", false), standing("n2", "serving", true), standing("n3", "serving", true)]
            .into(),
        notes: vec!["Its server-state file is old.".to_owned()],
    };
    let status = Status {
        hang: None,
        nodes: nodes.into(),
        balancers: vec![balancer],
        run: Ok(None),
        kept: Ok(Vec::new()),
        revertible_swaps: Vec::new(),
        unsafe_triggers: Vec::new(),
        leftovers: Vec::new(),
        setup_notes: Vec::new(),
        kept_out: Vec::new(),
        left_off: Vec::new(),
        known_problems: Vec::new(),
        stopped_purge: Vec::new(),
        scarce_ids: Vec::new(),
        definers: Vec::new(),
        at: "2026-11-30T09:00:00Z".parse().unwrap(),
    };
    insta::assert_snapshot!(status::human(&status, PAGE));
}

/// The page as a terminal of 80 columns shows it. Colours move nothing.
fn at_80_columns(page: impl Fn(Style) -> String) -> String {
    let folded = |colour| super::fold(&page(Style { width: 80, colour }), 80, 4);
    let plain = folded(false);
    assert_eq!(anstream::adapter::strip_str(&folded(true)).to_string(), plain);
    assert!(plain.lines().all(|line| line.chars().count() <= 80), "{plain}");
    plain
}

fn half_way() -> Standing {
    use Holds::{No, Yes};
    let statement = |index, name: &str, on: [Holds; 3]| StatementStanding { index, name: name.into(), on: on.into() };
    let mut statements = vec![
        statement(1, "add column on shop.orders", [Yes; 3]),
        statement(2, "add index, add foreign key, modify column, drop column on shop.order_positions", [Yes, Yes, No]),
    ];
    statements.extend((3..9).map(|index| statement(index, "modify column on shop.orders", [No; 3])));
    Standing { nodes: ["n1", "n2", "n3"].map(ToOwned::to_owned).into(), statements, copy: None }
}

/// `init` prints the same page.
#[test]
fn the_status_at_80_columns() {
    let mut nodes = ["n1", "n2", "n3"].map(healthy);
    nodes.iter_mut().for_each(|node| node.address = "10.100.200.101:3306".to_owned());
    let serves =
        NodeInBalancer { standing: "serving".to_owned(), usable: true, sessions: Some(12), places: Vec::new() };
    let all = nodes.iter().map(|node| (node.node.clone(), serves.clone())).collect();
    let run = OpenRun {
        run: "20261226-020425-2c6a48".into(),
        kind: run::RunKind::Apply,
        state: run::RunState::Stopped,
        title: "ALTER TABLE shop.orders (7 statements), CREATE INDEX shop.orders".into(),
        holder: "anna@deploy-1 (process 4)".into(),
        started: "2026-12-26 02:04:25.182077".into(),
        lease_held: false,
        life: Life::Stopped,
        out_of_service: Vec::new(),
        guarded: Vec::new(),
        last_step: Some("end".into()),
        waits: None,
        standing: Some(half_way()),
        fences: Vec::new(),
        left: Vec::new(),
    };
    let status = Status {
        hang: None,
        nodes: nodes.into(),
        balancers: vec![BalancerStatus { name: "haproxy a".to_owned(), error: None, nodes: all, notes: Vec::new() }],
        run: Ok(Some(run)),
        kept: Ok(Vec::new()),
        revertible_swaps: Vec::new(),
        unsafe_triggers: Vec::new(),
        leftovers: Vec::new(),
        setup_notes: Vec::new(),
        kept_out: Vec::new(),
        left_off: Vec::new(),
        known_problems: Vec::new(),
        stopped_purge: Vec::new(),
        scarce_ids: Vec::new(),
        definers: Vec::new(),
        at: "2026-12-26T09:00:00Z".parse().unwrap(),
    };
    insta::assert_snapshot!(at_80_columns(|style| status::human(&status, style)));
}

#[test]
fn the_history_and_a_stop_at_80_columns() {
    let statement = super::run::PastStatement {
        index: 1,
        answers: Vec::new(),
        state: None,
        sql: "ALTER TABLE shop.orders ADD COLUMN shipped DATETIME NULL".into(),
        method: crate::plan::Method::Toi,
        algorithm: None,
        estimate: crate::plan::Estimate { total_seconds: Some(0.02), ..Default::default() },
        measured: vec![super::run::NodeSeconds { node: None, seconds: 0.01 }],
        copy_seconds: None,
    };
    let run = super::run::PastRun {
        run: "20261226-020425-2c6a48".into(),
        kind: crate::run::RunKind::Apply,
        state: crate::run::RunState::Done,
        open: false,
        partly_applied: false,
        reverts: None,
        reverted_by: Some("20261226-031500-91d0e7".into()),
        not_reverted: Vec::new(),
        within: None,
        title: "ALTER TABLE shop.orders (2 statements), CREATE INDEX shop.orders, ALTER TABLE shop.customers".into(),
        holder: "ada@deploy (process 7)".into(),
        started: "2026-12-26 02:04:25.182077".into(),
        ended: None,
        statements: vec![statement],
        predicted_seconds: Some(38.51),
        outcome: serde_json::json!({ "seconds": { "total": 80.87 } }),
    };
    let history = at_80_columns(|style| super::run::history(std::slice::from_ref(&run), style));
    let (text, left) = ("Stopped by SIGTERM.".to_owned(), vec![half_way().words()]);
    let ending = Ending {
        outcome: Outcome::Resumable,
        text,
        left,
        error: None,
        outgrown: false,
        lacks_node: false,
        keeps_copy: false,
        way_on: Default::default(),
        question: None,
        statements: Vec::new(),
    };
    let stop = at_80_columns(|style| answer(&ending, None, &[], Some(&half_way()), style));
    insta::assert_snapshot!(format!("{history}\n{stop}"));
}

#[test]
fn the_events_of_a_run() {
    let (node, sql) = (|| "n1".to_owned(), || "ALTER TABLE orders\n  MODIFY n BIGINT".to_owned());
    let check = |ok, text: &str| Event::Check { check: "disk-space".into(), node: Some(node()), ok, text: text.into() };
    let upgrade = |event, text: &str| Event::Upgrade { event, node: Some(node()), text: text.into() };
    let events = [
        Event::RunStarted {
            command: "apply",
            title: "alter_table app.orders".into(),
            statements: 2,
            passes: 2,
            nodes: vec!["n1".into(), "n2".into()],
            target: None,
        },
        check(true, "12 GB are free."),
        check(false, "1 GB is free."),
        Event::ToiSent { node: node(), statement: 1, sql: sql() },
        Event::ToiProgress { node: node(), statement: 1, state: "altering table".into(), queue: 3 },
        Event::ToiFinished { statement: 1, seconds: 0.05, error: None },
        Event::Guarded { tables: vec!["app.orders".into()] },
        Event::WindowOpened { setting: "ALL_NON_LOSSY".into() },
        Event::DrainStarted { node: node() },
        Event::DrainProgress { node: node(), sessions: Some(4), clients: 5 },
        Event::Drained { node: node(), seconds: 2.0, closed: 1 },
        Event::RsuProven {
            node: node(),
            statement: 2,
            desync_count: [0, 1],
            last_committed: 99,
            attempt: 1,
            gated: true,
        },
        Event::Retry { node: node(), statement: 2, text: "Something held the statement up.".into() },
        Event::DdlStarted { node: node(), statement: 2, direction: run::Direction::Forward, sql: sql() },
        Event::DdlProgress {
            node: node(),
            statement: 2,
            state: "copy".into(),
            stage: [1, 2],
            percent: 50.0,
            seconds: 9.0,
        },
        Event::DdlFinished { node: node(), statement: 2, seconds: 18.0, error: None, affected_rows: 7 },
        Event::CatchUpProgress { node: node(), queue: 12 },
        Event::CaughtUp { node: node(), seconds: 0.5, queue: 12 },
        Event::Admitted { node: node(), seconds: 0.1 },
        Event::Settling { node: node(), seconds: 10.0 },
        Event::RowsStarted { node: node(), statement: 3, sql: "UPDATE users SET name = 'x'".into() },
        Event::RowsProgress { statement: 3, rows: 400, seconds: 1.0, pace: None },
        Event::RowsFinished { statement: 3, rows: 900, seconds: 2.0, chunks: 0 },
        Event::WindowClosed {},
        Event::Unguarded { tables: vec!["app.orders".into()] },
        Event::Waiting { text: "Node n2 is a donor.".into() },
        Event::Verified { nodes: vec!["n1".into(), "n2".into()], statements: 1 },
        upgrade(UpgradeEvent::ServerStopped { seconds: 3.0 }, "The server stopped in 3.0 s."),
        upgrade(UpgradeEvent::JoinProgress { state: "Joining".into(), percent: None }, "The node is Joining."),
    ];
    let mut lines = String::new();
    for event in events {
        let stamped =
            Stamped { v: EVENT_VERSION, ts: String::new(), run: "20261130-090000-358ed9".into(), at: 1.5, event };
        let line = match show(&stamped, PAGE).unwrap() {
            Line::Log(text) => text,
            Line::Progress(text) => format!("... {text}"),
        };
        lines.push_str(&format!("{line}\n"));
    }
    let seconds = Seconds { total: 30.0, drain: 2.0, ddl: 18.0, ..Seconds::default() };
    for outcome in [
        Outcome::Done,
        Outcome::RolledBack,
        Outcome::Refused,
        Outcome::Unobservable,
        Outcome::Undone,
        Outcome::Resumable,
        Outcome::Unknown,
    ] {
        let ending = Ending {
            outcome,
            text: "Why it ended.".into(),
            left: vec!["n2 is out of rotation".into()],
            error: None,
            outgrown: false,
            lacks_node: false,
            keeps_copy: false,
            way_on: Default::default(),
            question: None,
            statements: Vec::new(),
        };
        lines.push_str(&format!(
            "\n{outcome:?}: {}",
            answer(&ending, Some(&seconds), &["app.t".to_owned()], None, PAGE)
        ));
    }
    insta::assert_snapshot!(lines);
}

#[test]
fn a_long_plan_is_folded_and_hides_nothing_slow_or_lost() {
    let tables = String::from_iter((0..100).map(|n| format!("CREATE TABLE t{n} (id INT PRIMARY KEY);\n")));
    let pages = planned(&format!("{tables} ALTER TABLE orders FORCE; DROP TABLE users"));
    let (brief, full) = pages.split_once("====").unwrap();
    assert!(brief.lines().count() < 30 && full.contains("app.t99"), "{brief}");
    for part in ["95 more quick statements", "RSU", "destroys data: drop_table"] {
        assert!(brief.contains(part), "{brief}");
    }
    let pages = planned(&String::from_iter((0..100).map(|n| format!("ALTER TABLE users DROP c{n};\n"))));
    let brief = pages.split_once("====").unwrap().0;
    assert!(brief.lines().count() < 50 && brief.contains("statements 6, 7, 8, 9, 10 and 90 more"), "{brief}");
}

#[test]
fn warnings_stand_once_and_many_are_counted() {
    let many = |check| Vec::from_iter((0..40).map(|n| Finding::new(check, Verdict::Warned, format!("{}", n / 2), "")));
    let shown = |check, whole| super::warnings::folded(&many(check), whole);
    assert_eq!(shown("pools", false)[5].saw, "And 15 more findings of this kind.");
    assert_eq!([shown("pools", true).len(), shown("deletes-rows", false).len()], [20, 20]);
}

#[test]
fn the_plan_names_the_sst() {
    for (sql, is_named) in [
        ("ALTER TABLE orders ADD sent INT", false),
        ("DROP TABLE users", false),
        ("DROP TABLE log", true),
        ("ALTER TABLE orders FORCE", true),
        ("ALTER TABLE orders MODIFY n TEXT, DROP KEY n", true),
        ("CREATE TRIGGER t BEFORE INSERT ON users FOR EACH ROW SET NEW.old = 1", true),
    ] {
        assert_eq!(planned(sql).split_once("====").unwrap().0.contains("(SST)"), is_named, "{sql}");
    }
}
