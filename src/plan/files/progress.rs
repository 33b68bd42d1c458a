//! Works out which files a finished or stopped run has applied, fully or in part.

use std::collections::{HashMap, HashSet};

use super::corrected::digests;
use super::planned::{FileState, PlannedFile};
use crate::plan::{Plan, PlannedStatement};

/// How far a run has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reached {
    /// All passes are complete.
    End,
    /// The passes before this one are complete, and this one has left no change.
    Before(usize),
    /// The passes before this one are complete, and this one may be partly applied.
    Within(usize),
    /// The passes before `first` are complete, and any of the `passes` of its batch may have run.
    WithinBatch { first: usize, passes: usize },
    /// The statements before the one with this number are complete, and no other has left a change.
    Statement(usize),
}

/// The file records that a run writes to the journal. A file that has left no change gets none.
pub(crate) fn records(plan: &Plan, reached: Reached) -> Vec<PlannedFile> {
    let last_before = |pass: usize| {
        plan.passes.iter().take(pass).next_back().and_then(|pass| pass.statements.last()).copied().unwrap_or(0)
    };
    let (done, begun) = match reached {
        Reached::End => return plan.files.all.clone(),
        Reached::Before(pass) => (last_before(pass), last_before(pass)),
        Reached::Within(pass) => (last_before(pass), last_before(pass + 1)),
        Reached::WithinBatch { first, passes } => (last_before(first), last_before(first + passes)),
        Reached::Statement(next) => (next - 1, next - 1),
    };
    let mut statements: HashMap<(&str, Option<&str>), Vec<&PlannedStatement>> = HashMap::new();
    for statement in &plan.statements {
        statements.entry((&statement.source.file, statement.source.tenant.as_deref())).or_default().push(statement);
    }
    // Queries and conditions count too: a query may fail, and a condition may call for more than was planned.
    let counts = |one: &&&PlannedStatement| one.touches_cluster() || one.source.steps.iter().any(|step| !step.constant);
    let mut stopped: HashSet<&str> = HashSet::new();
    let mut records = Vec::new();
    for file in &plan.files.all {
        let of = |path| statements.get(&(path, Some(file.database.as_str()))).or_else(|| statements.get(&(path, None)));
        let own = file.file.as_deref().and_then(of).map_or(&[][..], Vec::as_slice);
        if own.iter().filter(counts).all(|one| one.index <= done) && !stopped.contains(file.database.as_str()) {
            records.push(file.clone());
            continue;
        }
        stopped.insert(&file.database);
        if own.iter().any(|one| one.touches_cluster() && one.index <= begun) {
            let earlier = file.applied.clone().filter(|_| begun == done);
            let new = digests(own, done).map(|now| Vec::from_iter(now.into_iter().skip(file.repeated)));
            let applied = earlier.zip(new).map(|(earlier, new)| [earlier, new].concat());
            records.push(PlannedFile { state: FileState::Partial, applied, ..file.clone() });
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::migration::{Direction, FileId, Text};
    use crate::plan::{Analyzer, Policy, Replacements, Situation, build};

    /// Two tenants get a file of two statements, one of comments, and one of one statement.
    fn plan() -> Plan {
        let files =
            [("1", "CREATE TABLE a (id INT KEY); CREATE TABLE b (id INT KEY)"), ("2", "-- no"), ("3", "DROP TABLE a")];
        let tenants = ["x".to_owned(), "y".to_owned()];
        let texts = files.map(|(name, sql)| Text { databases: tenants.to_vec(), ..Text::new(name, sql) });
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let analyzer = Analyzer {
            texts: &texts,
            way: Direction::Up,
            database: None,
            profile: &profile,
            programs: &[],
            made: None,
        };
        let analyses = analyzer.analyze(&mut Catalog::new(profile.settings.clone()), &Replacements::new()).unwrap();
        let mut plan = build(analyses.statements, &Situation::new("10.11.19", &Policy::default(), "journal"));
        for (tenant, (name, _)) in tenants.iter().flat_map(|tenant| files.map(|file| (tenant, file))) {
            let file = PlannedFile::new(tenant, &FileId::new(name, b""), true, FileState::Applied);
            plan.files.all.push(PlannedFile { file: Some(name.to_owned()), ..file });
        }
        plan
    }

    #[test]
    fn a_file_is_applied_when_all_of_it_stays() {
        let plan = plan();
        for (reached, expected) in [
            (Reached::Before(0), ""),
            (Reached::Within(0), "x1 partial"),
            (Reached::Before(3), "x1 applied, x2 applied, y1 partial"),
            (Reached::Before(5), "x1 applied, x2 applied, x3 applied, y1 applied, y2 applied"),
            (Reached::Within(5), "x1 applied, x2 applied, x3 applied, y1 applied, y2 applied, y3 partial"),
            (Reached::End, "x1 applied, x2 applied, x3 applied, y1 applied, y2 applied, y3 applied"),
        ] {
            let words = records(&plan, reached)
                .into_iter()
                .map(|file| format!("{}{} {}", file.database, file.name, file.state));
            assert_eq!(words.collect::<Vec<_>>().join(", "), expected, "{reached:?}");
        }
    }
}
