//! The questions about a site that the servers may be unable to answer. `accept` in `[policy]` answers each once and for all.

use super::{Finding, Verdict};
use crate::plan::{Plan, Policy};
use crate::reason_code::ReasonCode;

/// A rebuild by the plain client needs room for its table too. But a copy's rows also enter each binary log, and from this size on they
/// fill several files of it, so the run asks where it cannot see the disks.
pub(crate) const LARGE_COPY_BYTES: u64 = 10_000_000_000;

/// What only the people of a site may know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SiteQuestion {
    InsertIds,
    NamedLocks,
    Replicas,
    DiskSpace,
}

impl SiteQuestion {
    pub(crate) const ALL: [Self; 4] = [Self::InsertIds, Self::NamedLocks, Self::Replicas, Self::DiskSpace];

    pub(crate) const fn code(self) -> &'static str {
        let harm = match self {
            Self::InsertIds => ReasonCode::InsertIdLost,
            Self::NamedLocks => ReasonCode::LockReleased,
            Self::Replicas => ReasonCode::ReplicationStops,
            Self::DiskSpace => ReasonCode::DiskSpace,
        };
        harm.accept_code()
    }

    /// What the answer states.
    pub(crate) const fn claim(self) -> &'static str {
        match self {
            Self::InsertIds => "no application draws numbers by LAST_INSERT_ID(expr)",
            Self::NamedLocks => "no application relies on GET_LOCK",
            Self::Replicas => {
                "the replicas that the account cannot log in to have no filters or parallel threads, and give no dumps during a run"
            }
            Self::DiskSpace => "each node has room for three times the largest table",
        }
    }

    pub(crate) fn is_answered(self, plan: &Plan) -> bool {
        plan.accepts(self.code()) || self.is_answered_by(&plan.policy)
    }

    pub(crate) fn is_answered_by(self, policy: &Policy) -> bool {
        policy.accept.iter().any(|code| code == self.code())
    }

    /// The finding that asks. `otherwise` says how the run could see for itself.
    pub(crate) fn ask(self, plan: &Plan, check: &str, saw: impl Into<String>, otherwise: &str) -> Finding {
        let (code, claim) = (self.code(), self.claim());
        let codes = Vec::from_iter(plan.policy.accept.iter().map(String::as_str).chain([code]));
        let advice = format!(
            "If {claim}, add --accept {code}, or write this under [policy] in schema.toml: accept = {codes:?}. {otherwise}"
        );
        Finding { is_question: true, ..Finding::new(check, Verdict::Failed, saw, advice.trim_end()) }
    }
}
