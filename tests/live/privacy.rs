//! What a run prints and stores is private by default.

use crate::folders::{assert_says, value};
use crate::shadow_table::loaded;
use crate::sites::Outcome;
use crate::support::{Test, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![test!(Quick, samples_show_values_only_on_demand), test!(Quick, a_key_is_a_secret_whatever_its_name)]
}

const TABLES: &str =
    "CREATE TABLE t (id INT PRIMARY KEY, v VARBINARY(99)); INSERT INTO t VALUES (7, 'topsecret'), (8, 'topsecret')";

async fn samples_show_values_only_on_demand() -> Outcome {
    let sandbox = shared().await;
    loaded(&sandbox, "pr_samples", TABLES).await;
    for (sql, says) in
        [("ALTER TABLE t MODIFY v VARBINARY(3)", "such as (7), (8)"), ("ALTER TABLE t ADD UNIQUE (v)", "duplicate")]
    {
        let apply = ["apply", "--database", "pr_samples", "-e", sql];
        let refused = schema(&sandbox, &apply).expect_code(3);
        assert_says(&refused, &[says]);
        assert!(!format!("{}{}", refused.stdout, refused.stderr).contains("topsecret"), "{}", refused.stderr);
        assert_says(&schema(&sandbox, &[&apply[..], &["--values"]].concat()).expect_code(3), &["topsecret"]);
    }
    Ok(())
}

async fn a_key_is_a_secret_whatever_its_name() -> Outcome {
    let sandbox = shared().await;
    for sql in [
        "SET @k = 'marmalade'; UPDATE t SET v = AES_ENCRYPT(v, @k)",
        "SET @a = 'marmalade'; SET @B = CONCAT(@a, '!'); ALTER TABLE t ADD n INT; UPDATE t SET v = SHA2(CONCAT(v, @b), 256)",
        "UPDATE t SET v = MD5(CONCAT(v, 'marmalade'))",
    ] {
        loaded(&sandbox, "pr_keys", TABLES).await;
        let ran = schema(&sandbox, &["apply", "-v", "--database", "pr_keys", "-e", sql]).expect_code(0);
        assert!(!format!("{}{}", ran.stdout, ran.stderr).contains("marmalade"), "{}", ran.stderr);
        assert_eq!(value(&sandbox, "SELECT SUM(v = 'topsecret') FROM pr_keys.t").await?, "0");
        let mut dump = std::process::Command::new("mariadb-dump");
        let journal = dump.env("MYSQL_HOME", sandbox.nodes()[0].client_home()).arg("galera_schema").output()?.stdout;
        let journal = String::from_utf8_lossy(&journal);
        assert!(journal.contains("pr_keys") && !journal.contains("marmalade"), "{sql}");
    }
    Ok(())
}
