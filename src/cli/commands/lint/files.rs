//! Which files are linted, and what their bytes say.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::os::unix::fs::FileTypeExt;
use std::path::{Component, Path, PathBuf};

use ignore::WalkBuilder;

use super::Args;
use crate::config::read_saved;
use crate::failure::Failure;
use crate::lint::LintedFile;
use crate::migration;
use crate::sql::Source;

/// One file, or standard input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Input {
    /// The name under which it is reported, with `/` between its parts.
    pub(super) name: String,
    /// The path from the folder of the settings, with `/` between its parts; as it was typed where the file stands
    /// elsewhere. Globs of the settings and fingerprints go by it.
    pub(super) key: String,
    /// Where it is read from; `None` for standard input.
    pub(super) path: Option<PathBuf>,
    /// What is found in it is reported; of others only the tables matter that they leave.
    pub(super) checked: bool,
    /// It was named itself, not found in a folder.
    pub(super) named: bool,
    /// So many migrations beside it are no SQL either, and are not named.
    pub(super) more: usize,
    /// It was found in a folder that holds what tests run.
    pub(super) for_tests: bool,
    /// It was found in a folder, counts a version, and git has it as it is.
    pub(super) may_have_run: bool,
}

impl Input {
    fn new(name: String, key: String, path: Option<PathBuf>) -> Self {
        Self { name, key, path, checked: true, named: true, more: 0, for_tests: false, may_have_run: false }
    }

    pub(super) fn file(path: &Path, base: &Path) -> Self {
        let path = path.strip_prefix("./").unwrap_or(path);
        Self::new(slashed(path), path_from_base(path, base), Some(path.to_owned()))
    }

    fn stdin(name: Option<&str>, base: &Path) -> Self {
        let key = name.map_or_else(|| "-".to_owned(), |name| path_from_base(Path::new(name), base));
        Self::new(name.unwrap_or("-").to_owned(), key, None)
    }

    /// The folder without links, and the file's own name in it, as git has it.
    pub(super) fn real_path(&self) -> Option<PathBuf> {
        let path = std::path::absolute(self.path.as_ref()?).ok()?;
        Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
    }

    /// The text; where bytes stood in it that are no characters; and whether it is the file's own bytes, so that it can be written back.
    pub(super) fn read(&self) -> Result<(String, Vec<usize>, bool), Failure> {
        let (bytes, is_exact) = read_saved(self.path.as_deref())
            .map_err(|error| Failure::usage(format!("{} cannot be read: {error}.", self.name)))?;
        // An empty file may be meant so. A pipe is empty when the program before it has failed.
        if bytes.trim_ascii().is_empty() && !self.path.as_deref().is_some_and(Path::is_file) {
            let name = if self.path.is_some() { &self.name } else { "Standard input" };
            return Err(Failure::usage(format!("{name} is empty, so nothing was checked."))
                .hint("The command that should print the SQL may have failed."));
        }
        Ok(match String::from_utf8(bytes) {
            Ok(text) => (text, Vec::new(), is_exact),
            Err(error) => {
                let source = Source::new(error.as_bytes());
                (source.text().to_owned(), source.invalid().to_vec(), false)
            }
        })
    }

    /// Puts a new text in the file's place at once, so that a power cut leaves the old or the new one. The text of
    /// standard input goes nowhere: standard output holds the findings.
    pub(super) fn write(&self, text: &str) -> Result<(), Failure> {
        let Some(path) = &self.path else { return Ok(()) };
        let failure = |error: std::io::Error| Failure::usage(format!("{} cannot be written: {error}.", self.name));
        // A link stays a link.
        let path = path.canonicalize().map_err(failure)?;
        let folder = path.parent().unwrap_or(Path::new("."));
        let mut file = tempfile::NamedTempFile::new_in(folder).map_err(failure)?;
        std::io::Write::write_all(&mut file, text.as_bytes()).map_err(failure)?;
        let permissions = std::fs::metadata(&path).map_err(failure)?.permissions();
        file.as_file().set_permissions(permissions).map_err(failure)?;
        file.as_file().sync_all().map_err(failure)?;
        file.persist(&path).map_err(|error| failure(error.error))?;
        Ok(())
    }
}

fn slashed(path: &Path) -> String {
    path.to_string_lossy().replace(std::path::MAIN_SEPARATOR, "/")
}

/// The path from `base`, as it was typed where it stands elsewhere. Links count only where the names alone do not lead
/// there, so that a path that was typed from `base` stays what it is.
fn path_from_base(path: &Path, base: &Path) -> String {
    if base.as_os_str().is_empty() && path.components().all(|part| matches!(part, Component::Normal(_))) {
        return slashed(&without_dots(path));
    }
    let by_name = || {
        let (path, base) = (std::path::absolute(path).ok()?, std::path::absolute(base.join(".")).ok()?);
        without_dots(&path).strip_prefix(without_dots(&base)).ok().map(slashed)
    };
    let by_links = || path.canonicalize().ok()?.strip_prefix(base.join(".").canonicalize().ok()?).ok().map(slashed);
    by_name().or_else(by_links).unwrap_or_else(|| slashed(path))
}

/// Without `.` and `..`, as the names stand.
fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => drop(plain.pop()),
            part => plain.push(part),
        }
    }
    plain
}

/// The files that the arguments name or hold, each once, in the order of the arguments and then of the names. `base` is
/// the folder of the settings, empty for the current one.
pub(super) fn inputs(args: &Args, base: &Path) -> Result<Vec<Input>, Failure> {
    let here = [PathBuf::from(".")];
    let stdin = Input::stdin(args.stdin_filename.as_deref(), base);
    // `--stdin-filename` alone means standard input, as editors call it.
    if args.paths.is_empty() && args.stdin_filename.is_some() {
        return Ok(vec![stdin]);
    }
    let paths = if args.paths.is_empty() { &here[..] } else { &args.paths };
    let mut inputs = Vec::new();
    for path in paths {
        if path.as_os_str() == "-" {
            inputs.push(stdin.clone());
        } else if path.is_dir() {
            inputs.extend(search(path, base, None)?);
        } else if path.exists() {
            check_file_within(path, Path::new("."))?;
            inputs.push(Input::file(path, base));
        } else {
            return Err(Failure::usage(format!("{} does not exist.", path.display())));
        }
    }
    // The dump has the tables as they are.
    if args.schema.is_none() {
        for (folder, depth) in
            BTreeSet::from_iter(paths.iter().filter(|it| it.is_file()).filter_map(|it| history_root_of(it)))
        {
            let found =
                search(folder, base, Some(depth))?.into_iter().filter(|it| migration::program(&it.name).is_none());
            inputs.extend(found.map(|input| Input { checked: false, for_tests: false, ..input }));
        }
    }
    let named: HashSet<String> = inputs.iter().filter(|input| input.named).map(|input| input.name.clone()).collect();
    inputs.iter_mut().for_each(|input| input.named = named.contains(&input.name));
    let mut seen = HashSet::new();
    inputs.retain(|input| seen.insert(input.name.clone()));
    Ok(inputs)
}

/// Code hosts find a file by its path from the top of the repository, wherever the command ran.
pub(super) fn name_from_repository(linted: &mut [LintedFile]) {
    let Ok(here) = std::env::current_dir() else { return };
    for file in linted.iter_mut().filter(|file| !file.findings.is_empty() && file.path != "-") {
        let typed = without_dots(&here.join(&file.path));
        let folder = typed.parent().and_then(|folder| folder.canonicalize().ok());
        let real = folder.zip(typed.file_name()).map_or(typed.clone(), |(folder, name)| folder.join(name));
        let of_its_own = real.ancestors().find(|above| above.join(".git").exists());
        let from_top = |path: &Path| path.strip_prefix(work_tree(&here)).ok().map(slashed);
        let path =
            from_top(&typed).or_else(|| from_top(&real)).or_else(|| real.strip_prefix(of_its_own?).ok().map(slashed));
        file.path = path.unwrap_or_else(|| std::mem::take(&mut file.path));
    }
}

/// The folder in which the history of a named file begins, and how deep its files lie. `t1.sql` has none.
fn history_root_of(path: &Path) -> Option<(&Path, usize)> {
    let name = slashed(path);
    let is_only_numbered =
        name.trim_end_matches(".sql").ends_with(|it: char| it.is_ascii_digit()) && !migration::names_its_version(&name);
    if !migration::is_versioned(&name) && (migration::is_unordered(&name) || is_only_numbered) {
        return None;
    }
    let depth = migration::depth(&name) + 1;
    let folder = path.ancestors().nth(depth).filter(|folder| !folder.as_os_str().is_empty());
    Some((folder.unwrap_or(Path::new(".")), depth))
}

/// Refuses a link that leads out of `tree`, and what is no file but would be read for ever. Anyone who proposes a change to a
/// repository can put both there, and `--fix` writes where a link leads.
fn check_file_within(path: &Path, tree: &Path) -> Result<(), Failure> {
    let failure = |why: String| Failure::usage(format!("{} {why}.", path.display()));
    let unreadable = |error: std::io::Error| failure(format!("cannot be read: {error}"));
    // The shell's <(..) is a pipe there.
    if path.starts_with("/dev/fd") || path.starts_with("/proc/self/fd") || path == Path::new("/dev/stdin") {
        return Ok(());
    }
    let real = path.canonicalize().map_err(unreadable)?;
    let kind = real.metadata().map_err(unreadable)?.file_type();
    if path.is_symlink() && !real.starts_with(work_tree(&tree.canonicalize().map_err(unreadable)?)) {
        let leads = format!("is a link out of {}, to {}", tree.join(".").display(), real.display());
        return Err(failure(leads).hint("Name the file itself, if it is one to look at."));
    }
    if is_special_file(kind) {
        return Err(failure("is no regular file".to_owned()));
    }
    Ok(())
}

/// The repository that a folder belongs to, or the folder itself: some keep a history in links from one folder to another.
fn work_tree(folder: &Path) -> &Path {
    folder.ancestors().find(|above| above.join(".git").exists()).unwrap_or(folder)
}

/// What is read of a folder before its files are.
fn check_ignore_files(folder: &Path) -> Result<(), Failure> {
    for name in [".gitignore", ".ignore"] {
        let path = folder.join(name);
        if path.metadata().is_ok_and(|seen| is_special_file(seen.file_type())) {
            return Err(Failure::usage(format!("{} is no regular file.", path.display())));
        }
    }
    Ok(())
}

fn is_special_file(kind: std::fs::FileType) -> bool {
    kind.is_fifo() || kind.is_char_device() || kind.is_block_device() || kind.is_socket()
}

/// The SQL files in a folder, and of migrations in another language the last one of each kind and folder.
fn search(folder: &Path, base: &Path, depth: Option<usize>) -> Result<Vec<Input>, Failure> {
    let above = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
    let input = |path: &Path| {
        let below = path.strip_prefix(folder).unwrap_or(path);
        let for_tests = migration::for_tests(&slashed(&above), &slashed(below));
        Input { for_tests, named: false, ..Input::file(path, base) }
    };
    let mut found = Vec::new();
    let mut programs: BTreeMap<(Option<PathBuf>, &str), Vec<Input>> = BTreeMap::new();
    check_ignore_files(folder)?;
    let (odd, odd_ones) = std::sync::mpsc::channel();
    let readable = move |entry: &ignore::DirEntry| {
        let folder = entry.file_type().is_some_and(|kind| kind.is_dir());
        let checked = if folder { check_ignore_files(entry.path()) } else { Ok(()) };
        checked.map_err(|failure| odd.send(failure)).is_ok()
    };
    // Names that begin with a dot are looked at only when they are named; .gitignore counts outside of a repository
    // too.
    for entry in WalkBuilder::new(folder).require_git(false).max_depth(depth).filter_entry(readable).build() {
        let entry =
            entry.map_err(|error| Failure::usage(format!("{} cannot be searched: {error}.", folder.display())))?;
        if entry.file_type().is_none_or(|kind| kind.is_dir()) {
            continue;
        }
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
        if name.ends_with(".sql") || name.ends_with(".sql.gz") {
            if entry.file_type().is_some_and(|kind| !kind.is_file()) {
                check_file_within(path, folder)?;
            }
            found.push(input(path));
        } else if let Some(program) = migration::program(&slashed(path))
            && std::path::absolute(path).is_ok_and(|path| migration::is_migration(&slashed(&path)))
        {
            check_file_within(path, folder)?;
            let kind = (path.parent().map(Path::to_owned), program.language);
            programs.entry(kind).or_default().push(input(path));
        }
    }
    for mut alike in programs.into_values() {
        let more = alike.len() - 1;
        alike.sort_by(|a, b| a.path.cmp(&b.path));
        found.extend(alike.pop().map(|last| Input { more, ..last }));
    }
    if let Ok(failure) = odd_ones.try_recv() {
        return Err(failure);
    }
    found.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(found)
}
