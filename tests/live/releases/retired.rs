//! Stopped runs of pt-osc and of the shadow column, in states that no recording has.

use galera_schema::sandbox::{Error, Sandbox};
use serde_json::{Value, json};

use super::Release;
use super::cases::{CASES, Case, LAST_WITH_RETIRED_METHODS, config};
use super::stored_runs::loaded;
use crate::folders::{assert_says, value};
use crate::support::{all_caught_up, schema_with};

const RELEASE: Release = Release(LAST_WITH_RETIRED_METHODS);

fn case(name: &str) -> &'static Case {
    CASES.iter().find(|case| case.name == name).unwrap()
}

async fn stored_plan(sandbox: &Sandbox) -> Result<Value, Error> {
    Ok(serde_json::from_str(&value(sandbox, "select plan from galera_schema.run").await?).unwrap())
}

/// The process has died after the server had swapped, so only the nodes show it.
pub async fn a_swapped_copy_is_tidied() -> Result<(), Error> {
    for (name, command) in
        [("pt-osc", "resume"), ("pt-osc", "abort"), ("new-column", "resume"), ("new-column", "abort")]
    {
        let sandbox = loaded(RELEASE, &format!("stopped/{name}")).await;
        let swap = match stored_plan(&sandbox).await?.pointer("/statements/0/new_column") {
            Some(column) => format!("{}; {}", column["fill"].as_str().unwrap(), column["swap"].as_str().unwrap()),
            None => {
                let tag = value(&sandbox, "select right(id, 6) from galera_schema.run").await?;
                format!("replace into _t_{tag}_new select * from t; rename table t to _t_{tag}_old, _t_{tag}_new to t")
            }
        };
        sandbox.nodes()[0].execute_in("app", &swap).await?;
        all_caught_up(&sandbox).await;
        let ended = schema_with(&case(name).config(&sandbox), &[command, "--yes"]).expect_code(0);
        assert!(!ended.stderr.contains("instead"), "{}", ended.stderr);
        case(name).assert_done(&sandbox).await;
    }
    Ok(())
}

/// The run has stopped in an earlier pass.
pub async fn a_later_statement_is_planned_again() -> Result<(), Error> {
    let sandbox = loaded(RELEASE, "stopped/toi").await;
    let mut plan = stored_plan(&sandbox).await?;
    let saved: Value = serde_json::from_str(&RELEASE.read("plans/new-column.json")).unwrap();
    let (mut statement, index) = (saved["statements"][0].clone(), plan["statements"].as_array().unwrap().len() + 1);
    statement["index"] = json!(index);
    plan["statements"].as_array_mut().unwrap().push(statement);
    plan["passes"].as_array_mut().unwrap().push(json!({ "method": "NEW-COLUMN", "statements": [index] }));
    let text: String = plan.to_string().bytes().map(|byte| format!("{byte:02x}")).collect();
    sandbox.nodes()[0]
        .execute(&format!("update galera_schema.run set plan = convert(x'{text}' using utf8mb4)"))
        .await?;

    let config = config(&sandbox, "");
    assert_says(
        &schema_with(&config, &["resume", "--yes"]).expect_code(6),
        &["NEW-COLUMN, which is gone", "schema resume"],
    );
    assert_says(&schema_with(&config, &["resume", "--yes"]).expect_code(0), &["runs by TOI instead"]);
    let columns = "select group_concat(column_name, ' ', data_type order by ordinal_position) from information_schema.columns \
                   where table_schema = 'app'";
    assert_eq!(value(&sandbox, columns).await?, "id int,n varchar,note varchar,added int");
    assert_eq!(value(&sandbox, "select sum(n) from app.t").await?, "210");
    Ok(())
}
