//! The axis of migration shapes.

use super::traits::{PLAIN, Trait};

pub struct Shape {
    pub name: &'static str,
    /// Statements between `; `, with the placeholders of `Combination::expand`. A key is missing at `<gap>`.
    pub sql: &'static str,
    /// What it needs of the table.
    pub table: Trait,
    pub kind: Kind,
    /// The columns and tables that its backfills write.
    pub fills: &'static str,
    /// What a client assigns that keeps the new columns current itself.
    pub alike: &'static str,
    /// What a client's UPDATE assigns, so that it meets the migration.
    pub write: &'static str,
    /// The errors of client statements that are not valid after it.
    pub errors: &'static str,
    /// The errors of a client that writes back what it has read a moment ago.
    pub stale_errors: &'static str,
    /// No trigger can tell a new column's default from a value that a client has inserted.
    pub draws_defaults: bool,
    /// It runs in chunks beside clients without a watch.
    pub is_row_by_row: bool,
    /// A row change of it overwrites or deletes values under a name that clients know.
    pub overwrites: bool,
    /// It fills `cents`, which may be NULL at any time.
    pub may_be_cleared: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    /// It changes no row.
    Definition,
    /// It changes or deletes what clients have written.
    InPlace,
    /// It fills something new, and keeps the source.
    Fill,
    /// It fills something new, and removes the source.
    Move,
}

const DEFINITION: Shape = Shape {
    name: "",
    sql: "",
    table: PLAIN,
    kind: Kind::Definition,
    fills: "",
    alike: "",
    write: "src = src + 251",
    errors: "",
    stale_errors: "",
    draws_defaults: false,
    is_row_by_row: false,
    overwrites: false,
    may_be_cleared: false,
};
const IN_PLACE: Shape = Shape { kind: Kind::InPlace, overwrites: true, ..DEFINITION };
const MOVE: Shape = Shape { kind: Kind::Move, errors: "1054", ..DEFINITION };
const TO_CENTS: Shape = Shape { fills: "t.cents", alike: "cents = src * 100", ..MOVE };

#[rustfmt::skip]
pub const SHAPES: &[Shape] = &[
    Shape {
        name: "fill-drop",
        may_be_cleared: true,
        sql: "ALTER TABLE t ADD cents BIGINT; UPDATE t SET cents = src * 100<where>; <drop>",
        ..TO_CENTS
    },
    Shape {
        name: "default-before-drop",
        sql: "ALTER TABLE t ADD cents BIGINT; UPDATE t SET cents = src * 100; \
              ALTER TABLE t MODIFY cents BIGINT NOT NULL DEFAULT 0; <drop>",
        ..TO_CENTS
    },
    Shape {
        name: "default-before-fill",
        sql: "ALTER TABLE t ADD cents BIGINT; ALTER TABLE t ALTER cents SET DEFAULT 0; UPDATE t SET cents = src * 100; <drop>",
        ..TO_CENTS
    },
    Shape {
        name: "fill-by-default",
        sql: "ALTER TABLE t ADD cents BIGINT DEFAULT (src * 100); ALTER TABLE t ALTER cents SET DEFAULT NULL; <drop>",
        ..TO_CENTS
    },
    Shape {
        name: "fill-by-generation",
        sql: "ALTER TABLE t ADD cents BIGINT AS (src * 100) STORED; ALTER TABLE t MODIFY cents BIGINT; <drop>",
        fills: "t.cents",
        stale_errors: "1906",
        ..MOVE
    },
    Shape {
        name: "check-before-drop",
        sql: "ALTER TABLE t ADD cents BIGINT; UPDATE t SET cents = src * 100; \
              ALTER TABLE t ADD CONSTRAINT filled CHECK (cents IS NOT NULL); <drop>",
        errors: "1054 4025",
        ..TO_CENTS
    },
    Shape {
        name: "padded-default",
        sql: "ALTER TABLE t ADD token BINARY(16) NOT NULL DEFAULT ''; UPDATE t SET token = UNHEX(MD5(src))<where>; <drop>",
        fills: "t.token",
        alike: "token = UNHEX(MD5(src))",
        ..MOVE
    },
    Shape {
        name: "rounded-default",
        sql: "ALTER TABLE t ADD price DECIMAL(8,2) DEFAULT 0.005; UPDATE t SET price = src / 7<where>; <drop>",
        fills: "t.price",
        alike: "price = src / 7",
        ..MOVE
    },
    Shape {
        name: "zoned-default",
        sql: "ALTER TABLE t ADD due TIMESTAMP NOT NULL DEFAULT '2019-09-09 09:00:00'; \
              UPDATE t SET due = FROM_UNIXTIME(1600000000 + src)<where>; <drop>",
        fills: "t.due",
        alike: "due = FROM_UNIXTIME(1600000000 + src)",
        ..MOVE
    },
    Shape {
        name: "random-default",
        table: Trait { ignore: "t.token", ..PLAIN },
        sql: "ALTER TABLE t ADD cents BIGINT, ADD token CHAR(36) DEFAULT (UUID()); \
              UPDATE t SET cents = src * 100, token = MD5(src) WHERE src > 40<and>; <drop>",
        fills: "t.cents",
        draws_defaults: true,
        ..MOVE
    },
    Shape {
        name: "conditional-fill",
        sql: "ALTER TABLE t ADD size VARCHAR(8) NOT NULL DEFAULT 'small'; UPDATE t SET size = 'large' WHERE src > 40<and>; <drop>",
        fills: "t.size",
        alike: "size = IF(src > 40, 'large', 'small')",
        ..MOVE
    },
    Shape {
        name: "dependent-fills",
        sql: "ALTER TABLE t ADD size ENUM('small','large') NOT NULL DEFAULT 'small', ADD cents BIGINT; \
              UPDATE t SET size = 'large' WHERE src > 40<and>; UPDATE t SET cents = src * 100 WHERE size = 'large'; <drop>",
        fills: "t.size t.cents",
        alike: "size = IF(src > 40, 'large', 'small'), cents = IF(src > 40, src * 100, NULL)",
        ..MOVE
    },
    Shape {
        name: "fill-by-join",
        may_be_cleared: true,
        table: Trait {
            first: "CREATE TABLE rate (of_state VARCHAR(4) PRIMARY KEY, factor INT); INSERT INTO rate VALUES ('new', 100), ('paid', 90)",
            ..PLAIN
        },
        sql: "ALTER TABLE t ADD cents BIGINT; UPDATE t JOIN rate ON of_state = state SET cents = src * factor<where>; <drop>",
        alike: "cents = src * IF(state = 'new', 100, 90)",
        ..TO_CENTS
    },
    Shape {
        name: "own-cascade",
        table: Trait { first: "CREATE TABLE author (id INT PRIMARY KEY); INSERT INTO author SELECT seq FROM seq_0_to_799", ..PLAIN },
        sql: "ALTER TABLE t ADD author INT; UPDATE t SET author = src<where>; \
              ALTER TABLE t ADD CONSTRAINT t_author FOREIGN KEY (author) REFERENCES author (id) ON DELETE SET NULL; \
              DELETE FROM author WHERE id % 10 = 6; <drop>",
        fills: "t.author",
        stale_errors: "1452",
        ..MOVE
    },
    Shape {
        name: "own-insert",
        may_be_cleared: true,
        sql: "ALTER TABLE t ADD cents BIGINT; UPDATE t SET cents = src * 100<where>; \
              INSERT INTO t (<columns>, cents) VALUES (<own row>, -1); <drop>",
        ..TO_CENTS
    },
    Shape {
        name: "rename-by-fill",
        sql: "ALTER TABLE t ADD wide BIGINT; UPDATE t SET wide = src; <drop>; ALTER TABLE t RENAME COLUMN wide TO src",
        fills: "t.wide t.src",
        alike: "wide = src",
        ..MOVE
    },
    Shape {
        name: "name-taken-over",
        sql: "<release>ALTER TABLE t RENAME COLUMN src TO old_src; ALTER TABLE t ADD src BIGINT NOT NULL DEFAULT 0; \
              UPDATE t SET src = old_src; ALTER TABLE t DROP old_src",
        fills: "t.src",
        overwrites: true,
        errors: "1054 1364",
        ..MOVE
    },
    Shape {
        name: "move-to-child",
        sql: "CREATE TABLE detail (<reference columns>, amount INT NOT NULL, PRIMARY KEY (<reference>), \
              CONSTRAINT detail_t FOREIGN KEY (<reference>) REFERENCES t (<key>) <cascade>); \
              INSERT INTO detail SELECT <key>, src FROM t<where>; <drop>",
        fills: "detail",
        ..MOVE
    },
    Shape {
        name: "move-to-table",
        sql: "CREATE TABLE detail (<reference columns>, amount INT NOT NULL, PRIMARY KEY (<reference>)); \
              INSERT INTO detail SELECT <key>, src FROM t<where>; <drop>",
        fills: "detail",
        ..MOVE
    },
    Shape {
        name: "move-to-parent",
        sql: "CREATE TABLE detail (<reference columns>, amount INT NOT NULL, PRIMARY KEY (<reference>)); \
              CREATE TABLE remark (n INT PRIMARY KEY, <reference columns>, \
              FOREIGN KEY (<reference>) REFERENCES detail (<reference>) <cascade>); \
              INSERT INTO detail SELECT <key>, src FROM t<where>; <drop>",
        fills: "detail",
        ..MOVE
    },
    Shape {
        name: "table-swap",
        sql: "CREATE TABLE t_new LIKE t; ALTER TABLE t_new MODIFY src BIGINT NOT NULL; \
              INSERT INTO t_new (<columns><own parent>) SELECT <columns><own parent> FROM t; \
              RENAME TABLE t TO t_old, t_new TO t; DROP TABLE t_old",
        fills: "t t_new",
        errors: "1146",
        ..MOVE
    },
    Shape {
        name: "fill-not-null",
        sql: "ALTER TABLE t ADD cents BIGINT; UPDATE t SET cents = src * 100 WHERE cents IS NULL; \
              ALTER TABLE t MODIFY cents BIGINT NOT NULL",
        kind: Kind::Fill,
        is_row_by_row: true,
        // The source stays, so nothing promises that `cents` follows it.
        write: "name = CONCAT(name, '.')",
        errors: "1048 1364",
        ..TO_CENTS
    },
    Shape {
        name: "fill-two-not-null",
        sql: "ALTER TABLE t ADD cents BIGINT, ADD twice BIGINT; UPDATE t SET cents = src * 100, twice = qty * 2; \
              ALTER TABLE t MODIFY twice BIGINT NOT NULL",
        kind: Kind::Fill,
        is_row_by_row: true,
        fills: "t.cents t.twice",
        write: "name = CONCAT(name, '.')",
        errors: "1048 1364",
        ..DEFINITION
    },
    Shape {
        name: "fill-two",
        sql: "ALTER TABLE t ADD cents BIGINT, ADD twice BIGINT; UPDATE t SET cents = src * 100, twice = qty * 2<where>",
        kind: Kind::Fill,
        is_row_by_row: true,
        fills: "t.cents t.twice",
        // Only one of the two.
        alike: "cents = src * 100",
        write: "name = CONCAT(name, '.')",
        ..DEFINITION
    },
    Shape {
        name: "fill-beside-old-column",
        sql: "ALTER TABLE t ADD cents BIGINT; UPDATE t SET cents = src * 100, code = -qty<where>",
        kind: Kind::Fill,
        is_row_by_row: true,
        fills: "t.cents t.code",
        overwrites: true,
        alike: "cents = src * 100",
        write: "name = CONCAT(name, '.')",
        ..DEFINITION
    },
    Shape { name: "purge", sql: "DELETE FROM t WHERE src > 40<and>", is_row_by_row: true, ..IN_PLACE },
    Shape { name: "raise", sql: "UPDATE t SET src = src * 2<where>", ..IN_PLACE },
    Shape {
        name: "dedupe",
        table: Trait { constraints: "KEY of_code (code)", ..PLAIN },
        sql: "DELETE later FROM t later JOIN t earlier ON earlier.code = later.code AND earlier.qty < later.qty; \
              ALTER TABLE t DROP KEY of_code, ADD UNIQUE KEY one_code (code)",
        // Some of the client's new rows repeat a code, which is valid only before the migration.
        errors: "1062",
        is_row_by_row: true,
        ..IN_PLACE
    },
    Shape {
        name: "fewer-members",
        sql: "UPDATE t SET state = IF(state = 'new', 'paid', 'new'); ALTER TABLE t MODIFY state ENUM('new','paid') NOT NULL",
        write: "state = 'paid'",
        ..IN_PLACE
    },
    Shape { name: "new-types", sql: "ALTER TABLE t MODIFY src DECIMAL(12,2) NOT NULL, MODIFY code BIGINT", ..DEFINITION },
    Shape { name: "wider-key", table: Trait { child: "item", ..PLAIN }, sql: "<unlink>; <gap><widen>; <link>", ..DEFINITION },
    Shape {
        name: "new-charset",
        sql: "ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci",
        write: "name = CONCAT(name, 'ß')",
        ..DEFINITION
    },
    Shape { name: "add-index", sql: "CREATE INDEX of_both ON t (src, name)", ..DEFINITION },
    Shape {
        name: "add-unique",
        sql: "ALTER TABLE t ADD UNIQUE KEY one_name (name)",
        write: "name = CONCAT(name, '.')",
        ..DEFINITION
    },
    Shape {
        name: "add-foreign-key",
        table: Trait { first: "CREATE TABLE zone (id INT PRIMARY KEY); INSERT INTO zone SELECT seq FROM seq_0_to_799", ..PLAIN },
        sql: "ALTER TABLE t ADD CONSTRAINT t_zone FOREIGN KEY (src) REFERENCES zone (id)",
        ..DEFINITION
    },
];
