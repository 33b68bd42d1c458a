//! Plays the files of each history in their order, on as many threads as there are processors.
//!
//! Judging a file needs no other file. Before that each waits until the one before it has left its tables.

use std::collections::BTreeMap;
use std::sync::{Condvar, Mutex, PoisonError};

use super::files::Input;
use crate::cli::beside;
use crate::failure::Failure;
use crate::lint::{Context, History, LintedFile, Settings, fix_in, lint_in, pass};
use crate::migration::{self, Framework, HistoryFile, MigrationFile, Reading, Shown, Signs};

/// What files are for that only tests run.
pub(super) const LEFT_OUT_FOR_TESTS: &str = "tests";

/// What came of all files.
#[derive(Debug, Default)]
pub(super) struct LintRun {
    /// In the order in which they run.
    pub(super) linted: Vec<LintedFile>,
    /// How many files are for which other database system, and for tests.
    pub(super) left_out: BTreeMap<&'static str, usize>,
    /// The files that were rewritten.
    pub(super) fixed: Vec<String>,
    /// How many files were not, although they could be.
    pub(super) kept: usize,
}

/// What came of one file.
enum FileOutcome {
    Linted(LintedFile, Fix),
    /// It is there for the tables that it leaves.
    Past,
}

/// What became of a file's certain rewrites.
enum Fix {
    None,
    Written,
    /// The file may have run, and tools that keep checksums would stop at another text.
    Kept,
}

/// A file as it was read.
struct File {
    input: Input,
    text: String,
    /// Where bytes stood in it that are no characters.
    invalid: Vec<usize>,
    reading: Reading,
    /// The text is the file's own bytes.
    exact: bool,
    signs: Signs,
}

impl File {
    fn read(input: Input, options: LintOptions<'_>) -> Result<Self, Failure> {
        let (text, invalid, exact) = input.read()?;
        let mut reading = input.path.as_deref().map(beside::reading_from_neighbours).transpose()?.unwrap_or_default();
        reading.framework = options.framework.or(options.framework_of_files.filter(|_| input.key != "-"));
        Ok(Self { signs: Signs::of(&text), input, text, invalid, reading, exact })
    }
}

/// A file in its place.
struct FileJob {
    file: File,
    newest: bool,
    relay: usize,
    place: usize,
}

/// How the files are looked at.
#[derive(Clone, Copy)]
pub(super) struct LintOptions<'m> {
    pub(super) context: &'m Context,
    pub(super) settings: &'m Settings,
    /// The certain rewrites are written into the files.
    pub(super) fixing: bool,
    /// The checked files have not run yet.
    pub(super) changed: bool,
    /// `--framework`.
    pub(super) framework: Option<Framework>,
    /// That of the configuration, which says nothing of standard input.
    pub(super) framework_of_files: Option<Framework>,
}

/// Looks at the files to check, each on the tables that the ones before it leave.
pub(super) fn lint_in_history_order(mut inputs: Vec<Input>, options: LintOptions<'_>) -> Result<LintRun, Failure> {
    let mut played = LintRun::default();
    leave_out(&mut inputs, options.settings, &mut played.left_out);
    let (histories, inputs) = histories_to_last_checked(inputs);
    let files = in_parallel(inputs, |input| File::read(input, options))?.into_iter().collect::<Result<Vec<_>, _>>()?;
    let shown: Vec<Shown<'_>> = files.iter().map(|file| Shown { path: &file.input.key, signs: file.signs }).collect();
    let systems = migration::other_system_per_file(&shown, &histories);
    let mut files: Vec<Option<File>> = files.into_iter().map(Some).collect();
    let mut relays: Vec<Relay> = Vec::new();
    let mut jobs: Vec<FileJob> = Vec::new();
    for steps in &histories {
        let mut place = 0;
        for step in steps {
            let Some(file) = files[step.file].take() else { continue };
            let open = file.input.path.is_some() && options.settings.decides(&file.input.key).is_none();
            if let Some(system) = systems[step.file].filter(|_| open) {
                *played.left_out.entry(system).or_default() += usize::from(file.input.checked);
                continue;
            }
            let newest = step.newest || (options.changed || file.input.named) && file.input.checked;
            jobs.push(FileJob { file, newest, relay: relays.len(), place });
            place += 1;
        }
        relays.push(Relay::new(History::new(options.context)));
    }
    played.left_out.retain(|_, files| *files > 0);
    for (relay, outcome) in in_parallel(jobs, |job| (job.relay, lint_file_job(job, &relays, options)))? {
        match outcome? {
            FileOutcome::Linted(mut file, fix) => {
                let (_, history) = relays[relay].state.get_mut().unwrap_or_else(PoisonError::into_inner);
                file.findings.retain(|finding| !history.has_fixed(finding));
                match fix {
                    Fix::None => {}
                    Fix::Written => played.fixed.push(file.path.clone()),
                    Fix::Kept => played.kept += 1,
                }
                played.linted.push(file);
            }
            FileOutcome::Past => {}
        }
    }
    Ok(played)
}

/// Drops the files that the settings exclude, and those whose paths say that no MariaDB server runs them.
fn leave_out(inputs: &mut Vec<Input>, settings: &Settings, left_out: &mut BTreeMap<&'static str, usize>) {
    let replaced = migration::replaced(&inputs.iter().map(|input| input.key.as_str()).collect::<Vec<_>>());
    let mut replaced = replaced.into_iter();
    let mut leave = |input: &Input, why: &'static str| *left_out.entry(why).or_default() += usize::from(input.checked);
    inputs.retain(|input| {
        let replaced = replaced.next().flatten();
        let decided = settings.decides(&input.key);
        let other = decided.is_none().then(|| migration::other_system_in_path(&input.key).or(replaced)).flatten();
        other.inspect(|system| leave(input, system));
        other.is_none() && decided != Some(false)
    });
    // Where there is nothing else they are what is to be checked.
    if inputs.iter().any(|input| !input.for_tests && migration::program(&input.key).is_none()) {
        inputs.retain(|input| {
            let left = input.for_tests && settings.decides(&input.key).is_none();
            if left {
                leave(input, LEFT_OUT_FOR_TESTS);
            }
            !left
        });
    }
}

/// The histories without what comes after the last file to check.
fn histories_to_last_checked(mut inputs: Vec<Input>) -> (Vec<Vec<HistoryFile>>, Vec<Input>) {
    let order = |inputs: &[Input]| {
        let names: Vec<&str> = inputs.iter().map(|input| input.name.as_str()).collect();
        migration::histories(&names)
    };
    let histories = order(&inputs);
    if inputs.iter().all(|input| input.checked) {
        return (histories, inputs);
    }
    let mut needed = vec![false; inputs.len()];
    for steps in &histories {
        let last = steps.iter().rposition(|step| inputs[step.file].checked).map_or(0, |last| last + 1);
        steps[..last].iter().for_each(|step| needed[step.file] = true);
    }
    let mut needed = needed.into_iter();
    inputs.retain(|_| needed.next().unwrap_or_default());
    (order(&inputs), inputs)
}

/// Does the work for each job, the first ones first; what comes of them keeps their order.
fn in_parallel<J: Send, R: Send>(jobs: Vec<J>, work: impl Fn(J) -> R + Sync) -> Result<Vec<R>, Failure> {
    let count = jobs.len();
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(count.div_ceil(16)).max(1);
    let jobs = Mutex::new(jobs.into_iter().enumerate());
    let next = || jobs.lock().unwrap_or_else(PoisonError::into_inner).next();
    let some = || {
        let mut done = Vec::new();
        while let Some((index, job)) = next() {
            done.push((index, work(job)));
        }
        done
    };
    let mut all = std::thread::scope(|scope| {
        // The jobs of a thread that cannot start are left to the others.
        let start = |_| std::thread::Builder::new().stack_size(crate::dml::STACK_BYTES).spawn_scoped(scope, some).ok();
        let others: Vec<_> = (1..threads).filter_map(start).collect();
        let mut all = some();
        for other in others {
            // A thread that panicked has said so; its files are missing below.
            all.extend(other.join().unwrap_or_default());
        }
        all
    });
    if all.len() != count {
        return Err(Failure::unobservable("Not every file could be looked at: the program failed within a rule."));
    }
    all.sort_by_key(|(index, _)| *index);
    Ok(all.into_iter().map(|(_, result)| result).collect())
}

fn lint_file_job(job: FileJob, relays: &[Relay], options: LintOptions<'_>) -> Result<FileOutcome, Failure> {
    let LintOptions { context, settings, fixing, .. } = options;
    let File { input, mut text, invalid, reading, exact, .. } = job.file;
    let file = MigrationFile { path: &input.key, text: "", invalid: &invalid, reading: &reading };
    let mut turn = Turn { relay: &relays[job.relay], place: job.place, over: false };
    if !input.checked {
        pass(MigrationFile { text: &text, ..file }, context, &mut |follow| turn.take(|history| follow(history)));
        return Ok(FileOutcome::Past);
    }
    let mut findings = Vec::new();
    let mut fix = Fix::None;
    if fixing && exact && migration::program(&input.key).is_none() {
        let mut written = Ok(());
        turn.take(|history| {
            history.newest = job.newest;
            if let Some(fixed) = fix_in(MigrationFile { text: &text, ..file }, context, settings, history) {
                if input.may_have_run {
                    fix = Fix::Kept;
                } else {
                    written = input.write(&fixed.text);
                    (text, fix) = (fixed.text, Fix::Written);
                }
            }
            findings = lint_in(MigrationFile { text: &text, ..file }, context, settings, &mut |follow| follow(history));
        });
        written?;
    } else {
        findings = lint_in(MigrationFile { text: &text, ..file }, context, settings, &mut |follow| {
            turn.take(|history| {
                history.newest = job.newest;
                follow(history);
            });
        });
    }
    findings.retain(|finding| job.newest || input.named || finding.outlasts_its_file());
    for finding in findings.iter_mut().filter(|_| input.more > 0) {
        finding.message = format!("{} Others in its folder that were not read: {}.", finding.message, input.more);
    }
    Ok(FileOutcome::Linted(LintedFile { path: input.name, key: input.key, text, findings }, fix))
}

/// The tables of a history, and whose turn it is to change them.
struct Relay {
    state: Mutex<(usize, History)>,
    moved: Condvar,
}

impl Relay {
    fn new(history: History) -> Self {
        Self { state: Mutex::new((0, history)), moved: Condvar::new() }
    }
}

/// A file's turn. It passes also when the file cannot be read, or a rule fails: others wait for it.
struct Turn<'r> {
    relay: &'r Relay,
    place: usize,
    over: bool,
}

impl Turn<'_> {
    fn take(&mut self, action: impl FnOnce(&mut History)) {
        let mut state = self.relay.state.lock().unwrap_or_else(PoisonError::into_inner);
        while state.0 < self.place {
            state = self.relay.moved.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        action(&mut state.1);
        state.0 = self.place + 1;
        self.over = true;
        drop(state);
        self.relay.moved.notify_all();
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        if !self.over {
            self.take(|_| {});
        }
    }
}
