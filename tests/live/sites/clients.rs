//! Clients that keep their connections: a pool that fights over one row, and a monitoring agent.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use galera_schema::sandbox::{Node, Sandbox};
use jiff::Timestamp;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::support::lock;

/// One transaction of the pool: the node that has committed it, or its error.
#[derive(Clone, Debug)]
pub struct Transaction {
    pub ended: Timestamp,
    pub outcome: Result<String, String>,
}

/// Eight connections that are tested before each use and never renewed. Each transaction adds 1 to `app.quota`.
pub struct Pool {
    done: Arc<Mutex<Vec<Transaction>>>,
    _clients: JoinSet<()>,
}

impl Pool {
    /// `pause` is the time between two transactions of a connection.
    pub async fn start(sandbox: &Sandbox, pause: Duration) -> Self {
        let quota = "CREATE OR REPLACE TABLE app.quota (id INT PRIMARY KEY, used BIGINT) SELECT 1 AS id, 0 AS used";
        sandbox.nodes()[0].execute(quota).await.unwrap();
        let (done, mut clients) = (Arc::new(Mutex::new(Vec::new())), JoinSet::new());
        for _ in 0..8 {
            clients.spawn(work(sandbox.app_opts().unwrap(), pause, Arc::clone(&done)));
        }
        let pool = Self { done, _clients: clients };
        pool.more(40).await;
        pool
    }

    /// Waits for so many more transactions, and gives all so far.
    pub async fn more(&self, count: usize) -> Vec<Transaction> {
        let wanted = lock(&self.done).len() + count;
        while lock(&self.done).len() < wanted {
            sleep(Duration::from_millis(10)).await;
        }
        lock(&self.done).clone()
    }
}

async fn work(login: Opts, pause: Duration, done: Arc<Mutex<Vec<Transaction>>>) {
    loop {
        let Ok(mut conn) = Conn::new(login.clone()).await else {
            sleep(Duration::from_millis(20)).await;
            continue;
        };
        while conn.ping().await.is_ok() {
            let outcome = transaction(&mut conn).await.map_err(|error| error.to_string());
            lock(&done).push(Transaction { ended: Timestamp::now(), outcome });
            if !pause.is_zero() {
                sleep(pause).await;
            }
        }
    }
}

async fn transaction(conn: &mut Conn) -> mysql_async::Result<String> {
    conn.query_drop("BEGIN").await?;
    conn.query_drop("UPDATE app.quota SET used = used + 1 WHERE id = 1").await?;
    let node = conn.query_first("SELECT @@wsrep_node_name").await?;
    conn.query_drop("COMMIT").await?;
    Ok(node.unwrap_or_default())
}

/// An agent with one direct connection to each node, as a user with these privileges. It ends when this is dropped.
pub async fn agent(sandbox: &Sandbox, user: &str, privileges: &str) -> JoinSet<()> {
    let account =
        format!("CREATE OR REPLACE USER {user}@'%' IDENTIFIED BY 'agent'; GRANT {privileges} ON *.* TO {user}@'%'");
    sandbox.nodes()[0].execute(&account).await.unwrap();
    let mut agent = JoinSet::new();
    for node in sandbox.nodes() {
        node.value("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await.unwrap();
        agent.spawn(scrape(login(node, user)));
    }
    agent
}

fn login(node: &Node, user: &str) -> Opts {
    let opts = OptsBuilder::default().ip_or_hostname("127.0.0.1").tcp_port(node.port()).prefer_socket(false);
    opts.user(Some(user)).pass(Some("agent")).into()
}

async fn scrape(login: Opts) {
    loop {
        if let Ok(mut conn) = Conn::new(login.clone()).await {
            while conn.query_drop("SHOW GLOBAL STATUS LIKE 'Uptime'").await.is_ok() {
                sleep(Duration::from_millis(300)).await;
            }
        }
        sleep(Duration::from_millis(300)).await;
    }
}
