//! A comment for a pull request: one screen of the worst findings, with the statement to copy, and the others folded.

use std::fmt::Write;

use super::code_host::{escape_cell, fenced};
use super::{Placed, findings_worst_first, tally};
use crate::lint::LintedFile;
use crate::report::printable;

/// About as many lines as a screen has.
const SCREEN_LINES: usize = 40;
/// The most findings in the folded list, so that the comment stays within GitHub's 65,536 characters.
const MOST_FOLDED: usize = 100;
/// Longer rewrites are not shown here.
const MAX_REWRITE_LINES: usize = 10;

/// The addresses under which a forge shows the linted files, and the pages of the rules.
#[derive(Default)]
pub(crate) struct Links {
    pub(crate) files: Option<String>,
    pub(crate) rules: Option<String>,
}

/// The worst findings in full, and a folded line for each of the others.
pub(crate) fn markdown(files: &[LintedFile], links: &Links) -> String {
    let mut out = format!("### schema lint\n\n{}\n", tally(files));
    let all = findings_worst_first(files);
    let mut lines = 0;
    let mut shown = 0;
    for at in &all {
        let one = finding(at, links);
        let height = height(&finding(at, &Links::default()));
        // One line is for what is not shown.
        if shown > 0 && lines + height > SCREEN_LINES - 6 {
            break;
        }
        out.push_str(&one);
        lines += height;
        shown += 1;
    }
    if shown < all.len() {
        out.push_str(&folded(&all[shown..], links));
    }
    out
}

fn folded(rest: &[Placed<'_>], links: &Links) -> String {
    let mut out = format!("\n<details><summary>{} more</summary>\n\n", rest.len());
    for at in rest.iter().take(MOST_FOLDED) {
        let _ = writeln!(out, "- {}", head(at, links));
    }
    if rest.len() > MOST_FOLDED {
        let _ = writeln!(out, "\n{} more are not shown here: run `schema lint`.", rest.len() - MOST_FOLDED);
    }
    out + "\n</details>\n"
}

/// How many lines a text takes where about 120 characters stand in one.
fn height(text: &str) -> usize {
    text.lines().map(|line| line.chars().count().div_ceil(120).max(1)).sum()
}

/// A message with its names as code, and all else escaped.
fn prose(text: &str) -> String {
    let parts = Vec::from_iter(text.split('`'));
    let is_paired = parts.len() % 2 == 1 && !text.contains("``") && !text.contains('\n');
    let code_or_text =
        |(at, part): (usize, &str)| if at % 2 == 1 { format!("`{}`", printable(part)) } else { escape_cell(part) };
    if is_paired { parts.into_iter().enumerate().map(code_or_text).collect() } else { escape_cell(text) }
}

fn link(text: &str, base: Option<&String>, path: &str, anchor: &str) -> String {
    let escaped = |byte: u8| match byte.is_ascii_alphanumeric() || b"/._-".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    match base {
        Some(base) => {
            format!("[{}]({base}/{}{anchor})", escape_cell(text), String::from_iter(path.bytes().map(escaped)))
        }
        None => escape_cell(text),
    }
}

/// A finding's severity, place and rule.
fn head(at: &Placed<'_>, links: &Links) -> String {
    let (finding, path, line) = (at.finding, &at.file.path, at.start.line);
    let place = link(&format!("{path}:{line}"), links.files.as_ref(), path, &format!("#L{line}"));
    let rule = link(finding.rule, links.rules.as_ref(), &format!("{}.md", finding.rule), "");
    format!("**{}** {place} ({rule})", finding.severity)
}

fn finding(at: &Placed<'_>, links: &Links) -> String {
    let finding = at.finding;
    let (mut help, mut queries) = (finding.help.clone().unwrap_or_default(), String::new());
    for sql in finding.asks.iter().filter_map(|question| question.sql.as_ref()) {
        if help.contains(sql) {
            help = help.replacen(&format!(" {sql};"), "", 1).replace(" row:", " row (below).");
            queries += &fenced("sql", &format!("{sql};"));
        }
    }
    let text = prose(format!("{} {help}", finding.message).trim_end());
    let mut out = format!("\n{}: {text}\n{queries}", head(at, links));
    if let Some(instead) = finding.instead.as_ref().filter(|text| text.lines().count() <= MAX_REWRITE_LINES) {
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
        let said = markdown(&files, &Links { files: Some("/files".to_owned()), rules: Some("/rules".to_owned()) });
        assert!(said.contains("](/files/a_b.sql#L2) ([non-innodb-engine](/rules/non-innodb-engine.md))"), "{said}");
        assert!(said.contains(" `m` "), "{said}");
        assert!(said.split_once("<details>").unwrap().0.lines().count() < SCREEN_LINES, "{said}");
        assert!((0..50).all(|number| said.contains(&format!("/{number}.sql#L1"))), "{said}");
        assert!(said.find("error**").unwrap() < said.find("warning**").unwrap(), "{said}");
        assert!(said.contains("a\\_b.sql:2") && !said.contains("not shown"), "{said}");
        assert!(said.contains("```sql\nALTER TABLE t ADD COLUMN a INT NULL, ALGORITHM=INSTANT;\n"), "{said}");
        files.extend((50..200).map(|number| file(&format!("{number}.sql"), alter)));
        assert!(markdown(&files, &Links::default()).contains(" more are not shown"));
    }
}
