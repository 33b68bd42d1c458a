//! All that a run leaves in a cluster, as files: the journal, each node's tables and settings, and what HAProxy was told.
//!
//! What belongs to one machine or one sandbox stands there as `@NAME@`.

use std::io::Write;
use std::process::{Command, Stdio};

use galera_schema::cluster::lease::Holder;
use galera_schema::sandbox::{Node, Sandbox};

use super::Release;
use super::cases::fill;
use crate::support::Ran;

/// The values that stand in the files by name.
pub struct Placeholders(Vec<(String, String)>);

impl Placeholders {
    pub async fn of(sandbox: &Sandbox) -> Self {
        let this = Holder::this();
        // A process of this boot is known to be gone, so nobody waits for its heartbeat.
        let (boot, _) = this.place.rsplit_once(' ').unwrap();
        let cluster = sandbox.nodes()[0].status("wsrep_cluster_state_uuid").await.unwrap().unwrap();
        let mut all = Self(Vec::new());
        all.add("SANDBOX", sandbox.dir().display());
        all.add("BOOT", boot);
        all.add("CLUSTER", cluster);
        all.add("HOST", this.host);
        for node in sandbox.nodes() {
            all.add(&format!("{}_PORT", node.name().to_uppercase()), node.port());
        }
        all
    }

    pub fn add(&mut self, name: &str, value: impl ToString) {
        self.0.push((format!("@{name}@"), value.to_string()));
    }

    pub fn hidden(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, (name, value)| whole_words_replaced(&text, value, name))
    }

    pub fn filled(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }
}

/// A port or the name of a host may also be a part of a checksum.
fn whole_words_replaced(text: &str, word: &str, by: &str) -> String {
    let (mut replaced, mut from) = (String::new(), 0);
    for (at, _) in text.match_indices(word) {
        if !text[..at].ends_with(char::is_alphanumeric) && !text[at + word.len()..].starts_with(char::is_alphanumeric) {
            replaced.extend([&text[from..at], by]);
            from = at + word.len();
        }
    }
    replaced + &text[from..]
}

/// Writes the journal into `folder`.
pub fn save_journal(sandbox: &Sandbox, names: &Placeholders, release: Release, folder: &str) {
    release.write(&format!("{folder}/journal.sql"), &names.hidden(&dump(&sandbox.nodes()[0], &["galera_schema"])));
}

/// Writes the whole state into `folder`. A node has no file where it is like the one before it.
pub async fn save(sandbox: &Sandbox, names: &Placeholders, release: Release, folder: &str) {
    const GLOBALS: &str = "select concat('SET GLOBAL slave_type_conversions = ', quote(@@slave_type_conversions), \
        ';\n', if(@@wsrep_desync, 'SET GLOBAL wsrep_desync = ON;\n', ''))";
    save_journal(sandbox, names, release, folder);
    let mut before = String::new();
    for node in sandbox.nodes() {
        let state = application(node).await + &node.value(GLOBALS).await.unwrap().unwrap();
        if state != before {
            release.write(&format!("{folder}/{}.sql", node.name()), &state);
        }
        before = state;
    }
    release.write(&format!("{folder}/haproxy.txt"), &drains(sandbox).await);
}

/// The commands that bring HAProxy's servers into their present state.
pub async fn drains(sandbox: &Sandbox) -> String {
    let states = sandbox.haproxy().unwrap().ask("show servers state galera").await.unwrap();
    let mut commands = String::new();
    for line in states.lines().filter(|line| line.contains(" galera ")) {
        let [_, _, _, name, _, _, admin, weight, first_weight, ..] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}");
        };
        if weight != first_weight {
            commands += &format!("set server galera/{name} weight {weight}\n");
        }
        commands += &match admin {
            "0" => String::new(),
            "8" => format!("set server galera/{name} state drain\n"),
            _ => format!("set server galera/{name} state maint\n"),
        };
    }
    commands
}

/// The loaded tables are younger than the recorded run. On its own cluster they were not, and `resume` would take that for a restore.
const AS_IF_JUST_STOPPED: &str = "UPDATE galera_schema.run LEFT JOIN galera_schema.journal ON journal.run = run.id \
    SET run.started = UTC_TIMESTAMP(6), journal.at = UTC_TIMESTAMP(6) WHERE run.state IN ('running', 'stopped')";

/// Puts what `folder` has into a cluster without databases.
pub async fn load(sandbox: &Sandbox, names: &Placeholders, release: Release, folder: &str) {
    let read = |name: &str| std::fs::read_to_string(release.file(&format!("{folder}/{name}"))).ok();
    let journal = names.filled(&release.read(&format!("{folder}/journal.sql")));
    let mut own = String::new();
    for node in sandbox.nodes() {
        // The test before this one may have left a DROP DATABASE on its way.
        node.value("set statement wsrep_sync_wait = 1 for select 1").await.unwrap();
        own = read(&format!("{}.sql", node.name())).unwrap_or(own);
        let (tables, globals) = own.split_at(own.find("SET GLOBAL").unwrap_or(own.len()));
        feed(node, &format!("SET sql_log_bin = 0, wsrep_on = OFF;\n{journal}{tables}SET wsrep_on = ON;\n{globals}"));
    }
    if journal.contains("CREATE TABLE `run`") {
        sandbox.nodes()[0].execute(AS_IF_JUST_STOPPED).await.unwrap();
    }
    for command in read("haproxy.txt").unwrap_or_default().lines() {
        assert_eq!(sandbox.haproxy().unwrap().ask(command).await.unwrap().trim(), "", "{command}");
    }
}

/// The dump of `app`. The many rows of a backfill are written as the statement that makes them.
async fn application(node: &Node) -> String {
    let number = async |of: &str| -> u32 {
        let sql = format!("set statement wsrep_sync_wait = 1 for select {of} from app.t");
        node.value(&sql).await.unwrap().unwrap().parse().unwrap()
    };
    let (rows, changed) = (number("count(*)").await, number("sum(n <> id)").await);
    if changed == 0 {
        return dump(node, &["app"]);
    }
    assert_eq!(number(&format!("sum(n = id + (id <= {changed}))")).await, rows);
    // The rows come before the triggers, as in any dump. A watch would take them for the writes of clients.
    let definitions = dump(node, &["app", "--no-data"]);
    let (table, triggers) = definitions.split_at(definitions.find("/*!50003 SET").unwrap_or(definitions.len()));
    format!("{table}{};\n{triggers}", fill(rows, changed))
}

fn dump(node: &Node, what: &[&str]) -> String {
    let mut dump = Command::new("mariadb-dump");
    dump.env("MYSQL_HOME", node.client_home())
        .args(["--compact", "--hex-blob", "--skip-lock-tables", "--databases"])
        .args(what);
    Ran::from(dump.output().unwrap()).expect_code(0).stdout
}

fn feed(node: &Node, sql: &str) {
    let mut client = Command::new("mariadb");
    client.env("MYSQL_HOME", node.client_home()).arg("--default-character-set=utf8mb4");
    let mut client = client.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Where the client ends early, its exit code says why.
    let _ = client.stdin.take().unwrap().write_all(sql.as_bytes());
    Ran::from(client.wait_with_output().unwrap()).expect_code(0);
}
