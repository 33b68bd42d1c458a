//! Clients that insert a parent and then its child, and others that read in transactions. Each renews its connection now and then.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use tokio::task::JoinHandle;

use crate::support::all_caught_up;

pub const TABLES: &str = "CREATE TABLE d.parent (id SERIAL, tag CHAR(30), PRIMARY KEY (id)); CREATE TABLE d.child (parent BIGINT, tag CHAR(30) PRIMARY KEY)";

const REQUESTS_PER_CONNECTION: usize = 6;
const PAUSE: Duration = Duration::from_millis(30);

/// Where a client takes the id of a new parent from.
#[derive(Clone, Copy)]
pub enum Ids {
    InSql,
    FromDriver,
}

/// What one client has done.
#[derive(Default)]
struct Tally {
    requests: usize,
    children: usize,
    errors: Vec<String>,
}

pub struct Ledger {
    is_open: Arc<AtomicBool>,
    clients: Vec<JoinHandle<Tally>>,
}

/// With these values the driver reads no variables, which would pin the session in ProxySQL.
pub async fn connect(port: u16, user: &str) -> mysql_async::Result<Conn> {
    let opts = OptsBuilder::default().ip_or_hostname("127.0.0.1").tcp_port(port).prefer_socket(false);
    let opts = opts.user(Some(user)).pass(Some(user)).db_name(Some("d"));
    Conn::new(opts.max_allowed_packet(Some(1 << 20)).wait_timeout(Some(60))).await
}

impl Ledger {
    /// Two writers and three readers at each port.
    pub fn open(ports: &[u16], ids: Ids) -> Self {
        let is_open = Arc::new(AtomicBool::new(true));
        let roles = ports.iter().flat_map(|port| [Some(ids), Some(ids), None, None, None].map(|ids| (*port, ids)));
        let clients =
            roles.enumerate().map(|(at, (port, ids))| tokio::spawn(work(at, port, ids, Arc::clone(&is_open))));
        Self { clients: clients.collect(), is_open }
    }

    /// No request has failed, and each node has every acknowledged child under its own parent.
    pub async fn close(self, sandbox: &Sandbox) -> Result<(), Error> {
        self.is_open.store(false, Ordering::Relaxed);
        let (mut requests, mut children) = (0, 0);
        for client in self.clients {
            let tally = client.await.unwrap();
            assert_eq!(tally.errors, [""; 0], "of {} requests", tally.requests);
            assert!(tally.requests > 0, "a client has sent nothing");
            (requests, children) = (requests + tally.requests, children + tally.children);
        }
        eprintln!("    {requests} requests, {children} children");
        all_caught_up(sandbox).await;
        let counts = "SELECT CONCAT_WS(' ', (SELECT COUNT(*) FROM d.parent), COUNT(*), COUNT(p.id)) \
                      FROM d.child c LEFT JOIN d.parent p ON p.id = c.parent AND p.tag = c.tag";
        for node in sandbox.nodes() {
            assert_eq!(node.value(counts).await?, Some(format!("{children} {children} {children}")), "{}", node.name());
        }
        sandbox.nodes()[0].execute("TRUNCATE d.parent; TRUNCATE d.child").await
    }
}

/// A client without `ids` only reads.
async fn work(number: usize, port: u16, ids: Option<Ids>, is_open: Arc<AtomicBool>) -> Tally {
    let (mut tally, began) = (Tally::default(), Instant::now());
    while is_open.load(Ordering::Relaxed) {
        let one_connection = async {
            let mut session = connect(port, if ids.is_some() { "web" } else { "report" }).await?;
            for _ in 0..REQUESTS_PER_CONNECTION {
                tally.requests += 1;
                match ids {
                    Some(ids) => write(&mut session, &format!("{number}-{}", tally.requests), ids).await?,
                    None => read(&mut session).await?,
                }
                tally.children += usize::from(ids.is_some());
            }
            session.disconnect().await
        };
        if let Err(error) = one_connection.await {
            tally.errors.push(format!(
                "client {number}, request {}, after {:.1?}: {error}",
                tally.requests,
                began.elapsed()
            ));
            tokio::time::sleep(PAUSE).await;
        }
    }
    tally
}

async fn write(session: &mut Conn, tag: &str, ids: Ids) -> mysql_async::Result<()> {
    session.query_drop(format!("INSERT INTO parent (tag) VALUES ('{tag}')")).await?;
    let id = match ids {
        Ids::InSql => "LAST_INSERT_ID()".to_owned(),
        Ids::FromDriver => session.last_insert_id().unwrap().to_string(),
    };
    tokio::time::sleep(PAUSE).await;
    session.query_drop(format!("INSERT INTO child VALUES ({id}, '{tag}')")).await
}

async fn read(session: &mut Conn) -> mysql_async::Result<()> {
    for sql in ["BEGIN", "SELECT n FROM t WHERE id = 1", "SELECT n FROM t WHERE id = 2", "COMMIT"] {
        session.query_drop(sql).await?;
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}
