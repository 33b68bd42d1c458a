//! Relays between the program and the nodes that stop the program at a statement of the test's choice.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use galera_schema::sandbox::{Node, Sandbox};
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::sync::Notify;

use crate::support::{POLICY, relay::listen};
use crate::support::{lock, program};

/// How the statements begin that change a definition, or what the run knows about its swap. Also some chunks.
const STEPS: &[&str] = &[
    "CREATE TABLE IF NOT EXISTS `st_",
    "ALTER DATABASE `",
    "CREATE TABLE `",
    "CREATE OR REPLACE",
    "ALTER TABLE `",
    "RENAME TABLE ",
    "DROP TABLE IF EXISTS `",
    "DROP TRIGGER",
    "ANALYZE TABLE `",
    "REPLACE INTO `galera_schema`",
    "DELETE FROM `galera_schema`",
    "INSERT INTO `galera_schema_shadow_",
    "UPDATE `st_stop`",
];

type Choice = Box<dyn FnMut(&Step) -> bool + Send>;

/// A statement on its way to a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Step {
    pub node: usize,
    pub sql: String,
}

#[derive(Default)]
struct Wire {
    choice: Mutex<Option<Choice>>,
    tripped_by: Mutex<Option<Step>>,
    tripped: Notify,
    /// The node has closed the session of the step at which the program was killed.
    closed: Notify,
    effect: Mutex<Effect>,
    /// Where commits seem slow: the ports of the sessions that have sent a chunk.
    chunk_sessions: Mutex<Option<BTreeSet<u16>>>,
}

/// What happens at the chosen step.
#[derive(Default)]
enum Effect {
    /// The program is killed, and the node gets the statement.
    #[default]
    Kill,
    /// The program is killed, and the node never gets it.
    HoldBack,
    /// The node answers it with this error.
    Error(u16),
    /// Somebody runs this SQL just before it.
    Intrusion(Box<Node>, String),
}

pub struct Tripwire {
    config: NamedTempFile,
    wire: Arc<Wire>,
}

/// How a command has ended.
#[derive(Debug)]
pub enum End {
    /// It was killed when the node had got this statement, and before the answer.
    Killed(Step),
    Exit(i32),
}

impl Tripwire {
    pub async fn before(sandbox: &Sandbox) -> Self {
        let toml = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
        let mut toml = toml.split_once("[policy]").unwrap().0.to_owned() + POLICY + "settle = \"0s\"\n";
        let wire = Arc::new(Wire::default());
        for (node, port) in sandbox.nodes().iter().map(Node::port).enumerate() {
            let wire = Arc::clone(&wire);
            let address = listen(move |client| relay(client, node, port, Arc::clone(&wire))).await;
            toml = toml.replace(&format!("127.0.0.1:{port}\""), &format!("{address}\""));
        }
        let config = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
        std::fs::write(config.path(), toml).unwrap();
        Self { config, wire }
    }

    /// Delays progress marks, so that a copy puts several chunks in flight, and some chunks, so that others overtake them.
    pub fn slow_commits(&self) {
        *lock(&self.wire.chunk_sessions) = Some(BTreeSet::new());
    }

    /// How many sessions have sent chunks since [`Self::slow_commits`].
    pub fn chunk_sessions(&self) -> usize {
        lock(&self.wire.chunk_sessions).as_ref().map_or(0, BTreeSet::len)
    }

    /// Runs the program, and kills it at the first step that `choice` takes. Returns when that step has ended on its node,
    /// since it would abort what the test sends next.
    pub async fn run(&self, arguments: &[&str], choice: impl FnMut(&Step) -> bool + Send + 'static) -> End {
        *lock(&self.wire.choice) = Some(Box::new(choice));
        let mut command = Command::from(program());
        command.arg("--config").arg(self.config.path()).args(arguments).arg("--yes").kill_on_drop(true);
        tokio::select! {
            () = self.wire.tripped.notified() => {
                self.wire.closed.notified().await;
                End::Killed(lock(&self.wire.tripped_by).take().unwrap())
            }
            output = command.output() => {
                let output = output.unwrap();
                if !output.status.success() {
                    eprintln!("{}", String::from_utf8_lossy(&[output.stderr, output.stdout].concat()));
                }
                End::Exit(output.status.code().unwrap_or(-1))
            }
        }
    }

    /// Like [`Self::run`], but the node does not get that step.
    pub async fn hold_back(&self, arguments: &[&str], choice: impl FnMut(&Step) -> bool + Send + 'static) -> End {
        *lock(&self.wire.effect) = Effect::HoldBack;
        self.run(arguments, choice).await
    }

    /// Runs the program, and answers that step with a server's error. Returns the exit code, and the step if one was taken.
    pub async fn fail(
        &self,
        arguments: &[&str],
        error: u16,
        choice: impl FnMut(&Step) -> bool + Send + 'static,
    ) -> (i32, Option<Step>) {
        self.survive(arguments, Effect::Error(error), choice).await
    }

    /// Runs the program, and `sql` on a node just before that step. Returns the exit code.
    pub async fn intrude(
        &self,
        arguments: &[&str],
        (node, sql): (&Node, &str),
        choice: impl FnMut(&Step) -> bool + Send + 'static,
    ) -> i32 {
        let (code, step) =
            self.survive(arguments, Effect::Intrusion(Box::new(node.clone()), sql.to_owned()), choice).await;
        assert!(step.is_some(), "the step before which `{sql}` was to run has not come; exit {code}");
        code
    }

    async fn survive(
        &self,
        arguments: &[&str],
        effect: Effect,
        choice: impl FnMut(&Step) -> bool + Send + 'static,
    ) -> (i32, Option<Step>) {
        *lock(&self.wire.effect) = effect;
        let end = self.run(arguments, choice).await;
        *lock(&self.wire.effect) = Effect::Kill;
        let End::Exit(code) = end else { panic!("{end:?}") };
        (code, lock(&self.wire.tripped_by).take())
    }

    /// Runs the program, which must end with 0.
    pub async fn finish(&self, arguments: &[&str]) {
        let end = self.run(arguments, |_| false).await;
        assert!(matches!(end, End::Exit(0)), "{arguments:?}: {end:?}");
    }
}

/// Takes each step once, however often it is sent. Statements that differ only in their numbers are the same step.
#[derive(Clone, Default)]
pub struct NewSteps(Arc<Mutex<BTreeSet<Step>>>);

impl NewSteps {
    pub fn choice(&self) -> impl FnMut(&Step) -> bool + Send + 'static {
        let seen = Arc::clone(&self.0);
        move |step| {
            let has_values = ["INSERT INTO `galera_schema_shadow_", "REPLACE", "DELETE", "ALTER TABLE"]
                .iter()
                .any(|it| step.sql.starts_with(it));
            let is_kept = |letter: &char| !has_values || !letter.is_ascii_hexdigit();
            // The two writes of a swap's record differ only within its hexadecimal text.
            let sql = step.sql.replace(&hex::encode("\"swapped\":true"), "!");
            lock(&seen).insert(Step { node: step.node, sql: sql.chars().filter(is_kept).collect() })
        }
    }

    pub fn count(&self) -> usize {
        lock(&self.0).len()
    }
}

async fn relay(client: TcpStream, node: usize, port: u16, wire: Arc<Wire>) -> std::io::Result<()> {
    let server = TcpStream::connect(("127.0.0.1", port)).await?;
    let own_port = client.peer_addr()?.port();
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
        (client.into_split(), server.into_split());
    // When the node closes the connection, the end of this task passes that on. The program would otherwise wait for ever.
    let answers = tokio::spawn(async move {
        let _ = tokio::io::copy(&mut from_server, &mut to_client).await;
        tokio::io::copy(&mut from_server, &mut tokio::io::sink()).await
    });
    let mut buffer = vec![0; 1 << 16];
    let mut is_rehearsal = false;
    while let count @ 1.. = from_client.read(&mut buffer).await? {
        let text = String::from_utf8_lossy(&buffer[..count]);
        let start =
            STEPS.iter().filter_map(|start| text.find(start)).min().filter(|at| !text[..*at].ends_with("SHOW "));
        // The plan tries its statements in scratch databases, before there is a run.
        is_rehearsal |= text.contains("USE `galera_schema_twin_");
        let signs =
            ["`st_", "TRIGGER", ".handover", ".copied_tables", ".proven_rows", ".kept_swap", "galera_schema_digest"];
        let is_of_run =
            !is_rehearsal && !text.contains("galera_schema_twin_") && signs.iter().any(|it| text.contains(it));
        // The journal gets the plan as JSON, with the same statements in it.
        let step =
            start.filter(|_| is_of_run && !text.contains("\":")).map(|at| Step { node, sql: text[at..].to_owned() });
        let is_delayed = lock(&wire.chunk_sessions).as_mut().is_some_and(|sessions| {
            let is_chunk = step.as_ref().is_some_and(super::is_chunk);
            sessions.extend(is_chunk.then_some(own_port));
            text.contains("change_mark SET") || is_chunk && sessions.first() == Some(&own_port)
        });
        if is_delayed {
            tokio::time::sleep(std::time::Duration::from_millis(120)).await;
        }
        let step = step.filter(|step| lock(&wire.choice).take_if(|choice| choice(step)).is_some());
        let mut packet = buffer[..count].to_vec();
        if step.is_some() {
            *lock(&wire.tripped_by) = step;
            let effect = std::mem::take(&mut *lock(&wire.effect));
            match effect {
                Effect::Intrusion(node, sql) => node.execute(&sql).await.unwrap(),
                Effect::Error(code) => {
                    let query = format!("\x03SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = {code}");
                    packet = [&u32::try_from(query.len()).unwrap().to_le_bytes(), query.as_bytes()].concat();
                }
                Effect::Kill | Effect::HoldBack => {
                    wire.tripped.notify_one();
                    // The program must not hear the answer, so the statement is held until the program is dead.
                    while from_client.read(&mut buffer).await.is_ok_and(|count| count > 0) {}
                    let sent = if matches!(effect, Effect::Kill) { to_server.write_all(&packet).await } else { Ok(()) };
                    drop(to_server);
                    let _ = answers.await;
                    wire.closed.notify_one();
                    return sent;
                }
            }
        }
        to_server.write_all(&packet).await?;
    }
    Ok(())
}
