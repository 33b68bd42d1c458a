//! A plan on a page: the verdict, one table, then only what a person has to decide on. The rest on request.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::fmt::Write;

use super::fold::{columns, wrap};
use super::grid::Grid;
use super::style::count;
use super::{Style, files, one_line, printable, warnings};
use crate::consent::{Risk, advice};
use crate::ddl;
use crate::groups::grouped;
use crate::lint::rules::redundant_index;
use crate::migration::{Evidence, Framework};
use crate::ordering::SMALL_FILE_BYTES;
use crate::plan::check::{Finding, Verdict};
use crate::plan::setup_notes::ONLY_BY_SST;
use crate::plan::{Costs, Destroyed, Method, Pass, Plan, PlannedStatement, Revert};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, ServerVersion};
use crate::text::{first_few, seconds};

/// A longer table leaves out routine statements, after the first few.
pub(crate) const MOST_ROWS: usize = 25;
/// A statement that takes less counts as quick.
pub(crate) const QUICK_SECONDS: f64 = 1.0;

/// How much a page says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// What has to be decided.
    Brief,
    /// Also why each statement runs as it does, its rollback, what is sent, and what could not be checked.
    Full,
}

/// Renders the plan, and what the checks have to say, for a person.
pub fn human(plan: &Plan, findings: &[Finding], detail: Detail, style: Style) -> String {
    let mut page = heading(plan, findings, detail, style);
    if plan.statements.is_empty() {
        return page;
    }
    let folded = files::fold_tenants(plan);
    let mut overview = Grid::new(HEADINGS).with_long_names(2);
    let (listed, left_out) = listed_statements(&folded, detail);
    listed.into_iter().flat_map(|steps| rows_of(&folded, steps, detail)).for_each(|row| overview.add_row(row));
    let _ = write!(page, "\n{}", overview.render(style));
    if left_out > 0 {
        let what = if plan.refused().next().is_some() { "more statement" } else { "more quick statement" };
        let _ = writeln!(page, " ... and {}.", count(left_out, what));
    }
    page.push('\n');
    page += &details(plan, &folded, findings, detail, style);
    if detail == Detail::Brief {
        page.push_str("More about each statement: add `-v`.\n");
    }
    page
}

/// The lines above the table.
pub(super) fn heading(plan: &Plan, findings: &[Finding], detail: Detail, style: Style) -> String {
    let first = match (plan.statements.is_empty(), &plan.files.once) {
        (false, _) => unknown_tables(plan, style) + &verdict(plan, findings, style),
        (true, None) => "There is nothing to run.\n".to_owned(),
        (true, Some(_)) => String::new(),
    };
    first + &files::pending(plan) + &file_format_note(plan, detail)
}

/// The columns of the table.
pub(super) const HEADINGS: [&str; 7] = ["#", "what", "object", "the server does", "method", "stall", "total"];

/// The statements as the user wrote them, each with the steps that run in its place.
fn group_by_written_statement(plan: &Plan) -> impl Iterator<Item = &[PlannedStatement]> {
    plan.statements.chunk_by(|one, next| {
        let [one, next] = [&one.source, &next.source].map(|it| (&it.written, &it.file, it.line, &it.tenant));
        one.0.is_some() && one == next
    })
}

/// The statements that the table lists, and how many it leaves out.
fn listed_statements(plan: &Plan, detail: Detail) -> (Vec<&[PlannedStatement]>, usize) {
    let mut listed = Vec::from_iter(group_by_written_statement(plan));
    let all = listed.len();
    if detail == Detail::Brief && all > MOST_ROWS {
        let mut alike = Alike::default();
        listed.retain(|steps| !steps.iter().all(is_routine) || alike.admits(vec![method_label(&steps[0])]));
    }
    let left_out = all - listed.len();
    (listed, left_out)
}

fn is_routine(statement: &PlannedStatement) -> bool {
    let is_quick =
        !statement.touches_cluster() || statement.estimate.total_seconds.is_some_and(|total| total < QUICK_SECONDS);
    match statement.method() {
        Method::Refuse => true,
        Method::Toi | Method::Rows => is_quick && statement.destroys.is_empty(),
        _ => false,
    }
}

/// Counts entries by their kind, so that a screen shows only the first few of each.
#[derive(Default)]
struct Alike<'p>(HashMap<Vec<&'p str>, usize>);

impl<'p> Alike<'p> {
    fn admits(&mut self, kind: Vec<&'p str>) -> bool {
        *self.0.entry(kind).and_modify(|seen| *seen += 1).or_insert(1) <= warnings::MOST_ALIKE
    }
}

/// All rows of the table.
pub(super) fn rows(plan: &Plan, detail: Detail) -> Vec<[String; 7]> {
    group_by_written_statement(plan).flat_map(|steps| rows_of(plan, steps, detail)).collect()
}

/// The rows of one statement. The steps that serve it stand under it.
fn rows_of(plan: &Plan, steps: &[PlannedStatement], detail: Detail) -> Vec<[String; 7]> {
    let mut rows = Vec::from_iter(steps.iter().map(|step| row(step, detail)));
    let Some(sql) = &steps[0].source.written else { return rows };
    let tree = ddl::parse(sql, plan.dialect());
    let clauses = tree.clause_summaries(sql);
    let written = summary(tree.kind, &Vec::from_iter(clauses.iter().map(|clause| clause.op.as_str())));
    for (row, _) in rows.iter_mut().zip(steps).filter(|(_, step)| !step.keeps.is_empty() && step.destroys.is_empty()) {
        row[1] = format!("{written} (kept)");
    }
    if steps.len() > 1 {
        rows.iter_mut().for_each(|row| row[1].insert_str(0, "- "));
        let mut head = <[String; 7]>::default();
        head[1] = written;
        head[2] = one_line(steps[0].effect.object.as_deref().unwrap_or_default()).into_owned();
        rows.insert(0, head);
    }
    rows
}

fn row(statement: &PlannedStatement, detail: Detail) -> [String; 7] {
    let objects = match &statement.effect.objects()[..] {
        [] => database(statement).unwrap_or_default(),
        objects => first_few(objects),
    };
    [
        statement.index.to_string(),
        statement_label(statement),
        one_line(&objects).into_owned(),
        server_does(statement, detail),
        method_label(statement).to_owned(),
        time(statement.estimate.stall_seconds),
        time(statement.estimate.total_seconds),
    ]
}

/// What stands below the table. `folded` is the plan with one statement for tenants that are alike.
pub(super) fn details(plan: &Plan, folded: &Plan, findings: &[Finding], detail: Detail, style: Style) -> String {
    let mut page = String::new();
    match detail {
        Detail::Full => folded.statements.iter().for_each(|statement| write_explanation(&mut page, statement, style)),
        Detail::Brief => write_all_decision_items(&mut page, folded, style),
    }
    checks(&mut page, findings, detail, style);
    // These come last, so that they are still on the screen when a long plan ends in its question.
    for harm in warnings::folded(&harms(folded), detail == Detail::Full) {
        let _ = writeln!(page, "{}", self::findings([&harm], style));
    }
    write_footer(&mut page, plan, findings, detail);
    page
}

/// What harms the application, each once, with the statements that do it.
fn harms(plan: &Plan) -> Vec<Finding> {
    let (mut distinct, mut indexes) = (Vec::new(), HashMap::<&str, Vec<usize>>::new());
    for statement in &plan.statements {
        for harm in warnings::lasting_effects(statement) {
            let known = indexes.entry(&harm.text).or_default();
            if known.is_empty() {
                distinct.push(harm);
            }
            known.push(statement.index);
        }
    }
    let text =
        |harm: &ddl::Reason| format!("{}: {}", numbered_label("Statement", &indexes[harm.text.as_str()]), harm.text);
    distinct.into_iter().map(|harm| Finding::new(&harm.code, Verdict::Warned, text(harm), "")).collect()
}

/// "statement 1", "statements 1, 3".
fn numbered_label(what: &str, indexes: &[usize]) -> String {
    let numbers = first_few(&Vec::from_iter(indexes.iter().map(ToString::to_string)));
    format!("{what}{} {numbers}", if indexes.len() == 1 { "" } else { "s" })
}

/// The reasons that hold for a statement's method. The lock that its ALTER TABLE would take is not taken by a copy.
pub(super) fn reasons(statement: &PlannedStatement) -> impl Iterator<Item = &ddl::Reason> {
    let is_of_alter = |code: &str| code.starts_with("lock-") && code != Risk::LockReleased.code();
    statement.reasons.iter().filter(move |reason| !(statement.method().swaps() && is_of_alter(&reason.code)))
}

/// The reason that a statement was judged by the worst case, where it is refused for want of its table.
fn unknown_table_reason(statement: &PlannedStatement) -> Option<&ddl::Reason> {
    let is_for_its_cost = statement.method() == Method::Refuse && statement.is_decided_by(ReasonCode::StallUnknown);
    statement.reasons.iter().find(|reason| is_for_its_cost && ddl::is_of_an_unknown_table(reason))
}

/// Without a cluster and a dump a refusal says little about the statement, and the reader must know that first.
fn unknown_tables(plan: &Plan, style: Style) -> String {
    let lacking =
        plan.statements.iter().filter(|statement| plan.nodes.is_empty() && unknown_table_reason(statement).is_some());
    let tables: BTreeSet<&str> = lacking.filter_map(|statement| statement.effect.object.as_deref()).collect();
    let which = match (tables.first(), tables.len()) {
        (None, _) => return String::new(),
        (Some(table), 1) => format!("The table {table} is"),
        (Some(table), all) => format!("The table {table} and {} more are", all - 1),
    };
    format!(
        "{}\n",
        style.warn(&one_line(&format!("{which} unknown, so the worst case is assumed. Add `--schema DUMP`.")))
    )
}

/// What the files were taken for. That one is plain SQL is said on request.
fn file_format_note(plan: &Plan, detail: Detail) -> String {
    let shown = plan.read_as.iter().filter(|file| file.evidence != Evidence::None || detail == Detail::Full);
    let mut page = String::new();
    for (_, files) in grouped(shown.map(|file| ((file.framework, file.evidence), file))) {
        let (first, others) = (files[0], files.len() - 1);
        let by = match first.evidence {
            Evidence::Setting => ", by the setting",
            Evidence::Header => ", by the first line",
            Evidence::Name => ", by the name",
            Evidence::Marks => ", by the marks",
            Evidence::None => "",
        };
        let more = if others > 0 { format!(" and {others} more") } else { String::new() };
        let _ = writeln!(page, "Read as {}{by}: {}{more}.", first.framework.title(), one_line(&first.file));
    }
    for file in plan.read_as.iter().filter(|file| file.skipped > 0) {
        let why = match file.framework {
            Framework::Flyway => "`shouldExecute` is false",
            Framework::Liquibase => "switched off, for another `dbms`, or outside of a changeset",
            _ => "before the first mark",
        };
        let _ = writeln!(page, "Left out of {}: {} ({why}).", one_line(&file.file), count(file.skipped, "statement"));
    }
    page
}

/// What a reader wants to know first: whether data is lost, whether it will run, and how long writes wait.
fn verdict(plan: &Plan, findings: &[Finding], style: Style) -> String {
    let mut page = String::new();
    for destroyed in plan.destroys().cloned().chain(plan.delete_all_losses()) {
        let _ = writeln!(page, "{}", style.bad(&printable(&format!("Destroys data: {destroyed}"))));
    }
    let all = group_by_written_statement(plan).count();
    let is_refused = |steps: &&[PlannedStatement]| steps.iter().any(|step| step.method() == Method::Refuse);
    let refused = Vec::from_iter(group_by_written_statement(plan).filter(is_refused).map(|steps| &steps[0].source));
    let failed = || findings.iter().filter(|finding| finding.verdict >= Verdict::Failed);
    let line = match refused.as_slice() {
        [] if failed().any(|it| !it.is_question) => style.bad("The cluster is not ready. Nothing can run now."),
        [] if failed().next().is_some() => style.bad("It can run only with your answer to the failed checks."),
        [] => {
            let steps = plan.statements.len();
            let steps = if steps > all { format!(", sent as {steps}") } else { String::new() };
            let limit = Some(plan.policy.max_stall.as_secs_f64());
            let verdict = match plan.statements.iter().any(|it| it.estimate.stall_seconds > limit) {
                true => style.warn(&format!("Runs over max_stall: {}{steps}.", count(all, "statement"))),
                false => style.good(&format!("Can run: {}{steps}.", count(all, "statement"))),
            };
            format!("{verdict} {}", totals(plan))
        }
        [_] if all == 1 => style.bad("Refused: nothing will run."),
        [one] => style.bad(&one_line(&format!(
            "Refused: nothing will run, because of the statement at {}:{}.",
            one.file, one.line
        ))),
        many => style.bad(&format!("Refused: nothing will run, because of {} of {all} statements.", many.len())),
    };
    let _ = writeln!(page, "{line}");
    let harms = harms(&files::fold_tenants(plan)).iter().filter(|it| !it.check.ends_with(redundant_index::ID)).count();
    if harms > 0 {
        let text = format!("It can harm the application: see {} below.", count(harms, "warning"));
        let _ = writeln!(page, "{}", style.warn(&text));
    }
    page
}

/// The longest stall, its worst case, and how long all of it takes.
fn totals(plan: &Plan) -> String {
    let each = |pick: fn(&PlannedStatement) -> Option<f64>| plan.statements.iter().map(pick);
    let total = each(|statement| statement.estimate.total_seconds).sum::<Option<f64>>();
    let stalls = each(|statement| statement.estimate.stall_seconds).collect::<Option<Vec<f64>>>();
    let worst = plan.rates.map_or(1.0, |rates| rates.uncertainty());
    let limit = plan.policy.max_stall.as_secs_f64();
    let is_slow_toi = |it: &PlannedStatement| {
        !it.method().swaps() && it.estimate.stall_seconds.is_some_and(|stall| stall * worst > limit)
    };
    let stall = match stalls.map(|all| all.into_iter().fold(0.0, f64::max)) {
        None => "How long writes wait is unknown".to_owned(),
        Some(stall) if stall <= 0.0 => "Writes do not wait".to_owned(),
        Some(stall) if stall * worst > limit && !plan.statements.iter().any(is_slow_toi) => format!(
            "Writes wait for {}, at worst {}. That can exceed max_stall, but no method swaps a table more quickly",
            seconds(stall),
            seconds(stall * worst)
        ),
        Some(stall) => format!("Writes wait for {}, at worst {}", seconds(stall), seconds(stall * worst)),
    };
    let fenced = plan.fenced_seconds();
    let longest =
        fenced.values().try_fold(0.0, |longest, time| Some(time.filter(|_| !plan.nodes.is_empty())?.max(longest)));
    let stall = match (first_few(&Vec::from_iter(fenced.keys().map(ToString::to_string))), longest) {
        _ if fenced.is_empty() => stall,
        (tables, Some(time)) => format!("Writes to {tables} fail for about {} (error 1205). {stall}", seconds(time)),
        (tables, None) => format!("Writes to {tables} fail for an unknown time (error 1205). {stall}"),
    };
    match total {
        Some(total) if total > 0.0 => {
            format!("{stall}. It takes about {} in all.", seconds(total.max(longest.unwrap_or(0.0))))
        }
        _ => format!("{stall}."),
    }
}

/// What is said of a server that no test has met.
pub(crate) fn untested_version_note(plan: &Plan) -> String {
    format!("MariaDB {} is newer than any that `schema` was tested with.", printable(&plan.server_version))
}

/// What a calibration has measured, in a line.
pub fn calibration(costs: &Costs) -> String {
    // For a row of usual length, with one key.
    let rate = |seconds: f64| 100.0 / seconds.max(1e-12) / 1e6;
    let key = costs.key.of(1.0, 4.0);
    format!(
        "Calibrated, for rows of 100 bytes: an index {:.0} MB/s, a rebuild {:.0} MB/s, a copy {:.0} MB/s.",
        rate(key + costs.scan * 100.0),
        rate(costs.rebuild.of(1.0, 100.0) + key),
        rate(costs.copy.of(1.0, 100.0) + costs.copy_key)
    )
}

/// A statement by its first clause, such as `add_column and 2 more`, or else by its kind.
fn summary(kind: ddl::ast::Kind, clauses: &[&str]) -> String {
    match clauses {
        [] => kind.to_string(),
        [one] => (*one).to_owned(),
        [first, rest @ ..] => format!("{first} and {} more", rest.len()),
    }
}

/// The database that a statement creates, alters or drops.
fn database(statement: &PlannedStatement) -> Option<String> {
    match ddl::parse(&statement.source.sql, Dialect::new(ServerVersion::new(10, 11, 0))).body {
        ddl::ast::Body::Database(database) => Some(database.name?.value),
        ddl::ast::Body::Drop(drop) => Some(drop.names.first()?.name.value.clone()),
        _ => None,
    }
}

fn statement_label(statement: &PlannedStatement) -> String {
    let mut clauses = Vec::from_iter(statement.clauses());
    // A step may begin by dropping an index that only the run needed.
    clauses.sort_by_key(|clause| statement.source.written.is_some() && *clause == "drop_index");
    let what = match statement.effect.kind {
        ddl::ast::Kind::Dml => "row change".to_owned(),
        kind => summary(kind, &clauses),
    };
    if statement.destroys.is_empty() { what } else { format!("destroys data: {what}") }
}

fn server_does(statement: &PlannedStatement, detail: Detail) -> String {
    match (statement.algorithm, statement.lock.filter(|_| detail == Detail::Full)) {
        (Some(algorithm), Some(lock)) => format!("{}, LOCK={}", algorithm.keyword(), lock.keyword()),
        (Some(algorithm), None) => algorithm.keyword().to_owned(),
        (None, _) => "-".to_owned(),
    }
}

/// The method, or that there is nothing to send.
fn method_label(statement: &PlannedStatement) -> &'static str {
    match statement.method() {
        method if method != Method::Refuse && !statement.touches_cluster() => "-",
        method => method.name(),
    }
}

fn time(value: Option<f64>) -> String {
    match value {
        None => "?".to_owned(),
        Some(value) if value <= 0.0 => "none".to_owned(),
        Some(value) => seconds(value),
    }
}

/// The statement as the head of what is said about it.
fn head(page: &mut String, statement: &PlannedStatement, detail: Detail, style: Style) {
    let tenant = statement.source.tenant.as_ref().map_or(String::new(), |tenant| format!(" in {tenant}"));
    let place = one_line(&format!("{}:{}{tenant}", statement.source.file, statement.source.line)).into_owned();
    let name = match statement.method() {
        Method::Refuse => style.bad("REFUSE"),
        _ => style.good(method_label(statement)),
    };
    // The SQL that keeps a dropped object says less to a reader than the DROP.
    let shows_drop = detail == Detail::Brief && !statement.keeps.is_empty();
    let sql = statement.source.written.as_ref().filter(|_| shows_drop).unwrap_or(&statement.source.sql);
    // A line of a dump may be megabytes.
    let first_line: String = sql.lines().next().unwrap_or_default().chars().take(1_000).collect();
    let more = if first_line.len() < sql.trim_end().len() { " ..." } else { "" };
    let first_line = printable(&first_line);
    let _ = writeln!(page, "{}. {name}  {first_line}{more}  {}", statement.index, style.dim(&place));
    if shows_drop {
        for kept in &statement.keeps {
            let text = format!("{} is only renamed. `schema restore` brings it back until {}.", kept.name, kept.until);
            item(page, style, "kept", "", &text);
        }
    } else if let Some(written) = &statement.source.written {
        item(page, style, "written", "", &one_line(written));
    }
}

/// Only where there is something to decide: a refusal, a loss, what has to hold while a roll lasts, work for nothing.
fn write_all_decision_items(page: &mut String, plan: &Plan, style: Style) {
    let (mut said, mut alike, mut left_out) = (HashMap::new(), Alike::default(), Vec::new());
    for statement in &plan.statements {
        let notes = needless_work_reason(statement).into_iter().chain(warnings::noticed_by_clients(statement));
        let mut codes = Vec::from_iter(notes.map(|note| note.code.as_str()));
        let must_be_read = !statement.conditions.is_empty()
            || !statement.source.answers.is_empty()
            || codes.iter().any(|code| warnings::is_loss(code));
        if statement.method() == Method::Refuse {
            codes.extend(statement.decided_by.iter().map(String::as_str).chain([method_label(statement)]));
        }
        // The verdict has named each of these losses.
        codes.extend(statement.destroys.first().map(|_| Risk::DataLoss.code()));
        if !must_be_read && codes.is_empty() && statement.source.written.is_none() {
            continue;
        }
        if must_be_read || alike.admits(codes) {
            write_decision_items(page, statement, &mut said, style);
        } else {
            left_out.push(statement.index);
        }
    }
    if !left_out.is_empty() {
        let _ = writeln!(page, "Similar notes are left out for {}.\n", numbered_label("statement", &left_out));
    }
}

fn needless_work_reason(statement: &PlannedStatement) -> Option<&ddl::Reason> {
    statement.reasons.iter().find(|reason| reason.is(ReasonCode::FormatAsBefore))
}

/// `said` are the reasons above, by their text: each is explained once.
fn write_decision_items<'p>(
    page: &mut String,
    statement: &'p PlannedStatement,
    said: &mut HashMap<&'p str, usize>,
    style: Style,
) {
    let refused = statement.method() == Method::Refuse;
    let mut once = |page: &mut String, label, reason: &'p ddl::Reason| match said.entry(&reason.text) {
        Entry::Occupied(first) if *first.get() == statement.index => {}
        Entry::Occupied(first) => item(page, style, label, &reason.code, &format!("As for statement {}.", first.get())),
        Entry::Vacant(new) => {
            new.insert(statement.index);
            item(page, style, label, &reason.code, &reason.text);
        }
    };
    head(page, statement, Detail::Brief, style);
    for instead in statement.destroys.iter().filter_map(Destroyed::instead) {
        item(page, style, "instead", "", &instead);
    }
    // Ways around a cost that may not be there would mislead.
    if let Some(reason) = unknown_table_reason(statement) {
        item(page, style, "why", &reason.code, &reason.text);
        page.push('\n');
        return;
    }
    if refused {
        let decided =
            |reason: &&ddl::Reason| reason.code != Risk::DataLoss.code() && statement.decided_by.contains(&reason.code);
        for reason in statement.reasons.iter().filter(decided) {
            once(page, "why", reason);
        }
    }
    if let Some(needless) = needless_work_reason(statement) {
        once(page, "needless", needless);
    }
    for note in warnings::noticed_by_clients(statement) {
        once(page, "note", note);
    }
    write_answers(page, statement, style);
    if refused {
        for alternative in statement.other_ways() {
            item(page, style, "instead", &alternative.code, &alternative.text);
        }
    } else {
        for condition in &statement.conditions {
            item(page, style, "holds while", &condition.code, &condition.text);
        }
    }
    page.push('\n');
}

/// The answers that stand in the migration, and those that are still needed. A cause that the reasons have is not repeated.
fn write_answers(page: &mut String, statement: &PlannedStatement, style: Style) {
    for answer in &statement.source.answers {
        match answer.flaw().filter(|_| !answer.lets_file_run_again()) {
            Some(flaw) => item(page, style, "comment", "", &flaw),
            None => item(page, style, "answered", "", &format!("{}: {}", answer.risk, answer.reason)),
        }
    }
    for question in &statement.questions {
        let cause = if statement.explains(question) { "" } else { &question.cause };
        item(page, style, "accept", "", &format!("{cause} {}", advice::option([question])));
    }
}

/// Everything that is known about a statement.
fn write_explanation(page: &mut String, statement: &PlannedStatement, style: Style) {
    head(page, statement, Detail::Full, style);
    for destroyed in &statement.destroys {
        item(page, style, "destroys", Risk::DataLoss.code(), &destroyed.what());
        if let Some(instead) = destroyed.instead() {
            item(page, style, "instead", "", &instead);
        }
    }
    // Losses and warnings have places of their own.
    for reason in
        reasons(statement).filter(|reason| reason.code != Risk::DataLoss.code() && !warnings::is_lasting(&reason.code))
    {
        item(page, style, "why", &reason.code, &reason.text);
    }
    let mixes = match statement.method() {
        Method::Rsu | Method::Refuse => true,
        Method::Toi => statement.rsu.verdict == ddl::Verdict::Unsafe,
        Method::ShadowTable | Method::Retired(_) | Method::Rows => false,
    };
    if mixes {
        for condition in &statement.rsu.conditions {
            // Triggers enforce the conditions that the user was not asked to accept.
            let asked = statement.guards().is_none() || statement.conditions.contains(condition);
            item(page, style, if asked { "holds while" } else { "guarded" }, &condition.code, &condition.text);
        }
    }
    for condition in statement.conditions.iter().filter(|_| statement.questions.is_empty()) {
        if statement.rsu.conditions.iter().all(|known| known.code != condition.code) {
            item(page, style, "accepted", &condition.code, &condition.text);
        }
    }
    write_answers(page, statement, style);
    for alternative in statement.other_ways() {
        item(page, style, "instead", &alternative.code, &alternative.text);
    }
    if let Some(back) = &statement.rollback {
        let text = match &back.sql {
            Some(sql) => format!("{sql}  ({})", back.text),
            None => back.text.clone(),
        };
        item(page, style, "rollback", "", &text);
    }
    let sent = statement.rehearsal.spelling.as_ref().unwrap_or(&statement.execute);
    if statement.method().swaps() {
        item(page, style, "sends", "", "Several statements. `schema apply --dry-run --format sql` prints them.");
    } else if *sent != statement.source.sql && statement.method() != Method::Refuse {
        item(page, style, "sends", "", sent.trim());
    }
    page.push('\n');
}

/// One labelled sentence, wrapped to the page under its own indentation. What destroys data stands out.
fn item(page: &mut String, style: Style, label: &str, code: &str, text: &str) {
    const INDENT: usize = 15;
    let loss = code == Risk::DataLoss.code();
    // A script is printed as it is, to be copied.
    let (text, script) = match text.split_once('\n') {
        Some(both) if code == ReasonCode::ChangeTogether.as_str() => both,
        _ => (text, ""),
    };
    let code = if code.is_empty() { String::new() } else { format!(" [{code}]") };
    let width = usize::from(style.width).saturating_sub(INDENT).max(30);
    let mut label = format!("   {label:<12}");
    for line in wrap(printable(&format!("{text}{code}")).split_whitespace(), width) {
        let _ = if loss {
            writeln!(page, "{}{}", style.bad(&label), style.bad(&line))
        } else {
            writeln!(page, "{}{line}", style.dim(&label))
        };
        label = " ".repeat(INDENT);
    }
    for line in script.lines() {
        let _ = writeln!(page, "{label}{}", printable(line));
    }
}

/// Only what is not as it should be; what could not be seen in part is said on request.
fn checks(page: &mut String, findings: &[Finding], detail: Detail, style: Style) {
    let least = if detail == Detail::Full { Verdict::Limited } else { Verdict::Warned };
    let shown = warnings::folded(findings.iter().filter(|finding| finding.verdict >= least), detail == Detail::Full);
    for finding in &shown {
        *page += &match &finding.brief {
            Some(brief) if detail == Detail::Brief => format!("{}  {brief}\n", style.warn("note")),
            _ => self::findings([finding], style),
        };
    }
    if !shown.is_empty() {
        page.push('\n');
    }
}

/// What checks have found, each with what to do about it.
pub fn findings<'a>(findings: impl IntoIterator<Item = &'a Finding>, style: Style) -> String {
    let mut page = String::new();
    for finding in findings {
        let label = match finding.verdict {
            Verdict::Failed => style.bad("failed"),
            Verdict::Unseen => style.bad("unseen"),
            _ if warnings::is_lasting(&finding.check) => style.bad("warning"),
            _ => style.warn("note"),
        };
        let text = printable(&format!("{} {} [{}]", finding.saw, finding.advice, finding.check)).into_owned();
        let indent = (columns(&label) + 2).max(8);
        let width = usize::from(style.width).saturating_sub(indent).max(30);
        for (at, line) in wrap(text.split_whitespace(), width).into_iter().enumerate() {
            let _ = if at == 0 { writeln!(page, "{label}  {line}") } else { writeln!(page, "{:indent$}{line}", "") };
        }
    }
    page
}

/// A line on whether `schema revert` can take the plan back, and for how long.
fn revertibility_line(plan: &Plan) -> String {
    let keeps_old = |pass: &&Pass| {
        let mut tables =
            pass.statements.iter().filter_map(|index| plan.statement(*index)).flat_map(|it| it.shadow_tables());
        tables.any(|table| table.back.is_some())
    };
    let swapped_back: Vec<usize> = plan.passes.iter().filter(keeps_old).flat_map(|it| it.statements.clone()).collect();
    let revert = Revert::of(plan, &Vec::from_iter(&plan.statements), &swapped_back);
    let mut stay = Vec::from_iter(revert.stays.iter().map(|it| it.0));
    stay.dedup();
    let kept = plan.statements.iter().flat_map(|statement| &statement.keeps).map(|keeps| &keeps.until).min();
    if let Some(time) = plan.policy.keep_old.filter(|_| stay.is_empty() && !swapped_back.is_empty()) {
        return format!("`schema revert` can swap the old table back for {}.", seconds(time.as_secs_f64()));
    }
    let parsed =
        Vec::from_iter(plan.statements.iter().flat_map(|it| &it.effect.parses_texts).map(|name| printable(name)));
    match (stay.as_slice(), kept) {
        ([], None) if !parsed.is_empty() => {
            format!(
                "`schema revert` can take it back, but writes the texts of `{}` in the server's spelling.",
                parsed.join("`, `")
            )
        }
        ([], None) => "`schema revert` can take it back, until its tables are changed again.".to_owned(),
        ([], Some(until)) => format!("`schema revert` can take it back until {}.", printable(until)),
        _ => format!("`schema revert` cannot take back {}.", numbered_label("statement", &stay)),
    }
}

/// Whether the run will send DDL to each node, which IST does not bring. It drops any large table so, if all nodes are there.
fn warns_of_sst(plan: &Plan) -> bool {
    let drops_large_table = |it: &PlannedStatement| {
        matches!(it.effect.kind, ddl::ast::Kind::DropTable | ddl::ast::Kind::TruncateTable)
            && it.estimate.bytes > Some(SMALL_FILE_BYTES)
    };
    let drops = plan.away.is_empty() && plan.statements.iter().any(drops_large_table);
    !plan.passes.is_empty() && (drops || plan.runs_node_by_node())
}

fn write_footer(page: &mut String, plan: &Plan, findings: &[Finding], detail: Detail) {
    if warns_of_sst(plan) {
        let _ = writeln!(page, "{ONLY_BY_SST}");
    }
    if plan.dialect().version.is_untested()
        && findings.iter().all(|finding| finding.check != ReasonCode::UntestedVersion.as_str())
    {
        let _ = writeln!(page, "{}", untested_version_note(plan));
    }
    let compared = plan.statements.iter().flat_map(|statement| &statement.verify_rows);
    let compared: Vec<String> = compared.map(ToString::to_string).collect();
    if !compared.is_empty() && !plan.passes.is_empty() {
        let time =
            plan.statements.iter().filter_map(|statement| statement.estimate.verify_seconds).reduce(|a, b| a + b);
        let time = time.map(|time| format!(": about {} of the total", seconds(time))).unwrap_or_default();
        let _ = writeln!(
            page,
            "At the end the rows of {} are compared on all nodes{time}.",
            one_line(&compared.join(", "))
        );
    }
    let is_only_upkeep = plan.statements.iter().all(|it| it.idle || it.effect.kind.class() == ddl::ast::Class::Admin);
    if !is_only_upkeep
        && !plan.passes.is_empty()
        && !plan.nodes.is_empty()
        && plan.sent.is_none()
        && plan.reverts.is_none()
    {
        let _ = writeln!(page, "{}", revertibility_line(plan));
    }
    match plan.left_out {
        0 => {}
        1 => page.push_str("1 statement of the file belongs to the other direction (up or down) and is left out.\n"),
        more => {
            let _ = writeln!(
                page,
                "{more} statements of the file belong to the other direction (up or down) and are left out."
            );
        }
    }
    if detail == Detail::Brief {
        return;
    }
    let _ = write!(page, "For MariaDB {}.", printable(&plan.server_version));
    if !plan.nodes.is_empty() {
        let _ = write!(page, " Order of the nodes: {}.", printable(&plan.nodes.join(", ")));
    }
    if let Some(rates) = plan.rates {
        let (from, worst) = (rates.source.words(), rates.uncertainty());
        let _ = write!(page, " Estimates are {from}; actual times may be up to {worst:.1} times as long.");
    }
    page.push('\n');
}
