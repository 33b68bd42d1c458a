//! Wanted schemas: `pull`, `diff` and `--to`.

use galera_schema::sandbox::{Error, Sandbox};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::folders::{Folder, assert_says, in_shop, value};
use crate::referee::snapshot::Snapshot;
use crate::sites::backup::run;
use crate::support::{BINARY, Ran, Test, database, program, schema, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, pull_edit_and_apply),
        test!(Full, pairs_in_both_directions),
        test!(Quick, a_rename_is_never_guessed),
        test!(Quick, bad_input_changes_nothing),
        test!(Quick, a_dump_is_read_as_it_is),
        test!(Quick, what_is_ignored_stays),
        test!(Quick, each_tenant_gets_its_own_migration),
        test!(Quick, without_a_cluster_or_the_right_to_write),
        test!(Full, a_signal_takes_the_throwaway_server_down),
        test!(Full, the_recipe_for_pull_requests_runs),
    ]
}

/// Every kind of object, in words that the server does not print.
const SHOP: &str = "
    CREATE SEQUENCE ticket START WITH 10 NOCACHE;
    CREATE TABLE customer (id INTEGER AUTO_INCREMENT PRIMARY KEY, prefs JSON, vip BOOL DEFAULT FALSE, seen DATETIME DEFAULT NOW());
    CREATE TABLE orders (id INT PRIMARY KEY DEFAULT NEXTVAL(ticket), customer INT NOT NULL, total NUMERIC(8,2) DEFAULT 0,
        CONSTRAINT of_customer FOREIGN KEY (customer) REFERENCES customer (id));
    CREATE TABLE price (sku INT PRIMARY KEY, cents INT) WITH SYSTEM VERSIONING;
    CREATE TABLE log (day INT PRIMARY KEY) PARTITION BY RANGE (day) (PARTITION p1 VALUES LESS THAN (10));
    CREATE FUNCTION gross(net DECIMAL(8,2)) RETURNS DECIMAL(8,2) DETERMINISTIC RETURN net * 1.2;
    CREATE VIEW sales AS SELECT customer, SUM(gross(total)) total FROM orders GROUP BY customer;
    CREATE TRIGGER z_first BEFORE INSERT ON orders FOR EACH ROW SET NEW.total = NEW.total + 1;
    CREATE TRIGGER a_second BEFORE INSERT ON orders FOR EACH ROW SET NEW.total = NEW.total * 2;
    CREATE PROCEDURE tidy() DELETE FROM log;
    CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DISABLE DO CALL tidy()";

async fn shop(sandbox: &Sandbox, sql: &str) -> Result<(), Error> {
    database(sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", sql).await
}

fn diff(sandbox: &Sandbox, folder: &Folder) -> Ran {
    in_shop(sandbox, &["diff", folder.path()])
}

fn apply(sandbox: &Sandbox, folder: &Folder, options: &[&str]) -> Ran {
    in_shop(sandbox, &[&["apply", "--to", folder.path()], options].concat())
}

fn edit(folder: &Folder, name: &str, old: &str, new: &str) {
    let text = std::fs::read_to_string(format!("{}/{name}", folder.path())).unwrap();
    assert!(text.contains(old), "{text}");
    folder.write((name, &text.replace(old, new)));
}

async fn pull_edit_and_apply() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, &format!("{SHOP}; INSERT INTO customer (id) VALUES (7); INSERT INTO orders VALUES (1, 7, 1)"))
        .await?;
    assert_eq!(diff(&sandbox, &Folder::of(&[("all.sql", SHOP)])).expect_code(0).stdout, "");
    let folder = Folder::of(&[]);
    assert_eq!(in_shop(&sandbox, &["pull", folder.path()]).expect_code(0).stdout.lines().count(), 11);
    diff(&sandbox, &folder).expect_code(0);
    assert_says(&apply(&sandbox, &folder, &[]).expect_code(0), &["matches the folder"]);
    in_shop(&sandbox, &["plan", "--to", folder.path()]).expect_code(0);

    sandbox.nodes()[0].execute_in("shop", "INSERT INTO customer () VALUES (); ALTER TABLE log COMMENT 'x'").await?;
    let pulled = in_shop(&sandbox, &["pull", folder.path()]).expect_code(0);
    assert_eq!(pulled.stdout, format!("changed {}/log.sql\n", folder.path()));

    edit(&folder, "customer.sql", "`id` int(11)", "`id` bigint");
    edit(&folder, "orders.sql", "`customer` int(11)", "`customer` bigint");
    edit(&folder, "price.sql", "`cents` int(11) DEFAULT NULL,", "`cents` int, currency CHAR(3),");
    edit(&folder, "z_first.trigger.sql", "+ 1", "+ 2");
    assert_says(&diff(&sandbox, &folder).expect_code(1), &["DROP FOREIGN KEY `of_customer`", "`currency`"]);
    apply(&sandbox, &folder, &[]).expect_code(0);
    diff(&sandbox, &folder).expect_code(0);
    sandbox.nodes()[0].execute("INSERT INTO shop.orders VALUES (2, 7, 1)").await?;
    assert_eq!(value(&sandbox, "SELECT GROUP_CONCAT(total ORDER BY id) FROM shop.orders").await?, "4.00,6.00");
    Ok(())
}

/// Two schemas each. `{p}` is a parent table.
const PAIRS: &[(&str, &str)] = &[
    (
        "CREATE TABLE t (a INT, b INT, c INT, KEY (a, b))",
        "CREATE TABLE t (c INT NOT NULL PRIMARY KEY, d TEXT, a BIGINT, UNIQUE (a), FULLTEXT (d)) COMMENT 'it''s'",
    ),
    (
        "CREATE TABLE t (a VARCHAR(9), b VARCHAR(9) CHARSET ascii) CHARSET latin1",
        "CREATE TABLE t (a VARCHAR(9), b VARCHAR(9), CHECK (a <> b)) CHARSET utf8mb4",
    ),
    (
        "{p}; CREATE TABLE t (p INT, CONSTRAINT k FOREIGN KEY (p) REFERENCES p (id))",
        "{p}; CREATE TABLE t (p INT, CONSTRAINT k FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE)",
    ),
    (
        "{p}; CREATE TABLE t (p INT, FOREIGN KEY (p) REFERENCES p (id))",
        "CREATE TABLE p (id BIGINT PRIMARY KEY); CREATE TABLE t (p BIGINT, FOREIGN KEY (p) REFERENCES p (id))",
    ),
    (
        "{p}",
        "{p}; CREATE TABLE a (id INT PRIMARY KEY, b INT, FOREIGN KEY (b) REFERENCES b (id));
         CREATE TABLE b (id INT PRIMARY KEY, a INT, FOREIGN KEY (a) REFERENCES a (id))",
    ),
    ("{p}; CREATE TABLE x (a INT); CREATE VIEW v AS SELECT a FROM x", "{p}; CREATE VIEW x AS SELECT id FROM p"),
    ("{p}; CREATE VIEW b AS SELECT 1 a; CREATE VIEW a AS SELECT a FROM b", "{p}; CREATE VIEW a AS SELECT 2 a"),
    ("CREATE TABLE t (a INT PRIMARY KEY)", "CREATE TABLE t (a INT PRIMARY KEY, b INT) WITH SYSTEM VERSIONING"),
    ("CREATE TABLE t (a INT PRIMARY KEY)", "CREATE TABLE t (a INT PRIMARY KEY) PARTITION BY HASH (a) PARTITIONS 3"),
    (
        "CREATE TABLE t (a INT) PARTITION BY RANGE (a) (PARTITION p1 VALUES LESS THAN (1))",
        "CREATE TABLE t (a INT) PARTITION BY RANGE (a) (PARTITION p1 VALUES LESS THAN (1), PARTITION p2 VALUES LESS THAN (2))",
    ),
    (
        "CREATE TABLE t (a INT); CREATE TRIGGER x BEFORE INSERT ON t FOR EACH ROW SET NEW.a = 1",
        "CREATE TABLE t (b INT); CREATE TRIGGER y BEFORE INSERT ON t FOR EACH ROW SET NEW.b = 2;
         CREATE TRIGGER x BEFORE INSERT ON t FOR EACH ROW SET NEW.b = 1",
    ),
    ("{p}; CREATE SEQUENCE s INCREMENT BY 0 CACHE 5", "{p}; CREATE SEQUENCE s INCREMENT BY 0 MAXVALUE 99 CACHE 9"),
    (
        "{p}",
        "{p}; CREATE TABLE t (p INT); CREATE INDEX i ON t (p); ALTER TABLE t ADD FOREIGN KEY (p) REFERENCES p (id)",
    ),
    ("CREATE TABLE t (a INT, b INT AS (a + 1) VIRTUAL)", "CREATE TABLE t (a INT, b INT AS (a + 2) STORED, KEY (b))"),
];

/// The plain server runs each migration. The result must be the wanted schema as if it was loaded into a new database.
async fn pairs_in_both_directions() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    for (present, wanted) in PAIRS.iter().flat_map(|(one, other)| [(one, other), (other, one)]) {
        let [present, wanted] = [present, wanted].map(|sql| sql.replace("{p}", "CREATE TABLE p (id INT PRIMARY KEY)"));
        let unchecked = |sql: &str| format!("SET foreign_key_checks = 0; {sql}");
        shop(&sandbox, &unchecked(&wanted)).await?;
        let expected = Snapshot::take(node, "shop", &[]).await.unwrap();
        shop(&sandbox, &unchecked(&present)).await?;
        let folder = Folder::of(&[("all.sql", &wanted)]);
        let migration = diff(&sandbox, &folder).expect_code(1).stdout;
        node.execute_in("shop", &migration).await?;
        let mut unlike = Snapshot::take(node, "shop", &[]).await.unwrap().definitions_unlike(&expected);
        // The order of a table's indexes is left alone.
        unlike.retain(|it| !it.contains("another order"));
        assert_eq!(unlike, Vec::<String>::new(), "{migration}");
        diff(&sandbox, &folder).expect_code(0);
    }
    Ok(())
}

async fn a_rename_is_never_guessed() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "CREATE TABLE t (id INT PRIMARY KEY, mail TEXT); INSERT INTO t VALUES (1, 'kept')").await?;
    let folder = Folder::of(&[("t.sql", "CREATE TABLE t (\nid INT PRIMARY KEY,\nemail TEXT\n)")]);
    assert_says(&apply(&sandbox, &folder, &[]).expect_code(3), &["-- @renamed from=mail", "data-loss"]);
    folder.write((
        "t.sql",
        "CREATE TABLE u ( -- @renamed from=t\nid INT PRIMARY KEY,\nemail TEXT -- @renamed from=mail\n)",
    ));
    apply(&sandbox, &folder, &[]).expect_code(0);
    assert_eq!(value(&sandbox, "SELECT email FROM shop.u").await?, "kept");
    diff(&sandbox, &folder).expect_code(0);
    Ok(())
}

async fn bad_input_changes_nothing() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE b (id INT PRIMARY KEY)").await?;
    let a = ("a.sql", "CREATE TABLE a (id INT PRIMARY KEY, n INT)");
    for (files, words) in [
        (&[][..], "everything would be dropped"),
        (&[("c.sql", "CREATE TABLE c (id INT)")], "everything would be dropped"),
        (&[a, ("b.sql", "\nCREATE TABLE b (id INT, id INT)")], "b.sql:2: the server refuses `b`: Duplicate column"),
        (&[a, ("b.sql", "CREATE VIEW b AS SELECT gone FROM a")], "b.sql:1: the server refuses `b`"),
        (&[a, ("b.sql", a.1)], "b.sql:1: `a` is defined a second time"),
        (&[a, ("b.sql", "DROP TABLE b")], "b.sql:1: `DROP TABLE"),
    ] {
        assert_says(&apply(&sandbox, &Folder::of(files), &["--yes"]).expect_code(2), &[words]);
    }
    assert_says(
        &in_shop(&sandbox, &["apply", "--to", "no/such/folder", "--yes"]).expect_code(2),
        &["could not be read"],
    );
    let columns = "SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'shop' OR table_schema LIKE 'galera%twin%'";
    assert_eq!(value(&sandbox, columns).await?, "2");
    Ok(())
}

async fn a_dump_is_read_as_it_is() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, SHOP).await?;
    let arguments = ["--no-data", "--skip-lock-tables", "--routines", "--events", "--databases", "shop"];
    let dump = run("mariadb-dump", &sandbox.nodes()[0], &arguments, b"").await;
    let folder = Folder::of(&[("dump.sql", std::str::from_utf8(&dump).unwrap())]);
    assert_eq!(diff(&sandbox, &folder).expect_code(0).stdout, "");
    Ok(())
}

async fn what_is_ignored_stays() -> Result<(), Error> {
    let sandbox = shared().await;
    let log = |columns: &str, day: u8| {
        format!("CREATE TABLE log ({columns}) PARTITION BY RANGE (day) (PARTITION p{day} VALUES LESS THAN ({day}))")
    };
    shop(&sandbox, &format!("{}; CREATE TABLE tmp_1 (a INT)", log("day INT PRIMARY KEY", 9))).await?;
    let folder = Folder::of(&[("log.sql", &log("day INT PRIMARY KEY, n INT", 1))]);
    assert_says(&diff(&sandbox, &folder).expect_code(1), &["PARTITION BY", "DROP TABLE `tmp_1`"]);
    folder.write((".schemaignore", "# Jobs make these.\ntmp_*\npartitions log\n"));
    assert_eq!(
        diff(&sandbox, &folder).expect_code(1).stdout,
        "ALTER TABLE `log` ADD COLUMN `n` int(11) DEFAULT NULL;\n"
    );
    Ok(())
}

async fn each_tenant_gets_its_own_migration() -> Result<(), Error> {
    let sandbox = shared().await;
    for (name, more) in [("wt_1", ""), ("wt_2", ", a INT"), ("wt_3", ", a INT, b INT"), ("wt_4", ""), ("wt_5", "")] {
        database(&sandbox, name).await;
        sandbox.nodes()[0].execute_in(name, &format!("CREATE TABLE t (id INT PRIMARY KEY{more})")).await?;
    }
    let folder = Folder::of(&[("t.sql", "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT)")]);
    schema(&sandbox, &["apply", "--to", folder.path(), "--databases", "wt_*", "--exclude", "wt_5"]).expect_code(0);
    let left = schema(&sandbox, &["diff", folder.path(), "--databases", "wt_*", "--format", "json"]).expect_code(1);
    let left: serde_json::Value = serde_json::from_str(&left.stdout).unwrap();
    assert_eq!(Vec::from_iter(left["migrations"].as_array().unwrap().iter().map(|it| &it["database"])), ["wt_5"]);
    Ok(())
}

async fn without_a_cluster_or_the_right_to_write() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, SHOP).await?;
    let old = Folder::of(&[("all.sql", SHOP)]);
    let new = Folder::of(&[("all.sql", &SHOP.replace("prefs JSON", "prefs JSON, name TEXT"))]);
    let offline = program().args(["diff", old.path(), new.path()]).output().unwrap();
    let read_only = in_shop(&sandbox, &["diff", new.path(), "--read-only"]).expect_code(1);
    let expected = "ALTER TABLE `customer` ADD COLUMN `name` text DEFAULT NULL AFTER `prefs`;\n";
    assert_eq!(
        (String::from_utf8_lossy(&offline.stdout).as_ref(), &*read_only.stdout),
        (expected, expected),
        "{offline:?}"
    );
    Ok(())
}

async fn a_signal_takes_the_throwaway_server_down() -> Result<(), Error> {
    let temporary = tempfile::tempdir().unwrap();
    std::fs::set_permissions(&temporary, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    // The server is still at work when the signal comes.
    let tables = String::from_iter((0..2000).map(|number| format!("CREATE TABLE t{number} (id INT PRIMARY KEY);\n")));
    let (old, new) =
        (Folder::of(&[("all.sql", &tables)]), Folder::of(&[("all.sql", &tables.replace("INT", "BIGINT"))]));
    let mut diff = program().env("TMPDIR", temporary.path()).args(["diff", old.path(), new.path()]).spawn().unwrap();
    let has_server = || {
        let mut commands = std::fs::read_dir("/proc")
            .unwrap()
            .flatten()
            .flat_map(|it| std::fs::read_to_string(it.path().join("cmdline")));
        commands.any(|line| line.contains("mariadbd") && line.contains(temporary.path().to_str().unwrap()))
    };
    until("the server runs", async || has_server()).await;
    kill(Pid::from_raw(diff.id().cast_signed()), Signal::SIGTERM).unwrap();
    // The command may notice that its server is gone before the signal's handler ends the process.
    let ended = diff.wait().unwrap();
    assert!(matches!(ended.code(), Some(3..)), "{ended}");
    assert!(!has_server());
    Ok(())
}

/// Runs the steps of docs/guides/lint.md between the checkout and the comment.
async fn the_recipe_for_pull_requests_runs() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, SHOP).await?;
    let work = tempfile::tempdir().unwrap();
    for checkout in ["base/schema", "head/schema"] {
        in_shop(&sandbox, &["pull", work.path().join(checkout).to_str().unwrap()]).expect_code(0);
    }
    let recipe =
        include_str!("../../docs/guides/lint.md").lines().skip_while(|line| !line.contains("git worktree add")).skip(1);
    let steps = Vec::from_iter(recipe.map_while(|line| line.trim().strip_prefix("- run: "))).join("\n");
    let review = || {
        let script = format!("schema() {{ '{BINARY}' \"$@\"; }}\n{steps}\ncat review.md");
        let ran = crate::deadline::command("sh").args(["-ec", &script]).current_dir(work.path().join("head")).output();
        Ran::from(ran.unwrap()).expect_code(0)
    };
    assert!(!review().stdout.contains("TOI"));
    let table = work.path().join("head/schema/customer.sql");
    let without_seen = "CREATE TABLE customer (id INT AUTO_INCREMENT PRIMARY KEY, prefs JSON, vip BOOL DEFAULT FALSE);";
    std::fs::write(table, without_seen).unwrap();
    assert_says(&review(), &["drop-column", "TOI"]);
    Ok(())
}
