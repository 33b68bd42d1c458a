//! Which database system the files of a history are for. One server runs them all, so one file may decide it for the others.

use std::collections::HashMap;

use super::order::HistoryFile;
use super::system::Signs;

/// A file with what its text shows.
#[derive(Clone, Copy, Debug)]
pub struct Shown<'a> {
    /// The path, with `/` between its parts.
    pub path: &'a str,
    /// What its text shows.
    pub signs: Signs,
}

/// Says of each file which other system it is for. What only the newest files show may be a mistake in them; what others come after
/// has run.
pub(crate) fn other_system_per_file(files: &[Shown<'_>], histories: &[Vec<HistoryFile>]) -> Vec<Option<&'static str>> {
    let mut systems: Vec<Option<&'static str>> = files.iter().map(|file| file.signs.system()).collect();
    let mut namesakes: HashMap<&str, Vec<usize>> = HashMap::new();
    for (number, file) in files.iter().enumerate() {
        namesakes.entry(name(file.path)).or_default().push(number);
    }
    // The same step stands elsewhere as MariaDB runs it.
    let has_counterpart = |file: &Shown<'_>| {
        let mut others = namesakes[name(file.path)].iter().map(|other| files[*other].signs);
        others.any(|signs| signs.ours && signs.refused.is_none())
    };
    for steps in histories {
        let have_run = || steps.iter().filter(|step| !step.newest).map(|step| &files[step.file]);
        let ours = steps.iter().any(|step| files[step.file].signs.ours);
        let shown = have_run().filter(|_| !ours).find_map(|file| file.signs.system());
        let refused = || have_run().filter(|file| has_counterpart(file)).find_map(|file| file.signs.refused);
        if let Some(system) = shown.or_else(refused) {
            steps.iter().for_each(|step| systems[step.file] = Some(system));
        }
    }
    systems
}

fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migration::histories;

    fn detected(files: &[(&str, &str)]) -> Vec<Option<&'static str>> {
        let shown: Vec<Shown<'_>> = files.iter().map(|(path, text)| Shown { path, signs: Signs::of(text) }).collect();
        other_system_per_file(&shown, &histories(&files.iter().map(|(path, _)| *path).collect::<Vec<_>>()))
    }

    const PLAIN: &str = "ALTER TABLE t ADD a INT";
    const SERIAL: &str = "CREATE TABLE t (id BIGSERIAL, at TIMESTAMPTZ)";

    #[test]
    fn one_file_tells_of_the_others() {
        let postgres = Some("PostgreSQL");
        assert_eq!(detected(&[("1_a.sql", SERIAL), ("2_b.sql", PLAIN)]), [postgres, postgres]);
        assert_eq!(detected(&[("a.sql", SERIAL), ("b.sql", PLAIN)]), [postgres, None]);
        assert_eq!(detected(&[("1_a.sql", PLAIN), ("2_b.sql", SERIAL)]), [None, postgres]);
        assert_eq!(detected(&[("1_a.sql", SERIAL), ("2_b.sql", "ALTER TABLE `t` ADD a INT")]), [postgres, None]);
    }

    #[test]
    fn h2_reads_most_of_what_mariadb_reads() {
        let (ours, comment) = ("ALTER TABLE `t` COMMENT 'a'", "COMMENT ON TABLE `t` IS 'a'");
        let files = [("a/1_a.sql", comment), ("a/2_b.sql", ours), ("b/1_a.sql", ours), ("b/2_b.sql", ours)];
        assert_eq!(detected(&files), [Some("H2"), Some("H2"), None, None]);
        // Without a counterpart, or in the newest file, it is a mistake that must be reported.
        assert_eq!(detected(&files[..2]), [None, None]);
        assert_eq!(detected(&[("a/1_a.sql", comment), ("b/1_a.sql", ours)]), [None, None]);
    }
}
