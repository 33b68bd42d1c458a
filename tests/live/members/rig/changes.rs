//! One change of the application's tables for each method, and for each kind of step outside of replication.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    pub name: &'static str,
    pub sql: &'static str,
    pub method: &'static str,
    /// Lines under `[policy]`.
    pub policy: &'static str,
    /// A statement that adds rows beforehand.
    pub more_rows: Option<&'static str>,
    /// A table that gets the statistics of a large one, with so many pages.
    pub large: Option<(&'static str, u64)>,
    /// A FROM clause that gives a row once the change is made, and none before.
    pub shows_in: &'static str,
    /// About how many [steps](super::gate) a run takes on three nodes.
    pub steps: u64,
}

impl Change {
    pub fn apply<'a>(&self, options: &[&'a str]) -> Vec<&'a str> {
        [&["apply", "--yes", "--database", "app", "--method", self.method, "-e", self.sql], options].concat()
    }
}

pub const TOI: Change = Change {
    name: "toi",
    sql: "ALTER TABLE orders ADD COLUMN remark VARCHAR(20)",
    method: "auto",
    policy: "",
    more_rows: None,
    large: None,
    shows_in: "information_schema.columns WHERE table_schema = 'app' AND column_name = 'remark'",
    steps: 1,
};

pub const ROLL: Change = Change {
    name: "roll",
    sql: "ALTER TABLE orders ADD COLUMN remark VARCHAR(20), FORCE",
    method: "rsu",
    steps: 30,
    ..TOI
};

pub const INDEX: Change = Change {
    name: "index",
    sql: "ALTER TABLE orders ADD INDEX by_place (shelf, bin)",
    shows_in: "information_schema.statistics WHERE table_schema = 'app' AND index_name = 'by_place'",
    steps: 10,
    ..ROLL
};

pub const COPY: Change = Change {
    name: "shadow-table",
    sql: "ALTER TABLE orders MODIFY n BIGINT NOT NULL DEFAULT 0",
    method: "shadow-table",
    shows_in: "information_schema.columns WHERE table_schema = 'app' AND table_name = 'orders' AND data_type = 'bigint'",
    steps: 65,
    ..TOI
};

/// A roll builds the indexes of the copy, and the old table is dropped node by node.
pub const LARGE_COPY: Change = Change { name: "late-indexes", large: Some(("orders", 20_000)), ..COPY };

pub const KEPT_COPY: Change = Change { name: "keep-old", policy: "keep_old = '7d'", ..COPY };

const GUARDS: Change = Change { name: "guards", method: "rsu", steps: 30, ..COPY };

const BACKFILL: Change = Change {
    name: "backfill",
    sql: "ALTER TABLE accounts ADD COLUMN visits INT NOT NULL DEFAULT 0; UPDATE accounts SET visits = visits + 1",
    // Up to 50,000 rows are changed without chunks.
    more_rows: Some("INSERT INTO accounts SELECT seq, 0 FROM seq_1000_to_51000"),
    shows_in: "app.accounts HAVING MIN(visits) = 1 AND MAX(visits) = 1",
    steps: 100,
    ..TOI
};

pub const TRIGGER: Change = Change {
    name: "trigger",
    sql: "CREATE TRIGGER binned BEFORE INSERT ON orders FOR EACH ROW SET NEW.bin = 1",
    shows_in: "information_schema.triggers WHERE trigger_schema = 'app' AND trigger_name = 'binned'",
    steps: 10,
    ..TOI
};

pub const LARGE_DROP: Change = Change {
    name: "large-drop",
    sql: "DROP TABLE shelves",
    // A table that TOI deletes within `max_stall` is left to TOI while a node is away.
    large: Some(("shelves", 50_000_000)),
    shows_in: "information_schema.tables WHERE table_schema = 'app' HAVING SUM(table_name = 'shelves') = 0",
    steps: 10,
    ..TOI
};

pub const ALL: [Change; 10] = [COPY, ROLL, KEPT_COPY, GUARDS, LARGE_COPY, INDEX, TRIGGER, BACKFILL, LARGE_DROP, TOI];
