//! A comment for a pull request: at most one screen, the worst first, with the statement to copy.

use std::fmt::Write;

use super::code_host::{cell, fenced};
use super::{Placed, placed_worst_first, tally};
use crate::lint::LintedFile;

/// About as many lines as a screen has.
const SCREEN: usize = 40;
/// Longer rewrites are not shown here.
const LONGEST: usize = 10;

/// The worst findings as a list, and how many more there are.
pub(crate) fn markdown(files: &[LintedFile]) -> String {
    let mut out = format!("### schema lint\n\n{}\n", tally(files));
    let all = placed_worst_first(files);
    let mut lines = 0;
    let mut shown = 0;
    for at in &all {
        let one = finding(at);
        let height = height(&one);
        // One line is for what is not shown.
        if shown > 0 && lines + height > SCREEN - 6 {
            break;
        }
        out.push_str(&one);
        lines += height;
        shown += 1;
    }
    if shown < all.len() {
        let _ = writeln!(out, "\n{} more are not shown here: run `schema lint`.", all.len() - shown);
    }
    out
}

/// How many lines a text takes where about 120 characters stand in one.
fn height(text: &str) -> usize {
    text.lines().map(|line| line.chars().count().div_ceil(120).max(1)).sum()
}

fn finding(at: &Placed<'_>) -> String {
    let finding = at.finding;
    let place = format!("{}:{}", at.file.path, at.start.line);
    let mut out = format!("\n**{}** {} ({}): {}", finding.severity, cell(&place), finding.rule, cell(&finding.message));
    if let Some(help) = &finding.help {
        let _ = write!(out, " {}", cell(help));
    }
    out.push('\n');
    if let Some(instead) = finding.instead.as_ref().filter(|text| text.lines().count() <= LONGEST) {
        out.push_str(&fenced("sql", instead));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::{Context, Settings, lint};

    #[test]
    fn one_screen_the_worst_first_with_what_to_copy() {
        let file = |path: &str, text: &str| {
            let findings = lint(path, text, &Context::default(), &Settings::default());
            LintedFile { path: path.into(), key: path.into(), text: text.into(), findings }
        };
        let alter = "ALTER TABLE t ADD COLUMN a INT NULL, ADD INDEX a (a);\n";
        let mut files: Vec<LintedFile> = (0..50).map(|number| file(&format!("{number}.sql"), alter)).collect();
        files.push(file("a_b.sql", &format!("{alter}CREATE TABLE m (id INT PRIMARY KEY) ENGINE=MyISAM;\n")));
        let said = markdown(&files);
        assert!(said.lines().count() <= SCREEN, "{said}");
        assert!(said.find("error**").unwrap() < said.find("warning**").unwrap(), "{said}");
        assert!(said.contains("a\\_b.sql:2") && said.contains("more are not shown"), "{said}");
        assert!(said.contains("```sql\nALTER TABLE t ADD COLUMN a INT NULL, ALGORITHM=INSTANT;\n"), "{said}");
    }
}
