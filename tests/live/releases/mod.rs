//! What earlier releases wrote, and what programs may rely on in them: `fixtures/releases/NUMBER`.
//!
//! A test that writes and reads with one binary cannot see a renamed field. These files were recorded with the released
//! binaries (`tests/record-release`), and are never edited.

mod cases;
mod cluster_state;
mod interface;
mod progress;
mod record;
mod saved_plans;
mod stored_runs;

use std::path::{Path, PathBuf};

use galera_schema::plan::FORMAT;
use libtest_mimic::Trial;

use self::cases::CASES;
use crate::support::trial;
use crate::upgrade::with_two;

pub fn tests() -> Vec<Trial> {
    let mut tests = vec![
        trial("releases::record", record::record),
        trial("releases::record_progress", progress::record),
        trial("releases::commands_and_flags_are_still_there", interface::commands_and_flags_are_still_there),
        trial("releases::json_fields_are_still_there", interface::json_fields_are_still_there),
    ];
    for release in Release::all() {
        let name = |test: &str| format!("releases::format_{}::{test}", release.0);
        tests.extend([
            trial(&name("every_key_is_read"), move || interface::every_key_is_read(release)),
            trial(&name("the_baseline_holds"), move || interface::the_baseline_holds(release)),
            trial(&name("finished_runs_are_read"), move || stored_runs::finished_runs_are_read(release)),
            trial(&name("an_upgrade_is_resumed"), move || with_two(async move || stored_runs::upgrade(release).await)),
        ]);
        if release.keeps_drops() {
            tests.push(trial(&name("kept_objects_come_back"), move || stored_runs::kept_objects_come_back(release)));
        }
        if release.0 >= 3 {
            tests.extend([
                trial(&name("a_folder_goes_on"), move || progress::a_folder_goes_on(release)),
                trial(&name("a_refused_migrate_goes_on"), move || progress::a_refused_migrate_goes_on(release)),
                trial(&name("a_paused_run_is_resumed"), move || progress::a_paused_run_is_resumed(release)),
            ]);
        }
        for case in CASES.iter().filter(|case| case.since <= release.0) {
            let name = |test: &str| name(&format!("{}_{test}", case.name.replace('-', "_")));
            tests.extend([
                trial(&name("plan_runs"), move || saved_plans::runs(release, case)),
                trial(&name("is_resumed"), move || stored_runs::is_resumed(release, case)),
                trial(&name("is_aborted"), move || stored_runs::is_aborted(release, case)),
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
