//! The questions that `schema apply` will ask about a file, and the answers that the file has.
//!
//! A loss of data is foreseen from the text. All other questions come from an offline plan, which needs the tables and their sizes.

use std::collections::BTreeSet;
use std::ops::Range;

use foldhash::{HashMap, HashSet};

use super::rules::{ANSWER_WITHOUT_EFFECT, NEEDS_ANSWER};
use super::{By, Finding, NameChange, ParsedFile, Rule, Settings, Unit};
use crate::consent::{AnswerReader, Directive, Risk, WrittenAnswer, advice};
use crate::ddl::Lost;
use crate::ddl::ast::Body;
use crate::migration::Direction;
use crate::plan::Plan;
use crate::sql::Content;

/// The rules that ask for no more than a word of consent to a loss.
const RULES_ON_LOSS: [&str; 2] = ["destructive-statement", "drop-column"];

/// The comment that says that a statement's loss is meant. An answer inside a block would not count.
pub(super) fn consent_to_loss(unit: &Unit<'_>, rule: &Rule) -> String {
    let answer = advice::comment(Risk::DataLoss).filter(|_| unit.by == By::Itself);
    answer.unwrap_or_else(|| format!("-- schema: ignore[{}] reason", rule.id))
}

/// The answers of a file that count, each with the number of its statement.
pub(super) struct Answers(HashSet<(usize, Risk)>);

impl Answers {
    /// Reports the answers that do not count, and drops the findings that the others settle.
    pub(super) fn obey(file: &ParsedFile<'_>, settings: &Settings, findings: &mut Vec<Finding>) -> Self {
        let mut answers = HashSet::default();
        // Hardly a file has one, and reading comments is slow.
        if !file.text.contains("schema:") {
            return Self(answers);
        }
        let mut reader = AnswerReader::default();
        for piece in file.migration.script().pieces() {
            // A comment that cannot be read is an obstacle, which another rule reports.
            let written = file.migration.answers_before(&piece, &mut reader).unwrap_or_default();
            let Content::Statement(statement) = &piece.content else { continue };
            let Some(at) = file.top_level_unit_at(statement.offset) else { continue };
            for answer in written {
                match why_without_effect(&answer, at) {
                    Some(why) => findings.extend(without_effect(file, settings, file.units[at].head(), why)),
                    None => drop(answers.insert((at, answer.risk))),
                }
            }
        }
        let is_inner_answer = |comment: &Range<usize>| {
            file.top_level_unit_at(comment.start).is_some_and(|at| file.units[at].whole().contains(&comment.start))
                && file.text.get(comment.clone()).and_then(Directive::of_answer).is_some()
        };
        for comment in file.comments().filter(is_inner_answer) {
            let why = "The comment is no answer, because it stands inside a statement.".to_owned();
            findings.extend(without_effect(file, settings, comment, why));
        }
        findings.retain(|finding| {
            let is_answered = |at| answers.contains(&(at, Risk::DataLoss));
            !(RULES_ON_LOSS.contains(&finding.rule)
                && file.top_level_unit_at(finding.span.start).is_some_and(is_answered))
        });
        Self(answers)
    }
}

fn why_without_effect(answer: &WrittenAnswer, statement: usize) -> Option<String> {
    match answer.risk {
        Risk::RunAgain if statement == 0 && answer.lets_file_run_again() => None,
        Risk::RunAgain => {
            Some("The comment `accept[run-again]` counts only at the head of a file, and with a reason.".to_owned())
        }
        _ => answer.flaw(),
    }
}

fn without_effect(file: &ParsedFile<'_>, settings: &Settings, span: Range<usize>, why: String) -> Option<Finding> {
    let rule = &ANSWER_WITHOUT_EFFECT;
    let severity = settings.severity(rule.id, file.path, rule.severity)?;
    let help = "An answer stands on a line before its statement, and gives a reason. A risk to the cluster is the operator's to answer.";
    Some(Finding { help: Some(help.to_owned()), ..Finding::new(rule.id, severity, span, why) })
}

/// Whether a plan could show a question that the text does not.
pub(super) fn is_worth_a_plan(file: &ParsedFile<'_>) -> bool {
    file.units.iter().any(|unit| match &unit.ast.body {
        Body::CreateTable(create) => create.temporary,
        _ => {
            let table = unit.ast.objects.first().or_else(|| Some(&unit.dml()?.table));
            table.is_some_and(|table| file.context.size(table, unit.database.as_deref()).is_some())
        }
    })
}

/// A finding for each open question whose answer no other finding gives.
pub(super) fn foresee(
    file: &ParsedFile<'_>,
    settings: &Settings,
    answers: &Answers,
    plan: Option<&Plan>,
    others: &[Finding],
) -> Vec<Finding> {
    let Some(severity) = settings.severity(NEEDS_ANSWER.id, file.path, NEEDS_ANSWER.severity) else {
        return Vec::new();
    };
    let mut planned = HashMap::<&str, Vec<_>>::default();
    for statement in plan.iter().flat_map(|plan| &plan.statements) {
        let written = statement.source.written.as_ref().unwrap_or(&statement.source.sql);
        // A stall has findings of its own.
        let questions = statement.questions.iter().filter(|question| question.risk != Risk::WriteStall);
        let texts = questions.map(|it| (it.risk, format!("{} {}", it.cause, it.safer).trim_end().to_owned()));
        planned.entry(written).or_default().extend(texts);
    }
    let mut helps = HashMap::<usize, Vec<&str>>::default();
    for finding in others {
        if let Some((at, help)) = file.top_level_unit_at(finding.span.start).zip(finding.help.as_deref()) {
            helps.entry(at).or_default().push(help);
        }
    }
    let mut findings = Vec::new();
    for (at, unit) in file.top_level_units().filter(|(_, unit)| unit.direction == Direction::Up) {
        let loss = loss_of(file, unit).map(|loss| (Risk::DataLoss, loss));
        let mut named = BTreeSet::new();
        for (risk, cause) in loss.iter().chain(planned.get(unit.sql).into_iter().flatten()) {
            let comment = advice::comment(*risk);
            let answer = comment.clone().unwrap_or_else(|| advice::option_for_each([*risk]));
            let is_said = helps.get(&at).is_some_and(|helps| helps.iter().any(|help| help.contains(&answer)));
            if is_said || answers.0.contains(&(at, *risk)) || !named.insert(*risk) {
                continue;
            }
            let help = match comment {
                Some(_) => format!("If it is meant, say so in the line above: {answer}"),
                None => format!("Only the operator can answer, with `{answer}`."),
            };
            let message = format!("`schema apply` will ask about {risk}. {cause}");
            let finding = Finding::new(NEEDS_ANSWER.id, severity, unit.head(), message);
            findings.push(Finding { help: Some(help), note: true, ..finding });
        }
    }
    findings
}

/// What a statement destroys of the data that is there before the file.
fn loss_of(file: &ParsedFile<'_>, unit: &Unit<'_>) -> Option<String> {
    if let Some(table) = unit.dml().map(|dml| &dml.table).filter(|_| unit.deletes_all()) {
        return (!file.is_new(unit, table)).then(|| format!("All rows of {} are deleted.", unit.quoted(table)));
    }
    // The table is most likely not there, as in the first lines of a dump.
    if unit.before.is_none() && matches!(&unit.ast.body, Body::Drop(drop) if drop.if_exists) {
        return None;
    }
    let is_added = |column: &str| {
        let table = unit.ast.objects.first();
        table.is_some_and(|table| file.column_done_before(unit, NameChange::MakesColumn, table, column))
    };
    let mut losses = file.losses(unit).into_iter().map(|(_, loss)| loss);
    let loss = losses.find(|loss| match &loss.lost {
        Lost::Column { column, .. } | Lost::Values { column, .. } => !is_added(column),
        Lost::Unknown => false,
        _ => true,
    });
    loss.map(|loss| loss.to_string())
}

#[cfg(test)]
mod tests {
    use crate::lint::{Context, Settings, lint};

    /// Each finding as its rule, message and help.
    fn said(sql: &str) -> Vec<String> {
        let found = lint("V2__x.sql", sql, &Context::default(), &Settings::default()).into_iter();
        found.map(|it| format!("{}: {} {}", it.rule, it.message, it.help.unwrap_or_default())).collect()
    }

    #[test]
    fn the_line_is_printed_once_and_settles_the_question() {
        for (sql, code) in [
            ("DROP TABLE t;", "data-loss"),
            ("ALTER TABLE t DROP a, ALGORITHM=INSTANT;", "data-loss"),
            ("-- schema: ignore[drop-column] unread\nALTER TABLE t DROP a, ALGORITHM=INSTANT;", "data-loss"),
            ("DELETE FROM t;", "data-loss"),
            ("CREATE TEMPORARY TABLE t (id INT PRIMARY KEY);", "temporary-table"),
        ] {
            let line = format!("-- schema: accept[{code}] REASON");
            assert_eq!(said(sql).iter().filter(|it| it.contains(&line)).count(), 1, "{:?}", said(sql));
            let after = said(&format!("{line}\n{sql}"));
            assert!(!after.iter().any(|it| it.contains("schema: ")), "{after:?}");
        }
    }

    #[test]
    fn an_answer_settles_the_next_statement_alone() {
        let left = said("-- schema: accept[data-loss] unread\nDROP TABLE a;\nDROP TABLE b;");
        assert!(matches!(left.as_slice(), [one] if one.contains("`b`")), "{left:?}");
    }

    #[test]
    fn an_answer_counts_in_files_as_people_save_them() {
        for head in ["\u{feff}-- ", "--liquibase formatted sql\r\n--changeset a:1\r\n--", "-- +goose Up\r\n  # "] {
            assert_eq!(
                said(&format!("{head}schema: accept[data-loss] it's unread\r\nDROP TABLE t;\r\n")),
                [""; 0],
                "{head}"
            );
        }
    }

    #[test]
    fn an_answer_that_does_not_count_is_named() {
        for (sql, why) in [
            ("-- schema: accept[data-loss]\nDROP TABLE t;", "gives no reason"),
            ("-- schema: accept[write-stall] at night\nDROP TABLE t;", "only for its own data"),
            ("DROP /* schema: accept[data-loss] unread */ TABLE t;", "inside a statement"),
            ("DO 1;\n-- schema: accept[run-again] nightly\nDROP TABLE t;", "at the head"),
            ("-- schema: accept[data-los] unread\nDROP TABLE t;", "Did you mean `data-loss`?"),
            ("DROP TABLE t; -- schema: accept[data-loss] unread\n", "a line of its own"),
        ] {
            let said = said(sql);
            assert!(said.iter().any(|it| it.contains(why)), "{sql}: {said:?}");
        }
        assert_eq!(said("-- schema: accept[run-again] nightly\nDELETE FROM t WHERE id = 1;"), [""; 0]);
    }
}
