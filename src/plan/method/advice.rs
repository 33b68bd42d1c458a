//! Tests what a refusal suggests by planning with it, and puts the best advice first.

use std::cell::LazyCell;

use crate::consent::{Consent, Risk, advice};
use crate::ddl::Reason;
use crate::plan::{Method, Override, Plan, PlannedStatement};
use crate::reason_code::ReasonCode;

/// Removes from refused statements the advice that would be refused too. `replan` plans the migration with other options.
pub(crate) fn drop_refused_advice(plan: &mut Plan, replan: impl Fn(Override, &Consent) -> Plan) {
    let is_refused = |statement: &PlannedStatement| statement.method() == Method::Refuse;
    let before = Vec::from_iter(plan.statements.iter().map(is_refused));
    let (wanted, given) = (plan.wanted, plan.accepted.clone());
    let without_method = LazyCell::new(|| replan(Override::Auto, &given));
    let with_stalls = LazyCell::new(|| {
        let mut consent = given.clone();
        consent.add_for_all(Risk::WriteStall);
        replan(wanted, &consent)
    });
    for (at, statement) in plan.statements.iter_mut().enumerate().filter(|(at, _)| before[*at]) {
        statement.alternatives.retain_mut(|way| match ReasonCode::parse(&way.code) {
            // `--method` holds for the whole migration, so to leave it out may get another statement refused.
            Some(ReasonCode::MethodAuto) => {
                let mut then = without_method.statements.iter().enumerate();
                !then.any(|(other, it)| is_refused(it) && (other == at || !before[other]))
            }
            Some(ReasonCode::ToiInAWindow) => {
                let then = &with_stalls.statements[at];
                if !then.questions.is_empty() {
                    way.text = format!("{} It also needs {}.", way.text, advice::option(&then.questions));
                }
                let helps = !is_refused(then) || !then.questions.is_empty();
                statement.questions.retain(|question| helps || question.risk != Risk::WriteStall);
                helps
            }
            _ => true,
        });
        statement.alternatives.sort_by_key(rank);
    }
}

/// Advice that costs the application nothing comes first, and a stall of the cluster last.
fn rank(advice: &Reason) -> u8 {
    match ReasonCode::parse(&advice.code) {
        Some(ReasonCode::ChangeTogether | ReasonCode::AppendMembers | ReasonCode::MethodAuto) => 0,
        Some(ReasonCode::ToiInAWindow) => 2,
        _ => 1,
    }
}
