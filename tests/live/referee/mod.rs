//! The referee: a run leaves on every node the definitions and rows that the plain `mariadb` client leaves on a server
//! without Galera, or it changes nothing. With a client that writes, no write is lost and no valid statement fails.
//!
//! It judges the cases in `fixtures/rows`, and migrations that are generated from a seed. `tests/tools/referee` runs as many of
//! these as wanted.

mod case;
mod client;
mod judge;
mod leniency;
mod pairs;
mod planted;
mod recipe;
mod replica;
mod respelled;
mod row_changes;
mod run;
pub mod servers;
pub mod shapes;
mod shrink;
pub mod snapshot;
mod suites;
mod surroundings;
mod trial;
mod twin;

use std::path::{Path, PathBuf};
use std::time::Duration;

use self::case::Case;
use self::judge::{Judge, Outcome};
use self::recipe::{Method, Recipe};
use crate::support::{Test, Tier, files};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/rows");
/// How many migrations are generated among the other live tests.
const QUICK: u64 = 120;
/// Of a hundred generated migrations, so many must run: to refuse is not enough.
const MUST_RUN: usize = 85;
/// The same for those that vary the surroundings of a shadow table.
const MUST_RUN_AS_COPY: usize = 90;
/// The same for respelled statements, of which a fifth are drawn to fail.
const MUST_RUN_RESPELLED: usize = 70;
/// The same for drawn row changes.
const MUST_RUN_ROW_CHANGES: usize = 95;
/// The same for MariaDB's test scripts, of which many use engines that Galera does not replicate.
const MUST_RUN_SUITES: usize = 50;
/// The same for pairs, of which many are drawn to be refused, or to meet a limit of `migrate`.
const MUST_RUN_PAIRS: usize = 40;
/// The same where all go through `apply`.
const MUST_RUN_PAIRS_BY_APPLY: usize = 60;
/// Each change is tried on so many seeds of the pairs through each door.
const FIXED_PAIRS: u64 = 30;
/// So many tests take turns with the seeds of a door, and run side by side.
const TESTS_OF_A_DOOR: u64 = 2;
/// A draw of so many pairs has every method.
const PAIRS_WITH_EVERY_METHOD: u64 = 200;

pub fn tests() -> Vec<Test> {
    let mut tests = vec![
        test!(Search, first_seeds_leave_the_same_rows),
        test!(Long, surroundings_stay_as_they_are),
        test!(Long, drawn_row_changes_leave_the_same_rows),
        test!(Offline, planted_faults_are_not_excused),
        test!(Offline, a_block_of_seeds_has_every_pair),
        test!(Full, client::a_read_that_ddl_aborts_gets_an_answer),
        test!(Full, planted::differences_are_found),
        test!(Script, as_many_as_the_script_asks).within(Duration::MAX),
    ];
    tests.extend(fixed_pairs("apply", 0, pairs::case_through_apply, MUST_RUN_PAIRS_BY_APPLY));
    tests.extend(fixed_pairs("migrate", FIXED_PAIRS, pairs::case_through_migrate, MUST_RUN_PAIRS));
    let named = std::env::var("SCHEMA_REFEREE_CASES").unwrap_or_default();
    tests.extend(named.lines().map(|file| of_file(file.into(), true)));
    tests.extend(files(Path::new(FIXTURES), "sql").into_iter().map(|file| of_file(file, false)));
    tests
}

/// The tests of the fixed seeds for one door, which follow each other from `first` on.
fn fixed_pairs(door: &str, first: u64, generator: trial::Generator, must_run: usize) -> Vec<Test> {
    let test = |turn| {
        let (seeds, step) = (first + turn..first + FIXED_PAIRS, TESTS_OF_A_DOOR);
        Test::new(Tier::Full, &format!("referee::pairs::through_{door}_{turn}"), move || async move {
            let trial = trial::Trial { seeds, step, generator: Some(generator), ..generated(first, FIXED_PAIRS) };
            conclude(&trial.run().await, must_run)
        })
    };
    (0..TESTS_OF_A_DOOR).map(test).collect()
}

fn of_file(file: PathBuf, loud: bool) -> Test {
    let name = file.file_stem().unwrap().to_string_lossy().replace('-', "_");
    let case = Case::parse(&std::fs::read_to_string(&file).unwrap());
    let stated = case.as_ref().ok().and_then(|case| case.get("tier")).map_or(Tier::Full, Tier::named);
    let (tier, group) = if loud { (Tier::Script, "named") } else { (stated, "case") };
    Test::new(tier, &format!("referee::{group}::{name}"), move || async move {
        let case = case?;
        let expected = match case.get("expect") {
            Some("run") => Outcome::Run,
            Some("question") => Outcome::Unanswered,
            Some("refusal") => Outcome::Refused,
            Some("failure" | "foreseen failure") => Outcome::Failed,
            other => return Err(format!("{other:?} cannot be expected")),
        };
        let verdict = Judge::default().judge(&case).await;
        let word = trial::word(verdict.outcome);
        let line = format!("{word} {:?} {:?} {}", verdict.methods, verdict.leniencies, verdict.text);
        if loud {
            eprintln!("{}{name}: {line}", verdict.output);
        }
        // A race can decide whether a followed case asks before it completes.
        let is_sound = expected == Outcome::Run && verdict.outcome.has_run()
            || verdict.outcome < Outcome::Different && case.words("may end").contains(&word);
        if (verdict.outcome != expected && !is_sound)
            || !case.all("refusal says").all(|words| verdict.text.contains(words))
        {
            return Err(line);
        }
        // A case that is named on the command line may be a generated one, which does not know its methods.
        let methods = if verdict.methods.is_empty() { vec!["none"] } else { Vec::from_iter(verdict.methods) };
        // In a followed one a race can decide them too.
        let is_open = loud || case.get("follow").is_some() && case.get("methods used").is_none();
        if expected == Outcome::Run && !is_open && case.words("methods used") != methods {
            return Err(format!("The case states other methods: {line}"));
        }
        if case.get("expect") == Some("foreseen failure") && verdict.code != Some(3) {
            return Err(format!("The plan has not refused it: {line}"));
        }
        if verdict.outcome == Outcome::Run && !case.client.is_empty() && verdict.sent == 0 {
            return Err("The client has sent nothing, so the case has shown nothing.".into());
        }
        Ok(())
    })
}

fn generated(first: u64, count: u64) -> trial::Trial {
    trial::Trial {
        seeds: first..first + count,
        step: 1,
        clusters: 1,
        limit: Duration::MAX,
        shrinking: 20,
        folder: Path::new(env!("CARGO_TARGET_TMPDIR")).join("referee"),
        shapes: shapes::read(&Path::new(FIXTURES).join("shapes")),
        forced: None,
        generator: None,
    }
}

async fn first_seeds_leave_the_same_rows() -> Result<(), String> {
    let totals = trial::Trial { clusters: 2, shrinking: 6, ..generated(1, QUICK) }.run().await;
    for method in ["toi", "rsu", "guards", "shadow-table", "rows", "parts"] {
        assert!(totals.has_used(method), "nothing has run by {method}\n{}", totals.table());
    }
    conclude(&totals, MUST_RUN)
}

async fn surroundings_stay_as_they_are() -> Result<(), String> {
    conclude(&trial::Trial { generator: Some(surroundings::case), ..generated(1, 6) }.run().await, MUST_RUN_AS_COPY)
}

async fn drawn_row_changes_leave_the_same_rows() -> Result<(), String> {
    let totals = trial::Trial { generator: Some(row_changes::case), ..generated(1, 40) }.run().await;
    assert!(totals.has_used("parts"), "nothing has run in chunks\n{}", totals.table());
    conclude(&totals, MUST_RUN_ROW_CHANGES)
}

async fn planted_faults_are_not_excused() -> Result<(), String> {
    tokio::task::block_in_place(|| {
        pairs::planted::no_leniency_excuses_its_faults();
        pairs::planted::only_a_completed_migration_has_run();
        pairs::planted::the_operator_gives_only_the_asked_answer();
    });
    Ok(())
}

async fn a_block_of_seeds_has_every_pair() -> Result<(), String> {
    tokio::task::block_in_place(pairs::a_block_has_every_pair)
}

async fn as_many_as_the_script_asks() -> Result<(), String> {
    long_trial(number("COUNT").unwrap_or(3000)).await
}

async fn long_trial(count: u64) -> Result<(), String> {
    let usual = generated(number("SEED").unwrap_or(1), count);
    let (generator, must_run): (Option<trial::Generator>, _) = match (number("SURROUNDINGS"), number("RESPELLED")) {
        (Some(_), _) => (Some(surroundings::case), MUST_RUN_AS_COPY),
        (_, Some(_)) => (Some(respelled::case), MUST_RUN_RESPELLED),
        _ if number("ROW_CHANGES").is_some() => (Some(row_changes::case), MUST_RUN_ROW_CHANGES),
        _ if number("PAIRS").is_some() => pairs_through_the_asked_door()?,
        _ if std::env::var_os("SCHEMA_REFEREE_SUITES").is_some() => (Some(suites::case), MUST_RUN_SUITES),
        _ => (None, MUST_RUN),
    };
    let trial = trial::Trial {
        clusters: number("CLUSTERS").unwrap_or(4),
        limit: number("SECONDS").map_or(usual.limit, Duration::from_secs),
        shrinking: number("SHRINK").unwrap_or(usual.shrinking),
        folder: std::env::var_os("SCHEMA_REFEREE_OUT").map_or(usual.folder.clone(), Into::into),
        forced: std::env::var("SCHEMA_REFEREE_METHOD").ok().map(|name| Method::forced(&name)),
        generator,
        ..usual
    };
    if number("SHOW").is_some() {
        for seed in trial.seeds {
            let case = if let Some(generator) = generator {
                generator(seed)
            } else {
                Recipe::draw(seed, &trial.shapes, trial.forced).case()
            };
            eprintln!("{case}");
        }
        return Ok(());
    }
    let totals = trial.run().await;
    conclude(&totals, must_run)?;
    if number("PAIRS").is_some() && count >= PAIRS_WITH_EVERY_METHOD {
        for method in ["replay", "fence", "parts", "rsu"] {
            assert!(totals.has_used(method), "nothing has run by {method}");
        }
    }
    Ok(())
}

fn pairs_through_the_asked_door() -> Result<(Option<trial::Generator>, usize), String> {
    match std::env::var("SCHEMA_REFEREE_DOOR").ok().as_deref() {
        None => Ok((Some(pairs::case), MUST_RUN_PAIRS)),
        Some("apply") => Ok((Some(pairs::case_through_apply), MUST_RUN_PAIRS_BY_APPLY)),
        Some("migrate") => Ok((Some(pairs::case_through_migrate), MUST_RUN_PAIRS)),
        Some(other) => Err(format!("SCHEMA_REFEREE_DOOR is apply or migrate, not `{other}`.")),
    }
}

fn conclude(totals: &trial::Totals, must_run: usize) -> Result<(), String> {
    eprint!("{}", totals.table());
    match totals.faults.as_slice() {
        [] if totals.percent_run() >= must_run => Ok(()),
        [] => Err(format!("{} % of the migrations ran, and {must_run} % must.", totals.percent_run())),
        [first, ..] => Err(format!("{} migrations went wrong. The first: {first}", totals.faults.len())),
    }
}

fn number(name: &str) -> Option<u64> {
    let name = format!("SCHEMA_REFEREE_{name}");
    std::env::var(&name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is no number")))
}
