//! What `schema apply` does with a statement that would stall the cluster. The planner says that, as for an offline plan.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use super::{By, Finding, ParsedFile, Problem, Unit};
use crate::consent::{Question, Risk, advice};
use crate::migration::{Direction, MigrationFile, Text};
use crate::plan::facts::TableFacts;
use crate::plan::{Analyzer, Keeping, Method, Plan, PlannedStatement, Situation, build};
use crate::reason_code::ReasonCode;

/// A file with more clauses and statements is not planned. Planning takes more than linear time.
const MOST_CLAUSES: usize = 200;

/// The planner tells tables apart by their databases, and most files name none.
const PLACEHOLDER_DATABASE: &str = "galera_schema_unnamed";

/// Without the table's definition there is no plan.
const NO_PLAN_HELP: &str = "`schema apply` rolls it node by node or takes a shadow table; `schema plan` says which.";

const REFUSES: &str = "`schema apply` refuses it as it is";

/// Adds the method to the help of each finding about a stall.
pub(super) fn add_method_to_help(
    plan: &LazyCell<Option<Plan>, impl FnOnce() -> Option<Plan>>,
    file: &ParsedFile<'_>,
    findings: &mut [Finding],
) {
    for finding in findings {
        let Some(unit) = file.unit_at(finding.span.start).map(|at| &file.units[at]) else { continue };
        let is_about_stall = finding.about == Some(Problem::Stall);
        if !is_about_stall && finding.mentions != Some(Problem::Stall) || finding.depends || file.wait(unit).is_none() {
            continue;
        }
        let is_plannable = unit.before.is_some() && unit.by == By::Itself && unit.direction == Direction::Up;
        let planned = if is_plannable { plan.as_ref().and_then(|plan| method_sentence(plan, unit)) } else { None };
        let sentence = match planned {
            Some(sentence) => sentence,
            None if is_about_stall => NO_PLAN_HELP.to_owned(),
            None => continue,
        };
        finding.help = Some(match finding.help.take() {
            // A rule that recommends `schema apply` does not know that it refuses this statement.
            Some(help) if help.contains("`schema apply`") && sentence.starts_with(REFUSES) => sentence,
            // The colon introduces the statement that is shown after the help.
            Some(help) if help.ends_with(':') => format!("{sentence} {help}"),
            Some(help) => format!("{help} {sentence}"),
            None => sentence,
        });
    }
}

pub(super) fn plan(source: MigrationFile<'_>, file: &ParsedFile<'_>) -> Option<Plan> {
    if file.units.iter().map(|unit| unit.operations().count().max(1)).sum::<usize>() > MOST_CLAUSES {
        return None;
    }
    let context = file.context;
    let texts = [Text { reading: source.reading.clone(), ..Text::new(source.path, source.text) }];
    let profile = context.profile();
    let database =
        Some(file.surroundings.tables().find_map(|table| table.database.as_deref()).unwrap_or(PLACEHOLDER_DATABASE));
    let analyzer =
        Analyzer { texts: &texts, way: Direction::Up, database, profile: &profile, programs: &[], made: None };
    let mut sizes = BTreeMap::new();
    if let Some(stats) = &context.stats {
        for table in analyzer.named().ok()?.tables {
            let database = Some(table.database.as_str()).filter(|name| *name != PLACEHOLDER_DATABASE);
            let Some(size) = stats.size(database, &table.table) else { continue };
            let triggers = context.graph.as_ref().map(|graph| graph.triggers_of(&table.table)).unwrap_or_default();
            let (rows, data_bytes) = (Some(size.rows), Some(size.bytes));
            sizes.insert(table, TableFacts { rows, data_bytes, triggers, ..TableFacts::default() });
        }
    }
    let version = format!("{}-MariaDB", context.version_or_usual());
    let situation = Situation { sizes: &sizes, ..Situation::new(&version, &context.policy, "") };
    let mut catalog = file.surroundings.clone();
    catalog.default_database = database.map(str::to_owned);
    let analyses = analyzer.analyze_offline(&mut catalog, &situation, Keeping::default()).ok()?;
    Some(build(analyses.statements, &situation))
}

/// The sentence for a statement. It may be planned as several, of which the most laborious one is named.
fn method_sentence(plan: &Plan, unit: &Unit<'_>) -> Option<String> {
    let is_part = |it: &&PlannedStatement| it.source.written.as_ref().unwrap_or(&it.source.sql) == unit.sql;
    let parts = Vec::from_iter(plan.statements.iter().filter(is_part));
    if let Some(refused) = parts.iter().find(|part| part.method() == Method::Refuse) {
        let split = refused.alternatives.iter().find(|advice| advice.is(ReasonCode::Split));
        return Some(match (refused.questions.as_slice(), split) {
            // A stall is what the finding is about, so the advice to split comes first.
            ([] | [Question { risk: Risk::WriteStall, .. }], Some(advice)) => format!("{REFUSES}. {}", advice.text),
            ([] | [Question { risk: Risk::WriteStall, .. }], None) => format!("{REFUSES}; `schema plan` says why."),
            (questions, _) => format!(
                "`schema apply` runs it only with `{}`.",
                advice::option_for_each(questions.iter().map(|it| it.risk))
            ),
        });
    }
    let methods = [
        (Method::ShadowTable, "makes the change in a shadow table, while writes go on"),
        (Method::Rsu, "rolls it node by node, while writes go on"),
        (Method::Rows, "fills the rows in chunks, while writes go on"),
        (Method::Toi, "keeps the wait within `max_stall`, on all nodes at once"),
    ];
    let (_, does) = methods.iter().find(|(method, _)| parts.iter().any(|part| part.method() == *method))?;
    Some(format!("`schema apply` {does}."))
}
