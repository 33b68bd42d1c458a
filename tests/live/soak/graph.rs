//! A drawn schema: small tables that foreign keys and triggers connect, in two databases.

use std::fmt;

use galera_schema::sandbox::workload::{Dice, Invariant, Ledger};

pub const DATABASE: &str = "soak";
pub const DATABASES: [&str; 2] = [DATABASE, "soak_dépôt"];
/// The rows from 1 to this are never deleted.
pub const PERMANENT_ROWS: u64 = 200;
/// So many ids after them belong to rows that clients delete, replace and upsert. Their `balance` and `hits` stay 0.
pub const TRANSIENT_ROWS: u64 = 20;
/// A trigger that seldom writes does so when `hits` reaches a multiple of this.
const SELDOM: u64 = 10;
const ACTIONS: [&str; 4] = ["", "ON DELETE CASCADE", "ON DELETE CASCADE ON UPDATE CASCADE", "ON DELETE SET NULL"];
/// What a table's primary key can have before `id`: the type and default of the column `k`.
const KEY_PARTS: [&str; 3] = [
    "BINARY(4) NOT NULL DEFAULT 0x00FF275C",
    "VARCHAR(9) NOT NULL DEFAULT 'Key'",
    "DATE NOT NULL DEFAULT '2020-02-29'",
];
/// A table may have a trigger for each. The triggers of a run are then not the first of their event.
const EVENTS: [&str; 6] =
    ["BEFORE INSERT", "AFTER INSERT", "BEFORE UPDATE", "AFTER UPDATE", "BEFORE DELETE", "AFTER DELETE"];

#[derive(Clone, PartialEq, Eq)]
pub struct Name {
    pub database: &'static str,
    pub name: String,
}

impl Name {
    fn draw(dice: &mut Dice, stem: &str, number: u64) -> Self {
        // InnoDB keeps such names in the encoding of file names, which has another form for each of these.
        let ending = if dice.percent(35) { dice.one_of(&["_größe", "_счёт", "_注文", "-a b"]) } else { "" };
        Self { database: DATABASES[usize::from(dice.percent(25))], name: format!("{stem}{number}{ending}") }
    }

    /// The name of something that belongs to this table, in the same database.
    pub fn with(&self, suffix: &str) -> Self {
        Self { database: self.database, name: format!("{}_{suffix}", self.name) }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`.`{}`", self.database, self.name)
    }
}

#[derive(Default)]
pub struct Graph {
    /// Parents come before their children.
    pub tables: Vec<Name>,
    pub keys: Vec<ForeignKey>,
    pub audits: Vec<Audit>,
    /// The tables whose primary key is no single number, each with one of [`KEY_PARTS`].
    key_parts: Vec<(Name, &'static str)>,
    /// Triggers that write nothing, each with its table and its event.
    triggers: Vec<(Name, &'static str)>,
}

pub struct ForeignKey {
    /// Of the constraint, and of its column.
    pub name: String,
    pub child: Name,
    pub parent: Name,
    action: &'static str,
}

/// A trigger on `source` that notes in `log` how `hits` has grown.
pub struct Audit {
    pub source: Name,
    pub log: Name,
    is_seldom: bool,
    route: Route,
    is_partitioned: bool,
    /// Changes may delete the log's rows.
    is_disposable: bool,
}

/// How a trigger reaches its log.
#[derive(Clone, Copy)]
enum Route {
    Direct,
    Procedure,
    Function,
    View,
}

impl Graph {
    pub fn draw(dice: &mut Dice) -> Self {
        let mut graph = Self::default();
        for number in 0..4 + dice.below(4) {
            let table = Name::draw(dice, "t", number);
            // A second parent makes a diamond, or two keys to the same table.
            let parents = match number {
                0 => 0,
                1 => 1,
                _ => *dice.one_of(&[0, 1, 1, 1, 2, 2]),
            };
            for _ in 0..parents {
                let action = *dice.one_of(&ACTIONS);
                graph.keys.push(ForeignKey {
                    name: format!("ref{}", graph.keys.len()),
                    child: table.clone(),
                    parent: dice.one_of(&graph.tables).clone(),
                    action,
                });
            }
            if dice.percent(35) {
                graph.key_parts.push((table.clone(), *dice.one_of(&KEY_PARTS)));
            }
            graph.triggers.extend(EVENTS.into_iter().filter(|_| dice.percent(15)).map(|event| (table.clone(), event)));
            graph.tables.push(table);
        }
        let plain = Name { database: DATABASE, name: "log0".into() };
        let logs = [
            (plain, false, false),
            (Name::draw(dice, "log", 1), false, true),
            (Name::draw(dice, "log", 2), true, true),
        ];
        for (log, is_partitioned, is_disposable) in logs {
            let source = dice.one_of(&graph.tables).clone();
            let route = *dice.one_of(&[Route::Direct, Route::Procedure, Route::Function, Route::View]);
            graph.audits.push(Audit { source, log, is_seldom: dice.percent(50), route, is_partitioned, is_disposable });
        }
        graph
    }

    pub fn disposable_log(&self) -> &Name {
        &self.audits[1].log
    }

    /// It is disposable too.
    pub fn partitioned_log(&self) -> &Name {
        &self.audits[2].log
    }

    pub fn keys_of(&self, child: &Name) -> Vec<&ForeignKey> {
        self.keys.iter().filter(|key| key.child == *child).collect()
    }

    /// The tables that clients write, at most one foreign key or trigger away from this one.
    pub fn around<'a>(&'a self, table: &Name) -> Vec<&'a Name> {
        let mut found: Vec<&Name> = self.tables.iter().filter(|other| *other == table).collect();
        for key in &self.keys {
            if key.child == *table {
                found.push(&key.parent);
            } else if key.parent == *table {
                found.push(&key.child);
            }
        }
        for audit in &self.audits {
            if audit.log == *table {
                found.push(&audit.source);
            }
        }
        found
    }

    /// The statements that create and fill it.
    pub fn definitions(&self) -> Vec<String> {
        let mut statements = Vec::from(DATABASES.map(|database| format!("CREATE DATABASE `{database}`")));
        statements.push(Ledger::definition(DATABASE));
        for table in &self.tables {
            let (mut keys, mut references) = (String::new(), String::new());
            for key in self.keys_of(table) {
                keys += &format!(", {0} INT, KEY ({0}), {1}", key.name, key.constraint());
                references += ", seq";
            }
            let mut columns = COLUMNS.to_owned();
            if let Some((_, part)) = self.key_parts.iter().find(|(other, _)| other == table) {
                columns = columns.replace("PRIMARY KEY", "UNIQUE") + &format!(", k {part}, PRIMARY KEY (k, id)");
                references.insert_str(0, &format!(", {}", part.rsplit(' ').next().unwrap()));
            }
            statements.push(format!("CREATE TABLE {table} ({columns}{keys}) AUTO_INCREMENT = 1000"));
            let rows = PERMANENT_ROWS;
            statements
                .push(format!("INSERT INTO {table} SELECT seq, 0, 0, seq{references} FROM {DATABASE}.seq_1_to_{rows}"));
        }
        for audit in &self.audits {
            statements.extend(audit.definitions());
        }
        for (number, (table, event)) in self.triggers.iter().enumerate() {
            let name = table.with(&format!("own{number}"));
            statements.push(format!("CREATE TRIGGER {name} {event} ON {table} FOR EACH ROW SET @fired = 1"));
        }
        statements
    }

    pub fn invariants(&self) -> Vec<Invariant> {
        let sums: Vec<String> = self.tables.iter().map(|table| format!("(SELECT SUM(balance) FROM {table})")).collect();
        let mut all = vec![Invariant::new("balances add up to 0", format!("SELECT {}", sums.join(" + ")))];
        for ForeignKey { name, child, parent, .. } in &self.keys {
            let orphans = format!("SELECT COUNT(*) FROM {child} WHERE {name} NOT IN (SELECT id FROM {parent})");
            all.push(Invariant::new(format!("{name} has no orphans"), orphans));
        }
        all.extend(self.audits.iter().map(Audit::invariant));
        all
    }
}

/// Every table has these, so that a change fits any of them. No invariant rests on `size`.
pub const COLUMNS: &str =
    "id INT AUTO_INCREMENT PRIMARY KEY, balance INT NOT NULL DEFAULT 0, hits INT NOT NULL DEFAULT 0, size INT";

impl ForeignKey {
    pub fn constraint(&self) -> String {
        let Self { name, parent, action, .. } = self;
        format!("CONSTRAINT {name} FOREIGN KEY ({name}) REFERENCES {parent} (id) {action}")
    }

    /// Whether a parent that has children may be deleted.
    pub fn cascades(&self) -> bool {
        !self.action.is_empty()
    }
}

impl Audit {
    /// What the log's `hits` add up to, as an expression over those of the source.
    fn counted(&self) -> String {
        if self.is_seldom { format!("hits DIV {SELDOM}") } else { "hits".into() }
    }

    fn definitions(&self) -> Vec<String> {
        let Self { source, log, .. } = self;
        let mut table = format!("CREATE TABLE {log} ({COLUMNS})");
        if self.is_partitioned {
            table += " PARTITION BY RANGE (id) \
                      (PARTITION early VALUES LESS THAN (100), PARTITION late VALUES LESS THAN (1000000000))";
        }
        let mut statements = vec![table, format!("INSERT INTO {log} (size) SELECT seq FROM {DATABASE}.seq_1_to_100")];
        statements.extend(self.route_definition());
        let (route, growth) = (log.with("route"), format!("NEW.{0} - OLD.{0}", self.counted()));
        let mut body = match self.route {
            Route::Direct => format!("INSERT INTO {log} (hits) VALUES ({growth})"),
            Route::Procedure => format!("CALL {route}({growth})"),
            Route::Function => format!("SET @noted = {route}({growth})"),
            Route::View => format!("INSERT INTO {route} (hits) VALUES ({growth})"),
        };
        if self.is_seldom {
            body = format!("IF {growth} > 0 THEN {body}; END IF");
        }
        let trigger = source.with(&log.name);
        statements.push(format!("CREATE TRIGGER {trigger} AFTER UPDATE ON {source} FOR EACH ROW {body}"));
        statements
    }

    /// Creates or replaces the routine or view between the trigger and the log.
    pub fn route_definition(&self) -> Option<String> {
        let (log, route) = (&self.log, self.log.with("route"));
        let insert = format!("INSERT INTO {log} (hits) VALUES (growth)");
        match self.route {
            Route::Direct => None,
            Route::Procedure => Some(format!("CREATE OR REPLACE PROCEDURE {route}(growth INT) {insert}")),
            Route::Function => Some(format!(
                "CREATE OR REPLACE FUNCTION {route}(growth INT) RETURNS INT DETERMINISTIC BEGIN {insert}; RETURN 1; END"
            )),
            Route::View => Some(format!("CREATE OR REPLACE VIEW {route} AS SELECT id, hits FROM {log}")),
        }
    }

    fn invariant(&self) -> Invariant {
        let Self { source, log, .. } = self;
        let excess =
            format!("(SELECT IFNULL(SUM(hits), 0) FROM {log}) - (SELECT SUM({}) FROM {source})", self.counted());
        if self.is_disposable {
            return Invariant::new(format!("{log} has no hit twice"), format!("SELECT GREATEST(0, {excess})"));
        }
        Invariant::new(format!("{log} has each hit once"), format!("SELECT {excess}"))
    }
}
