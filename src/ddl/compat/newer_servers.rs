//! Servers that no test has met. What is known of them comes from their manual.

use super::sides::Sides;
use crate::consent::Risk;
use crate::ddl::Flow;
use crate::ddl::profile::ServerProfile;
use crate::quirk::Quirk;

/// A roll under conditions rests on how rows cross between two definitions, and that was only seen on older servers.
pub(super) fn judge(sides: &mut Sides, profile: &ServerProfile) {
    if !profile.version.is_untested() || sides.conditions.is_empty() {
        return;
    }
    let renames = sides.conditions.iter().any(|condition| condition.risk() == Some(Risk::RenamedColumnUnused));
    if renames && profile.full_row_metadata && Quirk::AppliersMatchNames.is_in(profile.version) {
        let text = "With binlog_row_metadata=FULL this server finds columns by name, so the values of a renamed one would not arrive.";
        return sides.forbid_rolling(Flow::Lost, Flow::Lost, "columns-by-name", text);
    }
    let text = "Rows cross between the two definitions as they do on 11.8. That was not tested on this version.";
    sides.add_condition(Risk::UntestedVersion, text);
}

#[cfg(test)]
mod tests {
    use crate::ddl::model::Catalog;
    use crate::ddl::{Rolling, ServerProfile, Verdict, parse, rolling};

    /// How a statement would roll, and the names of its table's foreign keys afterwards.
    fn after(version: &str, metadata: &str, clause: &str) -> (Rolling, Vec<String>) {
        let mut profile = ServerProfile::of(version.parse().unwrap());
        profile.set("binlog_row_metadata", metadata);
        let dump =
            "CREATE DATABASE d; USE d; CREATE TABLE t (id INT PRIMARY KEY, a INT, FOREIGN KEY (a) REFERENCES t (id))";
        let sql = format!("ALTER TABLE t {clause}");
        let tree = parse(&sql, profile.settings.dialect);
        let applied = Catalog::from_dump(dump, profile.settings.clone()).run(&tree, &sql, Some("d"), &profile);
        let names = applied.after.iter().flat_map(|table| &table.foreign_keys).map(|key| key.name.clone()).collect();
        (rolling(&tree, &sql, &applied, &profile), names)
    }

    #[test]
    fn rows_do_not_cross_unasked_on_an_untested_server() {
        for (version, metadata, clause, verdict, asks) in [
            ("11.8.9", "FULL", "RENAME COLUMN a TO b", Verdict::Conditional, false),
            ("12.3.3", "NO_LOG", "RENAME COLUMN a TO b", Verdict::Conditional, true),
            ("12.3.3", "FULL", "RENAME COLUMN a TO b", Verdict::Unsafe, false),
            ("12.3.3", "FULL", "CHANGE a b INT", Verdict::Unsafe, false),
            ("14.2.1", "NO_LOG", "ADD b INT", Verdict::Conditional, true),
            ("14.2.1", "NO_LOG", "ADD INDEX (id, a)", Verdict::Safe, false),
        ] {
            let (rolling, _) = after(version, metadata, clause);
            let seen =
                (rolling.compatibility.verdict, rolling.promises.contains(&crate::consent::Risk::UntestedVersion));
            assert_eq!(seen, (verdict, asks), "{version}: {clause}");
        }
    }

    #[test]
    fn foreign_keys_are_numbered_from_12_1_on() {
        let names = |version| after(version, "NO_LOG", "ADD FOREIGN KEY (id) REFERENCES t (id)").1;
        assert_eq!(
            (names("11.8.9"), names("12.3.3")),
            (vec!["t_ibfk_1".into(), "t_ibfk_2".into()], vec!["1".into(), "2".into()])
        );
    }
}
