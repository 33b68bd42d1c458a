//! Settings under which LOCK TABLES fails or locks nothing, and sessions that a run must not wait for without end.

use galera_schema::sandbox::{Options, Scoped, Shape};
use mysql_async::prelude::Queryable;

use super::stops::{hold, until_searching};
use super::{COPY, apply, config, shop};
use crate::resume::Running;
use crate::sites::Outcome;
use crate::support::{Test, schema, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, a_quiet_moment_is_awaited_whatever_locks_mean),
        test!(Full, connections_are_left_to_the_application),
        test!(Full, reports_that_overlap_are_awaited_once),
    ]
}

async fn one_node(settings: &str) -> Scoped {
    let options = Options { nodes: 1, shapes: vec![Shape::NoBalancer], ..Options::default() };
    let sandbox = Scoped::up("locks", &options).await.unwrap();
    shop::create(&sandbox, "app").await;
    sandbox.nodes()[0].execute_in("app", settings).await.unwrap();
    sandbox
}

async fn a_quiet_moment_is_awaited_whatever_locks_mean() -> Outcome {
    const SETTINGS: &str = "CREATE SEQUENCE ids INCREMENT BY 0;
        CREATE TRIGGER numbered BEFORE INSERT ON stock FOR EACH ROW SET NEW.id = NEXTVAL(ids);
        SET GLOBAL wsrep_convert_LOCK_to_trx = ON, wsrep_trx_fragment_size = 100000, wsrep_mode = REQUIRED_PRIMARY_KEY";
    let sandbox = one_node(SETTINGS).await;
    let (node, config) = (&sandbox.nodes()[0], config(&sandbox, "170s"));
    let mut client = hold(node, "app", "stock").await;
    let mut run = Running::start(config.path(), &["apply", "--yes", "-e", "ALTER TABLE app.stock ADD x INT"]);
    until_searching(&mut run, node).await;
    client.query_drop("UPDATE stock SET n = 1 WHERE id = 1; COMMIT").await?;
    assert!(run.until("toi_sent", 1));
    assert_eq!((run.times_seen("hint"), run.end()), (0, 0));
    // Triggers are refused where every session streams.
    node.execute("SET GLOBAL wsrep_trx_fragment_size = 0").await?;
    apply(&sandbox, "app", "ALTER TABLE basket MODIFY n BIGINT NOT NULL", COPY);
    Ok(())
}

async fn connections_are_left_to_the_application() -> Outcome {
    let children = (0..14)
        .map(|number| format!("CREATE TABLE c{number} (id INT PRIMARY KEY REFERENCES stock (id) ON DELETE CASCADE);"));
    let sandbox = one_node(&(String::from_iter(children) + "SET GLOBAL max_connections = 25")).await;
    let mut client = sandbox.nodes()[0].connect().await?;
    client.query_drop("USE app").await?;
    let sql = "ALTER TABLE app.stock ADD x INT";
    assert!(schema(&sandbox, &["plan", "--format", "json", "-e", sql]).stdout.contains("no-quiet-moment"));
    let said = apply(&sandbox, "app", sql, &[]);
    assert!(said.contains("connections on node n1, which can spare"), "{said}");
    Ok(())
}

async fn reports_that_overlap_are_awaited_once() -> Outcome {
    const OLD: &str =
        "SELECT COUNT(*) FROM information_schema.processlist WHERE db = 'app' AND command = 'Sleep' AND time > 2";
    let sandbox = one_node("INSTALL SONAME 'metadata_lock_info'").await;
    let (node, config) = (&sandbox.nodes()[0], config(&sandbox, "0s"));
    let are_old = async |count: &str| {
        until("the reports are old", async || node.value(OLD).await.unwrap().as_deref() == Some(count)).await
    };
    let mut first = hold(node, "app", "stock").await;
    are_old("1").await;
    let mut run = Running::start(config.path(), &["apply", "--yes", "-e", "ALTER TABLE app.stock ADD x INT"]);
    assert!(run.until("waiting", 1));
    let _second = hold(node, "app", "stock").await;
    are_old("2").await;
    first.query_drop("COMMIT").await?;
    assert_eq!(run.end(), 0);
    Ok(())
}
