//! How fast a file of DDL is split and parsed, and that hostile text takes time in proportion to its length.
//!
//! `cargo bench --bench parse`.

#![allow(missing_docs, clippy::unwrap_used, clippy::expect_used, clippy::print_stdout)]

use std::hint::black_box;
use std::time::{Duration, Instant};

use galera_schema::ddl;
use galera_schema::ddl::model::Catalog;
use galera_schema::migration::{Direction, Text};
use galera_schema::plan::{Analyzer, Replacements};
use galera_schema::sql::{self, Dialect, ServerVersion};

const MEBIBYTE: usize = 1 << 20;

fn dialect() -> Dialect {
    Dialect::new(ServerVersion::new(11, 8, 6))
}

/// DDL as migrations and dumps have it, repeated up to a size.
fn file(bytes: usize) -> String {
    let corpus = include_str!("../../fixtures/sql/corpus.txt");
    let statements = corpus.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.splitn(3, '|').nth(2));
    let table = "CREATE TABLE `orders` (\n  `id` bigint(20) unsigned NOT NULL AUTO_INCREMENT,\n  `customer_id` int(11) \
                 NOT NULL,\n  `state` enum('new','paid','sent') NOT NULL DEFAULT 'new',\n  `total` decimal(10,2) NOT \
                 NULL DEFAULT 0.00 COMMENT 'with tax',\n  `created` timestamp NOT NULL DEFAULT current_timestamp(),\n  \
                 PRIMARY KEY (`id`),\n  KEY `customer` (`customer_id`,`created`),\n  CONSTRAINT `c` FOREIGN KEY \
                 (`customer_id`) REFERENCES `customers` (`id`) ON DELETE CASCADE\n) ENGINE=InnoDB DEFAULT \
                 CHARSET=utf8mb4 COLLATE=utf8mb4_unicode_ci";
    let mut unit = String::new();
    for (number, statement) in statements.enumerate() {
        // A statement with a line comment at its end keeps its delimiter outside.
        unit.push_str(statement);
        unit.push_str("\n;\n");
        if number % 4 == 0 {
            unit.push_str(table);
            unit.push_str(";\n\n-- a comment between statements\n");
        }
    }
    let mut text = String::with_capacity(bytes + unit.len());
    while text.len() < bytes {
        text.push_str(&unit);
    }
    text
}

fn read(text: &str) -> usize {
    let script = sql::split(text, &dialect());
    script.statements().map(|statement| ddl::parse(statement.text, statement.dialect).objects.len()).sum()
}

/// The most memory that this process ever had, in MiB.
fn peak_memory() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().trim_end_matches(" kB").parse::<u64>().ok().map(|kilobytes| kilobytes / 1024)
}

/// Runs `work` ten times after a first one that does not count, and prints the median, with the throughput where `bytes`
/// are read.
fn measure<T>(name: &str, bytes: Option<usize>, mut work: impl FnMut() -> T) {
    black_box(work());
    let mut times: Vec<Duration> = (0..10)
        .map(|_| {
            let start = Instant::now();
            black_box(work());
            start.elapsed()
        })
        .collect();
    times.sort();
    let median = times[times.len() / 2].as_secs_f64();
    #[allow(clippy::cast_precision_loss, reason = "a figure for people")]
    let rate = bytes.map(|bytes| format!("{:8.1} MiB/s", bytes as f64 / MEBIBYTE as f64 / median));
    println!("{name:50} {median:9.4} s {}", rate.unwrap_or_default());
}

fn throughput() {
    let text = file(100 * MEBIBYTE);
    read(&text);
    if let Some(peak) = peak_memory() {
        println!("{} MiB of text held, split and parsed: {peak} MiB of memory at most", text.len() / MEBIBYTE);
    }
    measure("100 MiB of DDL, split", Some(text.len()), || {
        sql::split(black_box(&text), &dialect()).statements().count()
    });
    measure("100 MiB of DDL, split and parsed", Some(text.len()), || read(black_box(&text)));
}

/// Makes a text of so many parts.
type Scaled = Box<dyn Fn(usize) -> String>;

/// Texts that make a careless reader slow. Throughput must not fall when the text is ten times as long.
fn hostile() {
    let clauses = |count: usize| format!("ALTER TABLE t {}", vec!["ADD COLUMN c INT DEFAULT (1)"; count].join(","));
    let cases: Vec<(&str, Scaled)> = vec![
        ("clauses", Box::new(move |scale| clauses(scale * 10_000))),
        (
            "deep parentheses",
            Box::new(|scale| {
                let depth = scale * 100_000;
                format!("ALTER TABLE t ADD CHECK ({}1{})", "(".repeat(depth), ")".repeat(depth))
            }),
        ),
        (
            "parentheses that nothing closes",
            Box::new(|scale| {
                format!("ALTER TABLE t {}", vec!["ADD COLUMN c INT DEFAULT (1"; scale * 10_000].join(","))
            }),
        ),
        (
            "an unclosed quote",
            Box::new(|scale| format!("ALTER TABLE t COMMENT '{}", "a; ''b ".repeat(scale * 100_000))),
        ),
        ("unclosed comments", Box::new(|scale| "/*! a /*".repeat(scale * 100_000))),
        ("unclosed blocks", Box::new(|scale| "CREATE PROCEDURE p() BEGIN IF a THEN b; ".repeat(scale * 10_000))),
        ("one line", Box::new(|scale| "DROP TABLE a; ".repeat(scale * 10_000))),
        ("one statement", Box::new(|scale| format!("CREATE TABLE t ({})", "c INT NOT NULL,".repeat(scale * 50_000)))),
    ];
    for (name, text) in cases {
        for scale in [1, 10] {
            let text = text(scale);
            measure(&format!("{name}, {scale}"), Some(text.len()), || read(black_box(&text)));
        }
    }
}

/// A dump of 5,000 tables is read, and 2,000 statements are judged on it, each on what the ones before leave behind.
fn plan() {
    let columns: String = (0..20).map(|number| format!("  `c{number}` varchar(100) DEFAULT NULL,\n")).collect();
    let dump: String = (0..5_000)
        .map(|number| {
            format!(
                "CREATE TABLE `t{number}` (\n  `id` bigint(20) NOT NULL AUTO_INCREMENT,\n{columns}  PRIMARY KEY (`id`),\n  \
                 KEY `c1` (`c1`),\n  UNIQUE KEY `c2` (`c2`)\n) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 \
                 COLLATE=utf8mb4_unicode_ci;\n"
            )
        })
        .collect();
    let statements: String = (0..2_000)
        .map(|number| {
            let table = number % 500;
            match number % 4 {
                0 => format!("ALTER TABLE t{table} ADD COLUMN n{number} INT NOT NULL DEFAULT 0;\n"),
                1 => format!("CREATE INDEX i{number} ON t{table} (c3, c4);\n"),
                2 => format!("ALTER TABLE t{table} MODIFY c5 VARCHAR(200), DROP COLUMN IF EXISTS c6;\n"),
                _ => format!("ALTER TABLE t{table} RENAME COLUMN IF EXISTS c7 TO d7;\n"),
            }
        })
        .collect();
    let profile = ddl::ServerProfile::of(dialect().version);
    measure("a dump of 5,000 tables", Some(dump.len()), || {
        Catalog::from_dump(black_box(&dump), profile.settings.clone())
    });
    measure("2,000 statements planned on them, with the dump", None, || {
        let mut catalog = Catalog::from_dump(black_box(&dump), profile.settings.clone());
        let texts = [Text::new("m.sql", statements.clone())];
        let analyzer = Analyzer {
            texts: &texts,
            way: Direction::Up,
            database: None,
            profile: &profile,
            programs: &[],
            made: None,
        };
        analyzer.analyze(&mut catalog, &Replacements::new()).map(|analyses| analyses.statements.len())
    });
}

fn main() {
    throughput();
    hostile();
    plan();
}
