//! For each leniency: a case that needs it, and faults beside that case which it must not excuse. No server is needed.

use jiff::Timestamp;

use super::ending::Ending;
use super::excuses::{Evidence, beside_aborted_fill, written_keys};
use super::operator::{Attempt, Story};
use crate::referee::case::Case;
use crate::referee::client::{Ledger, Write};
use crate::referee::judge::Outcome;
use crate::referee::leniency::{Leniency, Used};
use crate::referee::row_changes;
use crate::referee::snapshot::Snapshot;
use crate::referee::trial::Totals;
use crate::support::Ran;

const MIGRATION: &str = "ALTER TABLE t ADD cents INT;\nUPDATE t SET cents = src;\nALTER TABLE t DROP src;\nDO 0;\n";
const SETTINGS: &str = "-- follow: next\n-- fills: t.cents\n-- triggers write: t.revision audit\n";

/// A command, its exit code, and what it has said. -1 is a kill.
type Step = (&'static str, i32, &'static str);

const KILLED: Step = ("migrate", -1, "");
const RESUMED: Step = ("resume", 0, "");
const DONE: Step = ("migrate", 0, "");
const VALUES: Step = ("apply", 6, "schema resume --accept recompute-values");
const RECOMPUTED: Step = ("resume --accept recompute-values@0123abcd", 0, "");
const TOOLS_VALUES: Step = ("migrate", 1, "start the tool again with `--accept recompute-values@0123abcd`");
const COMPLETED: Step = (
    "migrate",
    1,
    "An earlier start has completed these changes, and the tool sends them again. `--accept pass-over@0123abcd`",
);
const RESTORED: Step = (
    "migrate",
    1,
    "An earlier start has completed these changes, and a table was made anew. `--accept pass-over@0123abcd`",
);
const FENCE: Step = ("apply", 3, "add `--accept writes-rejected`.");
const NO_TRIAL: Step = ("apply", 3, "add `--accept no-rollback@0123abcd`.");
const BOTH: Step = ("apply", 3, "add `--accept no-rollback@0123abcd,writes-rejected@0123abcd`.");
const CONDITION: Step = ("migrate", 1, "ERROR 1845 at line 1: needs your answer [new-column-unused]");
const AT_GAP: Step = ("migrate", 1, "ERROR 1845 at line 3: needs your answer. Clients use t.");
const WRITTEN: Step = ("migrate", 1, "ERROR 1845 at line 3: needs your answer [copied-meanwhile]");
const AFTER_DROP: Step = ("migrate", 1, "ERROR 1845 at line 4: needs your answer [copied-meanwhile]");
const UNCHECKED: Step =
    ("migrate", 1, "ERROR 1845 at line 3: needs your answer. That cannot be checked, because its table has over");
const IN_DOUBT: Step = ("migrate", 1, "ERROR 1845 at line 2: it is unknown whether it was committed");
const PAST_FENCE: Step = ("resume", 6, "schema resume --accept copied-meanwhile");
const ABORTED: Step = ("abort", 0, "");

/// A case and how it has gone. Its client has changed `src` in row 2, and has moved row 4 to the key 5.
struct Scene {
    case: Case,
    story: Story,
}

/// The rows of `t` as `id,cents,revision`, of `audit` as `t_id`, and of `line` as `n,t_id`.
type Rows = [&'static str; 3];

const RIGHT: Rows = ["1,10,1 2,21,2", "1 2 2", ""];

fn snapshot([t, audit, line]: Rows) -> Snapshot {
    Snapshot::of_rows(&[
        ("t", "id,cents,revision", true, t),
        ("audit", "t_id", false, audit),
        ("line", "n,t_id", true, line),
    ])
}

fn scene(settings: &str, steps: &[Step]) -> Scene {
    let attempt = |(command, code, said): &Step| Attempt {
        words: command.split(' ').map(String::from).collect(),
        ran: Ran { code: *code, stdout: String::new(), stderr: (*said).into() },
        was_hit: *code == -1,
        ended: Timestamp::MAX,
    };
    let writes = vec![Write { sql: String::new(), acknowledged: Some(Timestamp::UNIX_EPOCH) }];
    let ledger = Ledger { sent: 1, writes, ..Ledger::default() };
    Scene {
        case: Case::parse(&format!("{SETTINGS}{settings}\n-- [migration]\n{MIGRATION}")).unwrap(),
        story: Story { attempts: steps.iter().map(attempt).collect(), ledger, is_endless: false },
    }
}

/// The leniencies that a scene needs; `None` if it is a fault.
type Passed = Option<Used>;

impl Scene {
    fn without_client(mut self) -> Self {
        self.story.ledger = Ledger::default();
        self
    }

    fn before_any_write(mut self) -> Self {
        self.story.attempts[0].ended = Timestamp::MIN;
        self
    }

    fn ending(&self) -> Ending<'_> {
        Ending { case: &self.case, story: &self.story }
    }

    fn ends(&self) -> Passed {
        let mut used = Used::new();
        (self.ending().outcome(&mut used) < Outcome::Different).then_some(used)
    }

    fn leaves(&self, rows: Rows) -> Passed {
        let (ours, mut used) = (snapshot(rows), Used::new());
        let evidence = Evidence {
            ending: self.ending(),
            written: written_keys(&snapshot(["1,0,0 2,0,0 4,0,0", "", ""]), &snapshot(["1,0,0 2,0,1 5,0,1", "", ""])),
            without_client: ours.differences(&[&snapshot(["1,10,1 2,20,1", "1 2", ""])]),
        };
        evidence.unexcused(&ours.differences(&[&snapshot(RIGHT)]), &mut used).is_empty().then_some(used)
    }

    fn leaves_after_abort(&self, rows: Rows) -> Passed {
        let rows = snapshot(rows).differences(&[&snapshot(RIGHT)]);
        if beside_aborted_fill(self.ending(), &rows).is_empty() { self.ends() } else { None }
    }

    fn gets(mut self, errors: &[(u16, &str)]) -> Passed {
        let mut used = Used::new();
        for (code, message) in errors {
            self.story.ledger.note_error(*code, (*message).into());
        }
        self.story.ledger.wrong_errors(&self.case, &mut used).is_empty().then_some(used)
    }

    /// Only such a scene gets a twin between each two statements.
    fn gets_more_twins(&self) -> Passed {
        self.ending().has_unfinished_fill().then(|| [Leniency::BetweenStatements].into())
    }
}

/// What the leniency is for, and then the faults.
fn scenes(leniency: Leniency) -> (Passed, Vec<Passed>) {
    const RECOMPUTE: &str = "-- may ask: recompute-values";
    const REPLACES: &str = "-- may ask: recompute-values\n-- [client]\nREPLACE INTO t VALUES ()";
    const LARGE: &str = "-- seems large: t";
    const PREPARES: &str = "-- client habit: prepared-once";
    let ends = |settings, steps: &[Step]| scene(settings, steps).ends();
    let ends_alone = |settings, steps: &[Step]| scene(settings, steps).without_client().ends();
    // Row 1 is not the client's.
    let (lost_effect, lost_audit) = (["1,10,1 2,21,1", "1 2 2", ""], ["1,10,1 2,21,2", "1 2", ""]);
    let (stale_fill, lost_row) = (["1,10,1 2,20,2", "1 2 2", ""], ["1,10,1", "1 2 2", ""]);
    let (one_more, wrong_fill) = (["1,10,1 2,21,3", "1 2 2 2", ""], ["1,0,1 2,21,2", "1 2 2", ""]);
    let other_table = ["1,10,1 2,21,2", "1 2 2", "2,2"];
    match leniency {
        Leniency::ClientValues => (
            ends(RECOMPUTE, &[VALUES, RECOMPUTED]),
            vec![ends("", &[VALUES, RECOMPUTED]), ends_alone(RECOMPUTE, &[VALUES, RECOMPUTED])],
        ),
        Leniency::ReplacedRow => {
            let it = scene(REPLACES, &[VALUES, RECOMPUTED]);
            (it.ends(), vec![it.leaves(lost_effect), ends_alone(REPLACES, &[VALUES, RECOMPUTED])])
        }
        Leniency::LostFingerprints => (
            ends("", &[KILLED, TOOLS_VALUES, DONE]),
            vec![ends("", &[TOOLS_VALUES, DONE]), ends("", &[("apply", -1, ""), VALUES, RECOMPUTED])],
        ),
        Leniency::LongFence => (
            ends("", &[FENCE, DONE]),
            vec![scene("", &[FENCE, DONE]).before_any_write().ends(), ends("", &[BOTH, DONE])],
        ),
        Leniency::NoTrial => (
            ends("-- may ask: no-rollback", &[NO_TRIAL, DONE]),
            vec![ends("", &[NO_TRIAL, DONE]), ends_alone("-- may ask: no-rollback", &[BOTH, DONE])],
        ),
        Leniency::CompletedRows => (
            ends("", &[KILLED, COMPLETED, DONE]),
            vec![ends("", &[COMPLETED, DONE]), ends("", &[KILLED, RESTORED, DONE])],
        ),
        Leniency::AdvisedAnswer => {
            (ends("", &[CONDITION, ("migrate --accept new-column-unused", 0, "")]), vec![ends("", &[CONDITION, DONE])])
        }
        Leniency::ClientAtGap => (ends("", &[AT_GAP]), vec![ends_alone("", &[AT_GAP])]),
        Leniency::WrittenSource => (ends("", &[WRITTEN]), vec![scene("", &[WRITTEN]).before_any_write().ends()]),
        Leniency::UncheckedSource => (ends(LARGE, &[UNCHECKED]), vec![ends("", &[UNCHECKED])]),
        Leniency::BrokenCondition => {
            let breaks = "-- client breaks: new-column-unused";
            (
                ends(breaks, &[CONDITION]),
                vec![ends(breaks, &[("migrate", 1, "ERROR 1105 at line 1: [new-column-unused]")])],
            )
        }
        Leniency::UnknownCommit => (ends("", &[KILLED, RESUMED, IN_DOUBT]), vec![ends("", &[FENCE, IN_DOUBT])]),
        Leniency::AbortedFill => {
            let it = scene("", &[KILLED, PAST_FENCE, ABORTED]);
            let faults = vec![
                it.leaves_after_abort(lost_row),
                it.leaves_after_abort(other_table),
                ends("", &[PAST_FENCE, ABORTED]),
                ends_alone("", &[KILLED, PAST_FENCE, ABORTED]),
            ];
            (it.leaves_after_abort(wrong_fill), faults)
        }
        Leniency::Interrupted => (
            scene(PREPARES, &[DONE]).gets(&[(1317, "")]),
            vec![scene(PREPARES, &[DONE]).gets(&[(1317, ""); 2]), scene("", &[DONE]).gets(&[(1317, "")])],
        ),
        Leniency::StatedError => (
            scene("", &[DONE]).gets(&[(1064, "Trigger has an error in its body")]),
            vec![scene("", &[DONE]).gets(&[(1064, "You have an error in your SQL syntax")])],
        ),
        Leniency::BetweenStatements => (
            scene("", &[WRITTEN]).gets_more_twins(),
            vec![scene("", &[AFTER_DROP]).gets_more_twins(), scene("", &[DONE]).gets_more_twins()],
        ),
        Leniency::UnfinishedFill => {
            let it = scene("-- client saves: whole rows", &[AT_GAP]);
            let mut faults = Vec::from([wrong_fill, other_table, lost_row, lost_effect].map(|rows| it.leaves(rows)));
            faults.push(scene("", &[AFTER_DROP]).leaves(stale_fill));
            (it.leaves(stale_fill), faults)
        }
        Leniency::Recomputed => {
            let it = scene(RECOMPUTE, &[VALUES, RECOMPUTED]);
            let (in_other_row, two_more) = (["1,10,2 2,21,2", "1 2 2", ""], ["1,10,1 2,21,4", "1 2 2", ""]);
            let mut faults = Vec::from([lost_effect, lost_audit, in_other_row, two_more].map(|rows| it.leaves(rows)));
            faults.push(scene(RECOMPUTE, &[DONE]).leaves(one_more));
            (it.leaves(one_more), faults)
        }
        Leniency::FilledByClient => {
            let it = scene("-- allows: filled-by-client", &[DONE]);
            let (in_other_row, two_less) = (["1,10,0 2,21,2", "1 2 2", ""], ["1,10,1 2,21,0", "1 2 2", ""]);
            (it.leaves(lost_effect), Vec::from([in_other_row, two_less, one_more].map(|rows| it.leaves(rows))))
        }
        Leniency::SourceStays => {
            let it = scene("-- allows: source-stays", &[DONE]);
            let never_filled = ["1,10,1 2,0,2", "1 2 2", ""];
            (it.leaves(stale_fill), vec![it.leaves(never_filled), scene("", &[DONE]).leaves(stale_fill)])
        }
    }
}

pub fn no_leniency_excuses_its_faults() {
    for leniency in Leniency::ALL {
        let (right, faults) = scenes(*leniency);
        assert_eq!(right, Some([*leniency].into()), "{} is not what its case needs", leniency.name());
        assert!(!faults.is_empty() && faults.iter().all(Option::is_none), "{}: {faults:?}", leniency.name());
    }
    // A drawn row change gets `no-rollback` only where no trial is possible.
    let cases = Vec::from_iter((0..200).map(row_changes::case));
    let (with, without): (Vec<_>, Vec<_>) = cases.iter().partition(|case| case.get("args").is_some());
    let has_cause = |case: &&Case| {
        case.tables.contains("TRIGGER counted") || ["REPLACE", "DUPLICATE"].iter().any(|it| case.migration.contains(it))
    };
    assert!(with.iter().all(has_cause) && without.len() > with.len());
}

pub fn only_a_completed_migration_has_run() {
    let mut totals = Totals::default();
    for steps in [&[DONE][..], &[FENCE, DONE], &[AT_GAP], &[KILLED, IN_DOUBT], &[KILLED, PAST_FENCE, ABORTED]] {
        totals.count("all".into(), scene("", steps).ending().outcome(&mut Used::new()));
    }
    assert_eq!(totals.percent_run(), 40, "{}", totals.table());

    let mut endless = scene("", &[AT_GAP]);
    endless.story.is_endless = true;
    assert_eq!(endless.ending().outcome(&mut Used::new()), Outcome::Stranded);
}

pub fn the_operator_gives_only_the_asked_answer() {
    for (said, answer) in [
        ("To take that risk: --accept no-rollback. Or", Some("no-rollback")),
        ("--accept no-rollback. Add `--accept data-loss@00000000,no-rollback@0123abcd`.", Some("no-rollback@0123abcd")),
        ("--accept no-rollback@01...\n--accept no-rollback@0123abcd", Some("no-rollback@0123abcd")),
        ("Add `--accept writes-rejected`.\n  Next: schema apply --accept no-rollback --dry-run", None),
    ] {
        assert_eq!(scene("", &[("apply", 3, said)]).story.last().offered("no-rollback").as_deref(), answer, "{said}");
    }
}
