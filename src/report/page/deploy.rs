//! The statements of a `migrate` command, with what each has cost the clients.

use std::fmt::Write;

use super::{Facts, displayable_sql, escaped, words};
use crate::plan::Method;
use crate::report::style::count;
use crate::text::seconds;

/// One statement of a migration tool.
#[derive(Clone, Debug)]
pub struct Deployed {
    pub sql: String,
    pub method: Method,
    /// How it has ended, and the id of its run. A statement on a new table has no run.
    pub run: Option<(String, String)>,
    pub seconds: f64,
    /// The time of its statements in TOI, for which the writes of the cluster have waited.
    pub stall_seconds: f64,
    /// For how long a fence has rejected writes.
    pub fenced_seconds: f64,
}

/// A shorter wait is that of any commit.
const LEAST_STALL_SECONDS: f64 = 0.05;

impl Facts<'_> {
    pub(super) fn write_deploy(&self, html: &mut String) {
        let all = &self.story.deployed;
        if all.is_empty() {
            return;
        }
        let _ = writeln!(html, "<section id=\"statements\">\n<h2>{} of the tool</h2>", count(all.len(), "statement"));
        for (number, it) in (1..).zip(all) {
            let mut facts = Vec::new();
            facts.extend(it.run.iter().map(|(outcome, _)| format!("{outcome} in {}", seconds(it.seconds))));
            if it.stall_seconds >= LEAST_STALL_SECONDS {
                facts.push(format!("{} in TOI", seconds(it.stall_seconds)));
            }
            if it.fenced_seconds > 0.0 {
                facts.push(format!("writes were rejected for {}", seconds(it.fenced_seconds)));
            }
            facts.extend(it.run.iter().map(|(_, id)| format!("run {id}")));
            let _ = writeln!(
                html,
                "<div class=\"statement\">\n<header><span class=\"pill\">{}</span><b>{number}</b><span>{}</span></header>\n\
                 <pre>{}</pre>\n</div>",
                words::method(it.method),
                escaped(&facts.join(" · ")),
                displayable_sql(it.sql.trim())
            );
        }
        html.push_str("</section>\n");
    }
}
