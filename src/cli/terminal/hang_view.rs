//! Prints the news of a hang at once and in full: also with `--quiet`, and above the picture of a run.

use std::io::Write;

use super::{output, screen};
use crate::event::{Event, EventSink, Stamped};
use crate::report::run::{Line, hang, ndjson, words};

/// Where the rest of a long step begins, after its number.
const INDENT: usize = 5;

pub(super) enum HangView {
    Human,
    Ndjson,
}

impl EventSink for HangView {
    fn event(&mut self, event: &Stamped) {
        let style = screen::of_stderr();
        if let Self::Ndjson = self {
            // The run notices a closed pipe at its own next event.
            let _ = std::io::stdout().write_all(ndjson(event).as_bytes());
        } else if let Event::Hang(found) = &event.event {
            output::note(&output::for_terminal(&std::io::stderr(), &hang(found, style), INDENT));
        } else if let Some(Line::Log(text)) = words(event, style) {
            output::note(&text);
        }
    }
}
