//! Runs the program in a pseudo-terminal of 80 columns, and keeps what a person would see there.

use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::process::Child;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use nix::pty::{Winsize, openpty};
use regex::Regex;

const COLUMNS: u16 = 80;
/// A live view draws for ever, so a wait for words that never come needs an end.
const PATIENCE: Duration = Duration::from_secs(180);

pub struct Terminal {
    child: Child,
    keyboard: File,
    output: Receiver<Vec<u8>>,
    written: Vec<u8>,
}

impl Terminal {
    pub fn start(folder: &Path, arguments: &[&str]) -> Self {
        let pty = openpty(&Winsize { ws_row: 30, ws_col: COLUMNS, ws_xpixel: 0, ws_ypixel: 0 }, None).unwrap();
        // Unlike the originals, clones are not inherited by the children of other tests.
        let master = || File::from(pty.master.try_clone().unwrap());
        let slave = || pty.slave.try_clone().unwrap();
        let (keyboard, mut screen, streams) = (master(), master(), (slave(), slave(), slave()));
        drop(pty);
        let mut command = crate::deadline::command("setsid");
        command.args(["--ctty", env!("CARGO_BIN_EXE_schema")]).args(arguments).current_dir(folder);
        command.env("TERM", "xterm").env("LC_ALL", "C.UTF-8").env_remove("SCHEMA_CONFIG").env_remove("NO_COLOR");
        let child = command.stdin(streams.0).stdout(streams.1).stderr(streams.2).spawn().unwrap();
        let (sender, output) = channel();
        std::thread::spawn(move || {
            let mut block = [0; 4096];
            while let Ok(length @ 1..) = screen.read(&mut block) {
                let _ = sender.send(block[..length].to_vec());
            }
        });
        Self { child, keyboard, output, written: Vec::new() }
    }

    pub fn press(&mut self, keys: &str) {
        self.keyboard.write_all(keys.as_bytes()).unwrap();
    }

    pub fn wait_for(&mut self, words: &str) {
        let began = Instant::now();
        while !self.screen().contains(words) {
            assert!(began.elapsed() < PATIENCE, "no `{words}` in\n{}", self.screen());
            let block = self.output.recv().unwrap_or_else(|_| panic!("no `{words}` in\n{}", self.screen()));
            self.written.extend(block.into_iter().chain(self.output.try_iter().flatten()));
        }
    }

    /// Answers a question, which must still end the screen after the live view has had time for two more frames.
    pub fn answer(&mut self, question: &str, answer: &str) {
        self.wait_for(question);
        std::thread::sleep(Duration::from_millis(450));
        self.written.extend(self.output.try_iter().flatten());
        assert!(self.screen().ends_with(question), "`{question}` is gone from\n{}", self.screen());
        self.press(&format!("{answer}\n"));
    }

    /// The last screen, with what has scrolled away. No line may be so long that the terminal would break it.
    pub fn end(mut self, exit_code: i32) -> String {
        self.written.extend(self.output.iter().flatten());
        let screen = self.screen();
        assert_eq!(self.child.wait().unwrap().code(), Some(exit_code), "{screen}");
        assert_eq!(screen.lines().find(|line| line.chars().count() > COLUMNS.into()), None, "{screen}");
        screen
    }

    /// Follows the few control sequences that the program uses.
    fn screen(&self) -> String {
        let (mut lines, mut row, mut column) = (vec![Vec::new()], 0, 0);
        let pieces = Regex::new("\x1b\\[([0-9;]*)([A-Za-z])|[\r\n]|[^\x1b\r\n]+").unwrap();
        for piece in pieces.captures_iter(&String::from_utf8_lossy(&self.written)) {
            let count = || piece[1].parse::<usize>().unwrap();
            match (piece.get(2).map(|letter| letter.as_str()), &piece[0]) {
                (Some("m"), _) => {}
                (Some("A"), _) => row -= count(),
                (Some("M"), _) => drop(lines.drain(row..row + count())),
                (Some("K"), _) => lines[row].truncate(column),
                (Some("J"), _) => {
                    lines.truncate(row + 1);
                    lines[row].truncate(column);
                }
                (Some(_), other) => panic!("unknown sequence {other:?}"),
                (None, "\r") => column = 0,
                (None, "\n") => row += 1,
                (None, text) => {
                    let (line, end) = (&mut lines[row], column + text.chars().count());
                    line.resize(line.len().max(end), ' ');
                    line.splice(column..end, text.chars());
                    column = end;
                }
            }
            lines.resize(lines.len().max(row + 1), Vec::new());
        }
        let lines = Vec::from_iter(lines.iter().map(|line| String::from_iter(line).trim_end().to_owned()));
        lines.join("\n").trim_end().to_owned()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
