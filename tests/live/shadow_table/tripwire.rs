//! Relays between the program and the nodes that stop the program at a statement of the test's choice.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use galera_schema::sandbox::Sandbox;
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::sync::Notify;

use crate::support::{lock, program};

/// How the statements begin that change a definition, or what the run knows about its swap.
const STEPS: [&str; 9] = [
    "CREATE TABLE `",
    "CREATE OR REPLACE",
    "ALTER TABLE `",
    "RENAME TABLE ",
    "DROP TABLE IF EXISTS `",
    "DROP TRIGGER",
    "ANALYZE TABLE `",
    "`.handover VALUES",
    "INSERT INTO `st_",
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
    /// The node never gets the statement at which the program is killed.
    holds_back: AtomicBool,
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
        let mut toml = toml.split_once("[policy]").unwrap().0.to_owned() + "[policy]\nsettle = \"0s\"\n";
        let wire = Arc::new(Wire::default());
        for (node, port) in sandbox.nodes().iter().map(galera_schema::sandbox::Node::port).enumerate() {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            toml = toml.replace(&format!("127.0.0.1:{port}\""), &format!("{}\"", listener.local_addr().unwrap()));
            let wire = Arc::clone(&wire);
            tokio::spawn(async move {
                while let Ok((client, _)) = listener.accept().await {
                    tokio::spawn(relay(client, node, port, Arc::clone(&wire)));
                }
            });
        }
        let config = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
        std::fs::write(config.path(), toml).unwrap();
        Self { config, wire }
    }

    /// Runs the program, and kills it at the first step that `choice` takes.
    pub async fn run(&self, arguments: &[&str], choice: impl FnMut(&Step) -> bool + Send + 'static) -> End {
        *lock(&self.wire.choice) = Some(Box::new(choice));
        let mut command = Command::from(program());
        command.arg("--config").arg(self.config.path()).args(arguments).arg("--yes").kill_on_drop(true);
        tokio::select! {
            () = self.wire.tripped.notified() => End::Killed(lock(&self.wire.tripped_by).take().unwrap()),
            output = command.output() => {
                let output = output.unwrap();
                if !output.status.success() {
                    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
                }
                End::Exit(output.status.code().unwrap_or(-1))
            }
        }
    }

    /// Like [`Self::run`], but the node does not get that step.
    pub async fn hold_back(&self, arguments: &[&str], choice: impl FnMut(&Step) -> bool + Send + 'static) -> End {
        self.wire.holds_back.store(true, Ordering::SeqCst);
        self.run(arguments, choice).await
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
            let has_values =
                ["INSERT INTO `st_", "`.handover", "ALTER TABLE"].iter().any(|it| step.sql.starts_with(it));
            let is_kept = |letter: &char| !has_values || !letter.is_ascii_hexdigit();
            lock(&seen).insert(Step { node: step.node, sql: step.sql.chars().filter(is_kept).collect() })
        }
    }

    pub fn count(&self) -> usize {
        lock(&self.0).len()
    }
}

async fn relay(client: TcpStream, node: usize, port: u16, wire: Arc<Wire>) -> std::io::Result<()> {
    let server = TcpStream::connect(("127.0.0.1", port)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
        (client.into_split(), server.into_split());
    let answers =
        tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await.map(|_| to_client) });
    let mut buffer = vec![0; 1 << 16];
    while let count @ 1.. = from_client.read(&mut buffer).await? {
        let text = String::from_utf8_lossy(&buffer[..count]);
        let start =
            STEPS.iter().filter_map(|start| text.find(start)).min().filter(|at| !text[..*at].ends_with("SHOW "));
        // The plan tries its statements in scratch databases, before there is a run.
        let is_of_run =
            !text.contains("galera_schema_twin_") && ["`st_", "TRIGGER", "handover"].iter().any(|it| text.contains(it));
        // The journal gets the plan as JSON, with the same statements in it.
        let step =
            start.filter(|_| is_of_run && !text.contains("\":")).map(|at| Step { node, sql: text[at..].to_owned() });
        let step = step.filter(|step| lock(&wire.choice).take_if(|choice| choice(step)).is_some());
        if step.is_some() {
            *lock(&wire.tripped_by) = step;
            wire.tripped.notify_one();
            // The program must not hear the answer, so the statement is held until the program is dead.
            let statement =
                if wire.holds_back.swap(false, Ordering::SeqCst) { Vec::new() } else { buffer[..count].to_vec() };
            while from_client.read(&mut buffer).await.is_ok_and(|count| count > 0) {}
            answers.abort();
            return to_server.write_all(&statement).await;
        }
        to_server.write_all(&buffer[..count]).await?;
    }
    Ok(())
}
