//! A generated migration: which shapes a seed draws, and the case that they make.

use std::collections::BTreeSet;

use galera_schema::sandbox::workload::Habit;

use super::case::{Case, is_setting};
use super::shapes::{Dice, Shape};

/// A method, and the policy that leads to it. A later method in the program's order stays allowed: the statement that
/// this one cannot take then tests the choice.
pub struct Method {
    pub name: &'static str,
    policy: &'static [&'static str],
    rows: &'static [usize],
}

const TINY: &str = "max_stall = \"1ms\"";
const TOI: Method = Method { name: "toi", policy: &["max_stall = \"1h\""], rows: &[20, 60, 200] };
const RSU: Method = Method { name: "rsu", policy: &[TINY], rows: &[60, 200] };
/// The first chunk of a copy has 1,000 rows.
const SHADOW_TABLE: Method =
    Method { name: "shadow-table", policy: &[TINY, "forbid = [\"rsu\"]"], rows: &[100, 200, 1300] };
/// Under this policy more than 1,000 rows are divided. The largest size is for builds that divide from 5,000.
const PARTS: Method = Method { name: "parts", policy: &[TINY], rows: &[1200, 1200, 1200, 1600, 5600] };

/// Seeds take these in turn. The cheap ones come more often.
const TURNS: [&Method; 10] = [&TOI, &RSU, &PARTS, &TOI, &SHADOW_TABLE, &TOI, &SHADOW_TABLE, &RSU, &TOI, &PARTS];

impl Method {
    /// The method that `--method` forces under this name.
    pub fn forced(name: &str) -> &'static Self {
        assert_eq!(name, SHADOW_TABLE.name, "the referee forces no other method");
        &SHADOW_TABLE
    }
}

/// Of a hundred migrations, so many draw shapes without regard to the method.
const UNSUITED: usize = 6;
/// The client's updates are spread over the table in so many steps.
const CLIENT_STEPS: usize = 200;

#[derive(Clone)]
pub struct Recipe {
    pub seed: u64,
    pub method: &'static Method,
    /// `--method` names the method, and the policy is not left to choose.
    is_forced: bool,
    pub rows: usize,
    pub clients: bool,
    pub migrate: bool,
    /// Neighbouring `alter` of different changes become one statement.
    pub merged: bool,
    /// The key comes first.
    pub shapes: Vec<Shape>,
    /// Which shape gives the next step of the migration, by its name; shapes that it leaves out follow in order.
    pub order: Vec<String>,
}

impl Recipe {
    /// With a `forced` method, every migration has clients.
    pub fn draw(seed: u64, all: &[Shape], forced: Option<&'static Method>) -> Self {
        let dice = &mut Dice(seed);
        let method = forced.unwrap_or(TURNS[usize::try_from(seed % 10).unwrap()]);
        let mut recipe = Self {
            seed,
            method,
            is_forced: forced.is_some(),
            rows: dice.one_of(method.rows),
            clients: forced.is_some() || (seed / 10) % 2 == 1,
            migrate: dice.percent(8),
            merged: dice.percent(25),
            shapes: Vec::new(),
            order: Vec::new(),
        };
        let suited = !dice.percent(UNSUITED);
        let changes = if method.name == "toi" { dice.one_of(&[2, 2, 3, 4]) } else { dice.one_of(&[1, 1, 2]) };
        // The changes are drawn first, so that no trait keeps one out.
        let roles =
            [("change", changes), ("key", 1), ("trait", dice.below(4)), ("session", usize::from(dice.percent(25)))];
        for role in roles.into_iter().flat_map(|(role, count)| std::iter::repeat_n(role, count)) {
            let fits = |shape: &&Shape| shape.role == role && recipe.takes(shape, all, suited);
            let lots: Vec<&Shape> =
                all.iter().filter(fits).flat_map(|one| std::iter::repeat_n(one, one.weight())).collect();
            if !lots.is_empty() {
                recipe.add(dice.one_of(&lots), all, dice);
            }
        }
        recipe
            .shapes
            .sort_by_key(|shape| ["key", "session", "trait", "change"].iter().position(|role| *role == shape.role));
        if dice.percent(40) {
            let changes: Vec<&str> = recipe.changes().map(|shape| shape.name.as_str()).collect();
            recipe.order = (0..12).map(|_| dice.one_of(&changes).to_owned()).collect();
        }
        recipe
    }

    fn takes(&self, shape: &Shape, all: &[Shape], suited: bool) -> bool {
        let methods = shape.words("methods");
        let needed = |name: &&str| {
            self.shapes.iter().any(|other| other.name == *name) || self.takes(named(all, name), all, false)
        };
        (!suited || methods.is_empty() || methods.contains(&self.method.name))
            && (!self.is_forced || shape.role != "change" || shape.alters_a_table())
            && !(self.clients && shape.shuns("clients"))
            && (self.clients || !shape.words("has").contains(&"needs-clients"))
            && !(self.migrate && shape.shuns("migrate"))
            && self.shapes.iter().all(|other| other.name != shape.name && shape.stands_beside(other))
            && shape.words("needs").iter().all(needed)
    }

    fn add(&mut self, shape: &Shape, all: &[Shape], dice: &mut Dice) {
        self.shapes.push(shape.drawn(&format!("c{}", self.shapes.len() + 1), dice));
        for name in shape.words("needs") {
            if self.shapes.iter().all(|other| other.name != name) {
                self.add(named(all, name), all, dice);
            }
        }
    }

    pub fn changes(&self) -> impl Iterator<Item = &Shape> {
        self.shapes.iter().filter(|shape| shape.role == "change")
    }

    pub fn kinds(&self) -> BTreeSet<String> {
        self.changes().flat_map(|shape| shape.words("kind")).map(Into::into).collect()
    }

    pub fn names(&self) -> String {
        self.shapes.iter().map(|shape| shape.name.as_str()).collect::<Vec<_>>().join(",")
    }

    fn all<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a str> {
        self.shapes.iter().flat_map(move |shape| shape.all(key))
    }

    pub fn case(&self) -> Case {
        let mut settings = vec![("expect".to_owned(), "run".to_owned())];
        let policy = if self.is_forced { &[TINY] } else { self.method.policy };
        settings.extend(policy.iter().map(|line| ("policy".into(), (*line).into())));
        let own = self.shapes.iter().flat_map(|shape| &shape.lines);
        for setting in own.filter(|(key, _)| is_setting(key) && (self.clients || !key.starts_with("client "))) {
            if !settings.contains(setting) {
                settings.push(setting.clone());
            }
        }
        if self.is_forced {
            settings.push(("args".into(), format!("--method {}", self.method.name)));
        }
        if self.clients && (self.seed / 20) % 3 == 2 {
            settings.extend(
                [("tables", "busy"), ("policy", "quiet_wait = '300ms'")].map(|(key, value)| (key.into(), value.into())),
            );
        }
        if self.clients {
            settings.push(("client habit".into(), Dice(!self.seed).one_of(&Habit::ALL).name().into()));
        }
        if self.migrate {
            settings.push(("through".into(), "migrate".into()));
        }
        if self.clients && settings.iter().all(|(key, _)| key != "client twin") {
            // Where every statement goes out whole and at once, a write can fall between two, as on a single server.
            let is_stretched = self.method.name != "toi" && !self.migrate;
            settings.push(("client twin".into(), if is_stretched { "either" } else { "between" }.into()));
        }
        // The application must still be able to add a row.
        let probe = self.insert().replace("{n}", "9999");
        Case {
            about: vec![format!("Seed {}, {}: {}.", self.seed, self.method.name, self.names())],
            settings,
            tables: self.tables(),
            migration: self.migration(),
            client: if self.clients { self.client() } else { Vec::new() },
            after: self.all("after").map(Into::into).chain([probe]).collect(),
        }
    }

    /// The columns that have a value in this field of their line, and the values.
    fn values(&self, field: usize) -> (String, String) {
        let (names, values): (Vec<&str>, Vec<&str>) = self.all("column").filter_map(|line| value(line, field)).unzip();
        (names.join(", "), values.join(", "))
    }

    fn tables(&self) -> String {
        let columns = self.all("column").map(|line| line.split(" | ").next().unwrap());
        let body = columns.chain(self.all("clause")).collect::<Vec<_>>().join(",\n  ");
        let mut options: Vec<&str> = self.all("option").collect();
        options.sort_by_key(|option| option.starts_with("PARTITION"));
        let create = format!("CREATE TABLE t (\n  {body}\n) {}", options.join(" "));
        let (names, values) = self.values(1);
        let fill = format!("INSERT INTO t ({names})\n  SELECT {values} FROM seq_1_to_{{rows}}");
        let statements = self.all("before").chain([create.trim(), &fill]).chain(self.all("setup"));
        statements.map(terminated).collect::<String>().replace("{rows}", &self.rows.to_string())
    }

    fn migration(&self) -> String {
        let mut left: Vec<(&Shape, Vec<Step>)> = self.shapes.iter().map(|shape| (shape, steps(shape))).collect();
        let mut all: Vec<Step> = Vec::new();
        for (_, steps) in left.iter_mut().filter(|(shape, _)| shape.role != "change") {
            all.append(steps);
        }
        for name in &self.order {
            let next = left.iter_mut().find(|(shape, steps)| shape.name == *name && !steps.is_empty());
            all.extend(next.map(|(_, steps)| steps.remove(0)));
        }
        all.extend(left.into_iter().flat_map(|(_, steps)| steps));
        let (mut texts, mut open): (Vec<String>, Option<&str>) = (Vec::new(), None);
        for step in &all {
            match (step.clauses, open.take()) {
                (Some(clauses), Some(shape)) if self.merged && shape != step.shape => {
                    let last = texts.pop().unwrap();
                    texts.push(format!("{}, {clauses};\n", last.trim_end().trim_end_matches(';')));
                }
                _ => {
                    open = step.clauses.map(|_| step.shape);
                    texts.push(step.text.clone());
                }
            }
        }
        texts.join("\n").replace("{rows}", &self.rows.to_string())
    }

    fn insert(&self) -> String {
        let (names, values) = self.values(2);
        format!("INSERT INTO t ({names}) VALUES ({values})")
    }

    fn client(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.all("only client").map(Into::into).collect();
        if lines.is_empty() {
            let columns =
                self.shapes[1..].iter().flat_map(|shape| shape.all("column")).filter_map(|line| value(line, 2));
            lines.extend(columns.map(|(name, value)| format!("UPDATE t SET {name} = {value} WHERE id = {{row}}")));
            lines.extend(self.all("client").map(Into::into));
            lines.extend([self.insert(), "DELETE FROM t WHERE id = {row}".into()]);
            // A short run sees only the first few, and those of the changes matter most.
            lines.reverse();
        }
        // No row is written twice, so each has one moment in the migration.
        let (count, stride) = (lines.len(), (self.rows / CLIENT_STEPS).max(1));
        let row = |at: usize| format!("({{n}} * {count} - {at}) * {stride}");
        lines.iter().enumerate().map(|(at, line)| line.replace("{row}", &row(at))).collect()
    }
}

/// Statements between which nothing else happens.
struct Step<'a> {
    shape: &'a str,
    text: String,
    /// Where it is one `alter`.
    clauses: Option<&'a str>,
}

fn steps(shape: &Shape) -> Vec<Step<'_>> {
    let mut steps: Vec<Step> = Vec::new();
    for (key, value) in &shape.lines {
        match (key.as_str(), steps.last_mut()) {
            ("and", Some(step)) => {
                step.text += &terminated(value);
                step.clauses = None;
            }
            ("sql" | "and", _) => steps.push(Step { shape: &shape.name, text: terminated(value), clauses: None }),
            ("alter", _) => {
                let text = terminated(&format!("ALTER TABLE t {value}"));
                steps.push(Step { shape: &shape.name, text, clauses: Some(value) });
            }
            _ => {}
        }
    }
    steps
}

fn terminated(statement: &str) -> String {
    if statement.contains(';') {
        format!("DELIMITER //\n{statement}//\nDELIMITER ;\n")
    } else {
        format!("{statement};\n")
    }
}

/// The name in a `column` line, and one of its fields. `-` is none.
fn value(line: &str, field: usize) -> Option<(&str, &str)> {
    Some((line.split(' ').next()?, line.split(" | ").nth(field).filter(|value| *value != "-")?))
}

fn named<'a>(all: &'a [Shape], name: &str) -> &'a Shape {
    all.iter().find(|shape| shape.name == name).unwrap_or_else(|| panic!("there is no shape `{name}`"))
}
