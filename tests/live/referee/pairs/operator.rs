//! Runs a migration as a person would, while the client writes: after a stop, does what the program says next.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use galera_schema::sandbox::Sandbox;
use jiff::Timestamp;
use nix::sys::signal::kill;
use nix::unistd::Pid;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::sync::watch;

use super::fault::Fault;
use crate::referee::case::Case;
use crate::referee::client::{self, Ledger, Order};
use crate::referee::run::{arguments, workplace};
use crate::referee::servers::Trouble;
use crate::support::{self, Ran};

/// Whoever needs more commands than this has no way on.
const MOST_COMMANDS: usize = 5;
/// How long the client writes beside a run that has stopped.
const STANDSTILL: Duration = Duration::from_millis(250);
/// In the place of an exit code, which a killed process lacks.
const KILLED: i32 = -1;
/// The exit code of `migrate` when SIGTERM has ended its command.
const TERMINATED: i32 = 143;
const RECOMPUTE: &str = "recompute-values";
/// What a second start of `migrate` says of completed row changes, if it suspects no restore. The second follows a statement that was cut off.
const COMPLETED: [&str; 2] =
    ["these changes, and the tool sends them again.", "these changes. The tool may mean them again"];
/// What it asks if the first one has ended during a statement of the tool's own. Only a person can answer.
pub const COMMIT_UNKNOWN: &str = "it is unknown whether it was committed";
/// Questions whose answers must leave the rows exact.
const CHUNK_QUESTIONS: [&str; 2] = ["writes-rejected", "no-rollback"];

fn with_answer(command: &[String], answer: &str) -> Vec<String> {
    [&command[..1], &["--accept".to_owned(), answer.to_owned()], &command[1..]].concat()
}

/// The values of each `--accept` among these words, as `CODE` or `CODE@ID`.
fn answers_in(words: &[String]) -> impl Iterator<Item = &str> {
    words.array_windows().filter(|[option, _]| option == "--accept").flat_map(|[_, list]| list.split(','))
}

fn code_of(answer: &str) -> &str {
    answer.split_once('@').map_or(answer, |(code, _)| code)
}

/// One start of the program.
pub struct Attempt {
    pub words: Vec<String>,
    pub ran: Ran,
    /// The case's fault has ended it.
    pub was_hit: bool,
    pub ended: Timestamp,
}

pub struct Story {
    /// At least one.
    pub attempts: Vec<Attempt>,
    pub ledger: Ledger,
    /// The operator has given up, although the program has named a next step.
    pub is_endless: bool,
}

pub async fn operate(cluster: &Sandbox, case: &Case) -> Result<Story, Trouble> {
    let (folder, mut command) = (workplace(cluster, case)?, arguments(case, "human"));
    let habits = client::habits(&cluster.nodes()[0], case).await?;
    let (order, orders) = watch::channel(Order::Wait);
    let client = client::spawn(cluster, case, habits.clone(), orders)?;

    let (mut attempts, mut fault) = (Vec::new(), case.get("fault").map(str::parse).transpose()?);
    let mut next = Some(command.clone());
    let may_go_on = |attempts: &[Attempt]| {
        let others = attempts.iter().filter(|it| it.answer_on_rows().is_none());
        others.count() < MOST_COMMANDS && attempts.len() < 2 * MOST_COMMANDS
    };
    while let Some(words) = next.clone()
        && may_go_on(&attempts)
    {
        if attempts.len() == 1 && !case.client.is_empty() {
            tokio::time::sleep(STANDSTILL).await;
        }
        let attempt = start(cluster, folder.path(), words, fault.take(), &order).await?;
        // A person keeps the answers that the migration has needed so far.
        if attempt.is(&command[0]) {
            command.clone_from(&attempt.words);
        }
        next = attempt.next_words(&command, case).await?;
        attempts.push(attempt);
    }
    order.send_replace(Order::Stop);
    let ledger = client.await?;
    habits.uninstall(&cluster.nodes()[0]).await?;
    Ok(Story { attempts, ledger, is_endless: next.is_some() })
}

/// Runs the program to its end. The client begins with the first line of progress.
async fn start(
    cluster: &Sandbox,
    folder: &Path,
    words: Vec<String>,
    fault: Option<Fault>,
    order: &watch::Sender<Order>,
) -> Result<Attempt, Trouble> {
    let answer = folder.join("stdout");
    let mut command = Command::from(support::program());
    command.args(&words).current_dir(folder).env("MYSQL_HOME", cluster.nodes()[0].client_home());
    // A folded `Next:` or error would be cut short.
    command.env("COLUMNS", "5000").kill_on_drop(true);
    let mut child =
        command.stdin(Stdio::null()).stdout(std::fs::File::create(&answer)?).stderr(Stdio::piped()).spawn()?;
    let pid = Pid::from_raw(child.id().ok_or("the program has no process")?.try_into()?);

    let (mut stderr, mut steps, mut was_sent) = (String::new(), 0, false);
    let mut lines = BufReader::new(child.stderr.take().unwrap()).split(b'\n');
    while let Some(line) = lines.next_segment().await? {
        let line = String::from_utf8_lossy(&line);
        stderr.extend([&line, "\n"]);
        // Warnings come before the run has begun, and look like its steps.
        if progress(&line).is_some_and(|text| steps > 0 || run_id(text).is_some()) {
            steps += 1;
            order.send_if_modified(|order| std::mem::replace(order, Order::Write) != Order::Write);
            if let Some(fault) = fault.filter(|fault| fault.step == steps) {
                tokio::time::sleep(fault.delay).await;
                // Nobody has waited for the process yet, so the id is still its own.
                kill(pid, fault.signal)?;
                was_sent = true;
            }
        }
    }
    let code = child.wait().await?.code().unwrap_or(KILLED);
    let stdout = String::from_utf8_lossy(&std::fs::read(answer)?).into_owned();
    // A signal that comes while the run stops for another reason must not excuse that stop.
    let is_signal = [KILLED, TERMINATED].contains(&code) || stdout.contains("SIGTERM") || stderr.contains("SIGTERM");
    let was_hit = was_sent && code != 0 && is_signal;
    Ok(Attempt { words, ran: Ran { code, stdout, stderr }, was_hit, ended: Timestamp::now() })
}

/// The text of a line such as `0.05 s  n1  out of rotation`.
fn progress(line: &str) -> Option<&str> {
    let (seconds, text) = line.trim_start().split_once(" s  ")?;
    seconds.parse::<f64>().is_ok().then_some(text)
}

fn unfolded(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn run_id(progress: &str) -> Option<&str> {
    Some(progress.strip_prefix("apply ")?.split_once(':')?.0)
}

impl Attempt {
    pub fn is(&self, command: &str) -> bool {
        self.words[0] == command
    }

    pub fn says(&self, words: &str) -> bool {
        [&self.ran.stderr, &self.ran.stdout].into_iter().any(|text| unfolded(text).contains(words))
    }

    /// The answers with which it was started.
    pub fn answers(&self) -> impl Iterator<Item = &str> {
        answers_in(&self.words)
    }

    /// What it says to give for this code, with the ids if it prints any. `Next:` is left out, because that repeats earlier answers.
    pub fn offered(&self, code: &str) -> Option<String> {
        if self.ran.code == 0 || self.was_hit {
            return None;
        }
        let lines = self.ran.stderr.lines().chain(self.ran.stdout.lines());
        let text = lines.map(|line| line.split_once("Next: ").map_or(line, |(text, _)| text));
        let words = text.flat_map(str::split_whitespace).map(|word| word.trim_matches(|it| "`().,:;".contains(it)));
        let words = Vec::from_iter(words.map(String::from));
        let offered = BTreeSet::from_iter(answers_in(&words).filter(|answer| code_of(answer) == code));
        // The error of a tool may be cut short in the middle of an id.
        let whole = Vec::from_iter(offered.iter().copied().filter(|it| it.len() == code.len() + "@0123abcd".len()));
        if whole.is_empty() { offered.contains(code).then(|| code.to_owned()) } else { Some(whole.join(",")) }
    }

    pub fn asks(&self, code: &str) -> bool {
        self.offered(code).is_some()
    }

    /// `migrate` has stopped its tool at a question with this code.
    pub fn names(&self, code: &str) -> bool {
        self.is("migrate") && self.ran.code != 0 && (self.asks(code) || self.says(&format!("[{code}")))
    }

    /// It has stopped to ask whether the values that clients have written stay.
    pub fn asks_about_values(&self) -> bool {
        self.asks(RECOMPUTE)
    }

    /// The answer on those values goes to `resume`, and not to a tool's next start.
    pub fn advises_resume(&self) -> bool {
        self.says(&format!("schema resume --accept {RECOMPUTE}"))
    }

    /// The answer, if a second start has asked whether the rows still have a change. Nobody here takes one back.
    pub fn answer_on_rows(&self) -> Option<String> {
        if COMPLETED.iter().any(|words| self.says(&format!("has completed {words}"))) && !self.says(COMMIT_UNKNOWN) {
            self.offered("pass-over")
        } else {
            None
        }
    }

    /// `resume` has closed a run of `migrate` that needs this answer.
    pub fn leaves_question_to_tool(&self) -> bool {
        self.is("resume") && self.says("Start the migration tool again.")
    }

    /// `migrate` has stopped the tool before a statement that would lose what clients have written.
    pub fn has_found_writes(&self) -> bool {
        ["copied-meanwhile", "foreign-key-gap", "unique-key-gap"].iter().any(|code| self.names(code))
    }

    /// It has asked because clients use a table, whether or not one of their writes has come in between.
    pub fn has_found_clients(&self) -> bool {
        self.ran.code != 0
            && ["Clients use ", "Clients know the name", "Clients write to "].iter().any(|it| self.says(it))
    }

    /// The error at which the client under `migrate` has stopped.
    pub fn error(&self) -> Option<&str> {
        self.ran.stderr.lines().find(|line| line.starts_with("ERROR "))
    }

    /// What a person types next. `command` is the one that runs the migration.
    async fn next_words(&self, command: &[String], case: &Case) -> Result<Option<Vec<String>>, Trouble> {
        let resume = || vec!["resume".to_owned(), "--yes".to_owned()];
        let under_migrate = command[0] == "migrate";
        let on_chunks = Vec::from_iter(CHUNK_QUESTIONS.iter().filter_map(|code| self.offered(code)));
        Ok(match self.ran.code {
            // `resume` finishes one statement, and the tool must send the others.
            0 if under_migrate && self.is("resume") => Some(command.to_vec()),
            0 => None,
            _ if let Some(answer) = self.answer_on_rows() => Some(with_answer(command, &answer)),
            _ if self.leaves_question_to_tool() => Some(command.to_vec()),
            _ if let Some(answer) = self.offered(case.answer_on_values().unwrap_or(RECOMPUTE)) => {
                Some(if self.advises_resume() {
                    with_answer(&resume(), &answer)
                } else {
                    with_answer(command, &answer)
                })
            }
            _ if !on_chunks.is_empty() => Some(with_answer(command, &on_chunks.join(","))),
            // A killed program says nothing. Under `migrate`, `resume` must work as well as a second start.
            code if self.was_hit && (code == KILLED || under_migrate) => Some(resume()),
            5 if self.was_hit => Some(command.to_vec()),
            _ if self.says("Next: schema ") => self.advice(case).await?,
            _ => None,
        })
    }

    /// The arguments of its `Next:`, unless that command only looks, or promises what the client does not keep.
    async fn advice(&self, case: &Case) -> Result<Option<Vec<String>>, Trouble> {
        let split = format!("printf '%s\\0' {}", self.ran.next_command());
        let output = Command::new("sh").args(["-c", &split]).output().await?;
        let mut words: Vec<String> =
            String::from_utf8(output.stdout)?.split_terminator('\0').skip(1).map(String::from).collect();
        let has = |word: &str| words.iter().any(|it| it == word);
        let is_untrue = answers_in(&words).any(|answer| case.words("client breaks").contains(&code_of(answer)));
        if is_untrue || has("--dry-run") || !["resume", "abort", "apply", "migrate"].into_iter().any(has) {
            return Ok(None);
        }
        if !has("--yes") {
            words.insert(1, "--yes".into());
        }
        Ok(Some(words))
    }

    /// Its exit code and why, in one line.
    pub fn ending(&self) -> String {
        let Ran { code, stdout, stderr } = &self.ran;
        let said = format!("{stdout}{stderr}");
        let last_words =
            ["Stopped", "Failed", "schema: "].iter().find_map(|word| said.rfind(word)).map(|at| &said[at..]);
        let why = match self.error().or(last_words) {
            Some(why) if *code > 0 && !self.was_hit => format!(" ({:.400})", unfolded(why)),
            _ => String::new(),
        };
        format!("{}: exit {code}{why}", self.words[0])
    }
}

impl Story {
    pub fn last(&self) -> &Attempt {
        &self.attempts[self.attempts.len() - 1]
    }

    pub fn says(&self, words: &str) -> bool {
        self.attempts.iter().any(|attempt| attempt.says(words))
    }

    /// Whether the client had changed a row, or may have, when this command ended.
    pub fn has_writes_until(&self, attempt: &Attempt) -> bool {
        self.ledger.writes.iter().any(|write| write.acknowledged.is_none_or(|at| at <= attempt.ended))
    }

    /// The codes that the operator has added to the first command.
    pub fn answered_codes(&self) -> BTreeSet<&str> {
        let is_added = |answer: &&str| self.attempts[0].answers().all(|given| given != *answer);
        self.attempts.iter().flat_map(Attempt::answers).filter(is_added).map(code_of).collect()
    }

    pub fn run_ids(&self) -> impl Iterator<Item = &str> {
        self.attempts.iter().flat_map(|attempt| attempt.ran.stderr.lines()).filter_map(progress).filter_map(run_id)
    }

    pub fn endings(&self) -> String {
        let mut endings: Vec<String> = self.attempts.iter().map(Attempt::ending).collect();
        endings.dedup();
        endings.join(", ")
    }

    /// All that was typed and printed.
    pub fn transcript(&self) -> String {
        let one = |Attempt { words, ran, .. }: &Attempt| {
            format!("$ schema {}\n{}{}exit {}\n", words.join(" "), ran.stderr, ran.stdout, ran.code)
        };
        self.attempts.iter().map(one).collect()
    }
}
