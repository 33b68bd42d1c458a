//! Relays before the nodes that hold one step of a run back, while the test changes the cluster.
//!
//! A step is a statement that changes the application's tables, a barrier, or what the run knows about its swap.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use galera_schema::sandbox::Node;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use crate::support::error_logs::BARRIER;
use crate::support::lock;
use crate::support::relay::listen;

const COM_QUERY: u8 = 3;

type Choice = Box<dyn FnMut(&str) -> bool + Send>;

#[derive(Clone, Default)]
pub struct Gate(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// This and `logins` are by the node's port.
    relays: BTreeMap<u16, SocketAddr>,
    logins: BTreeMap<u16, usize>,
    trap: Option<(Choice, oneshot::Sender<Held>)>,
    steps: Vec<String>,
}

/// A step that its node gets when this is dropped, even if the program has ended by then.
pub struct Held {
    pub sql: String,
    _release: oneshot::Sender<()>,
}

impl Gate {
    /// The address that leads to the node through this gate.
    pub async fn address(&self, node: &Node) -> SocketAddr {
        let (gate, port) = (self.clone(), node.port());
        if let Some(address) = lock(&self.0).relays.get(&port) {
            return *address;
        }
        let address = listen(move |client| gate.clone().relay(client, port)).await;
        lock(&self.0).relays.insert(port, address);
        address
    }

    /// Holds the next step that `choice` takes.
    pub fn hold(&self, choice: impl FnMut(&str) -> bool + Send + 'static) -> oneshot::Receiver<Held> {
        let (sender, receiver) = oneshot::channel();
        lock(&self.0).trap = Some((Box::new(choice), sender));
        receiver
    }

    pub fn steps(&self) -> Vec<String> {
        lock(&self.0).steps.clone()
    }

    /// Gives the steps so far, and forgets them.
    pub fn take_steps(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.0).steps)
    }

    /// How often the program has connected to the node.
    pub fn logins(&self, node: &Node) -> usize {
        lock(&self.0).logins.get(&node.port()).copied().unwrap_or_default()
    }

    async fn relay(self, mut client: TcpStream, port: u16) -> std::io::Result<()> {
        *lock(&self.0).logins.entry(port).or_default() += 1;
        let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((mut from_client, mut to_client), (mut from_server, mut to_server)) = (client.split(), server.split());
        let requests = async {
            let (mut buffer, mut is_rehearsal) = (vec![0; 1 << 16], false);
            while let count @ 1.. = from_client.read(&mut buffer).await? {
                // Three bytes of length and the packet's number come first.
                if let [_, _, _, 0, COM_QUERY, query @ ..] = &buffer[..count.min(400)] {
                    let query = String::from_utf8_lossy(query);
                    if query.starts_with("USE ") {
                        is_rehearsal = query.contains("galera_schema_twin_");
                    }
                    if !is_rehearsal && let Some(step) = step(&query) {
                        self.pass(step).await;
                    }
                }
                to_server.write_all(&buffer[..count]).await?;
            }
            Ok(())
        };
        tokio::select! {
            ended = requests => ended,
            ended = tokio::io::copy(&mut from_server, &mut to_client) => ended.map(drop),
        }
    }

    async fn pass(&self, step: &str) {
        lock(&self.0).steps.push(step.to_owned());
        let Some((_, test)) = lock(&self.0).trap.take_if(|(choice, _)| choice(step)) else { return };
        let (release, released) = oneshot::channel();
        drop(test.send(Held { sql: step.to_owned(), _release: release }));
        let _ = released.await;
    }
}

/// The statement without a leading comment and settings, if it is a step.
fn step(mut sql: &str) -> Option<&str> {
    // A chunk and the row of a barrier share one request with the start of their transaction.
    for start in ["START TRANSACTION; ", "SAVEPOINT galera_schema; "] {
        sql = sql.split_once(start).map_or(sql, |(_, rest)| rest);
    }
    for (opening, closing) in [("/*", "*/"), ("SET STATEMENT", " FOR ")] {
        if sql.starts_with(opening) {
            sql = sql.split_once(closing)?.1.trim_start();
        }
    }
    let writes = ["CREATE", "ALTER", "DROP", "RENAME", "ANALYZE", "INSERT", "REPLACE", "UPDATE"];
    let has_any = |words: &[&str]| words.iter().any(|word| sql.contains(word));
    if !writes.iter().any(|verb| sql.starts_with(verb)) || has_any(&["galera_schema_twin_", "TEMPORARY"]) {
        return None;
    }
    let is_about_the_swap = sql.starts_with("REPLACE") && has_any(&[".proven_rows", ".handover"]);
    (is_about_the_swap || is_of_a_barrier(sql) || !has_any(&["`galera_schema`", "galera_schema."])).then_some(sql)
}

pub fn is_of_a_barrier(step: &str) -> bool {
    step.contains(BARRIER)
}

pub fn is_barrier_row(step: &str) -> bool {
    step.contains("INSERT INTO") && is_of_a_barrier(step)
}

pub fn creates_the_copy(step: &str) -> bool {
    step.starts_with("CREATE TABLE `app`.`galera_schema_shadow_1")
}

pub fn is_chunk(step: &str) -> bool {
    step.starts_with("INSERT INTO `galera_schema_shadow_")
}

pub fn ends_the_proof(step: &str) -> bool {
    step.contains(".proven_rows")
}

pub fn is_swap(step: &str) -> bool {
    step.starts_with("RENAME") && step.contains("`app`.`orders` TO `app`.`galera_schema_")
}

/// Takes the step of this kind with this number, from 1.
pub fn nth(number: usize, is_kind: fn(&str) -> bool) -> impl FnMut(&str) -> bool + Send {
    let mut seen = 0;
    move |step| {
        seen += usize::from(is_kind(step));
        seen == number
    }
}

/// Takes the step that follows the first one of this kind.
pub fn after(is_kind: fn(&str) -> bool) -> impl FnMut(&str) -> bool + Send {
    let mut has_passed = false;
    move |step| std::mem::replace(&mut has_passed, is_kind(step))
}
