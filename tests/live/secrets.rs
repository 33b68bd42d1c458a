//! A secret is planted in each kind of input, and searched for wherever text leaves the program.

use galera_schema::sandbox::{Error, Sandbox};

use crate::deadline::command;
use crate::folders::{ALL_NEW, Folder, assert_says, in_shop, value};
use crate::support::{Test, all_caught_up, database, schema, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, no_output_has_a_planted_secret),
        test!(Full, a_finished_run_keeps_no_value),
        test!(Full, a_key_is_not_stored_while_a_run_is_stopped),
        test!(Full, a_key_in_a_variable_is_read_from_the_file_again),
        test!(Full, a_finished_command_of_migrate_keeps_no_value),
    ]
}

const SECRET: &str = "Zq7-planted";
const TABLES: &str = "CREATE TABLE login (id INT PRIMARY KEY, n INT, passwd CHAR(32), password_hash CHAR(64), card BLOB); \
    CREATE TABLE setting (name VARCHAR(40) PRIMARY KEY, value VARCHAR(99)); \
    INSERT INTO login (id, card) VALUES (1, '1'); INSERT INTO setting VALUES ('smtp_password', ''), ('relay', '')";

async fn no_output_has_a_planted_secret() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", TABLES).await?;
    let folder = Folder::of(&[]);
    let (notified, page) = (folder.write(("notified", "")), folder.write(("page.html", "")));
    let settings = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let config = sandbox.dir().join("secrets.toml");
    std::fs::write(&config, format!("{settings}\n[notify]\ncommand = 'cat >> {notified}'\n")).unwrap();
    let placeholder = format!("--placeholder=relay.password={SECRET}");
    let mut said = String::new();
    for (sql, code) in [
        ("GRANT SELEC ON shop.* TO 'u'@'%' IDENTIFIED BY '$'", 3),
        ("CREATE USER u IDENTIFIED BYY '$'", 3),
        ("SET @pw = '$'; UPDATE login SET n = @pw", 5),
        (
            "UPDATE login SET passwd = MD5('$a'); UPDATE login SET password_hash = SHA2('$b', 256); UPDATE login SET card = \
             AES_ENCRYPT(card, '$c'); UPDATE setting SET value = '$d' WHERE name = 'smtp_password'",
            0,
        ),
        ("UPDATE setting SET value = '{relay.password}' WHERE name = 'relay'", 0),
    ] {
        let text = sql.replace('$', SECRET).replace("{relay", "${relay");
        let file = folder.write(("V1__secret.sql", &text));
        let given = if sql.contains("{relay") { placeholder.as_str() } else { "--method=auto" };
        for words in [
            &["plan", "--format=json"][..],
            &["plan", "-v"],
            &["apply", "--dry-run"],
            &["apply", "-vv", "--format=ndjson"],
        ] {
            let ran = schema_with(&config, &[words, &["--database=shop", given, &file]].concat());
            said += &format!("{}{}", ran.stdout, ran.stderr);
            if words.contains(&"-vv") {
                ran.expect_code(code);
            }
        }
        if code != 3 {
            schema_with(&config, &["report", "--out", &page]).expect_code(0);
            said += &std::fs::read_to_string(&page).unwrap();
        }
    }
    assert_eq!(value(&sandbox, "select value from shop.setting where name = 'relay'").await?, SECRET);
    let finished = async || std::fs::read_to_string(&notified).unwrap().matches("\"finished\"").count() >= 3;
    until("each run has been notified", finished).await;
    let journal = journal(&sandbox).await;
    assert!(journal.contains("V1__secret.sql"));
    for text in [said, journal, std::fs::read_to_string(&notified).unwrap()] {
        assert_eq!(text.lines().find(|line| line.contains(SECRET)), None);
    }
    Ok(())
}

/// A dump of the journal's database.
async fn journal(sandbox: &Sandbox) -> String {
    all_caught_up(sandbox).await;
    let mut dump = command("/usr/bin/mariadb-dump");
    dump.env("MYSQL_HOME", sandbox.nodes()[0].client_home()).args(["--skip-lock-tables", "galera_schema"]);
    String::from_utf8_lossy(&dump.output().unwrap().stdout).into_owned()
}

/// All that `history`, `report` and `status` show of the last run.
async fn reports(sandbox: &Sandbox) -> Result<String, Error> {
    let run = value(sandbox, "select id from galera_schema.run order by started desc limit 1").await?;
    let commands =
        [&["history", &run][..], &["history", "--format=json"], &["history", "--format=sql"], &["report"], &["status"]];
    Ok(commands.map(|words| schema(sandbox, words)).map(|ran| ran.stdout + &ran.stderr).concat())
}

/// Saved variables are stored in hexadecimal.
#[track_caller]
fn assert_lacks_secret(text: &str) {
    let around = |at: usize| &text[text.floor_char_boundary(at.saturating_sub(200))..text.ceil_char_boundary(at + 60)];
    assert_eq!(text.find(SECRET).or_else(|| text.find("5A71372D706C616E746564")).map(around), None);
}

const PEOPLE: &str = "CREATE TABLE person (id INT PRIMARY KEY, name VARCHAR(60) UNIQUE, n INT, card BLOB); \
    INSERT INTO person VALUES (1, 'a', 0, '1'), (2, 'b', 0, '2')";

async fn a_finished_run_keeps_no_value() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", PEOPLE).await?;
    let text = |end: &str| {
        format!(
            "SET @name = '{SECRET}'; UPDATE person SET name = @name, n = n + 1 WHERE id = 1 AND name <> '{SECRET} 1';\n\
             ALTER TABLE person ADD state CHAR(3) DEFAULT 'new';\nINSERT INTO person (id, name) VALUES (3, '{SECRET}{end}');"
        )
    };
    let folder = Folder::of(&[("V1__names.sql", &text(""))]);
    assert_says(&folder.apply(&sandbox, &["--yes", ALL_NEW]).expect_code(6), &["Duplicate entry"]);
    assert!(journal(&sandbox).await.contains(SECRET), "a stopped run has what `resume` needs");
    assert_lacks_secret(&reports(&sandbox).await?);
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    assert_lacks_secret(&journal(&sandbox).await);

    // The corrected file goes on after the statements that have run.
    folder.write(("V1__names.sql", &text(" 3")));
    folder.apply(&sandbox, &["--yes"]).expect_code(3);
    folder.apply(&sandbox, &["--yes", "--accept=pass-over"]).expect_code(0);
    assert_eq!(value(&sandbox, "select sum(n) from shop.person").await?, "1");
    let (journal, reports) = (journal(&sandbox).await, reports(&sandbox).await?);
    assert!(reports.contains("DEFAULT 'new'") && reports.contains("name <> '***'"), "{reports}");
    assert_lacks_secret(&(journal + &reports));

    // Earlier releases have kept the values.
    let put_back = |table: &str, column: &str| {
        format!("UPDATE galera_schema.{table} SET {column} = REPLACE({column}, '***', '{SECRET}');")
    };
    let earlier = [put_back("run", "plan"), put_back("run", "summary"), put_back("track", "body")].concat();
    sandbox.nodes()[0].execute(&earlier).await?;
    assert_lacks_secret(&self::reports(&sandbox).await?);
    Ok(())
}

async fn a_key_is_not_stored_while_a_run_is_stopped() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let seal = "CREATE PROCEDURE seal(k TEXT) UPDATE person SET card = ENCODE(card, k)";
    sandbox.nodes()[0].execute_in("shop", &format!("{PEOPLE}; {seal}")).await?;
    let sql = "SET @a = '$1'; SET @b = CONCAT(@a, 'x'); UPDATE person SET card = DES_ENCRYPT(card, @b);
        SELECT '$2' INTO @c; UPDATE person SET card = SHA2(CONCAT(card, @c), 256);
        UPDATE person SET card = MD5(CONCAT(card, 0x5A71372D706C616E746564));
        PREPARE s FROM 'UPDATE person SET card = AES_ENCRYPT(card, ?)'; SET @d = '$3'; EXECUTE s USING @d;
        EXECUTE IMMEDIATE 'UPDATE person SET card = SHA1(CONCAT(card, ''$4''))';
        CALL seal('$5'); SET @e = '$6'; CALL seal(@e);
        ALTER TABLE person ADD m INT; INSERT INTO person (id) VALUES (2)";
    let folder = Folder::of(&[]);
    let file = folder.write(("seal.sql", &sql.replace('$', SECRET)));
    let stopped = in_shop(&sandbox, &["apply", "--yes", &file]).expect_code(6);
    assert_lacks_secret(&(journal(&sandbox).await + &stopped.stdout + &stopped.stderr));
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    Ok(())
}

async fn a_key_in_a_variable_is_read_from_the_file_again() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", PEOPLE).await?;
    let sql = format!(
        "SET @salt = '{SECRET}'; UPDATE person SET card = MD5(CONCAT(id, @salt)); CREATE TABLE sealed (id INT PRIMARY KEY) \
         SELECT id, SHA1(CONCAT(id, '{SECRET}')) AS seal FROM person; INSERT INTO person (id, card) VALUES (2, MD5(@salt))"
    );
    let folder = Folder::of(&[]);
    let file = folder.write(("salt.sql", &sql));
    let stopped = in_shop(&sandbox, &["apply", "--yes", &file]).expect_code(6);
    assert_lacks_secret(&(journal(&sandbox).await + &stopped.stdout + &stopped.stderr));
    sandbox.nodes()[0].execute_in("shop", "DELETE FROM person WHERE id = 2").await?;
    std::fs::remove_file(&file).unwrap();
    assert_says(&schema(&sandbox, &["resume", "--yes"]).expect_code(6), &["may contain a secret"]);
    folder.write(("salt.sql", &sql));
    schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    assert_eq!(value(&sandbox, &format!("SELECT card = MD5('{SECRET}') FROM shop.person WHERE id = 2")).await?, "1");
    Ok(())
}

async fn a_finished_command_of_migrate_keeps_no_value() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, old VARCHAR(40), n INT, card BLOB); \
        INSERT INTO t SELECT seq, 'a', 0, '1' FROM seq_1_to_56000; ANALYZE TABLE t; CREATE TABLE u (id INT PRIMARY KEY, a TEXT); \
        INSERT INTO u VALUES (1, 'a')";
    sandbox.nodes()[0].execute_in("shop", tables).await?;
    // The changes of `t` run in chunks, and that of `u` is a fill.
    let sql = "SET @a = '$'; SET @b = CONCAT(@a, 'x'); UPDATE t SET card = AES_ENCRYPT(card, @b); \
        UPDATE t SET n = n + 1 WHERE old <> '$'; ALTER TABLE u ADD b TEXT; UPDATE u SET b = CONCAT(a, '$'); \
        ALTER TABLE u DROP a";
    let (sql, login) = (sql.replace('$', SECRET), format!("--defaults-file={}", sandbox.app_cnf().display()));
    let tool = ["--", "/usr/bin/mariadb", &login, "-h{host}", "-P{port}", "shop", "-e", &sql];
    schema(&sandbox, &[&["migrate"], &tool[..]].concat()).expect_code(1);
    let chunked = "select count(*) from galera_schema.run where title like 'UPDATE%' and plan like '%***%'";
    assert_ne!(value(&sandbox, chunked).await?, "0");
    schema(&sandbox, &[&["migrate", "--yes", "--accept=pass-over"], &tool[..]].concat()).expect_code(0);
    assert_eq!(value(&sandbox, "select max(n) from shop.t").await?, "1");
    assert_lacks_secret(&(journal(&sandbox).await + &reports(&sandbox).await?));
    Ok(())
}
