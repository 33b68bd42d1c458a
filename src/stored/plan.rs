//! Migrates the JSON of a stored plan to today's format. Each step may be repeated, because a takeover can store its result.

use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::{Unreadable, forbidden_today, format_of, refuse_newer, triggers};
use crate::ddl::ast::Kind;
use crate::plan::{FORMAT, Plan};
use crate::sql::TableName;

/// Migrates the plan of a run of any kind. `home` is the journal's database, to which the run's triggers write.
pub(crate) fn migrate_run(plan: &mut Value, home: &str) -> Result<(), Unreadable> {
    migrate(plan)?;
    if format_of(plan) <= triggers::LAST_UNSAFE_FORMAT {
        each(plan, "statements").for_each(|statement| give_triggers_todays_handlers(statement, home));
    }
    Ok(())
}

/// Reads a plan that stands within a journal entry.
pub(crate) fn optional_plan<'de, D: Deserializer<'de>>(source: D) -> Result<Option<Plan>, D::Error> {
    let read = |mut plan: Value| -> Result<Plan, Unreadable> {
        migrate(&mut plan)?;
        Ok(Plan::deserialize(&plan)?)
    };
    Option::<Value>::deserialize(source)?.map(read).transpose().map_err(serde::de::Error::custom)
}

pub(super) fn migrate(plan: &mut Value) -> Result<(), Unreadable> {
    refuse_newer(plan)?;
    let format = format_of(plan);
    if format == u64::from(FORMAT) {
        return Ok(());
    }
    replace_retired_methods(plan);
    if format < 3 {
        add_session_steps(plan);
    }
    for statement in each(plan, "statements") {
        add_names(statement);
        add_reach(statement);
        add_autocommit(statement);
        if format <= 8 {
            each(statement, "watches").filter_map(|watch| watch.get_mut("replay")).for_each(mark_own_records);
        }
    }
    Ok(())
}

/// The objects in a member of `parent` that is a list.
fn each<'v>(parent: &'v mut Value, member: &str) -> impl Iterator<Item = &'v mut Value> + use<'v> {
    parent.get_mut(member).and_then(Value::as_array_mut).into_iter().flatten().filter(|item| item.is_object())
}

/// The items of a list; none where it is missing.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Up to format 9, pt-osc and the shadow column were methods.
fn replace_retired_methods(plan: &mut Value) {
    if plan["wanted"] == "pt-osc" {
        plan["wanted"] = json!("shadow-table");
    }
    for statement in each(plan, "statements").filter(|it| it["method"] == "PT-OSC" || it["method"] == "NEW-COLUMN") {
        // What those methods would have sent is never sent now. An empty text was withheld as a secret.
        if statement["execute"] != "" {
            statement["execute"] = statement["sql"].clone();
        }
    }
    if let Some(forbid) = plan.pointer_mut("/policy/forbid") {
        *forbid = json!(forbidden_today(items(forbid).iter().filter_map(Value::as_str)));
    }
    if let Some(Value::String(forbid)) = plan.pointer_mut("/basis/parts/policy forbid") {
        *forbid = forbidden_today(forbid.split(", ")).join(", ");
    }
}

/// Formats 1 and 2 have no steps: each statement lists all SETs before it. Its steps are those that the one before does not list.
fn add_session_steps(plan: &mut Value) {
    if items(&plan["statements"]).iter().any(|statement| statement.get("steps").is_some()) {
        return;
    }
    let mut before = Vec::new();
    for statement in each(plan, "statements") {
        let sets = items(&statement["session"]).to_vec();
        let shared = sets.iter().zip(&before).take_while(|(own, earlier)| own == earlier).count();
        let step = |sql| json!({ "sql": sql, "database": statement["database"], "constant": true });
        statement["steps"] = sets[shared..].iter().map(step).collect();
        before = sets;
    }
}

/// Without `names`, releases up to format 9 took the table from `object`. The stored fingerprints of a run rest on that.
fn add_names(statement: &mut Value) {
    let Some(object) = statement["object"].as_str().filter(|_| items(&statement["names"]).is_empty()) else { return };
    let mut tables = items(&statement["tables"]).iter().filter_map(|table| TableName::deserialize(table).ok());
    let split = || object.split_once('.').map(|(database, table)| TableName::new(database, table));
    statement["names"] = json!(Vec::from_iter(tables.find(|table| table.to_string() == object).or_else(split)));
}

/// Format 1 lacks `reaches_others`. It is derived as that release did, so that its stored fingerprints still match.
fn add_reach(statement: &mut Value) {
    if statement.get("reaches_others").is_none() {
        let may_rename = |clause: &Value| matches!(clause["op"].as_str(), Some("rename_table" | "rename" | "opaque"));
        let is_on_one_table = Kind::deserialize(&statement["kind"]).is_ok_and(|kind| kind.is_on_one_table());
        statement["reaches_others"] = json!(!is_on_one_table || items(&statement["operations"]).iter().any(may_rename));
    }
}

/// Up to format 10, a transaction that began at its first row change stood for autocommit being off.
fn add_autocommit(statement: &mut Value) {
    if statement.pointer("/rows/transaction").is_some_and(|begun| *begun == statement["index"]) {
        statement["rows"]["without_autocommit"] = json!(true);
    }
}

/// Up to format 8, a backfill that gives other values the second time was recorded as if clients had written its rows.
fn mark_own_records(replay: &mut Value) {
    if replay.is_object() && ["columns", "copies", "where_null"].iter().all(|member| replay.get(member).is_none()) {
        replay["records_own_writes"] = json!(true);
    }
}

/// The triggers that a stopped run has yet to make.
fn give_triggers_todays_handlers(statement: &mut Value, home: &str) {
    let make_safe = |trigger: &mut Value, name: &str, text: &str| {
        if let Some((name, sql)) = trigger[name].as_str().zip(trigger[text].as_str()) {
            trigger[text] = json!(triggers::made_safe(name, sql, home));
        }
    };
    for trigger in each(statement, "watches").flat_map(|watch| each(watch, "triggers")) {
        make_safe(trigger, "name", "create");
    }
    for table in each(statement, "shadow_tables") {
        for rows in ["/rows", "/back/rows"] {
            let mirrors = table.pointer_mut(rows).into_iter().flat_map(|rows| each(rows, "mirrors"));
            mirrors.for_each(|mirror| make_safe(mirror, "trigger", "body"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn migrated(mut plan: Value) -> Value {
        migrate_run(&mut plan, "home").unwrap();
        let mut again = plan.clone();
        migrate_run(&mut again, "home").unwrap();
        assert_eq!(again, plan);
        plan
    }

    #[test]
    fn a_statement_of_format_1_gets_its_table_its_reach_and_its_sets() {
        let statement = |op: &str, session: &[&str]| {
            json!({ "kind": "alter_table", "object": "a.b.t", "tables": [{ "database": "a.b", "table": "t" }],
                    "operations": [{ "op": op }], "session": session })
        };
        let statements = [statement("force", &["SET a"]), statement("rename_table", &["SET a", "SET b"])];
        let plan = migrated(json!({ "statements": statements }));
        for (statement, (reaches, set)) in items(&plan["statements"]).iter().zip([(false, "SET a"), (true, "SET b")]) {
            assert_eq!(statement["names"], statement["tables"]);
            assert_eq!(statement["reaches_others"], reaches);
            assert_eq!(statement["steps"], json!([{ "sql": set, "database": null, "constant": true }]));
        }
    }

    #[test]
    fn a_plan_that_names_retired_methods_asks_for_and_forbids_the_shadow_table() {
        let plan = migrated(json!({
            "wanted": "pt-osc", "policy": { "forbid": ["new-column", "pt-osc"] },
            "basis": { "format": 9, "parts": { "policy forbid": "new-column, pt-osc" } },
        }));
        assert_eq!(plan["wanted"], "shadow-table");
        assert_eq!(plan["policy"]["forbid"], json!(["shadow-table"]));
        assert_eq!(plan["basis"]["parts"]["policy forbid"], "shadow-table");
    }

    #[test]
    fn a_mirror_that_is_yet_to_be_made_gets_todays_handler() {
        let body = format!("BEGIN {} DO 0; END", triggers::MIRROR_HANDLER);
        let mirror = json!({ "trigger": crate::plan::TriggerKind::Mirror.name("1_abc", "insert"), "body": body });
        let plan = migrated(json!({ "statements": [{ "shadow_tables": [{ "rows": { "mirrors": [mirror] } }] }] }));
        let body = plan.pointer("/statements/0/shadow_tables/0/rows/mirrors/0/body").unwrap().as_str().unwrap();
        assert!(!body.contains(triggers::MIRROR_HANDLER) && body.contains("information_schema.TABLES"), "{body}");
    }
}
