//! Settings of a session that the event of a TOI statement does not carry to the other nodes.
//!
//! The event is a query event: it carries `sql_mode`, the checks of foreign keys, unique keys and constraints, character sets
//! and names of months (`log_event.h`, flags2 and status variables). The settings here it does not: on 10.11.19 each of them made
//! the sender's table another one than that of the others, which logged an ignored error, or nothing. `SET STATEMENT` carries them,
//! and ends with its statement on every node. The time zone is the exception: `time_zone.rs`.

use std::collections::BTreeMap;

use crate::ddl::ast::{Assignment, Body, CreateSource, Kind, Scope, Statement};
use crate::ddl::{Reason, ServerProfile};
use crate::quirk::Quirk;

/// Session settings that TOI does not replicate, each with advice on how to get the same effect on all nodes. `SET STATEMENT` is
/// replicated with the text, but sets `old_mode` too late for names of character sets (seen on 10.11.19).
const UNREPLICATED_SETTINGS: &[(&str, &str)] = &[
    ("alter_algorithm", "Write ALGORITHM= into the statement instead."),
    ("block_encryption_mode", SET_STATEMENT_ADVICE),
    ("default_storage_engine", "Write ENGINE= into the statement instead."),
    ("default_week_format", SET_STATEMENT_ADVICE),
    ("div_precision_increment", SET_STATEMENT_ADVICE),
    ("group_concat_max_len", SET_STATEMENT_ADVICE),
    ("innodb_strict_mode", SET_STATEMENT_ADVICE),
    ("old_alter_table", "Write ALGORITHM= into the statement instead."),
    ("old_mode", "Write out what it stands for instead, such as CHARACTER SET utf8mb3."),
    ("storage_engine", "Write ENGINE= into the statement instead."),
    ("system_versioning_alter_history", SET_STATEMENT_ADVICE),
    ("time_zone", ""),
];

/// The advice for settings that the plan passes on in a SET STATEMENT prefix, unless the statement has one already.
const SET_STATEMENT_ADVICE: &str = "Write it into the SET STATEMENT that the statement begins with.";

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
                match of.and_then(|of| {
                    UNREPLICATED_SETTINGS.iter().find(|(name, _)| of.strip_prefix("global.").unwrap_or(of) == *name)
                }) {
                    Some((name, _)) => {
                        let now = self.set.get(name).filter(|_| of == Some(*name)).cloned();
                        self.kept.insert(variable, now);
                    }
                    None => drop(self.kept.remove(&variable)),
                }
                continue;
            }
            let known = UNREPLICATED_SETTINGS
                .iter()
                .find(|(name, _)| assignment.scope == Scope::Session && *name == assignment.name);
            let Some((name, _)) = known else { continue };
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
        let instead = UNREPLICATED_SETTINGS.iter().find(|(known, _)| known == name).map_or("", |(_, instead)| *instead);
        let text = format!(
            "SET {name} = {value} holds on the node to which the statement is sent; TOI does not carry it to the others, and \
             they would do something else. {instead}"
        );
        Some(Reason::new("setting-not-replicated", text))
    }
}

/// Whether a setting can be passed in a SET STATEMENT prefix. A value with a variable cannot: it exists in one session only. Nor
/// can a setting for CREATE or ALTER EVENT, whose text the server rewrites (`log_event.h`).
fn can_go_in_prefix(name: &str, value: &str, statement: &Statement) -> bool {
    !value.contains('@')
        && !matches!(statement.kind, Kind::CreateEvent | Kind::AlterEvent)
        && UNREPLICATED_SETTINGS.iter().any(|(known, instead)| *known == name && *instead == SET_STATEMENT_ADVICE)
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
    use Kind as K;
    let alters = matches!(statement.kind, K::AlterTable | K::CreateIndex | K::DropIndex);
    match name {
        "default_storage_engine" | "storage_engine" => match &statement.body {
            Body::CreateTable(create) => {
                !matches!(create.source, Some(CreateSource::Like(_)))
                    && !create.options.iter().any(|option| option.name == "engine")
            }
            _ => matches!(statement.kind, K::CreateTable | K::CreateSequence),
        },
        "alter_algorithm" | "old_alter_table" => {
            let written = match &statement.body {
                Body::AlterTable(alter) => alter.algorithm.as_deref(),
                Body::CreateIndex(index) => index.algorithm.as_deref(),
                _ => None,
            };
            (alters || statement.kind == K::OptimizeTable) && written.is_none_or(|algorithm| algorithm == "DEFAULT")
        }
        "system_versioning_alter_history" => alters,
        "innodb_strict_mode" => {
            alters || matches!(statement.kind, K::CreateTable | K::TruncateTable | K::OptimizeTable)
        }
        // Defaults and stored columns are computed for the rows that are there, also those that the statement does not name.
        "block_encryption_mode" | "default_week_format" | "div_precision_increment" | "group_concat_max_len" => {
            alters
                || statement.kind == K::OptimizeTable
                || matches!(&statement.body, Body::CreateTable(create) if matches!(create.source, Some(CreateSource::Query(_))))
        }
        "time_zone" => false,
        // This leaves `old_mode`, which can affect anything that a statement defines.
        _ => true,
    }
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
    fn the_refusal_names_the_clause_that_replaces_the_setting() {
        let analysis = last("10.11.19", "SET default_storage_engine = Aria; CREATE TABLE t (a INT)");
        assert!(analysis.methods.stays_here.unwrap().text.contains("Write ENGINE="));
    }
}
