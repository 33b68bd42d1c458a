//! What 15 migration frameworks send, as the live tests `migrate::frameworks` have recorded it in `fixtures/frameworks`.

use std::path::Path;

use galera_schema::sql::{Dialect, ServerVersion, split};
use serde_json::Value;

#[test]
fn every_recorded_statement_is_understood_and_planned_as_written() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/frameworks");
    let files: Vec<_> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(files.len(), 15);
    for file in files {
        let mut command = crate::deadline::command(env!("CARGO_BIN_EXE_schema"));
        command.args(["plan", "--server-version", "10.11.19", "--database", "shop", "--format", "json"]);
        let output = command.args(["--framework", "plain"]).arg(&file).env_remove("SCHEMA_CONFIG").output().unwrap();
        let plan: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        let planned = plan["statements"].as_array().unwrap();
        for statement in planned {
            assert_ne!(statement["method"], "REFUSE", "{}: {statement:#}", file.display());
            let clauses = statement["operations"].as_array().unwrap();
            assert!(clauses.iter().all(|clause| clause["op"] != "opaque"), "{}: {statement:#}", file.display());
        }
        let text = std::fs::read_to_string(&file).unwrap();
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let sent: Vec<&str> = split(&text, &dialect).statements().map(|statement| statement.text).collect();
        let written = planned.iter().map(|one| one.get("written").unwrap_or(&one["sql"]).as_str().unwrap());
        let mut written: Vec<&str> = written.collect();
        // The parts of a statement that the plan splits all name it.
        written.dedup();
        assert_eq!(written, sent, "{}", file.display());
    }
}
