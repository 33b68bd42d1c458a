//! Finds the statements that share one swap: several changes of one table, and tables whose key is dropped and added again.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::revertible_swap::OldTable;
use super::{AlterStep, ShadowTable, keep_old, newly_cascading_parents};
use crate::consent::{Question, Risk};
use crate::ddl::Reason;
use crate::plan::backfill::key_gaps::{KeyGap, key_gaps};
use crate::plan::facts::TableName;
use crate::plan::method::decide::shadow_table_reason;
use crate::plan::{
    Amount, Analysis, Decision, Estimate, Execution, Method, Override, PlannedStatement, Situation, Strategy,
};
use crate::reason_code::ReasonCode;

impl Analysis {
    /// A sentence on why a copy would overflow the statement's new AUTO_INCREMENT column.
    pub(in crate::plan) fn why_ids_overflow(&self, situation: &Situation<'_>) -> Option<String> {
        let step = self.methods.alter_step.as_ref()?.as_ref().ok()?;
        let amount = Amount::of(situation.sizes.get(&step.table)?)?;
        step.why_ids_overflow(amount.rows as u64, situation.rolling.nodes())
    }

    /// The statement as a shadow table would run it, or a sentence on why none can. `None` where that method is out of the question:
    /// the statement is no valid ALTER TABLE, or its table has no rows to copy or is not known.
    pub(crate) fn alter_step(&self, situation: &Situation<'_>) -> Option<Result<&AlterStep, String>> {
        let step = self.methods.alter_step.as_ref()?;
        if self.data.empty || !self.is_valid_change() || situation.obstacles.contains_key(&self.index) {
            return None;
        }
        if let Some(why) = self.why_ids_overflow(situation) {
            return Some(Err(why));
        }
        // One node computes each row, so values that would differ between nodes are no obstacle. A definition that would differ is.
        let is_about_rows = |reason: &&Reason| match ReasonCode::parse(&reason.code) {
            Some(ReasonCode::RowsDiffer | ReasonCode::RowsDifferInRoll) => true,
            Some(ReasonCode::OwnTimeZone) => self.methods.zone_use.as_ref().is_some_and(|uses| !uses.in_definition),
            _ => false,
        };
        let is_allowed = situation.wanted == Override::ShadowTable || situation.policy.allows(Strategy::ShadowTable);
        let objection = if !is_allowed {
            Some("The policy forbids it: `forbid` has `shadow-table`, or `pt-osc`, which means the same.".to_owned())
        } else if self.dependents.iter().any(|dependent| dependent.stops.is_some()) {
            Some("A trigger uses what the statement takes away.".to_owned())
        } else {
            self.methods.stays_here.as_ref().filter(|reason| !is_about_rows(reason)).map(|reason| reason.text.clone())
        };
        Some(objection.map_or_else(|| step.as_ref().map_err(Clone::clone), Err))
    }
}

/// Gives neighbouring statements one swap where that is needed or cheaper, and changes their `decisions`. Returns the shadow tables
/// of each swap, by the number of its first statement.
pub(crate) fn group_into_swaps(
    analyses: &[Analysis],
    decisions: &mut [Decision],
    situation: &Situation<'_>,
) -> BTreeMap<usize, Vec<ShadowTable>> {
    let (mut swaps, mut first) = (BTreeMap::new(), 0);
    while first < analyses.len() {
        if let Some((count, reason, tables)) = swap_back(&analyses[first..], situation) {
            decisions[first..first + count].fill(Decision::new(Method::ShadowTable, vec![reason]));
            swaps.insert(analyses[first].index, tables);
            first += count;
            continue;
        }
        let last = last_of_group(analyses, decisions, first, situation);
        let is_chain = last_of_cascade_chain(analyses, decisions, first, situation).is_some_and(|end| end <= last);
        let has_gap = is_chain || (first..=last).any(|at| prolonged_key_gap(analyses, decisions, at).is_some());
        let is_wanted = has_gap || decisions[first].method == Method::ShadowTable;
        let together = is_wanted.then(|| shadow_tables(&analyses[first..=last], situation));
        let is_whole = last_readded_key(analyses, first).is_some_and(|gap| gap.again <= last);
        if !(is_whole && matches!(together, Some(Ok(_)))) {
            let why = if is_whole { together.clone().and_then(Result::err) } else { None };
            refuse_key_gap(analyses, decisions, first, why, situation);
        }
        let is_copied = decisions[first].method == Method::ShadowTable;
        let swap = match together {
            Some(Ok(tables)) if is_whole || is_chain || is_copied => Some((first..=last, tables)),
            _ if is_copied => {
                shadow_tables(&analyses[first..=first], situation).ok().map(|tables| (first..=first, tables))
            }
            _ => None,
        };
        let Some((members, mut tables)) = swap else {
            first += 1;
            continue;
        };
        if members.start() != members.end() {
            decisions[members.clone()].fill(shared_swap_decision(analyses, &members, has_gap));
        }
        if situation.policy.keep_old.is_some() {
            match steps(&analyses[members.clone()], situation).and_then(|steps| ShadowTable::for_swap_back(&steps)) {
                Ok(backs) => tables.iter_mut().zip(backs).for_each(|(table, back)| table.back = Some(Box::new(back))),
                Err(why) => decisions[first].reasons.push(keep_old::not_kept_reason(&why)),
            }
        }
        swaps.insert(analyses[first].index, tables);
        first = members.end() + 1;
    }
    swaps
}

/// If a revert can swap kept tables back instead of running its next statements: their count, the plan's note, and the tables.
fn swap_back(analyses: &[Analysis], situation: &Situation<'_>) -> Option<(usize, Reason, Vec<ShadowTable>)> {
    let back = situation.swap_back_of(&analyses[0])?;
    let members = &analyses[..analyses.iter().take_while(|it| back.lines.contains(&it.source.line)).count()];
    let may_run = |it: &Analysis| {
        it.is_valid_change()
            && !situation.obstacles.contains_key(&it.index)
            && matches!(it.methods.alter_step, Some(Ok(_)))
    };
    let table = |old: &OldTable| ShadowTable {
        statement: members[0].index,
        children: children(&old.back.table, situation),
        ..old.back.clone()
    };
    let tables = back.swap.tables.iter().map(table).collect();
    members.iter().all(may_run).then(|| (members.len(), keep_old::swap_back_reason(&back.swap), tables))
}

/// Gives the first statement of each swap its shadow tables, and counts each table's size and time once.
pub(crate) fn attach(mut swaps: BTreeMap<usize, Vec<ShadowTable>>, statements: &mut [PlannedStatement]) {
    let mut copies: Vec<usize> = Vec::new();
    for statement in statements.iter_mut().filter(|statement| statement.method() == Method::ShadowTable) {
        match swaps.remove(&statement.index) {
            Some(tables) => {
                copies = tables.iter().filter(|table| !table.is_swap_back()).map(|table| table.statement).collect();
                if copies.is_empty() {
                    // The kept tables hold only rows that fit them.
                    statement.late_checks.clear();
                }
                statement.execution = Execution::ShadowTable { shadow_tables: tables };
            }
            // These checks need the table as it is between two statements of one swap, which never exists. The backfill meets the
            // rows.
            None => statement.late_checks.clear(),
        }
        if !copies.contains(&statement.index) {
            statement.estimate = Estimate { stall_seconds: Some(0.0), total_seconds: Some(0.0), ..Estimate::default() };
        }
    }
}

/// The shadow tables for these statements, or a sentence on why there are none.
fn shadow_tables(analyses: &[Analysis], situation: &Situation<'_>) -> Result<Vec<ShadowTable>, String> {
    let mut tables = ShadowTable::of(&steps(analyses, situation)?)?;
    for shadow in &mut tables {
        shadow.children = children(&shadow.table, situation);
    }
    Ok(tables)
}

/// Each statement as a shadow table would run it, with its number.
fn steps<'a>(analyses: &'a [Analysis], situation: &Situation<'_>) -> Result<Vec<(usize, &'a AlterStep)>, String> {
    let step = |analysis: &'a Analysis| match analysis.alter_step(situation) {
        Some(step) => Ok((analysis.index, step?)),
        None => Err(String::new()),
    };
    analyses.iter().map(step).collect()
}

fn children(table: &TableName, situation: &Situation<'_>) -> Vec<TableName> {
    situation.sizes.get(table).map(|facts| facts.referred_by.clone()).unwrap_or_default()
}

/// The place of the last statement that could share a swap with the one at `first`.
fn last_of_group(analyses: &[Analysis], decisions: &[Decision], first: usize, situation: &Situation<'_>) -> usize {
    let step = |at: usize| -> Option<&AlterStep> { analyses.get(at)?.alter_step(situation)?.ok() };
    // No SET or query may stand between the statements, because they all run in the session of the first.
    let follows = |at: usize| {
        let is_alike = || analyses[at].source.database == analyses[first].source.database;
        step(at).is_some() && analyses[at].source.steps.is_empty() && is_alike()
    };
    let (mut at, mut last) = (first, first);
    while at <= last && step(first).is_some() && matches!(situation.wanted, Override::Auto | Override::ShadowTable) {
        let again = last_readded_key(analyses, at)
            .map(|gap| gap.again)
            .max(last_of_cascade_chain(analyses, decisions, at, situation));
        last = last.max(again.filter(|again| (at + 1..=*again).all(follows)).unwrap_or(0));
        let has_table = |next: &AlterStep| (first..=last).filter_map(step).any(|member| member.table == next.table);
        if at == last
            && follows(at + 1)
            && decisions[at + 1].method != Method::Toi
            && step(at + 1).is_some_and(has_table)
        {
            last += 1;
        }
        at += 1;
    }
    last
}

/// If the statement at `at` lets deletes cascade into its table: the place of the last one that passes them on to a child,
/// unless all up to there run in TOI. Until that key is in force too, the first cascade would leave orphans.
fn last_of_cascade_chain(
    analyses: &[Analysis],
    decisions: &[Decision],
    at: usize,
    situation: &Situation<'_>,
) -> Option<usize> {
    let mut steps = analyses[at..].iter().map_while(|analysis| analysis.alter_step(situation)?.ok());
    let first = steps.next().filter(|step| !newly_cascading_parents(&step.table, step.values()).is_empty())?;
    let mut last = None;
    for (later, step) in (at + 1..).zip(steps) {
        if step.table != first.table && newly_cascading_parents(&step.table, step.values()).contains(&first.table) {
            last = Some(later);
        }
    }
    last.filter(|last| decisions[at..=*last].iter().any(|decision| decision.method != Method::Toi))
}

/// Of the keys that the statement at `at` drops, the one that is added again last.
fn last_readded_key(analyses: &[Analysis], at: usize) -> Option<KeyGap<'_>> {
    key_gaps(analyses, at).into_iter().max_by_key(|gap| gap.again)
}

/// Like [`last_readded_key`], but of the keys that are off for longer because of RSU, a copy or a chunked backfill.
fn prolonged_key_gap<'a>(analyses: &'a [Analysis], decisions: &[Decision], at: usize) -> Option<KeyGap<'a>> {
    let is_stretched = |decision: &Decision| match decision.method {
        Method::Toi => false,
        Method::Rows => decision.reasons.iter().any(|reason| reason.is(ReasonCode::InChunks)),
        _ => true,
    };
    let is_prolonged = |gap: &KeyGap<'_>| decisions[at..=gap.again].iter().any(is_stretched);
    key_gaps(analyses, at).into_iter().filter(is_prolonged).max_by_key(|gap| gap.again)
}

/// Refuses a statement that drops a key for the length of a roll, a copy or a backfill. `why` rules out a common swap.
fn refuse_key_gap(
    analyses: &[Analysis],
    decisions: &mut [Decision],
    at: usize,
    why: Option<String>,
    situation: &Situation<'_>,
) {
    let Some(KeyGap { name, foreign_key, again, .. }) = prolonged_key_gap(analyses, decisions, at) else { return };
    let (risk, what, harm) = match foreign_key.is_some() {
        true => (Risk::ForeignKeyGap, "foreign key", "orphans meanwhile, and deletes would not cascade"),
        false => (Risk::UniqueKeyGap, "unique index", "duplicates meanwhile"),
    };
    if decisions[at..=again].iter().any(|it| it.method == Method::Refuse) {
        return;
    }
    let instead = match why.filter(|why| !why.is_empty()) {
        Some(why) => format!("A shadow table cannot be used. {why}"),
        None => "With only ALTER TABLE statements in between, the tables are swapped with the key in force.".to_owned(),
    };
    let text = format!(
        "The {what} `{name}` would be off until statement {}. Clients could write {harm}.",
        analyses[again].index
    );
    if let Some(question) = situation.open(Question::new(risk, &analyses[at].source.subject(), text).safer(instead)) {
        decisions[at] = Decision::asking(question);
    }
}

/// The decision for each statement of a common swap.
fn shared_swap_decision(analyses: &[Analysis], members: &RangeInclusive<usize>, has_gap: bool) -> Decision {
    let span = format!("Statements {} to {}", analyses[*members.start()].index, analyses[*members.end()].index);
    let reason = match has_gap {
        true => Reason::new(
            ReasonCode::ChangedTogether,
            format!("{span} take effect in one swap, so the key is never off."),
        ),
        false => Reason::new(ReasonCode::OneCopy, format!("{span} change the same table, and share one copy.")),
    };
    Decision::new(Method::ShadowTable, vec![reason, shadow_table_reason()])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::plan::analyze::texts::analyzed;
    use crate::plan::facts::{TableFacts, TableName};
    use crate::plan::{Method, Plan, Policy, Rolling, Situation, Strategy, build};

    const SHOP: &str = "CREATE DATABASE d CHARACTER SET latin1; USE d;
    CREATE TABLE p (id INT PRIMARY KEY, price FLOAT, name VARCHAR(20), KEY (price), KEY (name));
    CREATE TABLE c (id INT PRIMARY KEY, p INT, KEY (p), CONSTRAINT c_p FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE);
    CREATE TABLE tree (id INT PRIMARY KEY, up INT, KEY (up), CONSTRAINT up FOREIGN KEY (up) REFERENCES tree (id) ON DELETE CASCADE);
    CREATE TABLE u (id INT PRIMARY KEY, code INT, price FLOAT, UNIQUE KEY code (code), KEY (price));
    CREATE TABLE heap (a INT NOT NULL, b FLOAT, KEY (a), KEY (b));";

    const WIDEN: &str = "ALTER TABLE c DROP FOREIGN KEY c_p; ALTER TABLE c MODIFY p BIGINT; ALTER TABLE p MODIFY id BIGINT; \
                     ALTER TABLE c ADD CONSTRAINT c_p FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE";

    fn planned(sql: &str, forbid: &[Strategy]) -> Plan {
        planned_on("10.11.19", sql, forbid)
    }

    fn planned_on(version: &str, sql: &str, forbid: &[Strategy]) -> Plan {
        planned_under(version, sql, &Policy { forbid: forbid.to_vec(), ..Policy::default() })
    }

    fn planned_under(version: &str, sql: &str, policy: &Policy) -> Plan {
        let profile = ServerProfile::of(version.parse().unwrap());
        let analyses = analyzed(sql, "d", &mut Catalog::from_dump(SHOP, profile.settings.clone()), &profile);
        let large = TableFacts {
            rows: Some(50_000_000),
            data_bytes: Some(5_000_000_000),
            index_bytes: Some(0),
            ..TableFacts::default()
        };
        let mut sizes: BTreeMap<_, _> =
            ["p", "c", "u", "tree", "heap"].map(|name| (TableName::new("d", name), large.clone())).into();
        sizes.get_mut(&TableName::new("d", "p")).unwrap().referred_by = vec![TableName::new("d", "c")];
        let situation = Situation::new(version, policy, "galera_schema");
        build(analyses, &Situation { sizes: &sizes, rolling: Rolling::Nodes(3), ..situation })
    }

    /// The tables of each swap, in the order in which they are filled.
    fn swaps(plan: &Plan) -> Vec<Vec<&str>> {
        let all = plan.statements.iter().filter(|statement| !statement.shadow_tables().is_empty());
        all.map(|statement| statement.shadow_tables().iter().map(|it| it.table.table.as_str()).collect()).collect()
    }

    #[test]
    fn tables_joined_by_a_foreign_key_share_one_swap_and_the_parent_is_filled_first() {
        let plan = planned(WIDEN, &[]);
        assert_eq!(swaps(&plan), [["p", "c"]]);
        assert_eq!(plan.passes.iter().map(|pass| pass.statements.clone()).collect::<Vec<_>>(), [[1, 2, 3, 4]]);
    }

    #[test]
    fn changes_of_one_table_share_a_copy_unless_they_convert_a_value_twice() {
        let first = "ALTER TABLE p MODIFY price DECIMAL(12,1)";
        assert_eq!(swaps(&planned(&format!("{first}; ALTER TABLE p MODIFY name ENUM('a')"), &[])), [["p"]]);
        assert_eq!(swaps(&planned(&format!("{first}; ALTER TABLE p MODIFY price VARCHAR(20)"), &[])), [["p"], ["p"]]);
    }

    #[test]
    fn a_cascading_key_is_not_dropped_by_a_copy_of_its_own() {
        let interrupted = WIDEN.replace("ALTER TABLE p", "CREATE TABLE x (id INT PRIMARY KEY); ALTER TABLE p");
        assert_eq!(planned(&interrupted, &[]).statements[0].method(), Method::Refuse);
    }

    #[test]
    fn a_unique_index_stays_in_force_or_the_plan_asks() {
        let sql =
            "ALTER TABLE u DROP KEY code; ALTER TABLE u MODIFY price DECIMAL(9,2); ALTER TABLE u ADD UNIQUE KEY (code)";
        assert_eq!(planned(sql, &[]).passes.len(), 1);
        let interrupted =
            sql.replace("ALTER TABLE u MODIFY", "CREATE TABLE x (id INT PRIMARY KEY); ALTER TABLE u MODIFY");
        assert_eq!(planned(&interrupted, &[]).statements[0].asked_codes(), ["unique-key-gap"]);
    }

    #[test]
    fn a_key_that_is_off_between_toi_statements_is_fenced() {
        let patient = Policy { max_stall: std::time::Duration::from_secs(1_000_000), ..Policy::default() };
        let fenced = |sql: &str, policy: &Policy| -> Vec<String> {
            let watches = planned_under("10.11.19", sql, policy).statements.into_iter().flat_map(|it| it.watches);
            watches.map(|watch| format!("{} from {}", watch.table.table, watch.from)).collect()
        };
        assert_eq!(fenced(WIDEN, &patient), ["c from 1", "p from 1"]);
        assert_eq!(fenced("ALTER TABLE u DROP KEY code; ALTER TABLE u ADD UNIQUE (code)", &patient), ["u from 1"]);
        assert!(fenced("ALTER TABLE u DROP KEY code; ALTER TABLE u ADD KEY (code)", &patient).is_empty());
        assert!(fenced(WIDEN, &Policy::default()).is_empty(), "one swap keeps the key in force");
        let unfenced = planned_under("10.11.19", WIDEN, &Policy { forbid: vec![Strategy::Guards], ..patient });
        assert_eq!(unfenced.statements[3].asked_codes(), ["foreign-key-gap"]);
    }

    #[test]
    fn a_foreign_key_stays_in_force_also_where_only_its_add_is_slow() {
        let again =
            "ALTER TABLE c DROP FOREIGN KEY c_p; ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE";
        assert_eq!(swaps(&planned(again, &[])), [["c"]]);
        assert_eq!(planned(again, &[Strategy::ShadowTable]).statements[0].asked_codes(), ["foreign-key-gap"]);
    }

    #[test]
    fn a_parent_gets_a_shadow_table_also_where_the_server_does_not_name_its_children() {
        assert_eq!(swaps(&planned_on("10.11.18", "ALTER TABLE p MODIFY price DECIMAL(12,1)", &[])), [["p"]]);
    }

    #[test]
    fn an_old_table_is_kept_only_where_it_stays_current() {
        let retype = "ALTER TABLE p MODIFY price DECIMAL(12,1)";
        for (sql, why_not) in [
            (WIDEN.to_owned(), None),
            (format!("{retype}; ALTER TABLE c ADD n INT; UPDATE p SET name = 'a' WHERE name IS NULL"), None),
            (format!("{retype}; ALTER TABLE p COMMENT 'again'"), Some("Statement 2 changes the table again")),
            (
                "ALTER TABLE u MODIFY price DECIMAL(9,2), ADD FOREIGN KEY (code) REFERENCES p (id) ON DELETE CASCADE"
                    .to_owned(),
                Some("does not act alike"),
            ),
        ] {
            let policy = Policy { keep_old: Some(std::time::Duration::from_secs(60)), ..Policy::default() };
            let first = &planned_under("10.11.19", &sql, &policy).statements[0];
            assert_eq!(first.method(), Method::ShadowTable, "{sql}");
            assert!(first.shadow_tables().iter().all(|table| table.back.is_some() == why_not.is_none()), "{sql}");
            assert!(why_not.is_none_or(|words| first.why().contains(words)), "{sql}: {}", first.why());
        }
    }

    #[test]
    fn what_a_shadow_table_cannot_do_is_refused_with_its_reason() {
        for (sql, why) in [
            ("ALTER TABLE heap MODIFY b DECIMAL(9,2)", "No unique key"),
            ("ALTER TABLE c DROP FOREIGN KEY c_p, MODIFY p VARCHAR(9)", "only one of the two tables"),
            ("ALTER TABLE p MODIFY price DECIMAL(9,2), RENAME TO q", "renames the table"),
            ("ALTER TABLE p MODIFY price BIT(9)", "Only ALTER TABLE itself"),
        ] {
            let statement = &planned(sql, &[]).statements[0];
            assert_eq!(statement.method(), Method::Refuse, "{sql}");
            assert!(statement.why().contains(why), "{sql}: {}", statement.why());
        }
    }
}
