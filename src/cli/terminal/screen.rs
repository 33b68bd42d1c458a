//! What the reader's terminal can show.

use std::io::IsTerminal;
use std::os::fd::AsFd;

use crate::report::Style;

/// The page's width when stdout is no terminal, or does not report its own.
const DEFAULT_WIDTH: u16 = 100;

/// The columns of the terminal that a stream leads to; `None` for a pipe or a file.
pub(crate) fn width(stream: &impl AsFd) -> Option<u16> {
    terminal_size::terminal_size_of(stream).map(|(terminal_size::Width(width), _)| width)
}

/// The look of what goes to stdout: its width, and colour unless NO_COLOR, TERM=dumb or a pipe forbid it.
pub(crate) fn of_stdout() -> Style {
    let stdout = std::io::stdout();
    let width = if stdout.is_terminal() {
        width(&stdout).unwrap_or(DEFAULT_WIDTH)
    } else {
        std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok()).unwrap_or(DEFAULT_WIDTH)
    };
    let colour = anstream::AutoStream::choice(&stdout) != anstream::ColorChoice::Never;
    Style { width, colour }
}

/// The look of what goes to stderr.
pub(crate) fn of_stderr() -> Style {
    of_terminal(&std::io::stderr())
}

/// The look of what goes to a terminal.
pub(crate) fn of_terminal(stream: &(impl AsFd + anstream::stream::RawStream)) -> Style {
    let width = width(stream).unwrap_or(DEFAULT_WIDTH);
    let colour = anstream::AutoStream::choice(stream) != anstream::ColorChoice::Never;
    Style { width, colour }
}

/// Whether the terminal shows more than ASCII. One without a locale does today.
pub(crate) fn shows_unicode() -> bool {
    let set = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(set);
    std::env::var_os("TERM").is_none_or(|term| term != "dumb") && locale.is_none_or(|locale| is_utf8(&locale))
}

fn is_utf8(locale: &str) -> bool {
    locale.to_lowercase().replace('-', "").contains("utf8")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_locale_of_utf8_gets_more_than_ascii() {
        for (locale, utf8) in [("de_DE.UTF-8", true), ("C.utf8", true), ("C", false), ("de_DE.ISO-8859-1", false)] {
            assert_eq!(super::is_utf8(locale), utf8, "{locale}");
        }
    }
}
