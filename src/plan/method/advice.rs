//! Tests the options that a refusal suggests by planning with them, and puts the best advice first.

use std::collections::HashMap;

use crate::ddl::Reason;
use crate::plan::{Method, Override, Plan};
use crate::reason_code::ReasonCode;

/// The `--method` and the `--accept` codes of a command.
type Options = (Override, Vec<String>);

/// Removes from refused statements the advice that would be refused too. `replan` plans the migration with other options.
pub(crate) fn drop_refused_advice(plan: &mut Plan, replan: impl Fn(Override, &[String]) -> Plan) {
    let given: Options = (plan.wanted, plan.accepted.clone());
    let refused = |plan: &Plan| Vec::from_iter(plan.statements.iter().map(|it| it.method() == Method::Refuse));
    let (before, mut planned) = (refused(plan), HashMap::<Options, Plan>::new());
    for (at, statement) in plan.statements.iter_mut().enumerate().filter(|(at, _)| before[*at]) {
        statement.alternatives.retain_mut(|advice| {
            let Some(mut options) = options_with_advice(advice, &given) else { return true };
            loop {
                let then = planned.entry(options.clone()).or_insert_with(|| replan(options.0, &options.1));
                // `--method` holds for the whole migration, so it may get another statement refused.
                let is_in_the_way = |other: usize| other == at || !before[other];
                let mut refusals = then.statements.iter().enumerate().filter(|(_, it)| it.method() == Method::Refuse);
                let Some((_, refusal)) = refusals.find(|(other, _)| is_in_the_way(*other)) else { return true };
                // Without `--method` the statement may be split, and then need less consent than it does here.
                let mut open = refusal.open.iter().filter(|_| !advice.is(ReasonCode::MethodAuto));
                let Some(code) = open.find(|code| !options.1.contains(code)) else { return false };
                advice.text = format!("{} It also needs --accept {code}.", advice.text);
                options.1.push(code.clone());
            }
        });
        statement.alternatives.sort_by_key(rank);
    }
}

/// The `given` options with those that the advice suggests; `None` if it suggests no change.
fn options_with_advice(advice: &Reason, given: &Options) -> Option<Options> {
    if advice.is(ReasonCode::MethodAuto) {
        return Some((Override::Auto, given.1.clone()));
    }
    // This advice quotes the user's SQL, in which anything may stand.
    if advice.is_any(&[ReasonCode::ChangeTogether, ReasonCode::AppendMembers, ReasonCode::Split]) {
        return None;
    }
    let words: Vec<&str> = advice.text.split_whitespace().map(|word| word.trim_end_matches('.')).collect();
    let mut options = given.clone();
    for two in words.windows(2) {
        match two {
            ["--method", method] => options.0 = serde_json::from_value((*method).into()).ok()?,
            ["--accept", code] => options.1.push((*code).to_owned()),
            _ => {}
        }
    }
    (options != *given).then_some(options)
}

/// Advice that costs the application nothing comes first, and a stall of the cluster last.
fn rank(advice: &Reason) -> u8 {
    match ReasonCode::parse(&advice.code) {
        Some(ReasonCode::ChangeTogether | ReasonCode::AppendMembers | ReasonCode::MethodAuto) => 0,
        Some(ReasonCode::ToiInAWindow) => 2,
        _ => 1,
    }
}
