//! What SHOW CREATE TABLE does not show, and what the server adds to a table by itself.

use galera_schema::sandbox::{Error, Sandbox};

use crate::folders::{Folder, assert_says, in_shop, value};
use crate::running::definition as definition_of;
use crate::support::{Test, all_caught_up, database, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, a_sessions_stopwords_reach_every_node_by_each_method),
        test!(Full, a_copy_keeps_the_tables_stopwords),
        test!(Full, a_copy_does_not_take_the_servers_stopwords),
        test!(Full, a_copy_stays_in_the_tables_data_directory),
        test!(Full, a_reference_system_is_pulled_declared_and_reverted),
        test!(Full, partitions_that_the_server_adds_are_no_difference),
        test!(Long, compressed_values_are_weighed_unpacked),
        test!(Long, a_plan_may_be_larger_than_a_packet),
        test!(Long, a_conversion_with_a_new_key_is_advised_in_two_statements),
    ]
}

async fn shop(sandbox: &Sandbox, sql: &str) -> Result<(), Error> {
    database(sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", sql).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

/// How many songs each node finds by a word.
async fn found(sandbox: &Sandbox, word: &str) -> Result<Vec<String>, Error> {
    all_caught_up(sandbox).await;
    let query = format!("select count(*) from shop.song where match (title) against ('{word}' in boolean mode)");
    let mut counts = Vec::new();
    for node in sandbox.nodes() {
        counts.extend(node.value(&query).await?);
    }
    Ok(counts)
}

const SONGS: &str = "CREATE TABLE song (id INT PRIMARY KEY, code INT, title VARCHAR(99)); \
                     INSERT INTO song SELECT seq, seq, 'The Who, live' FROM seq_1_to_50; \
                     CREATE TABLE words (value VARCHAR(30) PRIMARY KEY) CHARSET latin1; INSERT INTO words VALUES ('live')";

async fn a_sessions_stopwords_reach_every_node_by_each_method() -> Result<(), Error> {
    let sandbox = shared().await;
    for (method, setting, live) in [
        ("toi", "innodb_ft_enable_stopword = OFF", "50"),
        ("toi", "innodb_ft_user_stopword_table = 'shop/words'", "0"),
        ("rsu", "innodb_ft_enable_stopword = OFF", "50"),
        ("shadow-table", "innodb_ft_user_stopword_table = 'shop/words'", "0"),
    ] {
        shop(&sandbox, SONGS).await?;
        let sql = format!("SET {setting}; ALTER TABLE song ADD FULLTEXT (title)");
        in_shop(&sandbox, &["apply", "--yes", "--method", method, "-e", &sql]).expect_code(0);
        assert_eq!(found(&sandbox, "who").await?, ["50"; 3], "{method}: {setting}");
        assert_eq!(found(&sandbox, "live").await?, [live; 3], "{method}: {setting}");
    }
    Ok(())
}

async fn a_copy_stays_in_the_tables_data_directory() -> Result<(), Error> {
    // The nodes share one file system, and each server works in its own data folder.
    const FOLDER: &str = "DATA DIRECTORY = '/proc/self/cwd/../elsewhere'";
    const CHANGE: &str = "ALTER TABLE t MODIFY n BIGINT";
    let sandbox = shared().await;
    let columns = "id INT AUTO_INCREMENT PRIMARY KEY, n INT, f FLOAT DEFAULT 1.2345678, p INT";
    for definition in [
        format!("({columns}, CONSTRAINT up FOREIGN KEY (p) REFERENCES p (id), CHECK (n > 0)) {FOLDER}"),
        format!(
            "({columns}) PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (9) {FOLDER}, PARTITION b VALUES LESS THAN MAXVALUE)"
        ),
    ] {
        let tables = format!(
            "CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE t {definition}; INSERT INTO t (id, n) SELECT seq, seq FROM seq_1_to_50"
        );
        shop(&sandbox, &format!("{tables}; {CHANGE}")).await?;
        let plain = definition_of(&sandbox.nodes()[0], "shop.t").await;
        assert!(plain.contains("DATA DIRECTORY"), "{plain}");
        shop(&sandbox, &tables).await?;
        assert_says(
            &in_shop(&sandbox, &["apply", "--yes", "--method", "shadow-table", "-e", CHANGE]).expect_code(0),
            &["swapped"],
        );
        all_caught_up(&sandbox).await;
        for node in sandbox.nodes() {
            assert_eq!(definition_of(node, "shop.t").await, plain);
            assert_eq!(node.value("select sum(n) from shop.t").await?.as_deref(), Some("1275"));
            let files = "select count(*) from information_schema.innodb_sys_tablespaces where filename like '%/elsewhere/shop/t%'";
            assert_eq!(node.value(files).await?.as_deref(), Some("1"));
        }
    }
    Ok(())
}

async fn a_copy_keeps_the_tables_stopwords() -> Result<(), Error> {
    let sandbox = shared().await;
    let index = "SET STATEMENT innodb_ft_user_stopword_table = 'shop/words' FOR ALTER TABLE song ADD FULLTEXT (title)";
    shop(&sandbox, &format!("{SONGS}; {index}")).await?;
    let change = ["-e", "ALTER TABLE song ADD UNIQUE (code)"];
    in_shop(&sandbox, &[&["apply", "--yes", "--method", "shadow-table"][..], &change].concat()).expect_code(0);
    assert_eq!(found(&sandbox, "who").await?, ["50"; 3]);
    assert_eq!(found(&sandbox, "live").await?, ["0"; 3]);
    // Without its stopword table, the table is still copied. So it is while the global names a table that is gone.
    let stale = "CREATE TABLE gone LIKE song; SET GLOBAL innodb_ft_aux_table = 'shop/gone'; DROP TABLE gone";
    sandbox.nodes()[0].execute_in("shop", stale).await?;
    in_shop(&sandbox, &["apply", "--yes", "--accept=data-loss", "-e", "DROP TABLE words"]).expect_code(0);
    in_shop(&sandbox, &["apply", "--yes", "--method", "shadow-table", "-e", "ALTER TABLE song ADD KEY (code, id)"])
        .expect_code(0);
    assert_eq!(value(&sandbox, "select @@global.innodb_ft_aux_table is null").await?, "1");
    Ok(())
}

async fn a_copy_does_not_take_the_servers_stopwords() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, &format!("{SONGS}; ALTER TABLE song ADD FULLTEXT (title)")).await?;
    let set_on_all = async |value: &str| {
        for node in sandbox.nodes() {
            node.execute(&format!("SET GLOBAL innodb_ft_server_stopword_table = {value}")).await.unwrap();
        }
    };
    set_on_all("'shop/words'").await;
    let copy =
        in_shop(&sandbox, &["apply", "--yes", "--method", "shadow-table", "-e", "ALTER TABLE song ADD KEY (code)"]);
    set_on_all("NULL").await;
    assert_says(&copy.expect_code(5), &["has the built-in stopwords"]);
    assert_eq!(found(&sandbox, "live").await?, ["50"; 3]);
    Ok(())
}

async fn a_reference_system_is_pulled_declared_and_reverted() -> Result<(), Error> {
    const SRID: &str = "select srid from information_schema.geometry_columns where f_table_schema = 'shop'";
    let sandbox = shared().await;
    shop(&sandbox, "CREATE TABLE store (id INT PRIMARY KEY, n INT, place POINT REF_SYSTEM_ID=4326 NOT NULL)").await?;
    let folder = Folder::of(&[]);
    in_shop(&sandbox, &["pull", folder.path()]).expect_code(0);
    database(&sandbox, "shop").await;
    in_shop(&sandbox, &["apply", "--yes", "--to", folder.path()]).expect_code(0);
    assert_eq!(value(&sandbox, SRID).await?, "4326");
    in_shop(&sandbox, &["apply", "--yes", "--method", "shadow-table", "-e", "ALTER TABLE store FORCE"]).expect_code(0);
    in_shop(&sandbox, &["diff", folder.path()]).expect_code(0);
    in_shop(&sandbox, &["apply", "--yes", "-e", "ALTER TABLE store MODIFY place POINT NOT NULL"]).expect_code(0);
    in_shop(&sandbox, &["diff", folder.path()]).expect_code(1);
    schema(&sandbox, &["revert", "--yes"]).expect_code(0);
    assert_eq!(value(&sandbox, SRID).await?, "4326");

    // The server shows any larger number as 32767.
    shop(&sandbox, "CREATE TABLE store (id INT PRIMARY KEY, place POINT REF_SYSTEM_ID=900913 NOT NULL)").await?;
    let (empty, why) = (Folder::of(&[]), "32767 or more");
    assert_says(&in_shop(&sandbox, &["pull", empty.path()]).expect_code(4), &[why]);
    shop(&sandbox, "CREATE TABLE store (id INT PRIMARY KEY, place POINT NOT NULL)").await?;
    let wanted = Folder::of(&[(
        "all.sql",
        "CREATE TABLE store (id INT PRIMARY KEY, place POINT REF_SYSTEM_ID=102100 NOT NULL)",
    )]);
    let diff = in_shop(&sandbox, &["diff", wanted.path()]);
    assert_says(&diff, &[why]);
    assert!(!diff.stdout.contains("REF_SYSTEM_ID=32767"), "{}", diff.stdout);
    Ok(())
}

async fn partitions_that_the_server_adds_are_no_difference() -> Result<(), Error> {
    const TABLE: &str =
        "CREATE TABLE price (id INT PRIMARY KEY, n INT) WITH SYSTEM VERSIONING PARTITION BY SYSTEM_TIME LIMIT 10 AUTO";
    let sandbox = shared().await;
    shop(&sandbox, &format!("{TABLE}; ALTER TABLE price ADD PARTITION PARTITIONS 2")).await?;
    in_shop(&sandbox, &["diff", Folder::of(&[("price.sql", TABLE)]).path()]).expect_code(0);
    in_shop(&sandbox, &["diff", Folder::of(&[("price.sql", &TABLE.replace("10", "20"))]).path()]).expect_code(1);
    Ok(())
}

async fn compressed_values_are_weighed_unpacked() -> Result<(), Error> {
    let sandbox = shared().await;
    let table = "CREATE TABLE event (id INT PRIMARY KEY, n INT, detail LONGTEXT COMPRESSED); \
                 INSERT INTO event SELECT seq, seq, REPEAT('idle ', 100000) FROM seq_1_to_1000; ANALYZE TABLE event";
    shop(&sandbox, table).await?;
    let method = |clause: &str| {
        let plan = in_shop(&sandbox, &["plan", "--format", "json", "-e", &format!("ALTER TABLE event {clause}")]);
        serde_json::from_str::<serde_json::Value>(&plan.stdout).unwrap()["statements"][0]["method"].clone()
    };
    assert_eq!(method("MODIFY n BIGINT"), "TOI");
    assert_ne!(method("MODIFY detail LONGTEXT"), "TOI");
    Ok(())
}

async fn a_plan_may_be_larger_than_a_packet() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "CREATE TABLE t (id INT PRIMARY KEY, pad MEDIUMTEXT)").await?;
    let packet: usize = value(&sandbox, "select @@max_allowed_packet").await?.parse().unwrap();
    let insert = |id: usize| format!("INSERT INTO t VALUES ({id}, '{}');\n", "é".repeat(packet / 16));
    let rows = String::from_iter((1..=9).map(insert));
    // The duplicate stops the run, so that another process must read the plan back.
    let folder = Folder::of(&[]);
    let file = folder.write(("rows.sql", &format!("{rows}INSERT INTO t VALUES (1, '');")));
    in_shop(&sandbox, &["apply", "--yes", &file]).expect_code(6);
    sandbox.nodes()[0].execute_in("shop", "DELETE FROM t WHERE id = 1").await?;
    schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    assert_eq!(value(&sandbox, "select count(*) from shop.t").await?, "9");
    Ok(())
}

async fn a_conversion_with_a_new_key_is_advised_in_two_statements() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "CREATE TABLE visit (url VARCHAR(200)) ENGINE=MyISAM").await?;
    for node in sandbox.nodes() {
        node.execute_in("shop", "INSERT INTO visit SELECT REPEAT('x', 200) FROM seq_1_to_200000").await?;
    }
    let add = "ADD id BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY";
    let refused = in_shop(&sandbox, &["plan", "-e", &format!("ALTER TABLE visit ENGINE=InnoDB, {add}")]).expect_code(1);
    assert_says(&refused, &["Convert the table first"]);
    in_shop(
        &sandbox,
        &[
            "plan",
            "--accept",
            "values-change",
            "-e",
            &format!("ALTER TABLE visit ENGINE=InnoDB; ALTER TABLE visit {add}"),
        ],
    )
    .expect_code(0);
    Ok(())
}
