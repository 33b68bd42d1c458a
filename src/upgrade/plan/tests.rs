//! A healthy cluster, and one thing wrong with it at a time.

use super::*;
use crate::consent::Consent;
use crate::plan::facts::{NodeFacts, NodeState, Unseen, healthy};
use crate::upgrade::surroundings::Undrainable;
use crate::upgrade::{Boot, Inventory, NextStart, Packages, ProviderVersion, newest_provider, provider_to_restore};

fn map(pairs: &[(&str, &str)]) -> std::collections::BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn node(name: &str, version: &str) -> NodeObservation {
    let mut node = healthy(name);
    let facts = node.facts.as_mut().unwrap();
    facts.version = version.parse().unwrap();
    facts.version_text = version.to_owned();
    facts.globals.extend(map(&[
        ("hostname", &format!("{name}.example")),
        ("innodb_fast_shutdown", "1"),
        ("wsrep_sst_method", "rsync"),
    ]));
    facts.provider_options = map(&[
        ("evs.join_retrans_period", "PT1S"),
        ("evs.keepalive_period", "PT1S"),
        ("pc.ignore_sb", "false"),
        ("pc.wait_prim", "true"),
    ]);
    facts.rates.seconds = 2.0;
    facts.rates.received_bytes = 1e5;
    node
}

fn silent(name: &str) -> NodeObservation {
    let why = Unseen { why: "refused".to_owned(), grant: None };
    NodeObservation { facts: Err(why), ..healthy(name) }
}

struct Case {
    nodes: Vec<NodeObservation>,
    around: Surroundings,
    target: &'static str,
    direction: Direction,
}

impl Case {
    fn facts(&mut self, at: usize) -> &mut NodeFacts {
        self.nodes[at].facts.as_mut().unwrap()
    }

    /// Changes what every node that answers says.
    fn all(&mut self, change: impl Fn(&mut NodeFacts)) {
        self.nodes.iter_mut().filter_map(|node| node.facts.as_mut().ok()).for_each(change);
    }
}

const OFFERS: [&str; 4] = ["1:10.11.18-0+deb12u1", "1:10.11.19-0+deb12u1", "1:11.4.9-1", "1:11.8.9+ds-0+deb13u1"];

fn case() -> Case {
    let nodes = ["n1", "n2", "n3"].map(|name| node(name, "10.11.18-MariaDB")).into();
    let providers = [18, 23, 27].map(|release| ProviderVersion { generation: 4, release }).into();
    let packages = Packages { providers, has_old_lists: false, are_kept: true };
    let around = Surroundings {
        backup_age: Some(Ok(3600)),
        backup_max_age: 86_400,
        open_run: Ok(None),
        has_balancer: true,
        configured: ["n1", "n2", "n3"].map(|name| (name.to_owned(), ["port".to_owned()].into())).into(),
        host_names: ["n1", "n2", "n3"].map(|name| (name.to_owned(), name.to_owned())).into(),
        free_bytes: ["n1", "n2", "n3"].map(|name| (name.to_owned(), 10 << 30)).into(),
        available: ["n1", "n2", "n3"]
            .map(|name| (name.to_owned(), OFFERS.map(|text| Target::parse(text).unwrap()).into()))
            .into(),
        packages: ["n1", "n2", "n3"].map(|name| (name.to_owned(), packages.clone())).into(),
        inventory: Ok(Inventory::default()),
        away_seconds: 120.0,
        min_serving: 2,
        ..Surroundings::default()
    };
    Case { nodes, around, target: "1:10.11.19-0+deb12u1", direction: Direction::Forward }
}

fn plan(case: &Case) -> UpgradePlan {
    make(&case.nodes, &case.around, &Target::parse(case.target).unwrap(), case.direction, &Consent::NONE)
}

fn turns(plan: &UpgradePlan) -> Vec<(String, Step)> {
    plan.turns().into_iter().map(|turn| (turn.node, turn.begin)).collect()
}

#[track_caller]
fn check(change: impl FnOnce(&mut Case), code: &str, expected: Verdict) -> UpgradePlan {
    let mut case = case();
    change(&mut case);
    let plan = plan(&case);
    let check = plan.checks.iter().find(|check| check.code == code).unwrap();
    assert_eq!(check.verdict, expected, "{check:?}");
    assert!(plan.checks.iter().all(|check| !check.text.contains("  ")), "{plan:?}");
    if expected >= Verdict::Failed {
        assert_eq!(plan.verdict(), expected, "{plan:?}");
    }
    plan
}

#[test]
fn a_healthy_cluster_may_be_upgraded_with_the_writer_last() {
    let mut case = case();
    case.facts(0).rates.replicated = 500.0;
    let plan = plan(&case);
    // Known: the bug of 10.11.18 that this upgrade fixes.
    assert_eq!(plan.verdict(), Verdict::Warned, "{plan:?}");
    assert_eq!(turns(&plan), ["n2", "n3", "n1"].map(|name| (name.to_owned(), Step::Check)));
    insta::assert_snapshot!(crate::upgrade::human(&plan));
}

#[test]
fn each_thing_that_is_wrong_is_named() {
    use Verdict::{Failed, Passed, Unseen, Warned};
    let of = |at: usize, change: fn(&mut NodeFacts)| move |case: &mut Case| change(case.facts(at));
    let global = |at: usize, name: &'static str, value: &str| {
        let value = value.to_owned();
        move |case: &mut Case| drop(case.facts(at).globals.insert(name.to_owned(), value))
    };
    check(of(1, |facts| facts.state = NodeState::Donor), "nodes-healthy", Failed);
    check(of(1, |facts| facts.cluster_uuid = "other".to_owned()), "nodes-healthy", Failed);
    check(of(1, |facts| facts.desync = true), "nodes-healthy", Failed);
    check(|case| case.nodes[2] = silent("n3"), "nodes-healthy", Unseen);
    check(of(0, |facts| facts.cluster_size = 4), "members", Failed);
    check(
        |case| {
            case.all(|facts| {
                facts.cluster_size = 4;
                facts.members.push(String::new());
            });
        },
        "members",
        Warned,
    );
    let runs = |text: &'static str| {
        move |case: &mut Case| {
            case.facts(1).version = text.parse().unwrap();
            case.facts(1).version_text = text.to_owned();
        }
    };
    check(runs("10.11.19-MariaDB"), "one-version", Warned);
    check(runs("10.11.17-MariaDB"), "one-version", Failed);
    check(|case| case.target = "10.11.17", "target", Failed);
    check(|case| case.target = "12.3.1", "untested-version", Failed);
    check(|case| case.direction = Direction::Back, "target", Failed);
    check(global(0, "innodb_fast_shutdown", "2"), "clean-shutdown", Failed);
    check(global(0, "wsrep_osu_method", "RSU"), "osu-method", Failed);
    check(|case| case.around.has_balancer = false, "no-balancer", Failed);
    check(|case| case.around.balancer_trouble.push("It is gone.".into()), "load-balancer", Failed);
    check(
        |case| {
            drop(
                case.around
                    .undrainable
                    .insert("n2".into(), Undrainable { why: "It is the last.".into(), heirs: Vec::new() }),
            )
        },
        "load-balancer",
        Failed,
    );
    check(|case| case.around.open_run = Ok(Some("Run 7 is open.".into())), "no-open-run", Failed);
    check(|case| case.around.open_run = Err("no access".into()), "no-open-run", Unseen);
    check(|case| case.around.backup_age = None, "backup", Warned);
    check(|case| (case.around.backup_age, case.target) = (None, "11.4.8"), "backup", Failed);
    check(|case| case.around.backup_age = Some(Ok(90_000)), "backup", Failed);
    check(|case| case.around.backup_age = Some(Err("no file".into())), "backup", Unseen);
    check(|case| case.around.min_serving = 3, "quorum", Failed);
    check(|_| {}, "quorum", Passed);
    check(|case| case.around.free_bytes = [("n2".to_owned(), 1 << 20)].into(), "disk-space", Failed);
    check(|case| drop(case.around.host_trouble.insert("n2".into(), "ssh: refused".into())), "hosts", Unseen);
}

#[test]
fn a_version_must_be_offered_on_every_host() {
    let code = "packages-offer-it";
    check(|case| case.around.available.clear(), code, Verdict::Warned);
    check(|case| case.target = "10.11.20", code, Verdict::Failed);
    check(|case| case.around.available.get_mut("n3").unwrap().truncate(1), code, Verdict::Failed);
    let mut available = case().around.available;
    assert_eq!(Target::of_series("11.8", &available).unwrap().text, "11.8.9");
    available.get_mut("n3").unwrap().truncate(1);
    assert_eq!(Target::of_series("10.11", &available).unwrap().text, "10.11.18");
    assert!(
        Target::of_series("11.8", &available).unwrap().is_series() && Target::of_series("11.8.9", &available).is_none()
    );
}

#[test]
fn another_series_says_what_changes_for_this_cluster() {
    use Verdict::{Failed, Passed, Warned};
    let inventory = Inventory {
        versioned_tables: vec!["app.prices".to_owned()],
        names: vec![("app.t.vector".to_owned(), "vector".to_owned()), ("app.offset".to_owned(), "offset".to_owned())],
        plugins: Vec::new(),
        variables: [("innodb_snapshot_isolation".to_owned(), "OFF".to_owned())].into(),
    };
    for (target, code, expected, words) in [
        ("11.4.9", "unsupported-step", Warned, "DDL must wait"),
        ("11.8.9", "unsupported-step", Failed, "10.11, 11.4, 11.8"),
        ("11.4.9", "versioned-tables", Passed, ""),
        ("11.8.9", "versioned-tables", Failed, "app.prices"),
        ("11.4.9", "changed-defaults", Passed, ""),
        ("11.8.9", "changed-defaults", Warned, "error 1020"),
        ("11.8.9", "reserved-words", Warned, "backticks: app.t.vector."),
    ] {
        let plan = check(|case| (case.target, case.around.inventory) = (target, Ok(inventory.clone())), code, expected);
        assert!(plan.checks.iter().any(|check| check.code == code && check.text.contains(words)), "{plan:?}");
        assert!(plan.changes_series() && plan.way_back.contains("point of no return"));
    }
    check(|case| (case.target, case.around.away_seconds) = ("11.4.9", 5000.0), "incremental-transfer", Failed);
}

#[test]
fn only_the_step_to_12_warns_of_its_removed_variables() {
    let code = "removed-variables";
    check(|case| case.target = "12.3.3", code, Verdict::Warned);
    for (from, target) in [("11.4.9", "11.8.9"), ("12.2.2", "12.3.3")] {
        let nodes = ["n1", "n2", "n3"].map(|name| node(name, from)).into();
        let plan = plan(&Case { nodes, target, ..case() });
        assert!(plan.checks.iter().all(|check| check.code != code), "{plan:?}");
    }
}

#[test]
fn a_restart_takes_every_node() {
    let case = case();
    let target = Target { restart: true, ..Target::parse("10.11.18").unwrap() };
    let plan = make(&case.nodes, &case.around, &target, case.direction, &Consent::NONE);
    assert_eq!(turns(&plan).into_iter().map(|(_, step)| step).collect::<Vec<_>>(), [Step::Check; 3]);
    assert!(plan.verdict() < Verdict::Failed, "{plan:?}");
}

#[test]
fn what_the_packages_offer_is_read_or_said_to_be_unreadable() {
    use Verdict::{Passed, Unseen, Warned};
    let offer = |text: &'static str| {
        move |case: &mut Case| {
            case.around.available.clear();
            case.around.offered = ["n1", "n2"].map(|name| (name.to_owned(), text.to_owned())).into();
        }
    };
    for (text, expected) in [
        ("1:10.11.19-0+deb12u1", Passed),
        ("10.11.19", Passed),
        ("1:10.11.19-0+deb12u2", Warned),
        ("1:10.11.20-0+deb12u1", Warned),
        ("(none)", Unseen),
        ("", Unseen),
        ("%10.11.19", Unseen),
    ] {
        let plan = check(offer(text), "packages-offer-it", expected);
        let said = crate::upgrade::human(&plan);
        assert_eq!(said.contains("The packages offer 1:10.11.19-0+deb12u1."), expected == Passed, "{said}");
    }
}

#[test]
fn a_release_or_a_package_of_the_same_numbers_is_not_taken_for_another() {
    let on = |reported: &'static str, target: &'static str| {
        move |case: &mut Case| {
            case.nodes = ["n1", "n2", "n3"].map(|name| node(name, reported)).into();
            case.target = target;
        }
    };
    let all = ["n1", "n2", "n3"].map(|name| (name.to_owned(), Step::Check));
    // They are seen to differ.
    for (reported, target) in [
        ("10.6.20-16-MariaDB-enterprise-log", "10.6.20-17"),
        ("10.11.19-MariaDB-0+deb12u1-log", "1:10.11.19-0+deb12u2"),
    ] {
        let plan = check(on(reported, target), "package-revision", Verdict::Passed);
        assert_eq!(turns(&plan), all, "{target}");
    }
    // They are seen to agree, or the three numbers are all that was asked for.
    for (reported, target) in [
        ("10.6.20-17-MariaDB-enterprise-log", "10.6.20_17-1.el9"),
        ("10.11.19-MariaDB-0+deb12u1-log", "1:10.11.19-0+deb12u1"),
        ("10.11.19-MariaDB-log", "10.11.19"),
    ] {
        let plan = check(on(reported, target), "package-revision", Verdict::Passed);
        assert!(plan.is_done(), "{target}");
        assert!(crate::upgrade::human(&plan).contains("Nothing to do"), "{target}");
    }
    // It is not known, and the plan does not claim that nothing is to be done.
    let unsure = check(on("10.11.19-MariaDB-log", "10.11.19-1.el9"), "package-revision", Verdict::Unseen);
    let said = crate::upgrade::human(&unsure);
    assert!(said.contains("--accept package-revision") && !said.contains("Nothing to do"), "{said}");
    let mut case = case();
    on("10.11.19-MariaDB-log", "10.11.19-1.el9")(&mut case);
    let target = Target::parse(case.target).unwrap();
    case.around.available.clear();
    let accepted = make(&case.nodes, &case.around, &target, case.direction, &"package-revision".parse().unwrap());
    assert_eq!((turns(&accepted), accepted.verdict()), (all.into(), Verdict::Warned));
    // Beside nodes that are still to be upgraded it does not stand in the way.
    case.nodes[1] = node("n2", "10.11.18-MariaDB-log");
    let plan = plan(&case);
    assert_eq!((turns(&plan)[2].clone(), plan.verdict()), (("n2".to_owned(), Step::Check), Verdict::Warned));
}

#[test]
fn a_node_that_a_balancer_cannot_let_go_of_comes_last() {
    let mut case = case();
    case.facts(1).rates.replicated = 500.0;
    case.around.last = vec!["n1".into()];
    let order: Vec<String> = turns(&plan(&case)).into_iter().map(|(node, _)| node).collect();
    assert_eq!(order, ["n3", "n2", "n1"]);
}

#[test]
fn a_node_that_was_out_of_service_is_not_expected_back() {
    let out = |case: &mut Case| drop(case.around.out_of_service.insert("n2".into(), vec!["reports".into()]));
    check(out, "in-service", Verdict::Failed);
    let with_fewer = |case: &mut Case| {
        out(case);
        case.around.min_serving = 1;
    };
    let planned = check(with_fewer, "in-service", Verdict::Warned);
    let n2 = planned.nodes.iter().find(|node| node.name == "n2").unwrap();
    assert_eq!(n2.out_of_service, ["reports"]);
    assert!(planned.was_out_of_rotation("reports", "n2") && !planned.was_out_of_rotation("galera", "n2"));
    // Unless it was an earlier run that took it out.
    let plan = check(
        |case| {
            out(case);
            case.around.half_done = vec!["n2".into()];
        },
        "in-service",
        Verdict::Passed,
    );
    assert!(plan.nodes[0].name == "n2" && plan.nodes[0].out_of_service.is_empty(), "{plan:?}");
}

#[test]
fn commands_that_reach_another_nodes_host_are_refused() {
    let swap = |case: &mut Case| {
        case.around.host_names.insert("n1".into(), "N2.example".into());
        case.around.host_names.insert("n2".into(), "n1".into());
    };
    check(swap, "host-is-the-nodes", Verdict::Failed);
    check(|case| drop(case.around.host_names.remove("n3")), "host-is-the-nodes", Verdict::Warned);
    check(|_| {}, "host-is-the-nodes", Verdict::Passed);
}

#[test]
fn a_quick_join_is_told_from_a_slow_one() {
    let plan = check(|_| {}, "join-stall", Verdict::Warned);
    assert!(crate::upgrade::human(&plan).contains("up to about 3.5 s"));
    let quick = |case: &mut Case| {
        case.all(|facts| {
            facts.provider_options = map(&[
                ("evs.join_retrans_period", "PT0.1S"),
                ("evs.keepalive_period", "PT0.1S"),
                ("pc.wait_prim", "false"),
            ]);
        });
    };
    check(quick, "join-stall", Verdict::Passed);
    let evicts = |case: &mut Case, evict: &str| {
        (case.around.quick_timers, case.around.start_takes_join_options) = (true, true);
        case.facts(0).provider_options.insert("evs.auto_evict".to_owned(), evict.to_owned());
    };
    check(|case| evicts(case, "0"), "join-stall", Verdict::Passed);
    // Where late members are put out, the timers are left alone.
    check(|case| evicts(case, "5"), "join-stall", Verdict::Warned);
    // The running nodes alone are not enough: the one that comes back has timers of its own.
    let plan = check(|case| case.around.quick_timers = true, "join-stall", Verdict::Warned);
    assert!(crate::upgrade::human(&plan).contains("{join_options}"));
}

#[test]
fn a_full_transfer_is_announced_and_refused_where_it_cannot_work() {
    let busy = |case: &mut Case| case.all(|facts| facts.rates.received_bytes = 5e6);
    let plan = check(busy, "incremental-transfer", Verdict::Warned);
    assert!(plan.nodes.iter().all(|node| node.transfer == TransferForecast::Full));
    assert!(crate::upgrade::human(&plan).contains("SST (a full transfer) expected for n1, n2, n3"));
    let over = |case: &mut Case| {
        busy(case);
        case.all(|facts| facts.version = crate::sql::ServerVersion::new(10, 6, 20));
    };
    check(over, "incremental-transfer", Verdict::Failed);
}

#[test]
fn the_way_back_is_closed_by_the_providers_protocol() {
    let back = |protocol: u16| {
        move |case: &mut Case| {
            case.direction = Direction::Back;
            case.target = "10.11.17";
            case.around.has_own_install = true;
            let earlier = ProviderVersion { generation: 4, release: 18 };
            case.around.earlier_provider = ["n1", "n2", "n3"].map(|name| (name.to_owned(), earlier)).into();
            case.all(|facts| facts.group_protocol = Some(protocol));
        }
    };
    check(back(5), "provider", Verdict::Failed);
    // One node still has the earlier provider, so the group has not moved up.
    check(back(3), "provider", Verdict::Passed);
    // Of releases that the table lacks, only the journal knows.
    for (recorded, verdict) in [(Some(6), Verdict::Failed), (Some(7), Verdict::Passed), (None, Verdict::Warned)] {
        let later = move |case: &mut Case| {
            back(7)(case);
            case.around.earlier_provider.values_mut().for_each(|provider| provider.release = 30);
            case.around.earlier_protocols.group = recorded;
            case.all(|facts| facts.provider_version = "26.4.31".into());
        };
        check(later, "provider", verdict);
    }
}

#[test]
fn a_half_done_upgrade_is_gone_on_with() {
    let mut case = case();
    case.nodes = vec![node("n1", "10.11.18-MariaDB"), silent("n2"), node("n3", "10.11.19-MariaDB")];
    case.all(|facts| facts.cluster_size = 2);
    case.around.half_done = vec!["n2".into()];
    let plan = plan(&case);
    assert_eq!(plan.verdict(), Verdict::Warned, "{}", crate::upgrade::human(&plan));
    assert_eq!(
        turns(&plan),
        [("n2".to_owned(), Step::Stop), ("n3".to_owned(), Step::Join), ("n1".to_owned(), Step::Check)]
    );
}

#[test]
fn accepting_a_condition_opens_only_that_one() {
    let mut case = case();
    case.around.has_balancer = false;
    case.around.open_run = Ok(Some("Run 7 is open.".into()));
    let target = Target::parse(case.target).unwrap();
    let accept = Consent::from(vec!["no-balancer".to_owned(), "no-open-run".to_owned()]);
    let plan = make(&case.nodes, &case.around, &target, case.direction, &accept);
    let obstacles: Vec<&str> = plan.obstacles().map(|check| check.code.as_str()).collect();
    assert_eq!(obstacles, ["no-open-run"]);
}

#[test]
fn the_way_back_is_closed_by_the_servers_protocol() {
    let step = |versions: [&str; 3], target, direction, before, now| {
        let nodes = ["n1", "n2", "n3"].into_iter().zip(versions).map(|(name, version)| node(name, version)).collect();
        let mut case = Case { nodes, target, direction, ..case() };
        (case.around.earlier_protocols.application, case.around.protocols.application) = (before, now);
        plan(&case)
    };
    for (versions, target, before, now, expected) in [
        (["11.8.10"; 3], "11.8.9", None, None, Some(Verdict::Failed)),
        (["11.8.10", "11.8.10", "11.8.9"], "11.8.9", Some(4), Some(4), None),
        (["11.4.21"; 3], "11.4.20", Some(4), Some(5), Some(Verdict::Failed)),
        (["11.4.21"; 3], "11.4.20", Some(5), Some(5), None),
        (["11.4.21"; 3], "11.4.20", None, Some(5), Some(Verdict::Unseen)),
    ] {
        let plan = step(versions, target, Direction::Back, before, now);
        assert_eq!(plan.checks.iter().find(|it| it.code == "protocol").map(|it| it.verdict), expected, "{plan:?}");
    }
    assert!(
        step(["11.4.21"; 3], "11.8.9", Direction::Forward, None, Some(5)).obstacles().any(|it| it.code == "protocol")
    );
    let up = step(["11.8.9"; 3], "11.8.10", Direction::Forward, None, Some(4));
    assert!(up.way_back.contains("The way back closes when the last node stops"), "{up:?}");
}

#[test]
fn no_rollback_is_promised_without_the_old_packages() {
    let plan = check(|case| drop(case.around.available.get_mut("n2").unwrap().remove(0)), "way-back", Verdict::Warned);
    assert_eq!(plan.way_back, "No rollback is possible: no archive of n2 offers 10.11.18 any more.");
}

#[test]
fn old_package_lists_do_not_mean_that_nothing_is_to_do() {
    for (target, expected) in [("10.11.18", Verdict::Unseen), ("10.11.19", Verdict::Warned)] {
        let old = |case: &mut Case| {
            (case.target, case.around.wants_newest) = (target, true);
            case.around.packages.get_mut("n2").unwrap().has_old_lists = true;
        };
        check(old, "package-lists", expected);
    }
}

#[test]
fn a_restart_that_leaves_no_writer_needs_consent() {
    let failed_over = |case: &mut Case| {
        case.all(|facts| drop(facts.globals.insert("read_only".into(), "ON".into())));
        case.facts(1).globals.insert("read_only".into(), "OFF".into());
        let change = SettingChange { name: "read_only".into(), before: Some("OFF".into()), after: Some("ON".into()) };
        case.around.next_starts.insert("n2".into(), NextStart { changes: vec![change], ..NextStart::default() });
    };
    check(failed_over, "read-only-changes", Verdict::Failed);
}

#[test]
fn a_standby_that_loses_read_only_lets_the_writer_be_drained() {
    for (writer, heir, writable, verdict) in
        [("n3", "n2", "n2", Verdict::Passed), ("n3", "n1", "n2", Verdict::Failed), ("n1", "n2", "n2", Verdict::Failed)]
    {
        let will_be_writable = |case: &mut Case| {
            case.around
                .undrainable
                .insert(writer.into(), Undrainable { why: "Its heir has read_only.".into(), heirs: vec![heir.into()] });
            let (before, after) = (Some("ON".into()), Some("OFF".into()));
            let changes = vec![SettingChange { name: "read_only".into(), before, after }];
            case.around.next_starts.insert(writable.into(), NextStart { changes, ..NextStart::default() });
        };
        check(will_be_writable, "load-balancer", verdict);
    }
}

#[test]
fn a_new_provider_alone_takes_each_node_and_names_the_arbitrator() {
    let mut case = case();
    case.all(|facts| {
        facts.cluster_size = 4;
        facts.members.push(String::new());
    });
    case.around.arbitrators = vec!["third-site".into()];
    let provider = newest_provider(&case.nodes, &case.around).map(|it| it.to_string());
    let target = Target { provider, ..Target::parse("10.11.18").unwrap() };
    let plan = make(&case.nodes, &case.around, &target, case.direction, &Consent::NONE);
    assert_eq!((plan.turns().len(), plan.installs_server("n1"), plan.provider_for("n1")), (3, false, Some("26.4.27")));
    let said = crate::upgrade::human(&plan);
    assert!(said.contains("(garbd `third-site`) is left behind") && !said.contains("MDEV-31517"), "{said}");
}

#[test]
fn the_old_provider_comes_back_only_while_it_can_join() {
    let (mut case, old) = (case(), ProviderVersion { generation: 4, release: 18 });
    case.around.earlier_provider.insert("n1".into(), old);
    assert_eq!(provider_to_restore(&case.nodes, &case.around), None);
    let stays = Target { provider: Some("26.4.23".into()), ..Target::parse("10.11.18").unwrap() };
    assert!(
        make(&case.nodes, &case.around, &stays, Direction::Back, &Consent::NONE)
            .obstacles()
            .any(|it| it.code == "provider")
    );
    case.facts(2).provider_version = old.to_string();
    assert_eq!(provider_to_restore(&case.nodes, &case.around), Some(old));
}

#[test]
fn a_reboot_ends_nothing_but_its_node() {
    let boot = |id: &str| Boot { id: id.to_owned(), is_ours: false, balancers: Vec::new() };
    for (of_n1, only, expected) in [
        (boot("1"), None, ""),
        (boot("2"), None, "reboot"),
        (Boot { is_ours: true, ..boot("1") }, None, "reboot"),
        (Boot { is_ours: true, ..boot("1") }, Some("n2".to_owned()), ""),
        (Boot { balancers: vec!["haproxy".into()], ..boot("1") }, None, "balancer-on-host"),
    ] {
        let mut case = case();
        case.around.boots = [("n1".into(), Ok(of_n1)), ("n2".into(), Ok(boot("2")))].into();
        let target = Target { restart: true, reboot: true, only, ..Target::parse("10.11.18").unwrap() };
        let plan = make(&case.nodes, &case.around, &target, case.direction, &Consent::NONE);
        assert_eq!(String::from_iter(plan.obstacles().map(|check| check.code.as_str())), expected);
    }
}
