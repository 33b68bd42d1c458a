//! Runs the row checks on the least busy node, within a time limit.

use std::time::{Duration, Instant};

use futures_util::stream::{self, StreamExt as _};

use super::Choices;
use crate::cluster::{ClusterError, Connector, Rows, Session};
use crate::config::Node;
use crate::consent::Risk;
use crate::ddl::Reason;
use crate::engine::scratch::session;
use crate::plan::{Analysis, DataCheck, Keyless, Method, Plan, Values, side_effect};
use crate::reason_code::ReasonCode;
use crate::reason_code::RowDefect;

/// The reason code for values that fit only one of the two schemas. It rules out a roll, but no other method.
const MISFIT: &str = "rows-misfit";

/// How many row checks run concurrently. Each may scan a table larger than memory, and concurrent scans share the disk reads.
const MAX_CONCURRENT_CHECKS: usize = 3;

/// The time for a row check that only informs, or that the run repeats.
const BRIEF_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// Makes each value that the statement would alter a reason to refuse it.
pub(super) fn demand_exact_values(analysis: &mut Analysis) {
    let data = &mut analysis.data;
    for (today, then) in data.altered_values.drain(..) {
        match today.blind {
            None => data.data_checks.push(today),
            Some(_) => data.late_checks.push(then),
        }
    }
}

/// Notes samples of the values that the statement alters, or else the query that would find them.
pub(super) async fn name_altered_values(
    connector: &Connector,
    node: &Node,
    analysis: &mut Analysis,
    wish: &Choices<'_>,
) {
    for (check, _) in std::mem::take(&mut analysis.data.altered_values) {
        if check.blind.is_some() {
            continue;
        }
        let settings = (&*analysis, Some(analysis.source.session.as_slice()));
        let text =
            match query_until_deadline(connector, node, &check.some(), settings, Instant::now() + BRIEF_CHECK_TIMEOUT)
                .await
            {
                Ok(rows) if !rows.is_empty() => {
                    format!("There are {}{}.", check.what, wish.samples(&rows, check.key_columns))
                }
                Err(error) if error.is_statement_timeout() => {
                    format!("There may be {}. This finds them: {}", check.what, check.all)
                }
                _ => continue,
            };
        analysis.notes.push(Reason::new(ReasonCode::ValuesChange, text));
    }
}

/// Runs a statement's row checks. Returns the reasons why it would fail by any method, and a reason against rolling it.
pub(super) async fn run_row_checks(
    connector: &Connector,
    node: &Node,
    analysis: &Analysis,
    wish: &Choices<'_>,
) -> (Vec<Reason>, Option<Reason>) {
    let end = Instant::now() + wish.check_timeout;
    let guard = analysis.methods.rolling.misfits.as_deref().filter(|_| wish.wanted.may_roll());
    // A check that contains the user's expressions runs only if they have no side effects.
    let does = |check: &DataCheck| side_effect(&check.all, analysis.dialect);
    let checks =
        analysis.data.data_checks.iter().filter(|check| does(check).is_none()).map(|check| (Some(check), check.some()));
    let questions: Vec<(Option<&DataCheck>, String)> =
        guard.map(|guard| (None, guard.to_owned())).into_iter().chain(checks).collect();
    let answers: Vec<Result<Rows, ClusterError>> = stream::iter(questions.iter().map(async |(check, sql)| {
        let settings = check.filter(|check| check.as_written).map(|_| analysis.source.session.as_slice());
        query_until_deadline(connector, node, sql, (analysis, settings), end).await
    }))
    .buffered(MAX_CONCURRENT_CHECKS)
    .collect()
    .await;
    let accepted = wish.consent.allows(Risk::RowsUnchecked, &analysis.source.subject());
    let (mut found, mut misfit) = (Vec::new(), None);
    for check in analysis.data.data_checks.iter().filter(|_| !accepted) {
        found.extend(does(check).map(|does| unanswerable_check_reason(check, &format!("the question {does}"))));
    }
    for ((check, sql), answer) in questions.into_iter().zip(answers) {
        match (check, answer) {
            (_, Ok(rows)) if rows.is_empty() => {}
            // An earlier statement creates the column or table. The run checks it once it exists.
            (None, Err(error)) if error.is_unknown_column_or_table() => {}
            (None, Ok(_)) => misfit = Some(truncation_reason(&sql)),
            (Some(check), Ok(rows)) => match &check.blind {
                None => found.push(offending_rows_reason(check, &rows, wish)),
                Some(why) if accepted => tracing::warn!("{}: {why}", check.code.as_str()),
                Some(why) => found.push(unanswerable_check_reason(check, why)),
            },
            (_, Err(error)) if accepted => {
                tracing::warn!("{}: {error}", check.map_or(MISFIT, |check| check.code.as_str()))
            }
            (None, Err(error)) => {
                misfit = Some(unfinished_check_reason(
                    "values that only one of the two schemas can hold",
                    &sql,
                    &error,
                    wish,
                ))
            }
            (Some(check), Err(error)) => found.push(unfinished_check_reason(&check.what, &sql, &error, wish)),
        }
    }
    (found, misfit)
}

/// Rules out the shadow tables of `plan` that might convert a row differently from ALTER TABLE. Returns whether the plan must
/// be built again.
///
/// Checks that cannot run now, or that time out, are repeated by the run before it begins the statement.
pub(super) async fn rule_out_copies(
    connector: &Connector,
    node: &Node,
    plan: &Plan,
    analyses: &mut [Analysis],
    wish: &Choices<'_>,
) -> bool {
    if Box::pin(count_ties(connector, node, plan, analyses)).await {
        return true;
    }
    let mut ruled_out = false;
    for (planned, analysis) in plan.statements.iter().zip(analyses) {
        let is_copy = planned.method() == Method::ShadowTable && !planned.is_decided_by(ReasonCode::SwapBack);
        let definitions = analysis.data.rows_met.today.as_deref().zip(analysis.after.as_deref());
        let (true, Some((before, after))) = (is_copy, definitions) else { continue };
        let checks = Values { before, after }.irregular_value_checks();
        let now = Instant::now();
        // Earlier statements may remove orphans.
        let is_first =
            plan.statements.iter().find(|it| it.touches_cluster()).is_some_and(|it| it.index == planned.index);
        let tables = if is_first { planned.shadow_tables() } else { &[] };
        let ties = Vec::from_iter(tables.iter().filter_map(|table| table.rows.too_many_ties_check("TRUE")));
        let orphans =
            tables.iter().flat_map(|table| &table.orphans).chain(&ties).map(|check| (check, now + BRIEF_CHECK_TIMEOUT));
        for (check, end) in orphans.chain(checks.iter().map(|check| (check, now + wish.check_timeout))) {
            let rows =
                query_until_deadline(connector, node, &check.sql, (analysis, Some(&analysis.source.session)), end)
                    .await;
            let Some(rows) = rows.ok().filter(|rows| !rows.is_empty()) else { continue };
            let found = format!("{}{}", check.what, wish.samples(&rows, check.key_columns));
            let text = format!("There are {found}. Fix them first. Some of them: {}", check.sql);
            analysis.methods.alter_step = analysis.methods.alter_step.take().map(|_| Err(text));
            ruled_out = true;
            break;
        }
    }
    ruled_out
}

/// Looks at the index that each copy without a unique key would follow. Returns whether another one may be better.
async fn count_ties(connector: &Connector, node: &Node, plan: &Plan, analyses: &mut [Analysis]) -> bool {
    let mut has_many = false;
    for table in plan.statements.iter().flat_map(|it| it.shadow_tables()).filter(|it| it.rows.keyless.is_some()) {
        let key = Vec::from_iter(table.rows.chunks.key.iter().map(|column| column.name.clone()));
        let steps = analyses.iter_mut().filter_map(|it| it.methods.alter_step.as_mut()?.as_mut().ok());
        let steps = Vec::from_iter(steps.filter(|step| step.table == table.table && !step.ties.contains_key(&key)));
        if steps.is_empty() {
            continue;
        }
        // Without any answer the index stays, and the run checks it.
        let mut most: u64 = 0;
        for sql in Keyless::largest_group_queries(&table.rows.chunks) {
            if let Ok(count) = connector
                .observe(node, async |session| session.ask(&sql, BRIEF_CHECK_TIMEOUT).await?.scalar::<u64>())
                .await
            {
                most = count.unwrap_or(0);
                break;
            }
        }
        has_many |= most > 0;
        for step in steps {
            step.ties.insert(key.clone(), most);
        }
    }
    has_many
}

/// Runs one row check until the deadline `end`. With `settings`, the migration's SETs are applied first.
async fn query_until_deadline(
    connector: &Connector,
    node: &Node,
    sql: &str,
    (analysis, settings): (&Analysis, Option<&[String]>),
    end: Instant,
) -> Result<Rows, ClusterError> {
    let ask = async |session: &mut Session| {
        if let Some(settings) = settings {
            // The user's expressions must mean the same as in the statement: `sql_mode` decides whether `"x"` is a string or a
            // name.
            session.query("SET SESSION sql_mode = @@GLOBAL.sql_mode").await?;
            for set in settings {
                let _ = session::apply_set(session, set, analysis.dialect, analysis.source.database.as_deref()).await?;
            }
        }
        session.ask(sql, end.saturating_duration_since(Instant::now())).await
    };
    connector.observe(node, ask).await
}

/// The reason against a roll when existing values would be truncated while the two schemas coexist.
fn truncation_reason(guard: &str) -> Reason {
    let text = format!(
        "Some values fit only one of the two schemas. During a roll, a write to such a row would store another \
         value on the other nodes. Fix these rows, or use a method that changes all nodes at once. The query that \
         found them: {guard}"
    );
    Reason::new(ReasonCode::RowsMisfit, text)
}

fn offending_rows_reason(check: &DataCheck, rows: &Rows, wish: &Choices<'_>) -> Reason {
    let text = format!(
        "There are {}{}. Fix them first. This query lists them: {}",
        check.what,
        wish.samples(rows, check.key_columns),
        check.all
    );
    match check.code {
        RowDefect::Altered => Reason::of_harm(Risk::ValuesChange, text),
        defect => Reason::of_statement(format!("rows-{}", defect.as_str()), text),
    }
}

/// The reason for a row check that today's rows cannot answer.
fn unanswerable_check_reason(check: &DataCheck, why: &str) -> Reason {
    let text = format!(
        "It is unknown whether there will be {}, because {why}, and today's rows cannot show it. Run the \
         statements before it first and plan the rest then.",
        check.what
    );
    Reason::of_harm(Risk::RowsUnchecked, text)
}

fn unfinished_check_reason(what: &str, sql: &str, error: &ClusterError, wish: &Choices) -> Reason {
    let why = if error.is_statement_timeout() {
        format!("it did not end within {} s", wish.check_timeout.as_secs_f64())
    } else {
        error.to_string().trim_end_matches('.').to_owned()
    };
    let text = format!(
        "It is unknown whether there are {what}: {why}. Allow more time with --check-timeout, or check \
         yourself: {sql}"
    );
    Reason::of_harm(Risk::RowsUnchecked, text)
}

impl Choices<'_> {
    /// Values can be secrets, and a refusal ends up in the log of a pipeline. So they are shown only on demand.
    fn samples(&self, rows: &Rows, key_columns: usize) -> String {
        samples(rows, if self.shows_values { usize::MAX } else { key_columns })
    }
}

/// The first `columns` of the rows of an answer, as the end of a clause: `, such as (7, returned), (9, lost)`.
pub(crate) fn samples(rows: &Rows, columns: usize) -> String {
    if columns == 0 {
        return String::new();
    }
    let each = rows.iter().map(|row| {
        let values = (0..row.width().min(columns)).map(|column| match row.get::<Option<String>>(column) {
            Ok(Some(value)) => value.chars().take(40).collect(),
            Ok(None) => "NULL".to_owned(),
            Err(_) => "(not text)".to_owned(),
        });
        let mut values = Vec::from_iter(values);
        // A query for duplicates ends with how many there are.
        let count = rows.has_column("rows").then(|| values.pop()).flatten().map(|count| format!(" in {count} rows"));
        format!("({}){}", values.join(", "), count.unwrap_or_default())
    });
    format!(", such as {}", each.collect::<Vec<_>>().join(", "))
}
