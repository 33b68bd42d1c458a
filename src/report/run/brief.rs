//! The progress of a run without `-v`: what it does, and none of its own SQL, gates or counters.

use super::human::{Line, stamped_line, words};
use crate::event::{Event, Stamped};
use crate::report::{Style, page};
use crate::run::Direction;
use crate::sql::{Dialect, ServerVersion, Token, tokens};

/// The names of all objects that a run makes for itself begin so.
const OWN_PREFIX: &str = "galera_schema_";

/// Remembers as much of a run as its next lines need.
#[derive(Debug, Default)]
pub(crate) struct Brief {
    /// The tables that were copied since the last swap.
    copied: Vec<String>,
    /// The statement in TOI is the swap.
    swaps: bool,
    /// Each statement gets a line of its own before its run begins, as under `migrate`.
    has_statement_lines: bool,
}

impl Brief {
    /// For runs that follow the line of their statement.
    pub(crate) fn below_statement_lines() -> Self {
        Self { has_statement_lines: true, ..Self::default() }
    }

    /// An event in words, with the time since the run began.
    pub(crate) fn show(&mut self, event: &Stamped, style: Style) -> Option<Line> {
        self.words(event, style).map(|line| stamped_line(line, event, style))
    }

    /// An event in words. The events of a run must come in their order.
    pub(crate) fn words(&mut self, event: &Stamped, style: Style) -> Option<Line> {
        let log = |text: String| Some(Line::Log(page(&text.replace('\n', " "))));
        match &event.event {
            Event::RowsStarted { node, sql, .. } if event.event.begins_copy() => {
                let table = source_of(sql).unwrap_or_else(|| "the table".to_owned());
                if !self.copied.contains(&table) {
                    self.copied.push(table.clone());
                }
                log(format!("{node}  copying {table}"))
            }
            Event::ToiSent { sql, .. } if !self.copied.is_empty() && sql.starts_with("RENAME TABLE") => {
                self.swaps = true;
                log("all   checksums match between the table and its copy".to_owned())
            }
            Event::ToiFinished { seconds, error, .. } if std::mem::take(&mut self.swaps) && error.is_none() => {
                log(format!("all   swapped {} in {seconds:.3} s", std::mem::take(&mut self.copied).join(", ")))
            }
            other if self.has_statement_lines && is_routine(other) => None,
            Event::ToiSent { node, statement, sql } if sql.contains(OWN_PREFIX) => {
                log(format!("all   a helper statement for statement {statement}, sent to {node}"))
            }
            Event::RowsStarted { node, statement, sql } | Event::DdlStarted { node, statement, sql, .. }
                if sql.contains(OWN_PREFIX) =>
            {
                log(format!("{node}  a helper statement for statement {statement}"))
            }
            Event::RsuProven { node, .. } => log(format!("{node}  in RSU mode")),
            Event::CaughtUp { node, seconds, .. } => log(format!("{node}  caught up in {seconds:.2} s, Synced")),
            _ => words(event, style),
        }
    }
}

/// Whether an event says no more than that a statement runs as planned.
fn is_routine(event: &Event) -> bool {
    matches!(
        event,
        Event::RunStarted { command: "apply", .. }
            | Event::Check { ok: true, .. }
            | Event::ToiSent { .. }
            | Event::ToiFinished { error: None, .. }
            | Event::DdlStarted { direction: Direction::Forward, .. }
            | Event::RowsStarted { .. }
            | Event::Verified { .. }
    )
}

/// The table that the INSERT .. SELECT of a copy reads.
fn source_of(sql: &str) -> Option<String> {
    let dialect = Dialect::new(ServerVersion::new(10, 11, 0));
    let name = |token: &Token| token.unquoted(sql, dialect);
    tokens(sql, dialect).windows(4).find_map(|words| match words {
        [from, database, dot, table] if from.is_word(sql, "FROM") && dot.is_punct(b'.') => {
            Some(format!("{}.{}", name(database), name(table)))
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_told_in_three_lines() {
        let insert = "INSERT INTO `galera_schema_shadow_1_0` (`id`) SELECT t.`id` FROM `wp`.`wp_posts` AS t";
        let rename = "RENAME TABLE IF EXISTS `wp`.`wp_posts` TO `wp`.`galera_schema_old_1_0`";
        let mut brief = Brief::default();
        let lines = [
            Event::RowsStarted { node: "n1".into(), statement: 1, sql: insert.into() },
            Event::ToiSent { node: "n1".into(), statement: 1, sql: rename.into() },
            Event::ToiFinished { statement: 1, seconds: 0.02, error: None },
        ]
        .map(|event| {
            brief.show(&Stamped { v: 1, ts: String::new(), run: "r".into(), at: 1.0, event }, Style::plain(80))
        });
        let expected = [
            "n1  copying wp.wp_posts",
            "all   checksums match between the table and its copy",
            "all   swapped wp.wp_posts in 0.020 s",
        ];
        assert_eq!(lines, expected.map(|text| Some(Line::Log(format!("   1.00 s  {text}")))));
    }
}
