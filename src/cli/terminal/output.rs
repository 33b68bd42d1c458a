//! Everything that a command says passes here (or through `report::run`, for the events of a run), so that no text of others
//! reaches a terminal or a CI system with anything in it that these would obey.
//!
//! The answer goes to stdout. A reader who has gone away (`| head`) is no error.

use std::fs::Permissions;
use std::io::{BufWriter, ErrorKind, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use clap::ValueEnum;
use serde::Serialize;

use crate::cluster::ClusterError;
use crate::failure::Failure;
use crate::report;
use crate::run::OpenRun;
use crate::sql::secrets;

/// Prints a page; a line break is added where none ends it.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    super::live_view::clear();
    let mut stdout = anstream::stdout().lock();
    let end = if text.ends_with('\n') { "" } else { "\n" };
    ignore_broken_pipe(write!(stdout, "{}{end}", report::page(text)).and_then(|()| stdout.flush()))
}

/// Prints a page. On a terminal its long lines break between words.
pub(crate) fn print_folded(page: &str) -> Result<(), Failure> {
    print(&for_terminal(&std::io::stdout(), page, 4))
}

/// Prints text for a program, byte for byte, but for known secrets.
pub(crate) fn print_exactly(text: &str) -> Result<(), Failure> {
    let mut stdout = std::io::stdout().lock();
    ignore_broken_pipe(stdout.write_all(secrets::masked(text).as_bytes()).and_then(|()| stdout.flush()))
}

/// Prose as a terminal shows it: no word is cut in two. What a program may read keeps its lines.
pub(crate) fn for_terminal(stream: &impl AsFd, text: &str, hang: usize) -> String {
    super::screen::width(stream).map_or_else(|| text.to_owned(), |width| report::fold(text, width, hang))
}

/// Who may read a file that a command writes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Readers {
    /// Its owner: it may hold secrets.
    Owner = 0o600,
    /// Everybody on this machine.
    All = 0o644,
}

/// Sees that a file can be written there, before the work whose result it is to hold. Changes nothing.
///
/// # Errors
/// When it cannot (exit 2).
pub(crate) fn check_writable(file: &Path) -> Result<(), Failure> {
    let tried = match file.metadata() {
        Ok(there) if there.is_dir() => Err(ErrorKind::IsADirectory.into()),
        Ok(there) if !there.is_file() => Ok(()),
        _ => tempfile::tempfile_in(folder_of(file)).map(drop),
    };
    tried.map_err(|error| unwritable(file, &error))
}

/// The folder that a file is in; `.` where its name has none.
pub(crate) fn folder_of(file: &Path) -> &Path {
    file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn unwritable(file: &Path, error: &std::io::Error) -> Failure {
    Failure::usage(format!("{} cannot be written: {error}.", file.display()))
}

/// Puts a file in place whole or not at all, with its own rights, whoever could read what stood there before. What is no
/// regular file (`/dev/stdout`, a pipe) is written to as it is.
///
/// # Errors
/// When it cannot be written (exit 2).
pub(crate) fn save(file: &Path, bytes: &[u8], readers: Readers) -> Result<(), Failure> {
    let write = || {
        if file.metadata().is_ok_and(|there| !there.is_file()) {
            return std::fs::OpenOptions::new().write(true).open(file)?.write_all(bytes);
        }
        // A link stays a link.
        let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
        let permissions = Permissions::from_mode(readers as u32);
        let mut temporary = tempfile::Builder::new().permissions(permissions).tempfile_in(folder_of(&file))?;
        temporary.write_all(bytes)?;
        temporary.persist(&file).map(drop).map_err(|error| error.error)
    };
    write().map_err(|error| unwritable(file, &error))
}

/// Prints the last word of a run. That it could not be written changes nothing about how the run ended.
pub(crate) fn print_last_word(text: &str) {
    let text = &for_terminal(&std::io::stdout(), text, 4);
    if let Err(failure) = print(text) {
        note(&format!("schema: {}", failure.message));
    }
}

/// `--format` of a command that answers a question.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For a person.
    #[default]
    Human,
    /// For a program.
    Json,
}

/// `--format` of a command that prints for people only.
pub(crate) fn human_only_format_arg() -> clap::Arg {
    clap::Arg::new("format").long("format").value_name("FORMAT").value_parser(["human"]).help("How to print it")
}

fn ignore_broken_pipe(written: std::io::Result<()>) -> Result<(), Failure> {
    match written {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Failure::unobservable(format!("The answer could not be written to standard output: {error}.")))
        }
        _ => Ok(()),
    }
}

/// Prints a value as indented JSON.
pub(crate) fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    // A plan holds its statements twice, so its text is not kept in memory.
    let mut stdout = JsonOutput(BufWriter::new(std::io::stdout().lock()));
    let written = match serde_json::to_writer_pretty(&mut stdout, value) {
        Err(error) if !error.is_io() => {
            return Err(Failure::unobservable(format!("The answer could not be put into JSON: {error}.")));
        }
        written => written.map_err(std::io::Error::from),
    };
    ignore_broken_pipe(written.and_then(|()| stdout.write_all(b"\n")).and_then(|()| stdout.flush()))
}

/// Passes JSON through [`report::json`]. The serializer parts a string only at its escapes, so each piece is whole text.
struct JsonOutput<W>(W);

impl<W: Write> Write for JsonOutput<W> {
    fn write(&mut self, piece: &[u8]) -> std::io::Result<usize> {
        self.0.write_all(report::json(&String::from_utf8_lossy(piece)).as_bytes()).map(|()| piece.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.0.flush()
    }
}

/// Says on stderr which run is open, before anything else that a command says.
pub(crate) fn note_open_run(run: &Result<Option<OpenRun>, ClusterError>) {
    if let Ok(Some(run)) = run {
        note(report::run::open(run, super::screen::of_stderr()).trim_end_matches('\n'));
    }
}

/// Says something beside the answer, on stderr.
pub(crate) fn note(text: &str) {
    super::live_view::clear();
    // If stderr is gone, there is nowhere to report the error.
    let _ = writeln!(anstream::stderr(), "{}", for_terminal(&std::io::stderr(), &report::page(text), 4));
}

/// Takes the lines of the program's own log.
pub(crate) struct Log;

impl Write for Log {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        note(String::from_utf8_lossy(line).trim_end_matches('\n'));
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_its_own_rights_whatever_stood_there() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("plan.json");
        std::fs::write(&path, "for everybody").unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        save(&path, b"secret", Readers::Owner).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(std::fs::read(&path).unwrap(), b"secret");
    }
}
