//! Follows the settings of a session that the event of a TOI statement does not carry to the other nodes.
//!
//! The sender's table would differ from that of the others, which log an ignored error, or nothing. `SET STATEMENT` is replicated
//! with the text, and ends with its statement on every node. `session_variables.rs` says for which settings that works.

use std::collections::BTreeMap;

use super::session_variables::{Reach, SessionVariable};
use crate::ddl::ast::{Assignment, Kind, Scope, Statement};
use crate::ddl::model::Applied;
use crate::ddl::{Reason, ServerProfile};
use crate::quirk::Quirk;
use crate::reason_code::ReasonCode;

/// The variable of this name, if the event does not carry it.
fn unreplicated(name: &str) -> Option<&'static SessionVariable> {
    SessionVariable::named(name).filter(|it| it.reach != Reach::Event)
}

/// The session settings in force that TOI would not carry to the other nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Local {
    /// Values as they were written, by name.
    set: BTreeMap<&'static str, String>,
    /// User variables that have saved one of these settings, with its value at that time (`None`: the servers' own).
    kept: BTreeMap<String, Option<String>>,
}

impl Local {
    /// Tracks the assignments of a SET. `global` has the servers' own settings.
    pub(crate) fn follow(&mut self, assignments: &[Assignment], text: &str, global: &ServerProfile) {
        for assignment in assignments {
            let value = assignment.value.of(text).trim();
            if assignment.scope == Scope::User {
                // As dumps do: SET @OLD_TIME_ZONE=@@TIME_ZONE.
                let of = value.to_lowercase();
                let of = of.strip_prefix("@@").map(|of| of.strip_prefix("session.").unwrap_or(of));
                let variable = assignment.name.to_lowercase();
                match of.and_then(|of| unreplicated(of.strip_prefix("global.").unwrap_or(of))) {
                    Some(SessionVariable { name, .. }) => {
                        let now = self.set.get(name).filter(|_| of == Some(*name)).cloned();
                        self.kept.insert(variable, now);
                    }
                    None => drop(self.kept.remove(&variable)),
                }
                continue;
            }
            let known = unreplicated(&assignment.name).filter(|_| assignment.scope == Scope::Session);
            let Some(SessionVariable { name, .. }) = known else { continue };
            let kept = value.strip_prefix('@').and_then(|name| self.kept.get(&name.to_lowercase())).cloned();
            if let Some(before) = kept {
                match before {
                    Some(value) => self.set.insert(name, value),
                    None => self.set.remove(name),
                };
            } else if equals_global_value(name, value, global) {
                self.set.remove(name);
            } else {
                self.set.insert(name, value.to_owned());
            }
        }
    }

    /// The time zone in force, as it was written, where it may be another one than that of the servers.
    pub(crate) fn time_zone(&self) -> Option<&str> {
        self.set.get("time_zone").map(String::as_str)
    }

    pub(crate) fn has_own_stopwords(&self, statement: &Statement) -> bool {
        let mut names = self.set.keys().copied().chain(statement.set_statement.iter().map(|it| it.name.as_str()));
        names.any(|name| name.starts_with("innodb_ft_"))
    }

    /// What has to stand before a statement so that all nodes run it with the settings in force: `SET STATEMENT .. FOR `, or
    /// nothing.
    pub(crate) fn set_statement_prefix(&self, statement: &Statement) -> String {
        if !statement.set_statement.is_empty() {
            return String::new();
        }
        let sent = self
            .set
            .iter()
            .filter(|(name, value)| matters(name, statement) && can_go_in_prefix(name, value, statement));
        let sent: Vec<String> = sent.map(|(name, value)| format!("{name} = {value}")).collect();
        if sent.is_empty() { String::new() } else { format!("SET STATEMENT {} FOR ", sent.join(", ")) }
    }

    /// Why a statement would do something else on the node that it is sent to than on the others; `None` when it would not.
    pub(crate) fn why_nodes_would_differ(&self, statement: &Statement) -> Option<Reason> {
        let own = |name: &str, value: &str| {
            let written = statement.set_statement.iter().any(|assignment| assignment.name == name);
            written || (statement.set_statement.is_empty() && can_go_in_prefix(name, value, statement))
        };
        let (name, value) = self.set.iter().find(|(name, value)| matters(name, statement) && !own(name, value))?;
        let instead = match unreplicated(name)?.reach {
            Reach::OneNode(instead) => instead,
            _ if value.contains('@') => "Write its value out.",
            _ => "Write it into the SET STATEMENT that the statement begins with.",
        };
        let text = format!(
            "SET {name} = {value} holds on the node to which the statement is sent; TOI does not carry it to the others, and \
             they would do something else. {instead}"
        );
        Some(Reason::new(ReasonCode::SettingNotReplicated, text))
    }
}

/// Whether a setting can be passed in a SET STATEMENT prefix. A value with a variable cannot: it exists in one session only. Nor
/// can a setting for CREATE or ALTER EVENT, whose text the server rewrites (`log_event.h`).
fn can_go_in_prefix(name: &str, value: &str, statement: &Statement) -> bool {
    !value.contains('@')
        && !matches!(statement.kind, Kind::CreateEvent | Kind::AlterEvent)
        && unreplicated(name).is_some_and(|it| it.reach == Reach::Prefix)
}

/// Whether a value is what the servers have anyway.
fn equals_global_value(name: &str, value: &str, global: &ServerProfile) -> bool {
    let value = value.trim_matches(['\'', '"']);
    if value.eq_ignore_ascii_case("default") || value.eq_ignore_ascii_case(&format!("@@global.{name}")) {
        return true;
    }
    let mut probe = global.clone();
    match name {
        "default_storage_engine" | "storage_engine" => global.settings.engine.eq_ignore_ascii_case(value),
        "time_zone" => global.is_in_zone(value),
        "alter_algorithm" | "old_alter_table" if !Quirk::HeedsAlterAlgorithm.is_in(global.version) => true,
        _ => probe.set(name, value) && probe == *global,
    }
}

/// Whether the setting `name` can affect the result of a statement.
fn matters(name: &str, statement: &Statement) -> bool {
    unreplicated(name).is_some_and(|it| it.reach != Reach::Zone && it.is_read_by(statement))
}

/// Why an ALTER under `explicit_defaults_for_timestamp = OFF` is refused: the table's first TIMESTAMP is NOT NULL without a default.
/// The server gives it the automatic value in some runs and not in others, each node for itself (10.11.19: 9 of 16 tries).
pub(crate) fn why_timestamp_may_differ(
    statement: &Statement,
    applied: &Applied,
    profile: &ServerProfile,
) -> Option<Reason> {
    let alters = matches!(statement.kind, Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex | Kind::OptimizeTable);
    let after = applied.after.as_deref().filter(|_| alters && !profile.settings.explicit_defaults_for_timestamp)?;
    let name = &after.columns[after.promotable_timestamp()?].name;
    let text = format!(
        "With explicit_defaults_for_timestamp = OFF the server may give `{name}` the default CURRENT_TIMESTAMP in this statement, on \
         some nodes and not on others. Give the column a default first, or SET explicit_defaults_for_timestamp = ON."
    );
    // This code rules a roll out too.
    Some(Reason::new(ReasonCode::RowsDiffer, text))
}

#[cfg(test)]
mod tests {
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::plan::analyze::texts::analyzed;

    /// The analysis of the last statement.
    fn last(version: &str, statements: &str) -> crate::plan::Analysis {
        let profile = ServerProfile::of(version.parse().unwrap());
        let mut catalog = Catalog::new(profile.settings.clone());
        analyzed(statements, "app", &mut catalog, &profile).pop().unwrap()
    }

    /// Whether the last statement would do something else on the other nodes.
    fn differs(version: &str, statements: &str) -> bool {
        last(version, statements).methods.stays_here.is_some()
    }

    #[test]
    fn what_a_statement_can_carry_is_sent_with_it() {
        let sent = |statements: &str| last("10.11.19", statements).judgement.execute;
        assert_eq!(
            sent("SET innodb_strict_mode = OFF, system_versioning_alter_history = 'KEEP'; ALTER TABLE t ADD a INT"),
            "SET STATEMENT innodb_strict_mode = OFF, system_versioning_alter_history = 'KEEP' FOR ALTER TABLE t ADD a INT"
        );
        assert_eq!(sent("SET innodb_strict_mode = OFF; DROP TABLE t"), "DROP TABLE t");
        assert_eq!(
            sent("SET default_week_format = 3; ALTER TABLE t ADD w INT DEFAULT (WEEK(d))"),
            "SET STATEMENT default_week_format = 3 FOR ALTER TABLE t ADD w INT DEFAULT (WEEK(d))"
        );
        let create = "CREATE TABLE t (at DATETIME)";
        assert_eq!(sent(&format!("SET @OLD_TIME_ZONE=@@TIME_ZONE; SET TIME_ZONE='+00:00'; {create}")), create);
    }

    #[test]
    fn a_setting_that_stays_on_one_node_matters_where_it_decides_something() {
        for (statements, expected) in [
            ("SET default_storage_engine = Aria; CREATE TABLE t (a INT)", true),
            ("SET storage_engine = Aria; CREATE TABLE t (a INT)", true),
            ("SET default_storage_engine = 'innodb'; CREATE TABLE t (a INT)", false),
            ("SET default_storage_engine = Aria; CREATE TABLE t (a INT) ENGINE=InnoDB", false),
            ("SET default_storage_engine = Aria; CREATE TABLE t LIKE u", false),
            ("SET default_storage_engine = Aria; ALTER TABLE t ADD a INT", false),
            ("SET default_storage_engine = Aria; SET default_storage_engine = DEFAULT; CREATE TABLE t (a INT)", false),
            ("SET STATEMENT default_storage_engine = Aria FOR CREATE TABLE t (a INT)", false),
            ("SET innodb_strict_mode = OFF; ALTER TABLE t ADD a INT", false),
            ("SET innodb_strict_mode = OFF; SET STATEMENT sql_mode = '' FOR ALTER TABLE t ADD a INT", true),
            ("SET SESSION innodb_strict_mode = 1; ALTER TABLE t ADD a INT", false),
            ("SET innodb_strict_mode = OFF; SET STATEMENT innodb_strict_mode = 0 FOR ALTER TABLE t ADD a INT", false),
            ("SET innodb_strict_mode = OFF; DROP TABLE t", false),
            ("SET alter_algorithm = 'COPY'; ALTER TABLE t ADD a INT", true),
            ("SET alter_algorithm = 'COPY'; ALTER TABLE t ADD a INT, ALGORITHM=INSTANT", false),
            ("SET innodb_ft_enable_stopword = 0; CREATE TABLE t (a TEXT, FULLTEXT (a)) SELECT 'x' a", true),
            ("SET innodb_ft_enable_stopword = 0; CREATE TABLE t (a TEXT) SELECT 'x' a", false),
            ("CREATE TABLE t (p POINT REF_SYSTEM_ID=4326) SELECT 1 a", true),
            ("CREATE TABLE t (a INT PRIMARY KEY) PARTITION BY HASH (a) PARTITIONS 2 SELECT 1 a", true),
            ("CREATE TABLE t (a TIMESTAMP NOT NULL); SET explicit_defaults_for_timestamp = 0; OPTIMIZE TABLE t", true),
            ("SET old_alter_table = 1; CREATE INDEX i ON t (a)", true),
            ("SET system_versioning_alter_history = KEEP; ALTER TABLE t ADD a INT", false),
            ("SET system_versioning_alter_history = ERROR; ALTER TABLE t ADD a INT", false),
            ("SET old_mode = 'UTF8_IS_UTF8MB3'; CREATE VIEW v AS SELECT 1", true),
            ("SET foreign_key_checks = 0, sql_mode = ''; ALTER TABLE t ADD a INT", false),
            (
                "SET @z = @@time_zone; SET time_zone = '+03:00'; SET time_zone = @z; ALTER TABLE t MODIFY at DATETIME",
                false,
            ),
            ("SET time_zone = @zone; ALTER TABLE t MODIFY at DATETIME", true),
            ("SET @z = '+03:00'; SET time_zone = @z; ALTER TABLE t MODIFY at DATETIME", true),
            (
                "SET time_zone = '+03:00'; CREATE EVENT e ON SCHEDULE AT '2030-01-01' DO DELETE FROM t WHERE time < NOW()",
                true,
            ),
        ] {
            assert_eq!(differs("10.11.19", statements), expected, "{statements}");
        }
        assert!(!differs("11.8.6", "SET alter_algorithm = 'COPY'; ALTER TABLE t ADD a INT"));
    }

    #[test]
    fn stopwords_reach_every_node() {
        let sent =
            last("10.11.19", "SET innodb_ft_enable_stopword = OFF; CREATE FULLTEXT INDEX f ON t (a)").judgement.execute;
        assert!(sent.starts_with("SET STATEMENT innodb_ft_enable_stopword = OFF FOR CREATE"), "{sent}");
    }

    #[test]
    fn the_old_rules_for_timestamps_are_followed_or_refused() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a DATETIME NOT NULL, b TIMESTAMP NOT NULL)";
        let off = "explicit_defaults_for_timestamp = OFF";
        for set in [format!("SET {off};"), format!("SET STATEMENT {off} FOR")] {
            let after = |clause: &str| last("10.11.19", &format!("{table}; {set} ALTER TABLE t {clause}"));
            for (clause, column) in
                [("MODIFY a TIMESTAMP", "a"), ("MODIFY b TIMESTAMP NOT NULL", "b"), ("ADD c TIMESTAMP FIRST", "c")]
            {
                let analysis = after(clause);
                let column = analysis.after.as_ref().unwrap().column(column).unwrap();
                assert!(column.on_update_now && !column.nullable, "{set} {clause}");
            }
            assert!(after("ADD c INT").methods.stays_here.unwrap().text.contains("`b`"));
            assert!(after("MODIFY b TIMESTAMP NULL").methods.stays_here.is_none());
        }
    }

    #[test]
    fn the_refusal_names_the_clause_that_replaces_the_setting() {
        let analysis = last("10.11.19", "SET default_storage_engine = Aria; CREATE TABLE t (a INT)");
        assert!(analysis.methods.stays_here.unwrap().text.contains("Write ENGINE="));
    }
}
