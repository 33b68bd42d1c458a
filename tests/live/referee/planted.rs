//! A referee that sees nothing passes everything. So differences are planted, and it must find each.

use super::servers::{DATABASE, Servers, Trouble, load};
use super::snapshot::Snapshot;

const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, word VARCHAR(9), part FLOAT, seen DATETIME(6), token INT);
    INSERT INTO t SELECT seq, 'a', 1, '2020-01-01', 0 FROM seq_1_to_3;
    CREATE TABLE log (what INT); INSERT INTO log VALUES (1);";

pub async fn differences_are_found() -> Result<(), Trouble> {
    let servers = Servers::take().await;
    let after = async |sql: &str| {
        load(servers.plain(), &format!("{TABLES}{sql}")).await?;
        Snapshot::with_surroundings(servers.plain(), DATABASE, &["t.token"]).await
    };
    let untouched = after("").await?;
    assert_eq!(after("").await?.unlike(&untouched), [""; 0]);
    for (sql, said) in [
        ("UPDATE t SET word = 'A' WHERE id = 2", "in ('2') `word` is 'A' in the place of 'a'"),
        ("UPDATE t SET word = 'a ' WHERE id = 2", "`word` is 'a '"),
        ("UPDATE t SET word = NULL WHERE id = 2", "`word` is NULL"),
        ("UPDATE t SET part = 1.0000002 WHERE id = 2", "`part` is '1.00000023"),
        ("UPDATE t SET seen = NOW() WHERE id = 2", "`seen` is now"),
        ("DELETE FROM t WHERE id = 2", "('2') is there 0 times in the place of 1"),
        ("INSERT INTO log VALUES (1)", "('1') is there 2 times in the place of 1"),
        ("ANALYZE TABLE t PERSISTENT FOR ALL", "statistics t: it is left over"),
        ("ALTER DATABASE COLLATE utf8mb4_bin", "utf8mb4_bin"),
        ("CREATE INDEX extra ON t (word)", "KEY `extra`"),
        ("CREATE TRIGGER extra BEFORE UPDATE ON t FOR EACH ROW SET NEW.part = 2", "trigger extra: it is left over"),
    ] {
        let found = after(sql).await?.unexplained(&[&untouched]);
        assert!(found.len() == 1 && found[0].contains(said), "{sql}: {found:?}");
    }

    // What differs by nature may differ from the plain server, and not between nodes.
    for sql in ["UPDATE t SET seen = NOW(6)", "UPDATE t SET token = RAND() * 1e9"] {
        let (one, other) = (after(sql).await?, after(sql).await?);
        assert!(one.unexplained(&[&other]).is_empty() && !one.unlike(&other).is_empty(), "{sql}");
    }

    // The plain client keeps no record of files. Nodes must hold the same one.
    let recorded = async |run: u8| after(&format!("CREATE TABLE galera_schema_history SELECT {run} AS run")).await;
    let (one, other) = (recorded(1).await?, recorded(2).await?);
    assert_eq!(one.unexplained(&[&untouched]), [""; 0]);
    for node in [&other, &untouched] {
        assert_eq!(node.unlike(&one), ["rows of galera_schema_history: the records differ"]);
    }

    // A client adds rows 4 and 5 around `UPDATE t SET part = 2`. Each may come before it or after it; none may be lost.
    let added = |rows: &str| format!("UPDATE t SET part = 2; INSERT INTO t (id, part) VALUES {rows}");
    let (early, late) = (after(&added("(4, 2), (5, 2)")).await?, after(&added("(4, 1), (5, 1)")).await?);
    for (rows, right) in [("(4, 2), (5, 1)", true), ("(4, 2), (5, 3)", false), ("(4, 2)", false)] {
        assert_eq!(after(&added(rows)).await?.unexplained(&[&early, &late]).is_empty(), right, "{rows}");
    }
    Ok(())
}
