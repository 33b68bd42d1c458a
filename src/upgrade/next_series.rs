//! What a step to another series changes for this cluster. `docs/guides/upgrade-mariadb.md` says how the facts were found.

use super::check_names::{Check, Subject};
use super::series::{Jump, jump, path};
use super::surroundings::Inventory;
use crate::consent::Risk;
use crate::ddl::knowledge::is_reserved_in;
use crate::quirk::Quirk;
use crate::sql::ServerVersion;

/// Defaults that clients notice: the variable, the first version with the new default, the old one, and what changes.
#[rustfmt::skip]
const CHANGED_DEFAULTS: &[(&str, ServerVersion, &str, &str)] = &[
    ("explicit_defaults_for_timestamp", Quirk::ExplicitTimestamps.since(), "OFF", "ON, so new TIMESTAMP columns get no automatic value"),
    ("histogram_type", Quirk::JsonHistograms.since(), "DOUBLE_PREC_HB", "JSON_HB, with a new cost model: query plans may change"),
    ("have_ssl", Quirk::TlsByDefault.since(), "DISABLED", "YES, with a certificate that the server makes itself"),
    ("collation_server", Quirk::Uca1400ByDefault.since(), "utf8mb4_general_ci", "utf8mb4_uca1400_ai_ci, also for new tables that name only a character set"),
    ("character_set_server", Quirk::Utf8mb4ByDefault.since(), "latin1", "utf8mb4"),
    ("innodb_snapshot_isolation", Quirk::SnapshotIsolation.since(), "OFF", "ON, so a transaction that changes a row which has changed since its snapshot fails with error 1020"),
];

/// None where the nodes stay in their series, or go back.
pub(super) fn checks(subject: &Subject) -> Vec<Check> {
    let to = subject.target.version;
    let Some(from) =
        subject.pending_versions().into_iter().find(|from| matches!(jump(*from, to), Jump::Series | Jump::TooFar))
    else {
        return Vec::new();
    };
    let mut checks = vec![supported_step(from, to)];
    if to.is_untested() {
        let text = format!("No test has met {}. What it changes is known only in part.", subject.target);
        checks.push(Check::fail(Risk::UntestedVersion.code(), text).acceptable());
    }
    checks.extend(removed_variables(from, to));
    match &subject.around.inventory {
        Ok(held) => checks.extend([
            system_versioned_tables(held, from, to),
            defaults(held, from, to),
            reserved(held, from, to),
            plugins(held),
        ]),
        Err(why) => {
            checks.push(Check::unseen("series-changes", format!("It is unknown what changes for this cluster: {why}")))
        }
    }
    checks
}

fn supported_step(from: ServerVersion, to: ServerVersion) -> Check {
    const CODE: &str = "unsupported-step";
    const DDL_MUST_WAIT_NOTICE: &str =
        "DDL must wait until the last node is done, that of applications too: the series make different tables of it.";
    if jump(from, to) == Jump::Series {
        return Check::warn(CODE, format!("MariaDB supports this step as a rolling upgrade. {DDL_MUST_WAIT_NOTICE}"));
    }
    let through = path(from, to).map_or(String::new(), |path| format!(" The supported path is {path}."));
    Check::fail(
        CODE,
        format!("MariaDB does not support this step as a rolling upgrade.{through} {DDL_MUST_WAIT_NOTICE}"),
    )
    .acceptable()
}

/// From the manual's page "Upgrading from MariaDB 11.8 to MariaDB 12.3". It is unknown whether they stop a start, so this only
/// warns. It does so whatever the nodes have configured, because clients use these variables too.
fn removed_variables(from: ServerVersion, to: ServerVersion) -> Option<Check> {
    if !Quirk::LacksOldVariables.comes_between(from, to) {
        return None;
    }
    let text = "MariaDB 12.0 has removed `big_tables`, `large_page_size` and `storage_engine`. A node may not start with them. \
                Take them out of option files and applications; `default_storage_engine` replaces the last.";
    Some(Check::warn("removed-variables", text))
}

fn system_versioned_tables(held: &Inventory, from: ServerVersion, to: ServerVersion) -> Check {
    const CODE: &str = "versioned-tables";
    if held.versioned_tables.is_empty() || !Quirk::LongerTimestamp.comes_between(from, to) {
        return Check::pass(CODE, "No system-versioned table is stored in another way.");
    }
    let text = format!(
        "A write to {} gets a node voted out while the series are mixed: they mark current rows differently. Accept this only if \
         nothing writes there until the end.",
        held.versioned_tables.join(", ")
    );
    Check::fail(CODE, text).acceptable()
}

fn defaults(held: &Inventory, from: ServerVersion, to: ServerVersion) -> Check {
    const CODE: &str = "changed-defaults";
    let changed = CHANGED_DEFAULTS.iter().filter(|(name, since, old, _)| {
        from < *since && *since <= to && held.variables.get(*name).is_some_and(|value| value == old)
    });
    let changed: Vec<String> = changed.map(|(name, _, old, new)| format!("{name} from {old} to {new}")).collect();
    if changed.is_empty() {
        return Check::pass(CODE, "No default that clients notice is known to change.");
    }
    // A package may take such a line out of the file that it ships.
    Check::warn(CODE, format!("Unless a file of your own sets them, these change: {}.", changed.join("; ")))
}

fn reserved(held: &Inventory, from: ServerVersion, to: ServerVersion) -> Check {
    const CODE: &str = "reserved-words";
    let is_new = |word: &str| is_reserved_in(word, to) && !is_reserved_in(word, from);
    let names: Vec<&str> = held.names.iter().filter(|(_, word)| is_new(word)).map(|(name, _)| name.as_str()).collect();
    if names.is_empty() {
        return Check::pass(CODE, "No name of a table or column becomes a reserved word.");
    }
    Check::warn(
        CODE,
        format!("These names become reserved words, and queries fail without backticks: {}.", names.join(", ")),
    )
}

fn plugins(held: &Inventory) -> Check {
    match held.plugins.as_slice() {
        [] => Check::pass("plugins", "No plugin is loaded from a library."),
        all => Check::warn(
            "plugins",
            format!("These libraries are needed in a build for the new series: {}.", all.join(", ")),
        ),
    }
}
