//! What earlier releases wrote: `fixtures/releases/NUMBER`.
//!
//! A test that writes and reads with one binary cannot see a renamed field. These files were recorded with the released
//! binaries (`tests/tools/record-release`), and are never edited.

mod cases;
mod cluster_state;
mod progress;
mod record;
mod retired;
mod saved_plans;
mod stored_runs;
mod user_files;

use std::path::{Path, PathBuf};

use galera_schema::plan::FORMAT;

use self::cases::{CASES, REPLAYED_BACKFILL};
use crate::support::{Test, Tier};
use crate::upgrade::TWO_RELEASES;

/// The format, the case and the test of those that the quick tier runs.
const QUICK: [(u32, &str, &str); 4] = [
    (1, "rsu", "is_resumed"),
    (2, "toi", "plan_runs"),
    (3, "new-column", "is_resumed"),
    (6, "shadow-table", "is_resumed"),
];

pub fn tests() -> Vec<Test> {
    let mut tests = vec![
        test!(Script, record::record),
        test!(Script, progress::record_progress),
        test!(Full, stored_runs::a_newer_run_is_refused),
        test!(Long, retired::a_swapped_copy_is_tidied),
        test!(Full, retired::a_later_statement_is_planned_again),
    ];
    for release in Release::all() {
        let name = |test: &str| format!("releases::format_{}::{test}", release.0);
        let upgrade_tier = if release.is_newest() { Tier::Full } else { Tier::Long };
        // The formats between the first and the newest repeat those two.
        let at_ends = |first| if release.0 == first || release.is_newest() { Tier::Full } else { Tier::Long };
        tests.extend([
            Test::new(Tier::Offline, &name("every_key_is_read"), move || user_files::every_key_is_read(release)),
            Test::new(at_ends(1), &name("the_baseline_holds"), move || user_files::the_baseline_holds(release)),
            Test::new(at_ends(1), &name("finished_runs_are_read"), move || {
                stored_runs::finished_runs_are_read(release)
            }),
            Test::new(upgrade_tier, &name("an_upgrade_is_resumed"), move || stored_runs::upgrade(release))
                .needs(TWO_RELEASES),
        ]);
        if release.keeps_drops() {
            tests.push(Test::new(Tier::Full, &name("kept_objects_come_back"), move || {
                stored_runs::kept_objects_come_back(release)
            }));
        }
        if release.0 >= 3 {
            let tier = at_ends(3);
            tests.extend([
                Test::new(tier, &name("a_folder_goes_on"), move || progress::a_folder_goes_on(release)),
                Test::new(tier, &name("a_refused_migrate_goes_on"), move || {
                    progress::a_refused_migrate_goes_on(release)
                }),
                Test::new(tier, &name("a_paused_run_is_resumed"), move || progress::a_paused_run_is_resumed(release)),
            ]);
        }
        if release.0 >= REPLAYED_BACKFILL.since {
            tests.push(Test::new(
                at_ends(REPLAYED_BACKFILL.since),
                &name("writes_meanwhile_are_replayed"),
                move || stored_runs::writes_meanwhile_are_replayed(release),
            ));
        }
        for case in CASES.iter().filter(|case| case.is_in(release)) {
            let name = |test: &str| name(&format!("{}_{test}", case.name.replace('-', "_")));
            // The earlier formats of a case repeat its last one, with more fields missing.
            let is_last = release.is_newest() || !case.is_in(Release(release.0 + 1));
            let usual = if is_last { Tier::Full } else { Tier::Long };
            let tier = |test| if QUICK.contains(&(release.0, case.name, test)) { Tier::Quick } else { usual };
            tests.extend([
                Test::new(tier("plan_runs"), &name("plan_runs"), move || saved_plans::runs(release, case)),
                Test::new(tier("is_resumed"), &name("is_resumed"), move || stored_runs::is_resumed(release, case)),
                Test::new(tier("is_aborted"), &name("is_aborted"), move || stored_runs::is_aborted(release, case)),
            ]);
        }
    }
    tests
}

/// A release, by the number of its format.
#[derive(Clone, Copy, Debug)]
struct Release(u32);

impl Release {
    /// Raising [`FORMAT`] asks for the recording of the format before it.
    fn all() -> impl Iterator<Item = Self> {
        (1..FORMAT).map(Self)
    }

    fn is_newest(self) -> bool {
        self.0 + 1 == FORMAT
    }

    fn keeps_drops(self) -> bool {
        self.0 >= 2
    }

    fn file(self, name: &str) -> PathBuf {
        fixtures().join(self.0.to_string()).join(name)
    }

    fn read(self, name: &str) -> String {
        let file = self.file(name);
        std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
    }

    fn write(self, name: &str, text: &str) {
        let file = self.file(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/releases")
}
