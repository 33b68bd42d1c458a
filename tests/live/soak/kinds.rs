//! The kinds of change. Each draws a few changes that together leave the graph's definitions as they were, so any kind
//! can follow any other.

use galera_schema::sandbox::workload::Dice;

use super::change::Change;
use super::graph::{COLUMNS, ForeignKey, Graph, Name, PERMANENT_ROWS};

/// Changes of one table, or near it.
pub struct Series {
    pub table: Name,
    pub changes: Vec<Change>,
}

pub type Kind = fn(&Graph, &mut Dice) -> Series;

/// Name, weight and kind. As in real migrations, most are cheap.
const KINDS: [(&str, usize, Kind); 20] = [
    ("index", 18, index),
    ("column", 18, column),
    ("maintenance", 10, maintenance),
    ("foreign-key", 6, foreign_key),
    ("rename", 6, rename),
    ("new-child", 4, new_child),
    ("empty-log", 3, empty_log),
    ("partition", 3, partition),
    ("trigger", 10, trigger),
    ("view", 2, view),
    ("routine", 3, routine),
    ("file", 5, file),
    ("keep-dropped", 2, keep_dropped),
    ("revert", 3, revert),
    ("rsu", 1, rsu),
    ("guards", 1, guards),
    ("shadow-table", 5, shadow_table),
    ("swap-back", 1, swap_back),
    ("backfill", 1, backfill),
    ("to-innodb", 1, to_innodb),
];

/// Each kind as often as its weight says: all kinds, or those that `only` names with commas.
pub fn weighted(only: Option<&str>) -> Vec<(&'static str, Kind)> {
    let all = KINDS.map(|(name, ..)| name).join(",");
    let mut kinds = Vec::new();
    for wanted in only.unwrap_or(&all).split(',') {
        let Some(&(name, weight, kind)) = KINDS.iter().find(|(name, ..)| *name == wanted) else {
            panic!("`{wanted}` is no kind of change. There are: {all}");
        };
        kinds.extend(std::iter::repeat_n((name, kind), weight));
    }
    kinds
}

impl Series {
    /// Each text goes through `apply` or `migrate`.
    fn of(table: &Name, dice: &mut Dice, texts: impl IntoIterator<Item = String>) -> Self {
        let mut changes = Vec::new();
        for sql in texts {
            let mut change = Change::apply(sql);
            if dice.percent(35) {
                change.command = "migrate";
            }
            changes.push(change);
        }
        Self { table: table.clone(), changes }
    }

    fn of_clauses(table: &Name, dice: &mut Dice, clauses: &[&str]) -> Self {
        Self::of(table, dice, clauses.iter().map(|clause| format!("ALTER TABLE {table} {clause}")))
    }

    /// Forces the method of the first change. The way back stays cheap.
    fn by(mut self, method: &str) -> Self {
        self.changes[0] = self.changes[0].clone().with(&["--method", method]);
        self
    }
}

fn any_table<'a>(graph: &'a Graph, dice: &mut Dice) -> &'a Name {
    if dice.percent(25) { &dice.one_of(&graph.audits).log } else { dice.one_of(&graph.tables) }
}

fn index(graph: &Graph, dice: &mut Dice) -> Series {
    let table = any_table(graph, dice);
    if dice.percent(25) {
        return Series::of_clauses(table, dice, &["ADD INDEX extra (size, hits)", "DROP INDEX extra"]);
    }
    let create = dice.one_of(&["CREATE INDEX", "CREATE INDEX IF NOT EXISTS", "CREATE OR REPLACE INDEX"]);
    Series::of(table, dice, [format!("{create} extra ON {table} (hits)"), format!("DROP INDEX extra ON {table}")])
}

fn column(graph: &Graph, dice: &mut Dice) -> Series {
    const CLAUSES: [&[&str]; 7] = [
        &["ADD note INT", "DROP note"],
        &["ADD note INT NOT NULL DEFAULT 1 AFTER id, ALGORITHM = INSTANT", "DROP COLUMN note"],
        &["ADD note VARCHAR(10)", "RENAME COLUMN note TO remark", "DROP remark"],
        &["MODIFY size BIGINT", "MODIFY size INT"],
        &["ALTER size SET DEFAULT 1", "ALTER size SET DEFAULT NULL"],
        &["ADD CONSTRAINT counted CHECK (hits >= 0)", "DROP CONSTRAINT counted"],
        &["COMMENT 'changed'", "COMMENT ''"],
    ];
    let (table, clauses) = (any_table(graph, dice), *dice.one_of(&CLAUSES));
    Series::of_clauses(table, dice, clauses)
}

fn maintenance(graph: &Graph, dice: &mut Dice) -> Series {
    let table = any_table(graph, dice);
    let sql = match dice.below(5) {
        0 | 1 => format!("OPTIMIZE TABLE {table}"),
        2 => format!("ANALYZE TABLE {table}"),
        3 => format!("ALTER TABLE {table} FORCE"),
        _ => format!("ALTER TABLE {table} ENGINE = InnoDB, ALGORITHM = COPY"),
    };
    Series::of(table, dice, [sql])
}

fn foreign_key(graph: &Graph, dice: &mut Dice) -> Series {
    let key @ ForeignKey { name, child, .. } = dice.one_of(&graph.keys);
    // Without a key that cascades, the clients would leave orphans.
    if !key.cascades() {
        let (drop, add) = (format!("DROP FOREIGN KEY {name}"), format!("ADD {}", key.constraint()));
        return Series::of_clauses(child, dice, &[&drop, &add]);
    }
    let parent = dice.one_of(&graph.tables);
    let add = format!("ADD owner INT, ADD CONSTRAINT owned FOREIGN KEY (owner) REFERENCES {parent} (id)");
    Series::of_clauses(child, dice, &[&add, "DROP FOREIGN KEY owned", "DROP owner"])
}

/// Not of a log: the trigger that writes it would fail, and the plan rightly asks about that.
fn rename(graph: &Graph, dice: &mut Dice) -> Series {
    let table = dice.one_of(&graph.tables);
    let away = table.with("away");
    let texts = match dice.below(3) {
        0 => vec![format!("RENAME TABLE {table} TO {away}"), format!("RENAME TABLE {away} TO {table}")],
        1 => vec![format!("ALTER TABLE {table} RENAME TO {away}"), format!("ALTER TABLE {away} RENAME TO {table}")],
        _ => vec![format!("RENAME TABLE {table} TO {away}, {away} TO {table}")],
    };
    Series::of(table, dice, texts)
}

/// The name and columns of the table `extra`.
fn child_of(parent: &Name) -> String {
    format!("extra (id INT PRIMARY KEY, owner INT, FOREIGN KEY (owner) REFERENCES {parent} (id) ON DELETE CASCADE)")
}

const FILL_CHILD: &str = "INSERT INTO extra VALUES (1, 1), (2, 2)";

fn new_child(graph: &Graph, dice: &mut Dice) -> Series {
    let parent = dice.one_of(&graph.tables);
    let mut texts = vec![format!("CREATE TABLE {}; {FILL_CHILD}", child_of(parent))];
    match dice.below(3) {
        0 => texts.push("TRUNCATE TABLE extra".into()),
        1 => texts.push(format!("CREATE OR REPLACE TABLE {}", child_of(dice.one_of(&graph.tables)))),
        _ => {}
    }
    texts.push("DROP TABLE extra".into());
    Series::of(parent, dice, texts)
}

fn empty_log(graph: &Graph, dice: &mut Dice) -> Series {
    let log = graph.disposable_log();
    let (new, old) = (log.with("new"), log.with("old"));
    let sql = match dice.below(3) {
        0 => format!("TRUNCATE TABLE {log}"),
        1 => format!("CREATE OR REPLACE TABLE {log} ({COLUMNS})"),
        _ => format!("CREATE TABLE {new} LIKE {log}; RENAME TABLE {log} TO {old}, {new} TO {log}; DROP TABLE {old}"),
    };
    Series::of(log, dice, [sql])
}

fn partition(graph: &Graph, dice: &mut Dice) -> Series {
    const CLAUSES: [&[&str]; 4] = [
        &["ADD PARTITION (PARTITION extra VALUES LESS THAN MAXVALUE)", "DROP PARTITION extra"],
        &["TRUNCATE PARTITION early"],
        &["REBUILD PARTITION late"],
        &[
            "REORGANIZE PARTITION early INTO (PARTITION a VALUES LESS THAN (50), PARTITION b VALUES LESS THAN (100))",
            "REORGANIZE PARTITION a, b INTO (PARTITION early VALUES LESS THAN (100))",
        ],
    ];
    let clauses = *dice.one_of(&CLAUSES);
    Series::of_clauses(graph.partitioned_log(), dice, clauses)
}

fn trigger(graph: &Graph, dice: &mut Dice) -> Series {
    let table = dice.one_of(&graph.tables);
    let (name, event) = (table.with("extra"), dice.one_of(&["BEFORE INSERT", "BEFORE UPDATE", "AFTER DELETE"]));
    let body = if dice.percent(50) {
        "SET @fired = 1".to_owned()
    } else {
        format!("INSERT INTO {} (hits) VALUES (0)", graph.disposable_log())
    };
    let create = format!("CREATE TRIGGER {name} {event} ON {table} FOR EACH ROW {body}");
    Series::of(table, dice, [create, format!("DROP TRIGGER {name}")])
}

/// A MyISAM table is converted while a trigger names it. Clients never meet the trigger's condition.
fn to_innodb(graph: &Graph, dice: &mut Dice) -> Series {
    let table = dice.one_of(&graph.tables);
    let (name, log) = (table.with("extra"), table.with("myisam"));
    let body = format!("INSERT INTO {log} SELECT NEW.id FROM DUAL WHERE NEW.id < 0");
    let changes = vec![
        Change::apply(format!("CREATE TABLE {log} (id INT PRIMARY KEY) ENGINE = MyISAM")),
        Change::apply(format!("CREATE TRIGGER {name} AFTER UPDATE ON {table} FOR EACH ROW {body}")),
        Change::apply(format!("ALTER TABLE {log} ENGINE = InnoDB")).with(&["--method", *dice.one_of(&["auto", "rsu"])]),
        Change::apply(format!("DROP TRIGGER {name}; DROP TABLE {log}")),
    ];
    Series { table: table.clone(), changes }
}

fn view(graph: &Graph, dice: &mut Dice) -> Series {
    let table = any_table(graph, dice);
    let texts = [
        format!("CREATE VIEW extra AS SELECT id FROM {table}"),
        format!("ALTER VIEW extra AS SELECT id, hits FROM {table}"),
        "DROP VIEW extra".into(),
    ];
    Series::of(table, dice, texts)
}

/// Replaces what a trigger is using, where it uses something.
fn routine(graph: &Graph, dice: &mut Dice) -> Series {
    let audit = dice.one_of(&graph.audits);
    let texts = match audit.route_definition() {
        Some(sql) => vec![format!("DELIMITER //\n{sql}//")],
        None => vec![format!("CREATE PROCEDURE extra() DELETE FROM {}", audit.log), "DROP PROCEDURE extra".into()],
    };
    Series::of(&audit.log, dice, texts)
}

/// Later statements meet connections that earlier ones have made.
fn file(graph: &Graph, dice: &mut Dice) -> Series {
    let (table, other) = (dice.one_of(&graph.tables), any_table(graph, dice));
    let up = format!(
        "CREATE TABLE {}; CREATE INDEX pair ON extra (owner, id); ALTER TABLE {other} ADD note INT; \
         CREATE INDEX extra ON {table} (size); RENAME TABLE extra TO renamed",
        child_of(table)
    );
    let down = format!(
        "DROP INDEX extra ON {table}; ALTER TABLE renamed ADD note INT; ALTER TABLE {other} DROP note; \
         DROP TABLE renamed"
    );
    Series::of(table, dice, [up, down])
}

fn keep_dropped(graph: &Graph, dice: &mut Dice) -> Series {
    let table = dice.one_of(&graph.tables);
    let (create, drop, name) = if dice.percent(50) {
        (format!("CREATE TABLE {}; {FILL_CHILD}", child_of(table)), "DROP TABLE extra".into(), "soak.extra".into())
    } else {
        let add = format!("ALTER TABLE {table} ADD note INT DEFAULT 1");
        (add, format!("ALTER TABLE {table} DROP note"), format!("{table}.note"))
    };
    let keep = Change::apply(drop).with(&["--keep-dropped", "1d"]);
    let (restore, purge) = (Change::command("restore").with(&[&name]), Change::command("purge").with(&[&name]));
    Series { table: table.clone(), changes: vec![Change::apply(create), keep.clone(), restore, keep, purge] }
}

fn revert(graph: &Graph, dice: &mut Dice) -> Series {
    let table = dice.one_of(&graph.tables);
    let sql = match dice.below(4) {
        0 => format!("CREATE INDEX extra ON {table} (hits)"),
        1 => format!("ALTER TABLE {table} ADD note INT"),
        2 => format!("RENAME TABLE {table} TO {}", table.with("away")),
        _ => format!("CREATE TABLE {}", child_of(table)),
    };
    Series { table: table.clone(), changes: vec![Change::apply(sql), Change::command("revert")] }
}

fn rsu(graph: &Graph, dice: &mut Dice) -> Series {
    Series::of_clauses(any_table(graph, dice), dice, &["ADD INDEX extra (hits)", "DROP INDEX extra"]).by("rsu")
}

/// Triggers keep the new column unused during the roll.
fn guards(graph: &Graph, dice: &mut Dice) -> Series {
    Series::of_clauses(dice.one_of(&graph.tables), dice, &["ADD note INT, FORCE", "DROP note"]).by("rsu")
}

fn shadow_table(graph: &Graph, dice: &mut Dice) -> Series {
    Series::of_clauses(any_table(graph, dice), dice, &["MODIFY size BIGINT", "MODIFY size INT"]).by("shadow-table")
}

fn swap_back(graph: &Graph, dice: &mut Dice) -> Series {
    let table = dice.one_of(&graph.tables);
    let widen = Change::apply(format!("ALTER TABLE {table} MODIFY size BIGINT")).with(&["--keep-old", "1h"]);
    Series { table: table.clone(), changes: vec![widen, Change::command("revert")] }.by("shadow-table")
}

fn backfill(graph: &Graph, dice: &mut Dice) -> Series {
    let table = dice.one_of(&graph.tables);
    let up = format!("ALTER TABLE {table} ADD note INT; UPDATE {table} SET note = id WHERE id <= {PERMANENT_ROWS}");
    // Under `migrate` a small UPDATE is the client's own, and so is its retry after a conflict.
    let changes = vec![Change::apply(up), Change::apply(format!("ALTER TABLE {table} DROP note"))];
    Series { table: table.clone(), changes }
}
