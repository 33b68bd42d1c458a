//! A place where clients connect as if it were a node of the cluster.
//!
//! Each client gets a session of its own with one node, into which it logs in itself. Packets pass in both directions as they
//! are. What is read are the client's commands: a schema change is handed to whoever holds the other end of
//! [`Endpoint::requests`], and the client waits for the answer. `docs/guides/frameworks.md` is the user's view.

mod backend;
mod bound_values;
mod classify;
mod client;
mod dry_run;
mod parsed;
mod refused;
mod response;
mod retry;
pub(crate) mod run_once;
mod shape;
mod sizes;
mod transaction;
mod write_set;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::net::{TcpListener, ToSocketAddrs};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep};

pub(crate) use backend::{BackendConnection, Reply, ServerError, Texts};
pub(crate) use dry_run::{Throwaway, Trial, TriedWrite};
pub(crate) use refused::Refused;
use refused::RefusedStatements;
pub(crate) use run_once::Write;
use run_once::{Doubt, EarlyCommit, MemoryIndex, RunOnce};

use crate::repetition::Answer;
use sizes::Sizes;
pub(crate) use sizes::TableSize;
pub(crate) use write_set::{Stall, WriteSet};

use crate::config::{Node, Settings};
use crate::consent::WrittenAnswer;
use crate::migration::repair_step;
use crate::plan::Policy;
use crate::plan::past::SentKind;
pub(crate) use crate::sql::digest;
use crate::sql::{Dialect, TableName};
use crate::wire::{Encryption, PasswordProof, TlsOffer, Wire};

/// What clients ask of whoever runs the endpoint.
pub enum Request {
    /// A schema change, or a change of many rows.
    Change(Change),
    /// A client is about to run a procedure or a block by itself, which may hold DDL. An error forbids that.
    Inspect(Change),
    /// A client is about to commit these row changes.
    Commits(Vec<Write>, Waiting),
    /// A client has committed these row changes.
    Wrote(Vec<Write>, Waiting),
    /// The server has answered this row change with an error.
    Failed(Write, Waiting),
    /// A row change that an earlier command has completed has come again, and may be meant as a new one.
    Repeats(Repetition, oneshot::Sender<Result<Answer, Reply>>),
    /// A row change would change stranded rows again.
    Overwrites(Overwrite, oneshot::Sender<Result<Answer, Reply>>),
    /// The transaction of these early commits has committed, or a person has let their rows be changed again.
    Settled(Vec<EarlyCommit>, Waiting),
    /// The transaction of these early commits has ended without a commit.
    Stranded(Vec<EarlyCommit>, Waiting),
    /// In a dry run: what a client has done on the throwaway server.
    Tried(Trial),
    /// A client is about to lock tables, or has given its locks back.
    Lock(Lock, Waiting),
    /// In a dry run: a client has logged in whose account sees these databases.
    Copy(Vec<String>, Waiting),
    /// A client's transaction is held against `max_stall`.
    Weigh(Weighing),
    /// A client reads or changes rows.
    Announce(Announcement, Turn),
}

/// What the engine must know to keep the sources of a client's statements.
pub enum Announcement {
    /// A query or a row change is about to run. The answer may refuse it, or hand it back to run whole.
    Statement(Announced),
    /// Something is about to run whose effect on the rows is unknown.
    Unreadable,
    /// The fill with this digest has run in the client's transaction, which still holds its rows.
    Filled(String),
    /// The row changes with these digests are about to commit.
    Commit {
        digests: Vec<String>,
        holds_locks: bool,
    },
    Committed(Vec<Committed>),
}

pub struct Announced {
    /// A query has no values here.
    pub sql: String,
    pub digest: String,
    pub(crate) kind: SentKind,
    pub database: Option<String>,
    /// The text is exact, and means the same in another session with the same settings.
    pub may_replay: bool,
    /// Its transaction has locked rows before it.
    pub holds_locks: bool,
    /// As in [`Change`].
    pub answers: Vec<WrittenAnswer>,
    pub dialect: Dialect,
    /// The client's session, which does nothing else until it has its answer.
    pub backend: Arc<tokio::sync::Mutex<BackendConnection>>,
}

/// An announced row change whose transaction has committed.
#[derive(Clone, Debug)]
pub struct Committed {
    pub digest: String,
    /// No ROLLBACK TO or error can have undone it.
    pub is_sure: bool,
}

/// A client that waits for its turn only briefly, but then for the answer however long that takes.
pub struct Turn {
    begun: oneshot::Sender<()>,
    answer: oneshot::Sender<Reply>,
}

impl Turn {
    /// Where the answer goes. `None` if the client has gone on without it.
    pub(crate) fn begin(self) -> Option<oneshot::Sender<Reply>> {
        self.begun.send(()).ok().map(|()| self.answer)
    }
}

/// What the endpoint asks about a transaction.
pub enum Weighing {
    /// The size of a table; `None` if the node has none of that name.
    Size(TableName, oneshot::Sender<Option<TableSize>>),
    /// How many rows InnoDB has counted for the open transaction of the session with this number.
    Rows(u32, oneshot::Sender<Option<u64>>),
    /// A commit stalls the cluster. An error forbids it.
    Stall(Stall, oneshot::Sender<Reply>),
    /// How many commits the node has replayed.
    Replays(oneshot::Sender<u64>),
    /// The tables of a database whose rows a cascade deletes under a key that Galera does not certify.
    UnseenCascades(String, oneshot::Sender<Vec<TableName>>),
    /// A transaction has committed. An error says that it may be lost.
    Committed(Exposure, oneshot::Sender<Reply>),
}

/// Why a replay of its commit could lose a transaction.
#[derive(Clone, Debug)]
pub struct Exposure {
    /// The tables under an unseen cascade that it may update.
    pub tables: BTreeSet<TableName>,
    /// How many commits the node had replayed before that.
    pub replays: u64,
}

/// A completed statement that has come again, and is in doubt.
pub struct Repetition {
    /// The session's default database.
    pub database: String,
    pub sql: String,
    pub place: MemoryIndex,
    pub doubt: Doubt,
}

/// A row change that would change stranded rows again.
pub struct Overwrite {
    pub sql: String,
    pub stranded: EarlyCommit,
}

/// The client goes on when this is dropped.
pub struct Waiting {
    _client: oneshot::Sender<()>,
}

/// What the clients have done, as far as the endpoint sees it.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// A client has logged in.
    pub any_client: bool,
    /// The clients' default databases.
    pub databases: BTreeSet<String>,
    /// A client has run a procedure or a block, whose statements are not seen.
    pub any_call: bool,
    /// What the clients have logged in with. `None` for a login by another plugin than `mysql_native_password`.
    logins: Vec<Option<PasswordProof>>,
    /// What the framework needs after a failed migration, if it was recognised.
    pub repair_step: Option<&'static str>,
}

impl Seen {
    /// Whether a word may be a password that a client has logged in with.
    pub(crate) fn may_be_password(&self, word: &str) -> bool {
        self.logins.is_empty()
            || self.logins.iter().any(|login| login.as_ref().is_none_or(|proof| proof.matches_password(word)))
    }
}

/// What a client's session holds from now on.
pub struct Lock {
    /// The node's number for the session.
    pub thread: u32,
    /// The tables; none after UNLOCK TABLES.
    pub tables: Vec<TableName>,
}

/// Why a row change is handed to the engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Occasion {
    /// The server expects to examine many rows.
    #[default]
    MayBeLarge,
    /// It was rolled back, because it had changed too many rows for one write set.
    IsTooLarge,
    /// It has lost conflicts with clients in its own session.
    KeepsLosing,
}

/// A change that a client waits for.
pub struct Change {
    /// Why only the client's own session can run it, and what to do about that.
    pub(crate) needs_own_session: Option<&'static str>,
    /// The statement changes rows, and could run in chunks.
    pub of_rows: bool,
    /// The row changes of the open transaction, which the change commits.
    pub writes: Vec<Write>,
    /// The early commits of that transaction, which the change settles.
    pub settles: Vec<EarlyCommit>,
    /// The announced row changes of that transaction.
    pub commits: Vec<Committed>,
    pub exposure: Option<Exposure>,
    /// The session is not in autocommit mode, so the client expects that it can roll a row change back.
    pub expects_rollback: bool,
    pub occasion: Occasion,
    pub sql: String,
    /// The answers that the client has sent as comments before it.
    pub answers: Vec<WrittenAnswer>,
    /// The dialect in which the session parses the statement.
    pub dialect: Dialect,
    /// The client's session, which does nothing else meanwhile.
    pub backend: Arc<tokio::sync::Mutex<BackendConnection>>,
    reply: oneshot::Sender<Reply>,
}

impl Change {
    /// Answers the client, if it is still there.
    pub fn answer(self, reply: Reply) {
        let _ = self.reply.send(reply);
    }
}

/// What the clients share.
#[derive(Clone)]
struct EndpointState {
    node: Node,
    encryption: Encryption,
    tls_offer: TlsOffer,
    requests: mpsc::UnboundedSender<Request>,
    doors: watch::Receiver<Doors>,
    sessions: Sessions,
    unreplicated: Unreplicated,
    run_once: Arc<Mutex<RunOnce>>,
    seen: Arc<Mutex<Seen>>,
    refused: Arc<Mutex<RefusedStatements>>,
    throwaway: Option<Throwaway>,
    policy: Arc<Policy>,
    sizes: Arc<Mutex<Sizes>>,
}

fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Names of tables, in lower case, that Galera may not replicate. Only a write to one of these is looked at.
type Unreplicated = Arc<Mutex<BTreeSet<String>>>;

/// The node's numbers of the sessions, and whether each has a transaction open.
type Sessions = Arc<Mutex<BTreeMap<u32, bool>>>;

/// What sessions may begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doors {
    Open,
    /// Only what an open transaction still needs.
    Closing,
    Closed,
}

/// How long open transactions have to come to their end before the node is changed.
const TRANSACTION_DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

impl EndpointState {
    fn run_once(&self) -> MutexGuard<'_, RunOnce> {
        locked(&self.run_once)
    }

    /// A client works with this default database, or with none.
    fn note_login(&self, database: &str) {
        let mut seen = locked(&self.seen);
        seen.any_client = true;
        seen.databases.extend((!database.is_empty()).then(|| database.to_owned()));
    }

    fn note_password(&self, proof: Option<PasswordProof>) {
        /// A service gets logins without end, and prints no command line.
        const MAX_PASSWORD_PROOFS: usize = 100;
        let logins = &mut locked(&self.seen).logins;
        logins.extend((logins.len() < MAX_PASSWORD_PROOFS).then_some(proof));
    }

    fn note_query(&self, text: &str) {
        let mut seen = locked(&self.seen);
        seen.repair_step = seen.repair_step.or_else(|| repair_step(text));
    }

    fn note_call(&self) {
        locked(&self.seen).any_call = true;
    }

    /// Waits while nothing new may begin.
    async fn wait_until_admitted(&self, in_transaction: bool) {
        let lets_in = |doors: &Doors| *doors == Doors::Open || *doors == Doors::Closing && in_transaction;
        // Without a sender there is no answer either, and the client gets an error.
        let _ = self.doors.clone().wait_for(lets_in).await;
    }

    /// Notes a session with the node, for as long as the seat is kept.
    fn register(&self, thread: u32) -> Registration {
        let registration = Registration { thread, sessions: Arc::clone(&self.sessions) };
        registration.note_transaction_state(false);
        registration
    }
}

struct Registration {
    thread: u32,
    sessions: Sessions,
}

impl Registration {
    /// Notes whether the session has a transaction open.
    fn note_transaction_state(&self, in_transaction: bool) {
        locked(&self.sessions).insert(self.thread, in_transaction);
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        locked(&self.sessions).remove(&self.thread);
    }
}

/// The owner's handle on the endpoint.
pub struct Endpoint {
    /// The address on which the endpoint listens.
    pub address: SocketAddr,
    /// What the clients ask.
    pub requests: mpsc::UnboundedReceiver<Request>,
    doors: watch::Sender<Doors>,
    shared: EndpointState,
}

impl Endpoint {
    /// Listens, and serves each client with a session of its own with the node, or in a dry run with the `throwaway` server. It
    /// ends with the runtime.
    ///
    /// # Errors
    /// When the address cannot be had, or a certificate of the settings cannot be read.
    pub async fn open(
        address: impl ToSocketAddrs,
        node: Node,
        settings: &Settings,
        throwaway: Option<Throwaway>,
    ) -> io::Result<Self> {
        // A server that asks for the password itself over an encrypted way gets none from a client that sees no encryption.
        let mut encryption = Encryption::new(&settings.tls, &node.address)?;
        encryption.proven = false;
        let listener = TcpListener::bind(address).await?;
        let (sender, requests) = mpsc::unbounded_channel();
        let (doors, seen) = watch::channel(Doors::Open);
        let shared = EndpointState {
            node,
            encryption,
            tls_offer: TlsOffer::self_signed()?,
            requests: sender,
            doors: seen,
            sessions: Arc::default(),
            unreplicated: Arc::default(),
            run_once: Arc::default(),
            seen: Arc::default(),
            refused: Arc::default(),
            throwaway,
            policy: Arc::new(settings.policy.clone()),
            sizes: Arc::default(),
        };
        let endpoint = Self { address: listener.local_addr()?, requests, doors, shared: shared.clone() };
        tokio::spawn(async move {
            loop {
                let stream = match listener.accept().await {
                    Ok((stream, _)) => stream,
                    Err(error) => {
                        tracing::warn!("A client could not connect: {error}");
                        sleep(Duration::from_millis(100)).await;
                        continue;
                    }
                };
                let shared = shared.clone();
                tokio::spawn(async move {
                    let _ = stream.set_nodelay(true);
                    if let Err(error) = client::serve(Wire::new(stream), shared).await {
                        tracing::info!("A client's session broke: {error}");
                    }
                });
            }
        });
        Ok(endpoint)
    }

    /// What earlier commands have completed, and how far the clients have come in it.
    pub(crate) fn run_once(&self) -> MutexGuard<'_, RunOnce> {
        self.shared.run_once()
    }

    /// What the clients have done so far.
    pub fn seen(&self) -> Seen {
        locked(&self.shared.seen).clone()
    }

    /// The statements that got an error from `migrate` itself, and have not run since.
    pub(crate) fn refused(&self) -> Vec<Refused> {
        locked(&self.shared.refused).0.clone()
    }

    /// Adds names of tables whose rows would stay on one node.
    pub(crate) fn add_unreplicated_tables(&self, names: Vec<String>) {
        locked(&self.shared.unreplicated).extend(names);
    }

    /// The node that the sessions are with.
    pub fn node(&self) -> &Node {
        &self.shared.node
    }

    /// The node's numbers of the sessions.
    pub fn sessions(&self) -> Vec<u64> {
        locked(&self.shared.sessions).keys().copied().map(u64::from).collect()
    }

    /// From now on no session begins anything new. Transactions of others than `asker` have a moment to end first: the change would
    /// wait for the tables that they use, and they for the change.
    pub(crate) async fn pause_sessions(&self, asker: u32) {
        self.doors.send_replace(Doors::Closing);
        let busy = || {
            let sessions = locked(&self.shared.sessions);
            sessions.iter().any(|(thread, in_transaction)| *in_transaction && *thread != asker)
        };
        let started = Instant::now();
        while busy() && started.elapsed() < TRANSACTION_DRAIN_TIMEOUT {
            sleep(Duration::from_millis(20)).await;
        }
        self.doors.send_replace(Doors::Closed);
    }

    /// Sessions may begin something new again.
    pub(crate) fn resume_sessions(&self) {
        self.doors.send_replace(Doors::Open);
    }
}
