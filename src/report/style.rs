//! How wide a page is and whether it may be coloured, and plurals.

use anstyle::{AnsiColor, Style as Ansi};

/// What the reader's terminal can show. The command line finds out; nothing here asks the environment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// Columns of the page.
    pub width: u16,
    /// Whether escape sequences for colour are welcome.
    pub colour: bool,
}

impl Style {
    /// A page without colour, as pipes and files want it.
    pub const fn plain(width: u16) -> Self {
        Self { width, colour: false }
    }

    /// Text that is read first.
    pub(crate) fn bold(self, text: &str) -> String {
        self.paint(Ansi::new().bold(), text)
    }

    /// Text that is read last.
    pub(crate) fn dim(self, text: &str) -> String {
        self.paint(Ansi::new().dimmed(), text)
    }

    pub fn good(self, text: &str) -> String {
        self.paint(AnsiColor::Green.on_default(), text)
    }

    /// Something to think about.
    pub(crate) fn warn(self, text: &str) -> String {
        self.paint(AnsiColor::Yellow.on_default(), text)
    }

    pub fn bad(self, text: &str) -> String {
        self.paint(AnsiColor::Red.on_default().bold(), text)
    }

    fn paint(self, style: Ansi, text: &str) -> String {
        if self.colour { format!("{style}{text}{style:#}") } else { text.to_owned() }
    }
}

/// "1 statement", "3 statements".
pub(crate) fn count(number: impl ToString, what: &str) -> String {
    let number = number.to_string();
    format!("{number} {what}{}", if number == "1" { "" } else { "s" })
}
