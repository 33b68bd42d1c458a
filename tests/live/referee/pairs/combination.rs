//! One value of each axis, and the case that they make.

use std::fmt;

use galera_schema::sandbox::workload::Habit;

use super::clients::{CLIENTS, Client, Manner};
use super::fault::Fault;
use super::migrations::{Kind, Shape};
use super::settings::{Policy, Session};
use super::traits::{Column, Trait, USUAL_COLUMNS, USUAL_KEY};
use crate::referee::case::Case;
use crate::referee::leniency::Leniency;

const CASCADE: &str = "ON DELETE CASCADE ON UPDATE CASCADE";

pub struct Combination {
    pub shape: &'static Shape,
    pub traits: [&'static Trait; 2],
    pub session: &'static Session,
    pub client: &'static Client,
    pub habit: Habit,
    pub policy: &'static Policy,
    pub door: &'static str,
}

impl fmt::Display for Combination {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { shape, traits: [one, other], session, client, habit, policy, door } = self;
        let names = [shape.name, one.name, other.name, session.name, client.name, habit.name(), policy.name, door];
        out.write_str(&names.join(" "))
    }
}

impl Combination {
    /// Whether the values can stand in one case. What the server rejects is left to the server.
    pub fn fits(&self) -> bool {
        let [one, other] = self.traits;
        let clash = one.name == other.name
            || (!one.key.is_empty() && !other.key.is_empty())
            // A partitioned table takes no FULLTEXT index and no geometry.
            || self.traits.iter().any(|it| it.name == "partitions")
                && self.traits.iter().any(|it| matches!(it.name, "fulltext-without-stopwords" | "geometry"))
            || (!one.columns.is_empty() && one.columns == other.columns);
        let assigns_source = one.assigns_source || other.assigns_source;
        let suits_client = match self.client.manner {
            // It would write back what the migration has changed since its read, on a single server too.
            Manner::SavesWholeRows => {
                let is_unwatched_fill = self.shape.kind == Kind::Fill && !self.shape.sql.contains("NOT NULL");
                self.shape.kind != Kind::InPlace && !is_unwatched_fill && !assigns_source
            }
            Manner::WritesBothAlike => !self.shape.alike.is_empty() && !assigns_source,
            Manner::CopiesRows => self.shape.fills == "detail",
            // For a moment the row is there twice, which a unique key forbids.
            Manner::MovesByCopy => {
                let has_unique_key = self.all(|it| it.constraints).iter().any(|sql| sql.contains("UNIQUE"));
                !has_unique_key && !self.shape.sql.contains("UNIQUE")
            }
            // Beside these shapes a write counts row by row, so a swap may be torn.
            Manner::SwapsValues if self.shape.is_row_by_row => false,
            Manner::SwapsValues => self.shape.write.starts_with("src") && !assigns_source,
            Manner::ClearsValues => self.shape.may_be_cleared && self.all(|it| it.triggers_write).is_empty(),
            _ => true,
        };
        !clash && suits_client
    }

    /// A client's row in a new table fails the tool's INSERT under `migrate` as it does in a direct run, so that client stays away.
    pub fn through(self, door: &'static str) -> Self {
        let stays_away = door == "migrate" && self.client.manner == Manner::CopiesRows;
        Self { door, client: if stays_away { &CLIENTS[0] } else { self.client }, ..self }
    }

    pub fn case(&self, seed: u64) -> Case {
        let migration = self.migration();
        let mut settings = vec![("expect", "run".to_owned()), ("follow", "next".into())];
        settings.extend(self.policy.lines.iter().map(|line| ("policy", (*line).to_owned())));
        settings.extend(self.is_migrate().then(|| ("through", self.door.to_owned())));
        settings.extend(self.policy.seems_large.then(|| ("seems large", "t".into())));
        let fault = Fault::draw(seed, migration.lines().filter(|line| !line.starts_with("SET ")).count());
        settings.extend(fault.map(|fault| ("fault", fault.to_string())));
        settings.extend([
            ("ignore", self.all(|it| it.ignore).join(" ")),
            ("stamps", self.all(|it| it.stamp).join(" ")),
            ("fills", self.shape.fills.into()),
            ("may ask", if self.has_no_trial() { "no-rollback" } else { "" }.into()),
            ("triggers write", self.all(|it| it.triggers_write).join(" ")),
        ]);
        if !self.client.statements.is_empty() {
            settings.extend(self.client_settings());
        }
        settings.retain(|(_, value)| !value.is_empty());
        Case {
            about: vec![format!("Seed {seed}, {self}{}", fault.map_or(String::new(), |fault| format!(", {fault}")))],
            settings: settings.into_iter().map(|(key, value)| (key.into(), value)).collect(),
            tables: self.tables(),
            migration,
            client: self.client_statements(),
            after: Vec::new(),
        }
    }

    pub fn is_migrate(&self) -> bool {
        self.door == "migrate"
    }

    /// The texts that the table's traits have in a field.
    pub fn all(&self, field: fn(&Trait) -> &'static str) -> Vec<&'static str> {
        self.table_traits().into_iter().map(field).filter(|text| !text.is_empty()).collect()
    }

    fn table_traits(&self) -> [&'static Trait; 4] {
        [self.traits[0], self.traits[1], &self.shape.table, &self.client.table]
    }

    fn key(&self) -> &'static [Column] {
        self.traits.iter().map(|it| it.key).find(|key| !key.is_empty()).unwrap_or(USUAL_KEY)
    }

    fn columns(&self) -> Vec<Column> {
        let more = self.table_traits().into_iter().flat_map(|it| it.columns);
        self.key().iter().chain(USUAL_COLUMNS).chain(more).copied().collect()
    }

    /// The columns that an INSERT names.
    fn written(&self) -> Vec<Column> {
        self.columns().into_iter().filter(|(_, _, value)| !value.is_empty()).collect()
    }

    /// How many rounds the client can write before it comes to a row again.
    fn rounds(&self) -> usize {
        self.policy.rows / 2
    }

    fn tables(&self) -> String {
        let mut parts: Vec<String> = self.columns().iter().map(|(name, kind, _)| format!("{name} {kind}")).collect();
        parts.push("PRIMARY KEY (<key>)".into());
        parts.extend(self.all(|it| it.constraints).into_iter().map(String::from));
        let mut options = self.all(|it| it.options);
        options.extend(self.policy.seems_large.then_some("STATS_AUTO_RECALC = 0"));
        options.sort_by_key(|option| option.starts_with("PARTITION"));
        let charset = options.iter().find(|option| option.starts_with("CHARSET")).unwrap_or(&"");

        let mut linked = Vec::new();
        for child in self.all(|it| it.child) {
            if child == "t" {
                parts.extend(["<reference columns>".into(), foreign_key(child)]);
                let parent = list(self.key(), |(name, _, value)| format!("t_{name} = {}", at(value, "(qty - 2)")));
                // An assignment keeps ON UPDATE from setting the column.
                let kept =
                    self.all(|it| it.stamp).iter().map(|it| format!(", {it} = {it}")).collect::<Vec<_>>().concat();
                linked.push(format!("UPDATE t SET {parent}{kept} WHERE qty % 4 = 0"));
            } else {
                let key = foreign_key(child);
                linked.push(format!("CREATE TABLE {child} (n INT PRIMARY KEY, <reference columns>, {key}) {charset}"));
                linked.push(format!("INSERT INTO {child} SELECT qty, <key> FROM t WHERE qty % 3 = 0"));
            }
        }
        let create = format!("CREATE TABLE t ({}) {}", parts.join(", "), options.join(" "));
        let fill = format!("INSERT INTO t (<columns>) SELECT {} FROM <numbers>", values(&self.written(), "seq"));
        let mut statements = self.all(|it| it.first);
        statements.extend([&create, &fill].into_iter().chain(&linked).map(String::as_str));
        statements.extend(self.all(|it| it.then));
        // Claiming a size renames the table on the nodes, which respells its triggers. The plain server needs the same.
        statements.extend(self.policy.seems_large.then_some("RENAME TABLE t TO away, away TO t"));
        self.script(&statements.join("; "))
    }

    fn migration(&self) -> String {
        let set = self.session.migration;
        self.script(&if set.is_empty() { self.shape.sql.into() } else { format!("SET {set}; {}", self.shape.sql) })
    }

    /// One statement a line: `migrate` names a failed statement by its line.
    fn script(&self, sql: &str) -> String {
        format!("{};\n", self.expand(sql).replace("; ", ";\n"))
    }

    fn expand(&self, sql: &str) -> String {
        let (key, children) = (self.key(), self.all(|it| it.child));
        let each_child =
            |sql: &dyn Fn(&str) -> String| children.iter().map(|it| sql(it)).collect::<Vec<_>>().join("; ");
        let mut conditions = self.all(|it| it.condition);
        // Such a client also fills the rows that a condition leaves out, and is then no longer alike.
        if matches!(self.client.manner, Manner::WritesBothAlike | Manner::CopiesRows) {
            conditions.clear();
        }
        let condition = |word: &str| {
            if conditions.is_empty() { String::new() } else { format!(" {word} {}", conditions.join(" AND ")) }
        };
        let wide = wider(key[key.len() - 1].1);
        let widen_children = each_child(&|child| format!("ALTER TABLE {child} MODIFY t_id {}", bare(wide)));
        // An earlier text may hold a later placeholder.
        let texts = [
            ("<drop>", "<release>ALTER TABLE t DROP src".into()),
            ("<release>", self.all(|it| it.release).concat()),
            ("<unlink>", each_child(&|child| format!("ALTER TABLE {child} DROP FOREIGN KEY {child}_t"))),
            ("<widen>", format!("ALTER TABLE t MODIFY id {wide} NOT NULL; {widen_children}")),
            ("<link>", each_child(&|child| format!("ALTER TABLE {child} ADD {}", foreign_key(child)))),
            // Under `migrate` a write may come between two statements, at an empty line.
            ("<gap>", if self.is_migrate() { "\n" } else { "" }.into()),
            ("<where>", condition("WHERE")),
            ("<and>", condition("AND")),
            ("<key>", list(key, |(name, ..)| (*name).into())),
            ("<new key>", list(key, |(name, ..)| format!("NEW.{name}"))),
            ("<old key>", list(key, |(name, ..)| format!("OLD.{name}"))),
            ("<reference>", list(key, |(name, ..)| format!("t_{name}"))),
            ("<reference columns>", list(key, |(name, kind, _)| format!("t_{name} {}", bare(kind)))),
            (
                "<own parent>",
                if self.all(|it| it.child).contains(&"t") {
                    format!(", {}", list(key, |(name, ..)| format!("t_{name}")))
                } else {
                    String::new()
                },
            ),
            ("<columns>", list(&self.written(), |(name, ..)| (*name).into())),
            ("<own row>", values(&self.written(), "9999")),
            ("<numbers>", format!("seq_2_to_{}_step_2", 2 * self.policy.rows)),
            ("<cascade>", CASCADE.into()),
        ];
        replace_all(sql, &texts)
    }

    fn client_statements(&self) -> Vec<String> {
        let written = self.written();
        // A DELETE that names the source cannot count as coming after its drop, so a copy that outlives its row shows. But
        // it may come after its row's chunk, and what a trigger has written then stays.
        let only_before = if self.all(|it| it.triggers_write).is_empty() { " AND src >= 0" } else { "" };
        let statement = |sql: &str, number: String| {
            let key_is = |number: &str| list(self.key(), |(name, _, value)| format!("{name} = {}", at(value, number)));
            let row_is = |number: &str| {
                Vec::from_iter(self.key().iter().map(|(name, _, value)| format!("{name} = {}", at(value, number))))
                    .join(" AND ")
            };
            let other = |(name, _, value): &Column| at(value, &number) + if *name == "src" { " + 251" } else { "" };
            // An odd number at the other end of the table, so that the row crosses the chunks.
            let mirrored = format!("({} - {number})", 2 * self.policy.rows + 1);
            let copied = |column @ (name, _, value): &Column| {
                if self.key().contains(column) { at(value, &mirrored) } else { (*name).into() }
            };
            let copy =
                format!("INSERT INTO t (<columns>) SELECT {} FROM t WHERE {}", list(&written, copied), row_is(&number));
            let texts = [
                ("<copy>", copy),
                ("#", number.clone()),
                ("<write>", self.shape.write.into()),
                ("<only before>", only_before.into()),
                ("<alike>", self.shape.alike.into()),
                ("<row>", row_is(&number)),
                ("<far row>", row_is(&format!("({mirrored} + 1)"))),
                ("<other key>", key_is(&mirrored)),
                ("<values>", values(&written, &number)),
                ("<other values>", list(&written, other)),
            ];
            self.expand(&replace_all(sql, &texts))
        };
        self.client.statements.iter().map(|(sql, row)| statement(sql, row.number(self.rounds()))).collect()
    }

    /// Whether `docs/reference/backfill-details.md` gives a reason why its chunks cannot be tried.
    fn has_no_trial(&self) -> bool {
        let is_obstructed = if self.shape.sql.starts_with("DELETE") {
            self.all(|it| it.child).contains(&"t")
        } else {
            self.all(|it| it.then).iter().any(|sql| sql.contains("SET @"))
        };
        self.shape.overwrites && is_obstructed
    }

    /// The leniency for rows that the client of this combination can make necessary.
    fn allowed(&self) -> Option<Leniency> {
        let (sql, manner) = (self.shape.sql, self.client.manner);
        if manner == Manner::WritesBothAlike && sql.contains("WHERE cents IS NULL") {
            Some(Leniency::FilledByClient)
        } else if self.shape.kind == Kind::Fill && self.traits.iter().any(|it| it.assigns_source) {
            Some(Leniency::SourceStays)
        } else {
            None
        }
    }

    /// The right answer if the run asks about the values in new columns. Empty where it has no cause to ask.
    fn answer_on_values(&self) -> &'static str {
        // No trigger has seen what came before a tool's DROP, so a row that was replaced looks like one that was cleared.
        // And a replay on such a row would fire the table's triggers a second time.
        let has_triggers = self.all(|it| it.then).iter().any(|sql| sql.contains("CREATE TRIGGER"));
        let replaces_filled_rows = self.client.name == "replaces" && !self.shape.fills.is_empty();
        let looks_cleared = (self.is_migrate() || has_triggers) && replaces_filled_rows;
        match self.client.manner {
            Manner::ClearsValues => "keep-client-values",
            Manner::SavesWholeRows => "recompute-values",
            _ if self.shape.draws_defaults || looks_cleared => "recompute-values",
            _ => "",
        }
    }

    fn client_settings(&self) -> [(&'static str, String); 10] {
        let manner = self.client.manner;
        let writes_new_columns =
            [Manner::WritesBothAlike, Manner::SavesWholeRows, Manner::ClearsValues].contains(&manner);
        // Four clients name a new column or table, which is not there from the start, or not yet on every node.
        let errors = match manner {
            Manner::WritesBothAlike | Manner::ClearsValues => [self.shape.errors, "1054"].join(" "),
            Manner::CopiesRows => [self.shape.errors, "1146"].join(" "),
            Manner::SavesWholeRows => [self.shape.errors, "1054", self.shape.stale_errors].join(" "),
            _ => self.shape.errors.into(),
        };
        [
            ("client habit", self.habit.name().into()),
            ("client session", self.session.client.into()),
            ("client saves", if manner == Manner::SavesWholeRows { "whole rows" } else { "" }.into()),
            ("may ask", self.answer_on_values().into()),
            ("client breaks", if writes_new_columns { "new-column-unused" } else { "" }.into()),
            ("allows", self.allowed().map_or_default(Leniency::name).into()),
            ("client rounds", self.rounds().to_string()),
            ("client reconnects after", "300".into()),
            ("client twin", "between".into()),
            ("client may get", errors.trim().into()),
        ]
    }
}

fn foreign_key(child: &str) -> String {
    format!("CONSTRAINT {child}_t FOREIGN KEY (<reference>) REFERENCES t (<key>) <cascade>")
}

fn wider(kind: &str) -> &'static str {
    match kind {
        "INT" => "BIGINT",
        "INT AUTO_INCREMENT" => "BIGINT AUTO_INCREMENT",
        _ => "VARCHAR(60)",
    }
}

/// A type without its attributes.
fn bare(kind: &str) -> &str {
    kind.split_once(' ').map_or(kind, |(name, _)| name)
}

/// A column's value in the row with this number.
fn at(value: &str, number: &str) -> String {
    value.replace('#', number)
}

fn values(columns: &[Column], number: &str) -> String {
    list(columns, |(_, _, value)| at(value, number))
}

fn list(columns: &[Column], item: impl Fn(&Column) -> String) -> String {
    columns.iter().map(item).collect::<Vec<_>>().join(", ")
}

fn replace_all(sql: &str, texts: &[(&str, String)]) -> String {
    texts.iter().fold(sql.to_owned(), |sql, (placeholder, text)| sql.replace(placeholder, text))
}
