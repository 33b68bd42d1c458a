//! Row changes that are drawn from a grammar, on tables with drawn keys, cascades, triggers and partitions. The policy makes
//! a thousand rows too many for one transaction. Which of several matches wins is left open by SQL, so none depends on that.
//!
//! ```text
//! kind <- post <-cascade- note        archive, log
//! ```

use super::case::Case;
use super::shapes::Dice;

const TABLES: &str = "CREATE TABLE kind (id INT PRIMARY KEY, n INT)<partitions>;
CREATE TABLE post (id INT NOT NULL, code INT NOT NULL UNIQUE, kind INT, n INT, m INT, seen INT DEFAULT 0<generated>, <key>, KEY (kind));
CREATE TABLE note (id INT PRIMARY KEY, post INT, code INT, other INT, n INT, KEY (other), <foreign key>);
CREATE TABLE archive (id INT PRIMARY KEY, n INT)<partitions>;
CREATE TABLE log (id INT PRIMARY KEY, times INT);
INSERT INTO kind SELECT seq, seq % 7 FROM seq_1_to_40;
INSERT INTO post (id, code, kind, n, m) SELECT seq, 1 + seq * 7 % 2400, NULLIF(seq % 50, 0), seq % 10, NULLIF(seq % 4, 0) FROM seq_1_to_2400;
INSERT INTO note SELECT id, id, code, IF(id % 5, NULL, 2401 - id), id % 6 FROM post WHERE id % 3;
INSERT INTO archive SELECT id, n FROM post WHERE id % 11 = 0;
ANALYZE TABLE kind, post, note, archive;
<trigger>";

/// Each `<name>` stands for one of the texts of that name.
#[rustfmt::skip]
const GRAMMAR: &[(&str, &[&str])] = &[
    ("partitions", &["", " PARTITION BY HASH (id) PARTITIONS 3"]),
    ("generated", &["", ", twice INT AS (n * 2) VIRTUAL"]),
    ("key", &["PRIMARY KEY (id)", "PRIMARY KEY (id)", "PRIMARY KEY (id DESC)"]),
    ("foreign key", &[
        "FOREIGN KEY (post) REFERENCES post (id) ON DELETE CASCADE",
        "FOREIGN KEY (post) REFERENCES post (id) ON DELETE SET NULL",
        "KEY (post), FOREIGN KEY (code) REFERENCES post (code) ON DELETE CASCADE ON UPDATE CASCADE",
    ]),
    ("trigger", &[
        "", "", "",
        "CREATE TRIGGER counted AFTER <event> ON post FOR EACH ROW INSERT INTO log VALUES (OLD.id, 1) \
         ON DUPLICATE KEY UPDATE times = times + 1;\n",
        "CREATE TRIGGER raised BEFORE INSERT ON archive FOR EACH ROW SET NEW.n = NEW.n + 1;\n",
    ]),
    ("event", &["UPDATE", "DELETE"]),
    ("mode", &["", "", "", "", "SET sql_mode = '<modes>,STRICT_ALL_TABLES';\n"]),
    ("modes", &["PIPES_AS_CONCAT", "HIGH_NOT_PRECEDENCE", "ANSI_QUOTES", "SIMULTANEOUS_ASSIGNMENT"]),
    ("digit", &["1", "2", "3", "5"]),
    ("and", &["AND", "AND", "AND", "OR", "&&", "||", "XOR"]),
    ("test", &[
        "p.n > <digit>", "p.m IS NULL", "p.n MOD 2 = 0", "!p.m", "NOT p.n = <digit>", "p.n BETWEEN 1 AND <digit>", "p.n & 1",
        "p.kind = <digit>", "p.kind IN (SELECT id FROM kind WHERE n > 1)",
    ]),
    ("condition", &["<test>", "<test>", "<test> <and> <test>", "<test> <and> <test> <and> <test>"]),
    ("where", &["", " WHERE <condition>", " WHERE <condition>"]),
    ("join", &["JOIN", "LEFT JOIN", "STRAIGHT_JOIN"]),
    ("value", &["7", "NULL", "p.n + 1", "IFNULL(p.m, 0) * 2", "(SELECT COUNT(*) FROM note WHERE post = p.id)"]),
    ("own notes", &["c.post = p.id", "c.post = p.id", "c.post = p.id AND c.n = 1 <and> c.other = p.id"]),
    ("new code", &["code + 10000", "-code", "code + 10000 + (SELECT MAX(code) FROM note)", "code - 1 ORDER BY code"]),
    ("copy", &["INTO archive SELECT p.id, p.n FROM post p"]),
    ("change", &[
        "UPDATE post p SET m = <value><where>",
        "UPDATE post p SET n := <value>, m = n<where>",
        "UPDATE post p SET m = <value><where> ORDER BY id",
        "UPDATE post SET code = <new code>",
        "UPDATE post p <join> kind k ON k.id = p.kind SET p.m = k.n<where>",
        "UPDATE post p <join> kind k ON k.id = p.kind SET p.n = k.n, p.m = p.n * 2<where>",
        "UPDATE kind k, post p, note c SET c.n = k.n WHERE k.id = p.kind AND p.id = c.post AND (<condition>)",
        "UPDATE post p <join> post o ON o.code = p.code - 1 SET p.m = o.n<where>",
        "UPDATE post p <join> (SELECT post, SUM(n) AS n FROM note GROUP BY post) g ON g.post = p.id SET p.m = g.n<where>",
        "DELETE p.* FROM post p WHERE <condition>",
        "DELETE FROM post WHERE NOT EXISTS (SELECT 1 FROM note WHERE note.post = post.id AND note.n > <digit>)",
        "DELETE p FROM post p LEFT JOIN note c ON c.post = p.id WHERE c.id IS NULL",
        "DELETE FROM c USING note c JOIN post p ON <own notes><where>",
        "DELETE c FROM kind k JOIN note c JOIN post p WHERE p.id = c.post AND k.id = p.kind AND (<condition>)",
        "REPLACE <copy><where>",
        "INSERT IGNORE <copy><where> ORDER BY p.id",
        "INSERT <copy><where> ON DUPLICATE KEY UPDATE archive.n = archive.n + VALUES(n)",
        "INSERT <copy> LEFT JOIN archive a ON a.id = p.id WHERE a.id IS NULL AND (<condition>)",
        "INSERT <copy> WHERE NOT EXISTS (SELECT 1 FROM archive a WHERE a.id = p.id AND a.n >= 0 OR a.id = p.id - 700)",
        "INSERT IGNORE INTO archive (SELECT id, (SELECT MAX(n) FROM kind) FROM post p<where>)",
    ]),
];

fn drawn(text: &str, dice: &mut Dice) -> String {
    let next = GRAMMAR.iter().filter_map(|(name, texts)| Some((text.find(&format!("<{name}>"))?, name, texts))).min();
    let Some((at, name, texts)) = next else { return text.to_owned() };
    drawn(&format!("{}{}{}", &text[..at], dice.one_of(texts), &text[at + name.len() + 2..]), dice)
}

/// No trial covers a REPLACE, an upsert, or a statement whose trigger sends one.
fn has_no_trial(tables: &str, migration: &str) -> bool {
    let sends = |starts: &[&str]| starts.iter().any(|start| migration.contains(start));
    sends(&["REPLACE ", "ON DUPLICATE KEY"])
        || tables.contains("AFTER UPDATE") && sends(&["UPDATE post"])
        || tables.contains("AFTER DELETE") && sends(&["DELETE p", "DELETE FROM post"])
}

pub fn case(seed: u64) -> Case {
    let dice = &mut Dice(seed);
    let (tables, migration) = (drawn(TABLES, dice), drawn("<mode><change>;\n", dice));
    // A trigger would count the client's writes only to the rows that the migration has not deleted yet.
    let has_client = dice.percent(50) && !tables.contains("AFTER UPDATE");
    let mut settings = vec![("expect", "run"), ("policy", "max_stall = \"1ms\"")];
    if has_no_trial(&tables, &migration) {
        settings.push(("args", "--accept no-rollback"));
    }
    Case {
        about: vec![format!("Seed {seed}, {}", migration.trim().replace('\n', " "))],
        settings: settings.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
        client: Vec::from_iter(
            has_client.then(|| "UPDATE post SET seen = {n} WHERE id = 1 + {n} * 37 % 2400".to_owned()),
        ),
        after: Vec::new(),
        tables,
        migration,
    }
}
