//! Two properties on drawn tables with awkward values. `SCHEMA_LOSSLESS_SEEDS` says how many: 12.

use std::time::Duration;

use galera_schema::sandbox::{Error, Sandbox};

use super::{shop, write};
use crate::folders::{Folder, in_shop, value};
use crate::referee::shapes::Dice;
use crate::support::{Test, schema, shared};

pub fn tests() -> Vec<Test> {
    let limit = Duration::from_secs(300 + 10 * seeds());
    vec![
        test!(Long, a_revert_keeps_all_or_says_so).within(limit),
        test!(Full, a_pulled_schema_stores_the_same).within(limit),
    ]
}

fn seeds() -> u64 {
    std::env::var("SCHEMA_LOSSLESS_SEEDS").map_or(12, |count| count.parse().unwrap())
}

/// A column type, and values of it.
type Kind = (&'static str, &'static [&'static str]);

/// A change of type stays within one family.
const FAMILIES: &[&[Kind]] = &[
    &[
        ("INT", &["7", "-2147483648", "16777217"]),
        ("BIGINT", &["7", "9007199254740993"]),
        ("DECIMAL(12,2)", &["7", "0.05"]),
        ("DECIMAL(24,5)", &["7", "1.23456"]),
        ("FLOAT", &["7", "1234567", "0.12345678", "1e-30"]),
        ("DOUBLE", &["7", "0.1", "1234567.125"]),
        ("VARCHAR(30)", &["'7'", "'007'", "'1e2'", "' 7'"]),
    ],
    &[
        ("VARCHAR(9)", &["'a'", "'a  '", "'🌍'", "'?\\n🌍''\\\\'"]),
        ("CHAR(9)", &["'a'", "'A'", "'🌍'"]),
        ("VARCHAR(9) CHARSET latin1", &["'a'", "'ä?'"]),
        ("TEXT", &["'a'", "'🌍 '"]),
        ("ENUM('?', 'a', '🌍')", &["'a'", "'?'", "'🌍'"]),
        ("SET('🌍', '🌙', 'a') COLLATE utf8mb4_bin", &["'a'", "'🌙,a'"]),
        ("VARBINARY(20)", &["'a'", "0xFF0027", "0xEFBFBD"]),
        ("BINARY(9)", &["'a'", "0x80"]),
    ],
    &[
        ("DATE", &["'2020-02-29'", "'1000-01-01'"]),
        ("DATETIME", &["'2020-02-29'", "'2020-02-29 23:59:59'"]),
        ("DATETIME(6)", &["'2020-02-29'", "'2020-02-29 00:00:00.000001'"]),
        ("TIMESTAMP(3)", &["'2020-02-29'", "'2038-01-18 03:14:07.5'"]),
        ("VARCHAR(30)", &["'2020-02-29'", "'2020-2-9'", "'2020-02-29 00:00:00'"]),
    ],
];

fn column(dice: &mut Dice, (data_type, values): Kind) -> String {
    format!("{data_type} {} DEFAULT {}", dice.one_of(&["NULL", "NOT NULL"]), dice.one_of(values))
}

/// A table with the columns `a`, `b` and `c`, the INSERT of its rows, and the family of `a`.
fn draw(dice: &mut Dice, name: &str) -> (String, String, &'static [Kind]) {
    let families = [(); 3].map(|()| dice.one_of(FAMILIES));
    let kinds = families.map(|family| dice.one_of(family));
    let [a, b, c] = kinds.map(|kind| column(dice, kind));
    let values = kinds.map(|(_, values)| dice.one_of(values)).join(", ");
    let rows = format!("INSERT INTO {name} VALUES (1, {values})");
    (format!("CREATE TABLE {name} (id INT PRIMARY KEY, a {a}, b {b}, c {c})"), rows, families[0])
}

/// The bytes of all rows, after one more that has only defaults.
async fn contents(sandbox: &Sandbox, table: &str) -> Result<String, Error> {
    write(sandbox, &format!("INSERT INTO {table} (id) VALUES (9)")).await?;
    let columns = ["a", "b", "c"].map(|name| format!("HEX(CONCAT({name})), {name} + 0e0")).join(", ");
    value(sandbox, &format!("SELECT GROUP_CONCAT(CONCAT_WS(' ', id, {columns}) ORDER BY id) FROM shop.{table}")).await
}

async fn a_revert_keeps_all_or_says_so() -> Result<(), Error> {
    let sandbox = shared().await;
    let (mut reverted, mut wrong) = (0, Vec::new());
    for seed in 0..seeds() {
        let dice = &mut Dice(seed);
        let (create, rows, family) = draw(dice, "t");
        let plain = format!("{create}; {rows}").replace(" t ", " plain ");
        shop(&sandbox, &format!("{create}; {rows}; {plain}")).await?;
        let kind = dice.one_of(family);
        let change = format!("ALTER TABLE t MODIFY a {}, RENAME COLUMN b TO other", column(dice, kind));
        let applied = in_shop(&sandbox, &["apply", "--yes", "-e", &change]);
        if applied.code != 0 || applied.stderr.contains("values-change") {
            continue;
        }
        let written = format!("INSERT INTO t (id, a) VALUES (2, {})", dice.one_of(kind.1));
        write(
            &sandbox,
            &format!(
                "{written}; CREATE TABLE later (id INT KEY, a {}); INSERT later SELECT id, a FROM t WHERE id = 2",
                kind.0
            ),
        )
        .await?;
        let revert = schema(&sandbox, &["revert", "--yes", "--accept", "partial-revert"]);
        if revert.code == 3 || revert.stderr.contains("does not come back") {
            continue;
        }
        reverted += 1;
        // The later write has survived if the server's own ALTER TABLE makes the same of it again.
        // CREATE TABLE .. SELECT would cost a node: it replicates `?` for a member of four bytes.
        let again = format!(
            "CREATE TABLE again LIKE t; INSERT again SELECT * FROM t WHERE id = 2; ALTER TABLE again MODIFY a {}; \
             DELETE FROM t WHERE id = 2",
            kind.0
        );
        let is_same = "SELECT l.a = g.a AND BINARY l.a = BINARY g.a FROM shop.later l, shop.again g";
        if revert.code != 0
            || write(&sandbox, &again).await.is_err()
            || value(&sandbox, is_same).await? != "1"
            || contents(&sandbox, "t").await? != contents(&sandbox, "plain").await?
        {
            wrong.push(format!("seed {seed}, exit {}: {create}; {rows}; {change}; {written}", revert.code));
        }
    }
    eprintln!("{reverted} of {} were reverted without a warning, {} of them wrongly", seeds(), wrong.len());
    assert!(wrong.is_empty() && reverted * 6 >= seeds(), "{}", wrong.join("\n"));
    Ok(())
}

async fn a_pulled_schema_stores_the_same() -> Result<(), Error> {
    let sandbox = shared().await;
    for batch in Vec::from_iter(0..seeds()).chunks(50) {
        let tables =
            Vec::from_iter(batch.iter().map(|seed| (format!("t{seed}"), draw(&mut Dice(*seed), &format!("t{seed}")))));
        shop(&sandbox, &Vec::from_iter(tables.iter().map(|(_, (create, ..))| create.as_str())).join("; ")).await?;
        let mut expected = Vec::new();
        for (name, (_, rows, _)) in &tables {
            write(&sandbox, rows).await?;
            expected.push(contents(&sandbox, name).await?);
        }
        let folder = Folder::of(&[]);
        in_shop(&sandbox, &["pull", folder.path()]).expect_code(0);
        shop(&sandbox, "DO 0").await?;
        in_shop(&sandbox, &["apply", "--to", folder.path()]).expect_code(0);
        for ((name, (create, rows, _)), expected) in tables.iter().zip(expected) {
            write(&sandbox, rows).await?;
            assert_eq!(contents(&sandbox, name).await?, expected, "{create}");
        }
    }
    Ok(())
}
