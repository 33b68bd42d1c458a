//! What was dropped and is kept, for people and for programs.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::Style;
use super::grid::Grid;
use crate::ddl::{Kept, moment};

/// The name that a person types to mean this one: that before the drop, or that of today for an older one of the same name.
fn name(kept: &Kept, all: &[Kept]) -> String {
    let was = kept.was();
    if all.iter().find(|other| other.was() == was).is_none_or(|last| last == kept) { was } else { kept.today() }
}

/// A line for each, the last drop first.
pub fn human(kept: &[Kept], now: Timestamp, style: Style) -> String {
    let mut page = Grid::new(["dropped", "at", "kept until"]);
    for one in kept {
        let term = one.label.term;
        let until = if one.is_due(now) { style.warn("`schema purge` removes it") } else { moment(term.until) };
        page.add_row([name(one, kept), moment(term.dropped), until]);
    }
    page.render(style)
}

pub fn json(kept: &[Kept]) -> Value {
    let one = |one: &Kept| {
        json!({
            "name": one.was(),
            "kind": if one.column.is_some() { "column" } else { "table" },
            "kept_as": one.today(),
            "dropped": one.label.term.dropped.to_string(),
            "until": one.label.term.until.to_string(),
        })
    };
    kept.iter().map(one).collect()
}
