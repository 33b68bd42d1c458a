//! What the table model says against statements, held against `fixtures/refusals`. `tests/live/oracle` asks real servers
//! whether the fixtures are true.

use galera_schema::ddl::model::{Catalog, Settings};
use galera_schema::ddl::{ServerProfile, judge, parse};
use galera_schema::sql::ServerVersion;

use crate::refusal_fixtures::sections;

#[test]
fn the_model_refuses_what_servers_refuse_and_nothing_else() {
    let mut wrong = Vec::new();
    let sections = sections();
    for version in [ServerVersion::new(10, 11, 19), ServerVersion::new(11, 8, 9)] {
        let profile = ServerProfile::of(version);
        for section in &sections {
            let mut before = Catalog::from_dump(&section.tables, Settings::of(version));
            before.read_whole();
            for sql in &section.statements {
                let statement = parse(sql, profile.settings.dialect);
                let mut catalog = before.clone();
                let applied = catalog.run(&statement, sql, None, &profile);
                let refused =
                    !applied.problems.is_empty() || judge(&statement, sql, &applied, &profile).refused().is_some();
                if refused != section.refused_by(version) {
                    wrong.push(format!("{version} {} {sql}\n    {:?}", section.file, applied.problems));
                }
                // What is refused changes nothing.
                if !applied.problems.is_empty() {
                    assert!(catalog.databases == before.databases, "{version} {} {sql}", section.file);
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
