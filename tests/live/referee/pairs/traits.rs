//! The axis of table traits. A case has two, and its shape and its client may bring more.

/// A name, a type, and the value in the row whose number is `#`. Without a value, the server sets the column.
pub type Column = (&'static str, &'static str, &'static str);

pub const USUAL_KEY: &[Column] = &[("id", "INT", "#")];
/// Migrations change or remove `src`. One `code` in ten is a duplicate.
pub const USUAL_COLUMNS: &[Column] = &[
    ("src", "INT NOT NULL", "# % 500"),
    ("qty", "INT NOT NULL", "#"),
    ("code", "INT", "# - 2 * (# % 20 = 2)"),
    ("name", "VARCHAR(40) NOT NULL", "CONCAT('Zoë ', #)"),
    ("state", "ENUM('new','paid','void') NOT NULL", "1 + (# % 3 = 0)"),
];

/// What the table `t` has besides the usual columns. The SQL may hold the placeholders of `Combination::expand`.
pub struct Trait {
    pub name: &'static str,
    /// Takes the place of the usual primary key.
    pub key: &'static [Column],
    pub columns: &'static [Column],
    /// Keys and constraints in CREATE TABLE.
    pub constraints: &'static str,
    pub options: &'static str,
    /// Runs before `t` is created.
    pub first: &'static str,
    /// Runs when `t` has its rows.
    pub then: &'static str,
    /// A table with a foreign key to `t`, which may be `t` itself.
    pub child: &'static str,
    /// A condition of the migration's row changes, so that they read what this trait adds.
    pub condition: &'static str,
    /// What a migration must send before it drops `src`.
    pub release: &'static str,
    /// The columns and tables that its UPDATE triggers write.
    pub triggers_write: &'static str,
    /// Its column with ON UPDATE.
    pub stamp: &'static str,
    /// Each UPDATE changes `src`, whoever sends it.
    pub assigns_source: bool,
    /// Columns that differ by nature.
    pub ignore: &'static str,
}

pub const PLAIN: Trait = Trait {
    name: "plain",
    key: &[],
    columns: &[],
    constraints: "",
    options: "",
    first: "",
    then: "",
    child: "",
    condition: "",
    release: "",
    triggers_write: "",
    stamp: "",
    assigns_source: false,
    ignore: "",
};

const UPDATED: &[Column] = &[(
    "updated",
    "TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP",
    "'2020-02-02' + INTERVAL # MINUTE",
)];

#[rustfmt::skip]
pub const TRAITS: &[Trait] = &[
    PLAIN,
    Trait { name: "on-update", columns: UPDATED, stamp: "t.updated", ..PLAIN },
    Trait { name: "on-update-read", columns: UPDATED, stamp: "t.updated", condition: "updated < '2021-01-01'", ..PLAIN },
    Trait {
        name: "idle-trigger",
        then: "CREATE TRIGGER noted AFTER UPDATE ON t FOR EACH ROW SET @noted = 1",
        ..PLAIN
    },
    Trait {
        name: "revision-trigger",
        columns: &[("revision", "INT NOT NULL DEFAULT 0", "")],
        then: "CREATE TRIGGER revised BEFORE UPDATE ON t FOR EACH ROW SET NEW.revision = OLD.revision + 1",
        triggers_write: "t.revision",
        ..PLAIN
    },
    Trait {
        name: "audit-triggers",
        first: "CREATE TABLE audit (n INT AUTO_INCREMENT PRIMARY KEY, <reference columns>, event CHAR(6))",
        then: "CREATE TRIGGER inserted AFTER INSERT ON t FOR EACH ROW INSERT INTO audit VALUES (NULL, <new key>, 'insert'); \
               CREATE TRIGGER updated AFTER UPDATE ON t FOR EACH ROW INSERT INTO audit VALUES (NULL, <new key>, 'update'); \
               CREATE TRIGGER deleted AFTER DELETE ON t FOR EACH ROW INSERT INTO audit VALUES (NULL, <old key>, 'delete')",
        triggers_write: "audit",
        ignore: "audit.n",
        ..PLAIN
    },
    Trait {
        name: "trigger-assigns-source",
        then: "CREATE TRIGGER raised BEFORE UPDATE ON t FOR EACH ROW SET NEW.src = NEW.src + 1",
        release: "DROP TRIGGER raised; ",
        assigns_source: true,
        ..PLAIN
    },
    Trait { name: "parent", child: "line", ..PLAIN },
    Trait { name: "own-parent", child: "t", ..PLAIN },
    Trait {
        name: "child",
        first: "CREATE TABLE kind (id INT PRIMARY KEY); INSERT INTO kind SELECT seq FROM seq_0_to_29",
        columns: &[("kind", "INT", "# % 30")],
        constraints: "CONSTRAINT t_kind FOREIGN KEY (kind) REFERENCES kind (id) <cascade>",
        ..PLAIN
    },
    Trait { name: "stored", columns: &[("gross", "BIGINT AS (qty * 3) STORED", "")], condition: "gross > 30", ..PLAIN },
    Trait { name: "virtual", columns: &[("half", "INT AS (qty DIV 2) VIRTUAL", "")], condition: "half > 5", ..PLAIN },
    Trait { name: "auto-increment", key: &[("id", "INT AUTO_INCREMENT", "#")], ..PLAIN },
    Trait { name: "composite-key", key: &[("shop", "INT", "# % 5"), ("id", "INT", "#")], ..PLAIN },
    Trait { name: "text-key", key: &[("id", "VARCHAR(20)", "CONCAT('no-', #)")], ..PLAIN },
    Trait {
        name: "uuid-key",
        key: &[("id", "UUID", "CONCAT(LEFT(SHA1(#), 8), '-1111-4111-9111-', LPAD(#, 12, '0'))")],
        ..PLAIN
    },
    Trait {
        name: "unique-key",
        columns: &[("login", "VARCHAR(20)", "CONCAT('user', #)")],
        constraints: "UNIQUE KEY one_login (login)",
        ..PLAIN
    },
    Trait { name: "indexed-source", constraints: "KEY of_src (src)", ..PLAIN },
    Trait { name: "checks", constraints: "CONSTRAINT signed CHECK (src >= 0), CONSTRAINT named CHECK (name <> '')", ..PLAIN },
    Trait { name: "partitions", options: "PARTITION BY KEY () PARTITIONS 2", ..PLAIN },
    Trait { name: "latin1", options: "CHARSET latin1", ..PLAIN },
    Trait {
        name: "json",
        columns: &[("extra", "JSON NOT NULL", "JSON_OBJECT('size', #)")],
        condition: "JSON_VALUE(extra, '$.size') > 10",
        ..PLAIN
    },
    Trait {
        name: "fulltext-without-stopwords",
        columns: &[("title", "VARCHAR(40)", "CONCAT('The Who, take ', #)")],
        then: "SET STATEMENT innodb_ft_enable_stopword = OFF FOR ALTER TABLE t ADD FULLTEXT words (title)",
        ..PLAIN
    },
    Trait { name: "geometry", columns: &[("place", "POINT REF_SYSTEM_ID=4326", "ST_POINTFROMTEXT(CONCAT('POINT(1 ', # % 90, ')'), 4326)")], ..PLAIN },
    Trait { name: "compressed-column", columns: &[("detail", "TEXT COMPRESSED", "REPEAT('idle ', 40 + # % 7)")], ..PLAIN },
    Trait { name: "invisible", columns: &[("unseen", "INT INVISIBLE", "# * 7")], ..PLAIN },
    Trait { name: "view", then: "CREATE VIEW names AS SELECT id, name FROM t", ..PLAIN },
];
