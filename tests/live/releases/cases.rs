//! One migration for each method. A release saves its plan, finishes it, and is killed in the middle of it.

use std::path::PathBuf;

use galera_schema::sandbox::{Node, Sandbox};

use super::Release;
use crate::running::{assert_all_home, definition};
use crate::support::{POLICY, all_caught_up, database, schema};

pub const LAST_WITH_RETIRED_METHODS: u32 = 9;

pub struct Case {
    pub name: &'static str,
    /// The first format with this method.
    pub since: u32,
    /// Lines under `[policy]`.
    policy: &'static str,
    options: &'static [&'static str],
    pub sql: &'static str,
    rows: u32,
    /// Gives a row on the second node when the run is half-way.
    pub half_way: &'static str,
    /// The schema changes that have finished by then, and so stay after `abort`.
    left_by_abort: Option<&'static str>,
}

pub const CASES: &[Case] = &[
    Case {
        name: "toi",
        since: 1,
        policy: "",
        options: &[],
        sql: "SET foreign_key_checks = 0; ALTER TABLE t ADD COLUMN added INT",
        rows: 20,
        half_way: "select 1 from information_schema.columns where table_schema = 'app' and column_name = 'added'",
        left_by_abort: None,
    },
    Case {
        name: "rsu",
        since: 1,
        policy: "",
        options: &["--method", "rsu"],
        sql: "ALTER TABLE t ADD INDEX by_note (note)",
        rows: 20,
        half_way: "select 1 from information_schema.statistics where table_schema = 'app' and index_name = 'by_note'",
        left_by_abort: None,
    },
    Case {
        name: "rsu-conversion",
        since: 1,
        policy: "",
        options: &["--method", "rsu", "--accept", "conversion-window,values-fit-old-type"],
        sql: "ALTER TABLE t MODIFY n BIGINT NOT NULL",
        rows: 20,
        half_way: "select 1 from information_schema.columns where table_schema = 'app' and data_type = 'bigint'",
        left_by_abort: None,
    },
    Case {
        name: "pt-osc",
        since: 1,
        policy: "",
        options: &["--method", "pt-osc"],
        sql: "ALTER TABLE t MODIFY n BIGINT NOT NULL",
        rows: 20,
        half_way: "select 1 from information_schema.triggers where trigger_schema = 'app'",
        left_by_abort: None,
    },
    Case {
        name: "rsu-guards",
        since: 2,
        policy: "",
        options: &["--method", "rsu", "--accept", "conversion-window"],
        sql: "ALTER TABLE t MODIFY n BIGINT NOT NULL",
        rows: 20,
        half_way: "select 1 from information_schema.columns where table_schema = 'app' and data_type = 'bigint'",
        left_by_abort: None,
    },
    Case {
        name: "new-column",
        since: 2,
        policy: "forbid = ['toi', 'split', 'rsu', 'pt-osc']",
        options: &[],
        sql: "ALTER TABLE t MODIFY n VARCHAR(20) NOT NULL",
        rows: 20,
        half_way: "select 1 from information_schema.triggers where trigger_schema = 'app'",
        left_by_abort: None,
    },
    Case {
        name: "rows",
        since: 2,
        policy: "",
        options: &[],
        sql: "UPDATE t SET n = n + 1",
        // So many that it runs in chunks.
        rows: 70_000,
        half_way: "select 1 from app.t where n > id and id = 1",
        left_by_abort: None,
    },
    Case {
        name: "shadow-table",
        since: 4,
        policy: "",
        options: &["--method", "shadow-table"],
        sql: "ALTER TABLE t MODIFY n BIGINT NOT NULL",
        rows: 20,
        half_way: "select 1 from information_schema.triggers where trigger_schema = 'app'",
        left_by_abort: None,
    },
    REPLAYED_BACKFILL,
    Case {
        name: "fenced-backfill",
        since: 8,
        policy: "",
        options: &[],
        sql: "UPDATE t SET note = n; ALTER TABLE t DROP n",
        rows: 20,
        half_way: "select 1 from app.t where id = 1 and note = '1'",
        left_by_abort: None,
    },
];

/// It stops before the DROP. `cents` has its default then, so a row that a client inserts gets 0, and not NULL.
pub const REPLAYED_BACKFILL: Case = Case {
    name: "replayed-backfill",
    since: 8,
    policy: "",
    options: &[],
    sql: "ALTER TABLE t ADD cents INT; UPDATE t SET cents = n * 100; \
          ALTER TABLE t MODIFY cents INT NOT NULL DEFAULT 0; ALTER TABLE t DROP n",
    rows: 20,
    half_way: r#"select 1 from galera_schema.journal where body like '{"state":{"pass":3,%'"#,
    left_by_abort: Some("ALTER TABLE t ADD cents INT NOT NULL DEFAULT 0"),
};

/// Makes `t`, as every case finds it.
pub async fn set_up(sandbox: &Sandbox, name: &str, rows: u32) {
    database(sandbox, name).await;
    let table = "create table t (id int primary key, n int not null, note varchar(20)) default charset = latin1";
    for sql in [table, &fill(rows, 0), "analyze table t"] {
        sandbox.nodes()[0].execute_in(name, sql).await.unwrap();
    }
    all_caught_up(sandbox).await;
}

/// Fills `t`. So many rows from the first on have been through the backfill of the case `rows`.
pub fn fill(rows: u32, changed: u32) -> String {
    let values = format!("seq, seq + (seq <= {changed}), if(seq < 9, concat('note ', seq), null)");
    format!("insert into t select {values} from seq_1_to_{rows}")
}

/// A checksum of the rows of `t`, in those of the columns with values that it has.
pub async fn checksum(node: &Node, database: &str) -> String {
    node.value("set statement wsrep_sync_wait = 1 for select 1").await.unwrap();
    let columns = format!(
        "select group_concat(column_name order by column_name) from information_schema.columns \
         where table_schema = '{database}' and table_name = 't' and column_name in ('id', 'n', 'note', 'cents')"
    );
    let columns = node.value(&columns).await.unwrap().unwrap();
    let sum = format!("select concat(count(*), ' ', sum(crc32(concat_ws('|', {columns})))) from {database}.t");
    node.value(&format!("set statement wsrep_sync_wait = 1 for {sum}")).await.unwrap().unwrap()
}

/// The sandbox's configuration with these lines under `[policy]`.
pub fn config(sandbox: &Sandbox, policy: &str) -> PathBuf {
    let text = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let (before, _) = text.split_once("[policy]").unwrap();
    let file = sandbox.dir().join("release.toml");
    std::fs::write(&file, format!("{before}{POLICY}settle = '100ms'\n{policy}\n")).unwrap();
    file
}

impl Case {
    /// Whether the format is recorded with this case.
    pub fn is_in(&self, release: Release) -> bool {
        release.0 >= self.since && (!self.is_retired() || release.0 <= LAST_WITH_RETIRED_METHODS)
    }

    pub fn is_retired(&self) -> bool {
        matches!(self.name, "pt-osc" | "new-column")
    }

    /// Its policy has left only the shadow column.
    pub fn has_no_method_today(&self) -> bool {
        self.name == "new-column"
    }

    pub async fn set_up(&self, sandbox: &Sandbox) {
        set_up(sandbox, "app", self.rows).await;
    }

    pub fn config(&self, sandbox: &Sandbox) -> PathBuf {
        config(sandbox, self.policy)
    }

    /// The command line that plans or applies it.
    pub fn arguments<'a>(&self, command: &[&'a str]) -> Vec<&'a str> {
        [command, self.options, &["--database", "app", "-e", self.sql]].concat()
    }

    /// All nodes hold what the plain client leaves.
    pub async fn assert_done(&self, sandbox: &Sandbox) {
        let node = &sandbox.nodes()[0];
        set_up(sandbox, "plain", self.rows).await;
        node.execute_in("plain", self.sql).await.unwrap();
        assert_like_plain(sandbox, &checksum(node, "plain").await).await;
    }

    /// All nodes hold the table as it was before the unfinished statement, with the rows of this checksum.
    pub async fn assert_undone(&self, sandbox: &Sandbox, rows: &str) {
        set_up(sandbox, "plain", self.rows).await;
        if let Some(finished) = self.left_by_abort {
            sandbox.nodes()[0].execute_in("plain", finished).await.unwrap();
        }
        assert_like_plain(sandbox, rows).await;
    }
}

/// `app.t` is defined as `plain.t` is, every node is in service, and the run has left nothing.
pub async fn assert_like_plain(sandbox: &Sandbox, rows: &str) {
    const LEFT_OVER: &str = "select trigger_name from information_schema.triggers where trigger_schema = 'app' union \
        select table_name from information_schema.tables where table_schema = 'app' and table_name <> 't'";
    let plain = definition(&sandbox.nodes()[0], "plain.t").await;
    for node in sandbox.nodes() {
        assert_eq!(checksum(node, "app").await, rows, "{}", node.name());
        assert_eq!(definition(node, "app.t").await, plain, "{}", node.name());
        assert_eq!(node.value(LEFT_OVER).await.unwrap(), None, "{}", node.name());
    }
    assert_all_home(sandbox).await;
    schema(sandbox, &["verify"]).expect_code(0);
    let status = schema(sandbox, &["status"]).expect_code(0).stdout;
    assert!(status.contains("No run is open."), "{status}");
}
