//! A plan as a comment for a pull request: the verdict, one table, and what has to be decided.

use std::fmt::Write;

use super::lint::{escape_cell, fenced};
use super::plan::{Detail, HEADINGS, details, heading, rows};
use super::{Style, files};
use crate::plan::Plan;
use crate::plan::check::Finding;

/// GitHub takes 65,536 characters in a comment. The verdict, the table and the details get so many bytes each.
const MAX_SECTION_BYTES: usize = 20_000;

/// A block of code in a comment shows about so many columns.
const STYLE: Style = Style::plain(100);

/// Renders the plan, and what the checks have to say. No name in it can become a link or markup.
pub(crate) fn markdown(plan: &Plan, findings: &[Finding], detail: Detail) -> String {
    let mut page = "### schema plan\n\n".to_owned();
    page += &lines_that_fit(
        heading(plan, findings, detail, STYLE).lines().map(|line| format!("{}\n\n", escape_cell(line))),
    );
    if plan.statements.is_empty() {
        return page;
    }
    let folded = files::fold_tenants(plan);
    let _ = writeln!(page, "| {} |\n|{}", HEADINGS.join(" | "), "---|".repeat(HEADINGS.len()));
    let rows = rows(&folded, detail).into_iter().map(|row| row.map(|text| escape_cell(&text)));
    page += &lines_that_fit(rows.map(|cells| format!("| {} |\n", cells.join(" | "))));
    let details = details(plan, &folded, findings, detail, STYLE);
    if !details.trim().is_empty() {
        let lines = lines_that_fit(details.trim_end().lines().map(|line| format!("{line}\n")));
        let _ = write!(page, "\n{}", fenced("text", lines.trim_end()));
    }
    page
}

/// As many lines as there is room for.
fn lines_that_fit(lines: impl Iterator<Item = String>) -> String {
    let mut text = String::new();
    for line in lines {
        if text.len() + line.len() > MAX_SECTION_BYTES {
            return text + "\nThe rest is not shown here: run `schema plan`.\n\n";
        }
        text += &line;
    }
    text
}
