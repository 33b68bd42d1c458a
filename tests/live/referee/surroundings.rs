//! Generated shadow tables in which all varies that should not matter: names, collations, the migration's session,
//! bystander columns, triggers, statistics, and a diamond of foreign keys.
//!
//! ```text
//! root <-cascade- side <-restrict- main <-cascade- leaf
//!   ^------------cascade------------'
//! ```

use galera_schema::sql::quote_name;

use super::case::Case;
use super::shapes::Dice;

const BYSTANDERS: &str = include_str!("../../../fixtures/rows/bystanders.txt");
const PLAIN_NAMES: &[&str] =
    &["article", "bill", "Card", "order", "two words", "a-b", "t", "MixedCase", "zone", "it`s"];
const OTHER_NAMES: &[&str] = &["aufträge", "Élève", "клиент", "注文", "τιμή", "größe 2", "Año", "İl", "طلب", "żółw"];
const COLLATIONS: &[&str] = &["utf8mb4_general_ci", "utf8mb4_bin", "latin1_swedish_ci", "utf8mb3_unicode_ci"];
const MODES: &[&str] = &["DEFAULT", "''", "'TRADITIONAL'", "'ANSI'", "'ONLY_FULL_GROUP_BY,NO_BACKSLASH_ESCAPES'"];

/// The changes, each with the role of the table that it copies last. Clients' writes are valid before and after each.
const CHANGES: &[(&str, &str)] = &[
    ("main", "ALTER TABLE {main} MODIFY v BIGINT;"),
    ("main", "ALTER TABLE {main} MODIFY v DECIMAL(14,2), ADD KEY by_v (v);"),
    ("main", "ALTER TABLE {main} ADD added INT NOT NULL DEFAULT 3 FIRST, MODIFY v VARCHAR(20);"),
    ("main", "ALTER TABLE {main} CHANGE spare renamed BIGINT;"),
    ("main", "ALTER TABLE {main} DROP spare;"),
    ("side", "ALTER TABLE {side} MODIFY v BIGINT;"),
    ("root", "ALTER TABLE {root} MODIFY v BIGINT;"),
    (
        "main",
        "ALTER TABLE {leaf} DROP FOREIGN KEY of_leaf;\nALTER TABLE {leaf} MODIFY main BIGINT;\n\
         ALTER TABLE {main} MODIFY id BIGINT AUTO_INCREMENT;\n\
         ALTER TABLE {leaf} ADD CONSTRAINT of_leaf FOREIGN KEY (main) REFERENCES {main} (id) ON DELETE CASCADE;",
    ),
];

const TABLES: &str = "ALTER DATABASE COLLATE {collation};
CREATE TABLE {root} (id INT PRIMARY KEY, v INT);
CREATE TABLE {side} (id INT PRIMARY KEY, root INT, v INT, {side key} FOREIGN KEY (root) REFERENCES {root} (id) ON DELETE CASCADE);
CREATE TABLE {main} (id INT AUTO_INCREMENT PRIMARY KEY, root INT, side INT, v INT, spare INT, edits INT DEFAULT 0, n INT DEFAULT 1,
  word VARCHAR(9) DEFAULT 'abc', day DATE, {ratio}{columns},
  {main key} FOREIGN KEY (root) REFERENCES {root} (id) ON DELETE CASCADE, FOREIGN KEY (side) REFERENCES {side} (id)) AUTO_INCREMENT = 90000;
CREATE TABLE {leaf} (id INT PRIMARY KEY, main INT, CONSTRAINT of_leaf FOREIGN KEY (main) REFERENCES {main} (id) ON DELETE CASCADE);
INSERT INTO {root} SELECT seq, seq FROM seq_1_to_120;
INSERT INTO {side} SELECT seq, seq, seq FROM seq_1_to_120;
INSERT INTO {main} (id, root, side, v, {names}) SELECT seq, seq, seq, seq % 7, {values} FROM seq_1_to_120;
INSERT INTO {leaf} SELECT seq, seq FROM seq_1_to_120;
";

/// Each counts differently under another collation, mode, order or event.
const TRIGGERS: &[&str] = &[
    "BEFORE UPDATE ON {main} FOR EACH ROW BEGIN DECLARE a, b VARCHAR(9); SET a = OLD.word, b = NEW.word; \
     SET NEW.edits = NEW.edits + (a <> b); END",
    "before update /*M!110800 OF word */ on {main}\n  for each row\n\tSET NEW.edits = NEW.edits * 2 + (NEW.v <> OLD.v)",
    "BEFORE INSERT ON app.{main} FOR EACH ROW SET NEW.edits = LENGTH('é😀') + ('1' || '0')",
    "AFTER INSERT ON {main} FOR EACH ROW INSERT INTO {leaf} VALUES (NEW.id, NEW.id)",
];

/// No two of them write the same row.
const CLIENT: &[&str] = &[
    "DELETE FROM {root} WHERE id = {n} * 6",
    "UPDATE {main} SET n = 1 WHERE id = {n} * 6 - 1",
    "UPDATE {main} SET {one bystander} WHERE id = {n} * 6 - 2",
    "UPDATE {main} SET word = 'ABC', v = 99 WHERE id = {n} * 6 - 3",
    "SET STATEMENT sql_mode = '' FOR INSERT INTO {main} (id, root, side, v, n, day, {names}) \
     VALUES (1000 + {n}, 1, 1, 1, {n and day}, {values})",
    "DELETE FROM {main} WHERE id = {n} * 6 - 4",
];

/// Ends each migration: SHOW CREATE TABLE does not print every default exactly.
const DEFAULTS: &str = "INSERT INTO {main} (id) VALUES (5000);";

/// The counter, the triggers and the keys, by what they do.
const AFTER: &[&str] = &[
    "SELECT MAX(auto_increment) >= 90000 FROM information_schema.tables WHERE table_schema = DATABASE()",
    "UPDATE {main} SET v = 98 WHERE id = 1",
    "UPDATE {main} SET word = 'ABC' WHERE id = 1",
    "SELECT edits FROM {main} WHERE id = 1",
    "DELETE FROM {side} WHERE id = 1",
    "DELETE FROM {root} WHERE id = 7",
    "SELECT COUNT(*) FROM {leaf} WHERE id = 7",
];

/// `count` different ones of `all`.
fn drawn<T>(dice: &mut Dice, mut all: Vec<T>, count: usize) -> Vec<T> {
    (0..count).map(|_| all.remove(dice.below(all.len()))).collect()
}

pub fn case(seed: u64) -> Case {
    let dice = &mut Dice(seed);
    let charset = dice.one_of(&["utf8mb4", "utf8mb4", "utf8mb3", "latin1"]);
    let any_names = || [PLAIN_NAMES, OTHER_NAMES].concat();
    // The file is in UTF-8, so under latin1 it cannot name other tables.
    let pool = if charset == "latin1" || dice.percent(30) { PLAIN_NAMES.to_vec() } else { any_names() };
    let mut tables = drawn(dice, pool, 4);
    // A delete of the root is valid only if it reaches `main` before `side`.
    tables[..2].sort_by_key(|name| format!("{name}_"));
    let roles = ["main", "side", "root", "leaf"];
    let mut places: Vec<(&str, String)> = roles.into_iter().zip(tables.iter().map(|name| quote_name(name))).collect();
    let keys = match dice.below(3) {
        0 => [String::new(), String::new()],
        1 => ["CONSTRAINT fk".into(), "CONSTRAINT fk_2".into()],
        _ => ["a", "b"].map(|first| format!("CONSTRAINT `{first}{}`", "é_x".repeat(21))),
    };
    places.extend(["main key", "side key"].into_iter().zip(keys));
    places.push(("collation", dice.one_of(COLLATIONS).into()));
    places.push((
        "ratio",
        dice.one_of(&["", "ratio DECIMAL(9,2) AS (9 / n) VIRTUAL, ", "ratio INT AS (9 DIV n) STORED, "]).into(),
    ));
    places.extend(bystanders(dice, any_names()));

    let mut setup = TABLES.to_owned();
    let count = dice.below(3);
    for (name, rest) in drawn(dice, any_names(), count).into_iter().zip(drawn(dice, TRIGGERS.to_vec(), count)) {
        let (charset, mode) = (dice.one_of(&["utf8mb4", "utf8mb3"]), dice.one_of(MODES));
        let create = format!("CREATE TRIGGER {} {rest}", quote_name(name));
        setup += &format!("SET NAMES {charset}, sql_mode = {mode};\nDELIMITER //\n{create}//\nDELIMITER ;\n");
    }
    if dice.percent(35) {
        setup += &format!("ALTER DATABASE COLLATE {};\n", dice.one_of(COLLATIONS));
    }
    if dice.percent(35) {
        setup += "ANALYZE TABLE {main} PERSISTENT FOR COLUMNS (id, v, word, spare) INDEXES ALL;\n";
    }

    let (copied, change) = dice.one_of(CHANGES);
    let mut settings = vec![("expect", "run"), ("args", "--method shadow-table"), ("client twin", "after")];
    if dice.percent(50) {
        // Before the mirror, such a row would fail the plain ALTER TABLE too.
        settings.push(("client starts", "rows_started"));
        places.push(("n and day", "0, '0000-00-00'".into()));
    } else {
        places.push(("n and day", "1, NULL".into()));
    }
    if dice.percent(20) {
        let at = roles.iter().position(|role| *role == copied).unwrap();
        settings.extend([("args", "--keep-old 1h"), ("purge", tables[at])]);
    }
    let filled =
        |text: &str| places.iter().fold(text.to_owned(), |text, (name, it)| text.replace(&format!("{{{name}}}"), it));
    Case {
        about: vec![format!("Seed {seed}, surroundings of the {copied} table, under {charset}.")],
        settings: settings.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
        tables: filled(&setup),
        migration: format!(
            "SET NAMES {charset};\nSET sql_mode = {};\n{}\n",
            dice.one_of(MODES),
            filled(&format!("{change}\n{DEFAULTS}"))
        ),
        client: CLIENT.iter().map(|sql| filled(sql)).collect(),
        after: AFTER.iter().map(|sql| filled(sql)).collect(),
    }
}

/// Five columns that no change touches, as the texts for their places in the statements.
fn bystanders(dice: &mut Dice, names: Vec<&str>) -> [(&'static str, String); 4] {
    let lines = BYSTANDERS.lines().skip(1).map(|line| line.split(" | ").collect()).collect();
    let fields: Vec<Vec<&str>> = drawn(dice, lines, 5);
    let names: Vec<String> = drawn(dice, names, 5).into_iter().map(quote_name).collect();
    let columns: Vec<String> = names.iter().zip(&fields).map(|(name, it)| format!("{name} {}", it[0])).collect();
    [
        ("columns", columns.join(",\n  ")),
        ("names", names.join(", ")),
        ("values", fields.iter().map(|it| it[1]).collect::<Vec<_>>().join(", ")),
        ("one bystander", format!("{} = {}", names[0], fields[0][2])),
    ]
}
