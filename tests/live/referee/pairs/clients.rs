//! The axis of what a client writes. No row is written twice, so each write can come before or after the migration by itself.

use super::traits::{PLAIN, Trait};

pub struct Client {
    pub name: &'static str,
    /// The statements of one round, each with its row. They hold the placeholders of `Combination::client_statements`.
    pub statements: &'static [(&'static str, Row)],
    /// What it needs of the table.
    pub table: Trait,
    pub manner: Manner,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Manner {
    Usual,
    ChangesKeys,
    /// It edits a row by storing a copy under a new key, and deleting the old row, in one transaction.
    MovesByCopy,
    /// Its writes reach `t` by a foreign key's cascade.
    Cascades,
    /// It reads `SELECT *`, and writes every column back.
    SavesWholeRows,
    /// It writes the source, and what the backfill would compute from that.
    WritesBothAlike,
    /// It stores a row's copy in the new table of a move itself.
    CopiesRows,
    /// One statement exchanges the sources of two rows that lie far apart. Half a migration in between shows in both.
    SwapsValues,
    /// It sets a new column back to NULL.
    ClearsValues,
}

/// Which row a round takes. The table is loaded with the even numbers.
#[derive(Clone, Copy)]
pub enum Row {
    Loaded,
    /// The loaded row before that one: its parent, where the table refers to itself.
    Neighbour,
    /// A new one between two loaded rows.
    Between,
    /// A new one after all loaded rows.
    Beyond,
    /// The same, with 1 in `src`.
    BeyondWithOne,
}

impl Row {
    /// Its number, as SQL. The first `rounds` rounds take different rows, scattered over the table.
    pub fn number(self, rounds: usize) -> String {
        // After `+` the round becomes a parameter of a prepared statement.
        let scattered = |offset: u8| format!("((0 + {{n}}) * 131 % {rounds} * 4 + {offset})");
        match self {
            Self::Loaded => scattered(4),
            Self::Neighbour => scattered(2),
            Self::Between => scattered(1),
            Self::Beyond => "(10000 + {n})".into(),
            Self::BeyondWithOne => "((20 + {n}) * 500 + 1)".into(),
        }
    }
}

const NONE: Client = Client { name: "no-client", statements: &[], table: PLAIN, manner: Manner::Usual };
const UPDATE: &str = "UPDATE t SET <write> WHERE <row>";
const INSERT: &str = "INSERT INTO t (<columns>) VALUES (<values>)";
const UPSERT: &str = "INSERT INTO t (<columns>) VALUES (<values>) ON DUPLICATE KEY UPDATE <write>";
const REPLACE: &str = "REPLACE INTO t (<columns>) VALUES (<other values>)";
const DELETE: &str = "DELETE FROM t WHERE <row><only before>";
const OWNED: Trait = Trait {
    first: "CREATE TABLE owner (id INT PRIMARY KEY); INSERT INTO owner SELECT seq FROM <numbers>",
    columns: &[("owner", "INT", "IF(# % 4 = 0, #, NULL)")],
    constraints: "CONSTRAINT t_owner FOREIGN KEY (owner) REFERENCES owner (id) <cascade>",
    ..PLAIN
};

#[rustfmt::skip]
pub const CLIENTS: &[Client] = &[
    NONE,
    Client { name: "updates", statements: &[(UPDATE, Row::Loaded)], ..NONE },
    Client { name: "inserts", statements: &[(INSERT, Row::Between), (INSERT, Row::Beyond)], ..NONE },
    Client {
        name: "inserts-defaults",
        statements: &[(INSERT, Row::BeyondWithOne)],
        table: Trait { then: "ALTER TABLE t ALTER src SET DEFAULT 1", ..PLAIN },
        ..NONE
    },
    Client { name: "upserts", statements: &[(UPSERT, Row::Loaded), (UPSERT, Row::Between)], ..NONE },
    Client { name: "replaces", statements: &[(REPLACE, Row::Loaded), (REPLACE, Row::Between)], ..NONE },
    Client { name: "deletes", statements: &[(DELETE, Row::Neighbour)], ..NONE },
    Client {
        name: "changes-keys",
        statements: &[("UPDATE t SET <other key> WHERE <row>", Row::Loaded)],
        manner: Manner::ChangesKeys,
        ..NONE
    },
    Client {
        name: "moves-by-copy",
        statements: &[(
            "BEGIN NOT ATOMIC START TRANSACTION; <copy>; DELETE FROM t WHERE <row><only before>; COMMIT; END \
             -- counts as: <copy>; DELETE FROM t WHERE <row><only before>",
            Row::Loaded,
        )],
        manner: Manner::MovesByCopy,
        ..NONE
    },
    Client {
        name: "deletes-parents",
        statements: &[("DELETE FROM owner WHERE id = #", Row::Loaded)],
        table: OWNED,
        manner: Manner::Cascades,
    },
    Client {
        name: "renumbers-parents",
        statements: &[("UPDATE owner SET id = id + 20000 WHERE id = #", Row::Loaded)],
        table: OWNED,
        manner: Manner::Cascades,
    },
    Client { name: "saves-whole-rows", statements: &[(UPDATE, Row::Loaded)], manner: Manner::SavesWholeRows, ..NONE },
    Client {
        name: "writes-both-alike",
        statements: &[("UPDATE t SET <write>, <alike> WHERE <row> -- counts as: UPDATE t SET <write> WHERE <row>", Row::Loaded)],
        manner: Manner::WritesBothAlike,
        ..NONE
    },
    Client {
        name: "copies-rows",
        statements: &[("INSERT IGNORE INTO detail SELECT <key>, src FROM t WHERE <row> -- counts as: DO 0", Row::Loaded)],
        manner: Manner::CopiesRows,
        ..NONE
    },
    Client {
        name: "swaps-values",
        statements: &[(
            "UPDATE t SET src = (SELECT total FROM (SELECT SUM(src) AS total FROM t WHERE <row> OR <far row>) AS pair) - src \
             WHERE <row> OR <far row>",
            Row::Loaded,
        )],
        manner: Manner::SwapsValues,
        ..NONE
    },
    Client {
        name: "clears-values",
        statements: &[("UPDATE t SET cents = NULL WHERE <row> AND cents IS NOT NULL", Row::Loaded)],
        manner: Manner::ClearsValues,
        ..NONE
    },
];
