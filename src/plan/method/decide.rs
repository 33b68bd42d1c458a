//! Chooses a schema change's method (TOI, RSU or a shadow table) or refuses it, and keeps every reason.

use super::rejected_writes;
use crate::consent::{Consent, Question, Risk, Subject, advice};
use crate::ddl::{Compatibility, Condition, Reason, Rejection, Verdict, Writes};
use crate::plan::{Estimate, Method, Override, Policy, Strategy};
use crate::reason_code::ReasonCode;
use crate::text::seconds;

/// How many nodes are available for RSU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rolling {
    /// There is no cluster to ask: the plan assumes one that can roll, and says so.
    Offline,
    /// This many nodes are in service now.
    Nodes(usize),
}

impl Rolling {
    pub(crate) fn nodes(self) -> usize {
        match self {
            Self::Nodes(nodes) => nodes,
            Self::Offline => 3,
        }
    }
}

/// Everything that the decision on one schema change rests on.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The server changes definitions only and reads no row.
    pub metadata_only: bool,
    /// Why the statement would have different results on different nodes in TOI.
    pub stays_here: Option<&'a Reason>,
    /// The stall in seconds of the shortest possible TOI statement.
    pub shortest: f64,
    /// Whether old and new schema can live side by side.
    pub rsu: &'a Compatibility,
    /// The RSU conditions that no guard trigger can enforce, so that the user must accept them.
    pub promises: &'a [Risk],
    /// The valid application statements that the guard triggers would reject.
    pub rejections: &'a [Rejection],
    /// The statement converts a table to InnoDB that clients know, and whose writes do not replicate until then.
    pub needs_fence: bool,
    /// The estimated duration of RSU on all nodes.
    pub roll_seconds: Option<f64>,
    /// Why no trigger can be made on the table.
    pub unguardable: Option<&'a Reason>,
    /// Set where existing rows hold values that fit only one of the two schemas, which rules out RSU.
    pub misfits: Option<&'a Reason>,
    /// Whether a shadow table can make the change, or why not. `None` where the statement copies no table.
    pub shadow_table: Option<&'a Result<(), String>>,
    /// Why a shadow table is to be taken although the statement could roll.
    pub rather_copy: Option<&'a Reason>,
    /// What TOI would cost: the stall, and where the figure comes from.
    pub toi: Estimate,
    /// By which factor the actual time may exceed the estimate.
    pub uncertainty: f64,
    pub policy: &'a Policy,
    pub rolling: Rolling,
    /// The method given with `--method`.
    pub wanted: Override,
    /// The statement, as its questions name it.
    pub subject: &'a Subject<'a>,
    /// As in [`crate::plan::Situation`].
    pub consent: Option<&'a Consent>,
}

impl Facts<'_> {
    fn allows(&self, risk: Risk) -> bool {
        self.consent.is_some_and(|consent| consent.allows(risk, self.subject))
    }

    /// The questions on those conditions that the user has not accepted.
    fn questions_on(&self, conditions: &[Condition]) -> Vec<Question> {
        let mut open = Vec::new();
        for condition in conditions {
            if let Some(risk) = condition.risk().filter(|risk| !self.allows(*risk)) {
                Question::new(risk, self.subject, condition.text.clone()).add_to(&mut open);
            }
        }
        open
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub method: Method,
    pub reasons: Vec<Reason>,
    /// Conditions that an override must accept beyond those of the compatibility.
    pub conditions: Vec<Condition>,
    /// Other ways to make the change, as advice for the user.
    pub alternatives: Vec<Reason>,
    /// The questions whose answers let a refused statement run, where that is all that it takes.
    pub questions: Vec<Question>,
    /// Guard triggers enforce the conditions of RSU.
    pub guarded: bool,
}

impl Decision {
    /// Refuses a statement until the user has accepted a harm.
    pub(crate) fn asking(question: Question) -> Self {
        let reasons = vec![Reason::of_harm(question.risk, question.to_string())];
        Self { questions: vec![question], ..Self::new(Method::Refuse, reasons) }
    }

    pub(crate) fn new(method: Method, reasons: Vec<Reason>) -> Self {
        Self {
            method,
            reasons,
            conditions: Vec::new(),
            alternatives: Vec::new(),
            questions: Vec::new(),
            guarded: false,
        }
    }
}

/// A statement up to this many times as long as the shortest possible one still counts as brief: timings vary by more than that.
const BRIEF_STALL_FACTOR: f64 = 1.5;

pub fn decide(facts: &Facts) -> Decision {
    let toi = toi_verdict(facts);
    let rsu = rsu_verdict(facts);
    match facts.wanted {
        Override::Toi => overridden(facts, Method::Toi, toi),
        Override::Rsu => overridden(facts, Method::Rsu, rsu),
        Override::ShadowTable => match facts.shadow_table {
            Some(Ok(())) => overridden(facts, Method::ShadowTable, Suitability::yes(shadow_table_reason())),
            Some(Err(why)) => overridden(facts, Method::ShadowTable, Suitability::no(no_shadow_table(why))),
            None => automatic(facts, toi, rsu),
        },
        Override::Auto => automatic(facts, toi, rsu),
    }
}

/// Whether a method is acceptable for a statement, with the reason for or against it.
struct Suitability {
    acceptable: bool,
    reason: Reason,
    conditions: Vec<Condition>,
    /// Guard triggers enforce the conditions that are not in `conditions`.
    guarded: bool,
}

impl Suitability {
    fn yes(reason: Reason) -> Self {
        Self { acceptable: true, reason, conditions: Vec::new(), guarded: false }
    }

    fn no(reason: Reason) -> Self {
        Self { acceptable: false, ..Self::yes(reason) }
    }

    fn with_conditions(self, conditions: Vec<Condition>) -> Self {
        Self { conditions, ..self }
    }
}

fn toi_verdict(facts: &Facts) -> Suitability {
    if let Some(reason) = facts.stays_here.filter(|reason| !reason.is(ReasonCode::RowsDifferInRoll)) {
        // No answer overrides this: nodes that diverge are what the tool exists to prevent.
        return Suitability::no(reason.clone());
    }
    let limit = facts.policy.max_stall.as_secs_f64();
    let Some(stall) = facts.toi.stall_seconds else {
        let text = "The size of the table is not known, so in TOI all writes of the cluster could wait for any length of \
                    time.";
        return Suitability::no(Reason::new(ReasonCode::StallUnknown, text))
            .with_conditions(vec![write_stall("an unknown time")]);
    };
    let worst = stall * facts.uncertainty;
    // Even a metadata-only change is slow with many partitions or with files to delete. But no policy forbids a statement that is
    // about as short as TOI can be.
    if facts.metadata_only && (worst <= limit || stall <= BRIEF_STALL_FACTOR * facts.shortest) {
        let text = "TOI runs it on all nodes at the same point of the replication order. Writes wait for a moment. \
                    Without a quiet moment, transactions and SELECTs on the table fail with error 1213 and must be retried; \
                    the server retries single writes itself, unless wsrep_retry_autocommit is 0.";
        return Suitability::yes(Reason::new(ReasonCode::ToiBrief, text));
    }
    let wait = format!("about {}, at worst {}", seconds(stall), seconds(worst));
    let allowed = seconds(limit);
    if worst <= limit {
        let text = format!("In TOI the cluster's writes wait {wait}; the policy allows {allowed}.");
        return Suitability::yes(Reason::new(ReasonCode::StallWithinPolicy, text));
    }
    let (worst, allowed) = format_time_and_limit(worst, limit);
    let wait = format!("about {}, at worst {worst}", seconds(stall));
    let text = format!("In TOI all writes of the cluster would wait {wait}; the policy allows {allowed}.");
    Suitability::no(Reason::new(ReasonCode::StallOverPolicy, text)).with_conditions(vec![write_stall(&wait)])
}

/// Formats a time and the limit that it exceeds. Uses milliseconds where rounding would make them look equal.
fn format_time_and_limit(time: f64, limit: f64) -> (String, String) {
    match (seconds(time), seconds(limit)) {
        (shown, allowed) if shown != allowed => (shown, allowed),
        _ => (format!("{:.0} ms", (time * 1e3).floor() + 1.0), format!("{:.0} ms", limit * 1e3)),
    }
}

fn write_stall(how_long: &str) -> Condition {
    Condition::new(
        Risk::WriteStall,
        format!("All writes of the cluster wait for {how_long}, and once sent the statement cannot be stopped."),
    )
}

fn rsu_verdict(facts: &Facts) -> Suitability {
    if let Rolling::Nodes(nodes) = facts.rolling
        && nodes <= facts.policy.min_serving
    {
        let text = format!(
            "A roll takes one node out of service. Only {nodes} serve now, and the policy requires {} to stay.",
            facts.policy.min_serving
        );
        // No answer overrides this: the last serving nodes are never drained.
        return Suitability::no(Reason::new(ReasonCode::TooFewNodes, text));
    }
    if let Some(misfits) = facts.misfits {
        // No answer overrides incompatible rows: RSU would stop after its first node.
        return Suitability::no(misfits.clone());
    }
    let differs = |reason: &&Reason| reason.is_any(&[ReasonCode::RowsDiffer, ReasonCode::RowsDifferInRoll]);
    if let Some(reason) = facts.stays_here.filter(differs)
        && facts.rsu.verdict != Verdict::Unsafe
    {
        return Suitability::no(reason.clone());
    }
    match facts.rsu.verdict {
        Verdict::Safe => Suitability::yes(Reason::new(
            ReasonCode::RollSafe,
            "The old and the new schema are compatible, so RSU changes one node after the other, out of rotation, \
             while the others serve.",
        )),
        Verdict::Conditional => conditional_rsu_verdict(facts),
        Verdict::Unsafe => {
            let mut all = facts.rsu.conditions.clone();
            all.push(Condition::new(
                Risk::RollUnsafe,
                "While nodes have different schemas, a row written on one node is lost or differs on another. \
                 The application must not write to the table until every node is changed.",
            ));
            let text = "RSU is not safe: replication breaks while nodes have different schemas.";
            Suitability::no(Reason::of_harm(Risk::RollUnsafe, text)).with_conditions(all)
        }
    }
}

/// Judges RSU that is safe only under conditions. Each must be enforced by guard triggers, or accepted by the user.
fn conditional_rsu_verdict(facts: &Facts) -> Suitability {
    let guards = facts.unguardable.is_none() && facts.policy.allows(Strategy::Guards);
    let kept = |condition: &&Condition| guards && condition.risk().is_some_and(|risk| !facts.promises.contains(&risk));
    let conditions: Vec<Condition> =
        facts.rsu.conditions.iter().filter(|condition| !kept(condition)).cloned().collect();
    let open = Vec::from_iter(facts.questions_on(&conditions).into_iter().map(|question| question.risk.code()));
    if !open.is_empty() {
        let why = facts.unguardable.map_or(String::new(), |reason| format!(" {}", reason.text));
        let text = format!("RSU is safe only under conditions that are not accepted yet: {}.{why}", open.join(", "));
        return Suitability::no(Reason::new(ReasonCode::RollConditionsOpen, text)).with_conditions(conditions);
    }
    if conditions.len() == facts.rsu.conditions.len() {
        let text = "RSU is safe under the conditions that you have accepted.";
        return Suitability::yes(Reason::new(ReasonCode::RollConditionsAccepted, text)).with_conditions(conditions);
    }
    let unasked = |one: &&Rejection| {
        one.is_expected() && !facts.allows(Risk::WritesRejected) && !one.promise.is_some_and(|risk| facts.allows(risk))
    };
    if facts.rejections.iter().any(|one| unasked(&one)) {
        let text = rejected_writes::describe_rejections(
            facts.rejections.iter().filter(unasked),
            facts.roll_seconds.map(seconds),
        );
        let reason = Reason::of_harm(Risk::WritesRejected, format!("RSU would make valid statements fail. {text}"));
        let condition = Condition::new(Risk::WritesRejected, text);
        return Suitability::no(reason).with_conditions(conditions.into_iter().chain([condition]).collect());
    }
    const FENCED_ROLL_REASON: &str = "Triggers keep writes out of the table, and the nodes' rows are compared. Then one node after the \
                          other converts the table, and stays in rotation.";
    const GUARDED_ROLL_REASON: &str = "The old and the new schema are compatible while triggers refuse values that fit only one of them. \
                           So RSU changes one node after the other, out of rotation, while the others serve.";
    let is_fenced = facts.rejections.iter().any(|one| one.writes == Writes::All);
    let mut text = if is_fenced { FENCED_ROLL_REASON } else { GUARDED_ROLL_REASON }.to_owned();
    if !facts.rejections.is_empty() {
        text = format!(
            "{text} {}",
            rejected_writes::describe_rejections(facts.rejections.iter(), facts.roll_seconds.map(seconds))
        );
    }
    Suitability {
        guarded: true,
        ..Suitability::yes(Reason::new(ReasonCode::RollGuarded, text)).with_conditions(conditions)
    }
}

pub(in crate::plan) fn shadow_table_reason() -> Reason {
    let text = "A shadow table with the new definition is backfilled while triggers mirror each write into it. Then one RENAME swaps \
                it in. Triggers and foreign keys stay in force. A write that the new definition cannot hold fails from the start. \
                Transactions must be retried after 1213, and with innodb_snapshot_isolation after 1020 too.";
    Reason::new(ReasonCode::CopiedBeside, text)
}

fn no_shadow_table(why: &str) -> Reason {
    Reason::new(ReasonCode::NoShadowTable, format!("The table cannot be copied to a shadow table. {why}"))
}

fn leave_out_method() -> Reason {
    let text = "Leave out --method. Then the plan chooses a method that the policy allows, if there is one.";
    Reason::new(ReasonCode::MethodAuto, text)
}

/// Returns `answer`, or a rejection if the policy forbids the strategy `way`.
fn reject_if_forbidden(facts: &Facts, way: Strategy, answer: Suitability) -> Suitability {
    if !answer.acceptable || facts.policy.allows(way) {
        return answer;
    }
    let text = format!("The policy forbids the method `{}` (forbid).", way.name());
    Suitability::no(Reason::new(ReasonCode::WayForbidden, text))
}

fn automatic(facts: &Facts, toi: Suitability, rsu: Suitability) -> Decision {
    let (toi, rsu) = (reject_if_forbidden(facts, Strategy::Toi, toi), reject_if_forbidden(facts, Strategy::Rsu, rsu));
    let rejects_writes = rsu.reason.harm() == Some(Risk::WritesRejected);
    let toi = match toi.acceptable && facts.needs_fence && (rsu.guarded || rejects_writes) {
        true => {
            let text = "A write just before the conversion in TOI would reach one node only.";
            Suitability::no(Reason::new(ReasonCode::ToiUnfenced, text))
        }
        false => toi,
    };
    if toi.acceptable {
        return Decision::new(Method::Toi, vec![toi.reason]);
    }
    let can_copy = matches!(facts.shadow_table, Some(Ok(())));
    if rsu.acceptable {
        if can_copy && let Some(why) = facts.rather_copy {
            return Decision::new(Method::ShadowTable, vec![toi.reason, why.clone(), shadow_table_reason()]);
        }
        let mut reasons = vec![toi.reason, rsu.reason];
        // The preflight will refuse this roll, and can only name what the roll lacks.
        if let Some(Err(why)) = facts.shadow_table
            && facts.rather_copy.is_some_and(|reason| reason.is(ReasonCode::CannotRoll))
        {
            reasons.push(Reason::new(ReasonCode::CannotRoll, format!("No shadow table can replace the roll. {why}")));
        }
        return Decision { guarded: rsu.guarded, ..Decision::new(Method::Rsu, reasons) };
    }
    if can_copy {
        return Decision::new(Method::ShadowTable, vec![toi.reason, rsu.reason, shadow_table_reason()]);
    }
    let may_stall = !toi.conditions.is_empty() && facts.policy.allows(Strategy::Toi);
    let stall = if may_stall { facts.questions_on(&toi.conditions) } else { Vec::new() };
    if may_stall && stall.is_empty() {
        return Decision { conditions: toi.conditions, ..Decision::new(Method::Toi, vec![toi.reason]) };
    }
    let alternatives = Vec::from_iter(may_stall.then(|| toi_in_a_window(facts, &stall)));
    let may_roll =
        facts.policy.allows(Strategy::Rsu) && (rejects_writes || rsu.reason.is(ReasonCode::RollConditionsOpen));
    let questions = if may_roll { facts.questions_on(&rsu.conditions) } else { stall };
    let mut reasons = vec![toi.reason, rsu.reason];
    if let Some(Err(why)) = facts.shadow_table {
        reasons.push(no_shadow_table(why));
    }
    Decision { alternatives, questions, ..Decision::new(Method::Refuse, reasons) }
}

fn toi_in_a_window(facts: &Facts, stall: &[Question]) -> Reason {
    let price = facts.toi.stall_seconds.map_or_else(
        || "a write stall of unknown length".to_owned(),
        |stall| format!("a cluster-wide write stall of about {}", seconds(stall)),
    );
    let text = format!("Run it in TOI in a maintenance window, with {price}: {}.", advice::option(stall));
    Reason::new(ReasonCode::ToiInAWindow, text)
}

fn overridden(facts: &Facts, method: Method, answer: Suitability) -> Decision {
    let questions = facts.questions_on(&answer.conditions);
    let wanted = match method {
        Method::Rsu => "rsu",
        Method::ShadowTable => "shadow-table",
        _ => "toi",
    };
    let asked = Reason::new(ReasonCode::MethodOverride, format!("--method {wanted} was given."));
    let hopeless = !answer.acceptable && answer.conditions.is_empty();
    if hopeless || !questions.is_empty() {
        let alternatives = vec![leave_out_method()];
        let refused = Decision::new(Method::Refuse, vec![answer.reason, asked]);
        return Decision { conditions: answer.conditions, alternatives, questions, ..refused };
    }
    let Suitability { conditions, guarded, .. } = answer;
    Decision { conditions, guarded, ..Decision::new(method, vec![asked, answer.reason]) }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::ddl::Flow;

    fn compatibility(verdict: Verdict, codes: &[&str]) -> Compatibility {
        let conditions = codes.iter().map(|code| Condition { code: (*code).to_owned(), text: String::new() }).collect();
        Compatibility { verdict, old_to_new: Flow::Ok, new_to_old: Flow::Ok, conditions }
    }

    struct Case {
        metadata_only: bool,
        max_stall: f64,
        stall: Option<f64>,
        rsu: Compatibility,
        misfits: Option<Reason>,
        wanted: Override,
        accepted: &'static [&'static str],
        nodes: usize,
        /// Conditions that triggers keep.
        kept: &'static [&'static str],
        unguardable: Option<Reason>,
        forbid: Vec<Strategy>,
        rejections: Vec<Rejection>,
    }

    impl Default for Case {
        fn default() -> Self {
            Self {
                metadata_only: false,
                max_stall: 1.0,
                stall: Some(10.0),
                rsu: compatibility(Verdict::Safe, &[]),
                misfits: None,
                wanted: Override::Auto,
                accepted: &[],
                nodes: 3,
                kept: &[],
                unguardable: None,
                forbid: Vec::new(),
                rejections: Vec::new(),
            }
        }
    }

    fn check(case: Case, expected: Method, code: &str) -> Vec<String> {
        let consent: Consent = case.accepted.join(",").parse().unwrap();
        let risks = case.rsu.conditions.iter().filter_map(Condition::risk);
        let promises: Vec<Risk> = risks.filter(|risk| !case.kept.contains(&risk.code())).collect();
        let max_stall = Duration::from_secs_f64(case.max_stall);
        let decision = decide(&Facts {
            needs_fence: false,
            metadata_only: case.metadata_only,
            stays_here: None,
            rejections: &case.rejections,
            roll_seconds: Some(30.0),
            shortest: 0.02,
            rsu: &case.rsu,
            promises: &promises,
            unguardable: case.unguardable.as_ref(),
            misfits: case.misfits.as_ref(),
            shadow_table: None,
            rather_copy: None,
            toi: Estimate { stall_seconds: case.stall, ..Estimate::default() },
            uncertainty: 2.0,
            policy: &Policy { max_stall, forbid: case.forbid, ..Policy::default() },
            rolling: Rolling::Nodes(case.nodes),
            wanted: case.wanted,
            subject: &Subject::CLUSTER,
            consent: Some(&consent),
        });
        assert_eq!(decision.method, expected, "{decision:?}");
        assert!(decision.reasons.iter().any(|reason| reason.code == code), "{decision:?}");
        assert_eq!(decision.guarded, code == "roll-guarded", "{decision:?}");
        decision.questions.iter().map(|question| question.risk.to_string()).collect()
    }

    #[test]
    fn metadata_goes_by_toi_whatever_the_compatibility() {
        let rsu = compatibility(Verdict::Unsafe, &[]);
        check(Case { metadata_only: true, stall: Some(0.02), rsu, ..Case::default() }, Method::Toi, "toi-brief");
    }

    #[test]
    fn definitions_alone_may_stall_too_long() {
        let rsu = || compatibility(Verdict::Unsafe, &[]);
        let case = |stall, max_stall| Case {
            metadata_only: true,
            stall: Some(stall),
            max_stall,
            rsu: rsu(),
            ..Case::default()
        };
        check(case(50.0, 1.0), Method::Refuse, "stall-over-policy");
        check(case(0.6, 1.0), Method::Refuse, "stall-over-policy");
        check(case(0.4, 1.0), Method::Toi, "toi-brief");
        // No policy forbids the shortest statement.
        check(case(0.02, 0.0), Method::Toi, "toi-brief");
        check(case(0.2, 0.1), Method::Refuse, "stall-over-policy");
        check(Case { stall: None, ..case(0.0, 1.0) }, Method::Refuse, "stall-unknown");
    }

    #[test]
    fn a_short_stall_goes_by_toi_only_when_twice_the_estimate_still_fits() {
        check(Case { stall: Some(0.4), ..Case::default() }, Method::Toi, "stall-within-policy");
        check(Case { stall: Some(0.6), ..Case::default() }, Method::Rsu, "stall-over-policy");
    }

    #[test]
    fn an_unknown_size_is_never_cheap() {
        check(Case { stall: None, ..Case::default() }, Method::Rsu, "stall-unknown");
    }

    #[test]
    fn conditions_must_be_accepted_by_name() {
        let rsu = || compatibility(Verdict::Conditional, &["no-nulls", "no-duplicates"]);
        let open = check(Case { rsu: rsu(), ..Case::default() }, Method::Refuse, "roll-conditions-open");
        assert_eq!(open, ["no-nulls", "no-duplicates"]);
        let half: &[&str] = &["no-nulls"];
        let open =
            check(Case { rsu: rsu(), accepted: half, ..Case::default() }, Method::Refuse, "roll-conditions-open");
        assert_eq!(open, ["no-duplicates"]);
        let forbid = vec![Strategy::Rsu];
        let open = check(Case { rsu: rsu(), forbid, ..Case::default() }, Method::Refuse, "roll-conditions-open");
        assert_eq!(open, ["write-stall"], "the policy forbids the roll whatever is accepted");
        let accepted: &[&str] = &["no-nulls", "no-duplicates"];
        check(Case { rsu: rsu(), accepted, ..Case::default() }, Method::Rsu, "roll-conditions-accepted");
    }

    #[test]
    fn triggers_keep_what_nobody_has_to_promise() {
        let rsu = || compatibility(Verdict::Conditional, &["no-nulls", "single-writer"]);
        let kept: &[&str] = &["no-nulls"];
        let both: &[&str] = &["no-nulls", "single-writer"];
        check(Case { rsu: rsu(), kept: both, ..Case::default() }, Method::Rsu, "roll-guarded");
        check(Case { rsu: rsu(), kept: both, wanted: Override::Rsu, ..Case::default() }, Method::Rsu, "roll-guarded");
        // The guards leave one condition open, which the user can accept.
        check(Case { rsu: rsu(), kept, ..Case::default() }, Method::Refuse, "roll-conditions-open");
        let accepted: &[&str] = &["single-writer"];
        check(Case { rsu: rsu(), kept, accepted, ..Case::default() }, Method::Rsu, "roll-guarded");
        // An answer that nobody has asked for takes no guard away.
        check(Case { rsu: rsu(), kept, accepted: both, ..Case::default() }, Method::Rsu, "roll-guarded");
        // If the account may not create triggers, consent is still required.
        let unguardable = Some(Reason::new(ReasonCode::NoGuards, "The account lacks TRIGGER."));
        check(Case { rsu: rsu(), kept: both, unguardable, ..Case::default() }, Method::Refuse, "roll-conditions-open");
        let forbid = vec![Strategy::Guards];
        check(Case { rsu: rsu(), kept: both, forbid, ..Case::default() }, Method::Refuse, "roll-conditions-open");
    }

    #[test]
    fn guards_that_reject_what_the_application_sends_need_consent() {
        let case = |writes, seen: &[&str], accepted| {
            let seen = seen.iter().map(|query| (*query).to_owned()).collect();
            let rejections = vec![Rejection { parent: None, writes, text: String::new(), promise: None, seen }];
            let rsu = compatibility(Verdict::Conditional, &["no-duplicates"]);
            Case { rsu, kept: &["no-duplicates"], rejections, accepted, ..Case::default() }
        };
        check(case(Writes::Replacing, &[], &[]), Method::Rsu, "roll-guarded");
        for (writes, seen) in [(Writes::Replacing, &["REPLACE"][..]), (Writes::Deleting, &[]), (Writes::Any, &[])] {
            assert_eq!(check(case(writes.clone(), seen, &[]), Method::Refuse, "writes-rejected"), ["writes-rejected"]);
            check(case(writes, seen, &["writes-rejected"]), Method::Rsu, "roll-guarded");
        }
    }

    #[test]
    fn a_way_that_the_policy_forbids_is_not_taken() {
        check(Case { forbid: vec![Strategy::Rsu], ..Case::default() }, Method::Refuse, "way-forbidden");
        check(Case { forbid: vec![Strategy::Toi], stall: Some(0.1), ..Case::default() }, Method::Rsu, "way-forbidden");
    }

    #[test]
    fn no_word_accepts_away_what_the_rows_have_against_a_roll() {
        let rsu = || compatibility(Verdict::Conditional, &["ascii-only"]);
        let misfits = || Some(Reason::new(ReasonCode::RowsMisfit, ""));
        let accepted: &[&str] = &["ascii-only"];
        for wanted in [Override::Auto, Override::Rsu] {
            check(Case { rsu: rsu(), wanted, accepted, ..Case::default() }, Method::Rsu, "roll-conditions-accepted");
            let case = Case { rsu: rsu(), misfits: misfits(), wanted, accepted, ..Case::default() };
            check(case, Method::Refuse, "rows-misfit");
        }
        // Incompatible rows do not matter in TOI: no row replicates between different schemas.
        let accepted: &[&str] = &["write-stall"];
        let case = Case { rsu: rsu(), misfits: misfits(), wanted: Override::Toi, accepted, ..Case::default() };
        check(case, Method::Toi, "method-override");
    }

    #[test]
    fn the_last_serving_nodes_are_never_drained_whatever_was_accepted() {
        check(Case { nodes: 2, ..Case::default() }, Method::Refuse, "too-few-nodes");
        let accepted: &[&str] = &["roll-unsafe"];
        check(Case { nodes: 2, wanted: Override::Rsu, accepted, ..Case::default() }, Method::Refuse, "too-few-nodes");
    }

    #[test]
    fn an_override_needs_each_condition_that_was_printed() {
        check(Case { wanted: Override::Toi, ..Case::default() }, Method::Refuse, "stall-over-policy");
        check(
            Case { wanted: Override::Toi, accepted: &["write-stall"], ..Case::default() },
            Method::Toi,
            "method-override",
        );
        let rsu = || compatibility(Verdict::Unsafe, &["no-orphans"]);
        check(
            Case { wanted: Override::Rsu, rsu: rsu(), accepted: &["roll-unsafe"], ..Case::default() },
            Method::Refuse,
            "roll-unsafe",
        );
        let accepted: &[&str] = &["roll-unsafe", "no-orphans"];
        check(Case { wanted: Override::Rsu, rsu: rsu(), accepted, ..Case::default() }, Method::Rsu, "method-override");
    }

    #[test]
    fn seconds_read_like_a_person_says_them() {
        for (value, expected) in
            [(0.02, "20 ms"), (0.0, "1 ms"), (1.0, "1.0 s"), (12.6, "13 s"), (600.0, "10 min"), (9000.0, "2.5 h")]
        {
            assert_eq!(seconds(value), expected);
        }
    }

    #[test]
    fn a_stall_never_reads_like_the_limit_that_it_exceeds() {
        assert_eq!(format_time_and_limit(0.3204, 0.3), ("321 ms".to_owned(), "300 ms".to_owned()));
        assert_eq!(format_time_and_limit(0.6, 0.3), ("0.6 s".to_owned(), "0.3 s".to_owned()));
    }
}
