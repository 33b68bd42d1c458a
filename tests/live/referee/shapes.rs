//! The pieces that migrations are generated from, in `fixtures/rows/shapes`.
//!
//! A shape begins with `[ROLE NAME]`. The role is `key`, `trait` (something else that the table has), `session` (what a
//! migration begins with) or `change`. Lines of `KEY: VALUE` follow; an indented line continues the one before it.
//!
//! | key | value |
//! |---|---|
//! | `kind` | the kind of damage that it aims at |
//! | `methods` | the methods that can be expected to take it; left out: all |
//! | `weight` | how often it is drawn; left out: 10 |
//! | `has`, `shuns` | properties that it gives the migration, and those that it cannot stand beside. Its name is one; so are `clients`, `migrate`, and `others` for any other change. With `needs-clients` it is drawn only beside a client |
//! | `needs` | traits that come with it |
//! | `pick` | names between ` \| `, and lines of values for them: one line is drawn, and `{name}` stands for its value |
//! | `column` | a column of the table `t` ` \| ` its value from `seq` ` \| ` the value that clients write |
//! | `clause`, `option` | more of `CREATE TABLE t` |
//! | `before`, `setup` | statements before `t` is made, and after it is filled |
//! | `sql` | a statement of the migration |
//! | `alter` | clauses of an `ALTER TABLE t`, which may get those of another change too |
//! | `and` | a statement that follows the one before it with nothing between, not even a client's write |
//! | `client`, `only client` | a statement of the client, beside the usual ones or in their place; `{row}` is an `id` that no other has |
//! | `after`, and any setting of a case | as in a case |
//!
//! `{c}` is a name of the shape's own, and `[[a|b]]` is one of `a` and `b`.

use std::path::Path;

use super::case::is_setting;

const KEYS: [&str; 18] = [
    "kind",
    "methods",
    "weight",
    "has",
    "shuns",
    "needs",
    "pick",
    "column",
    "clause",
    "option",
    "before",
    "setup",
    "sql",
    "alter",
    "and",
    "client",
    "only client",
    "after",
];

/// Numbers that follow from a seed (splitmix64).
pub struct Dice(pub u64);

impl Dice {
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut number = self.0;
        number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((number ^ (number >> 31)) % limit as u64).unwrap()
    }

    pub fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }

    pub fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }
}

#[derive(Clone, Debug)]
pub struct Shape {
    pub role: String,
    pub name: String,
    pub lines: Vec<(String, String)>,
}

impl Shape {
    pub fn all<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a str> {
        self.lines.iter().filter(move |(name, _)| name == key).map(|(_, value)| value.as_str())
    }

    pub fn words<'a>(&'a self, key: &'a str) -> Vec<&'a str> {
        self.all(key).flat_map(str::split_whitespace).collect()
    }

    pub fn weight(&self) -> usize {
        self.all("weight").next().map_or(10, |weight| weight.parse().unwrap())
    }

    pub fn shuns(&self, property: &str) -> bool {
        self.words("shuns").contains(&property)
    }

    pub fn alters_a_table(&self) -> bool {
        self.all("alter").next().is_some()
            || self.all("sql").any(|sql| sql.contains("ALTER TABLE") || sql.contains(" INDEX "))
    }

    pub fn stands_beside(&self, other: &Self) -> bool {
        let objects = |one: &Self, other: &Self| {
            one.shuns(&other.name)
                || other.words("has").iter().any(|property| one.shuns(property))
                || one.shuns("others") && other.role == "change"
        };
        !objects(self, other) && !objects(other, self)
    }

    /// The shape with every choice made, and `own` for `{c}`.
    pub fn drawn(&self, own: &str, dice: &mut Dice) -> Self {
        let mut values = Vec::new();
        for pick in self.all("pick") {
            let lines: Vec<&str> = pick.lines().collect();
            let line = chosen(dice.one_of(&lines[1..]), dice);
            assert_eq!(line.split(" | ").count(), lines[0].split(" | ").count(), "{}: {line}", self.name);
            let pairs = lines[0].split(" | ").zip(line.split(" | "));
            values.extend(pairs.map(|(name, value)| (format!("{{{}}}", name.trim()), value.trim().to_owned())));
        }
        values.push(("{c}".into(), own.into()));
        let fill = |text: &str| values.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value));
        let lines = self.lines.iter().filter(|(key, _)| key != "pick");
        let lines = lines.map(|(key, value)| (key.clone(), fill(&chosen(value, dice)).trim().to_owned()));
        Self { lines: lines.filter(|(_, value)| !value.is_empty()).collect(), ..self.clone() }
    }
}

/// The text with one alternative for each `[[a|b]]`.
fn chosen(text: &str, dice: &mut Dice) -> String {
    let Some((before, rest)) = text.split_once("[[") else { return text.into() };
    let (alternatives, after) = rest.split_once("]]").unwrap_or_else(|| panic!("`]]` is missing in {text}"));
    let one = dice.one_of(&alternatives.split('|').collect::<Vec<_>>());
    format!("{before}{one}{}", chosen(after, dice))
}

pub fn read(folder: &Path) -> Vec<Shape> {
    let mut shapes: Vec<Shape> = Vec::new();
    for file in crate::support::files(folder, "txt") {
        let text = std::fs::read_to_string(&file).unwrap();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if let Some((role, name)) = line.strip_prefix('[').and_then(|head| head.strip_suffix(']')?.split_once(' '))
            {
                shapes.push(Shape { role: role.into(), name: name.into(), lines: Vec::new() });
                continue;
            }
            let lines = &mut shapes.last_mut().unwrap().lines;
            match line.split_once(": ") {
                _ if line.starts_with(' ') => lines.last_mut().unwrap().1 += &format!("\n{line}"),
                Some((key, value)) if KEYS.contains(&key) || is_setting(key) => lines.push((key.into(), value.into())),
                _ => panic!("{}: `{line}` is not understood", file.display()),
            }
        }
    }
    shapes
}
