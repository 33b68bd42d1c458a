//! The words in which a judgement on a statement is given.

use serde::{Deserialize, Serialize};

use crate::consent::Risk;
use crate::reason_code::{Consequence, ReasonCode};
use crate::sql::Span;

/// What the server does when it is left to itself, cheapest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Algorithm {
    /// Metadata only.
    Instant,
    /// Index work only; the rows stay where they are.
    Nocopy,
    /// A rebuild of the table inside the engine.
    Inplace,
    /// A new table, filled row by row.
    Copy,
}

impl Algorithm {
    pub const fn keyword(self) -> &'static str {
        match self {
            Self::Instant => "INSTANT",
            Self::Nocopy => "NOCOPY",
            Self::Inplace => "INPLACE",
            Self::Copy => "COPY",
        }
    }
}

/// The weakest lock that the server accepts for a statement, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Lock {
    /// Reads and writes go on.
    None,
    /// Reads go on.
    Shared,
    /// Nothing goes on.
    Exclusive,
}

impl Lock {
    pub const fn keyword(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::Shared => "SHARED",
            Self::Exclusive => "EXCLUSIVE",
        }
    }
}

/// What happens to rows that are written under one schema and applied under the other, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Flow {
    /// Every row arrives as it was written.
    Ok,
    /// It does while the named conditions hold.
    Conditional,
    /// The applying node's row differs from the writing node's, and nothing says so.
    Differs,
    /// The applying node fails, and is voted out of the cluster.
    Lost,
}

/// Whether a statement may roll through the cluster node by node while the application writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Whatever the application does with either schema meanwhile.
    Safe,
    /// While the named conditions hold.
    Conditional,
    /// Not at all.
    Unsafe,
}

/// Something that must hold for a statement to be safe, with the code of the risk that it does not.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Condition {
    /// Kebab case, stable: `new-column-unused`.
    pub code: String,
    /// What the application must not do, and until when.
    pub text: String,
}

impl Condition {
    pub(crate) fn new(risk: Risk, text: impl Into<String>) -> Self {
        Self { code: risk.code().to_owned(), text: text.into() }
    }

    /// `None` for a code that only an earlier release had.
    pub(crate) fn risk(&self) -> Option<Risk> {
        Risk::parse(&self.code)
    }
}

/// Why something was judged as it was.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Reason {
    /// Kebab case, stable: `metadata-only`.
    pub code: String,
    /// A full sentence.
    pub text: String,
}

impl Reason {
    /// A reason by its code, which programs rely on, and its text for people.
    pub(crate) fn new(code: ReasonCode, text: impl Into<String>) -> Self {
        Self::of_statement(code.as_str(), text)
    }

    /// What a statement means on a server, by whichever client it is sent. Tables of rules hold these codes, and none is a harm of ours.
    pub(crate) fn of_statement(code: impl Into<String>, text: impl Into<String>) -> Self {
        Self { code: code.into(), text: text.into() }
    }

    /// A harm that a statement would do. The plan asks about it, or takes another method.
    pub(crate) fn of_harm(risk: Risk, text: impl Into<String>) -> Self {
        Self::of_statement(risk.code(), text)
    }

    /// The risk that it names. A note may have the code of one, such as `data-loss`, and is none.
    pub(crate) fn harm(&self) -> Option<Risk> {
        if ReasonCode::parse(&self.code).is_some() { None } else { Risk::parse(&self.code) }
    }

    pub(crate) fn consequence(&self) -> Consequence {
        ReasonCode::parse(&self.code).map_or(Consequence::Explanation, ReasonCode::consequence)
    }

    pub(crate) fn is(&self, code: ReasonCode) -> bool {
        self.code == code.as_str()
    }

    pub(crate) fn is_any(&self, codes: &[ReasonCode]) -> bool {
        codes.iter().any(|code| self.is(*code))
    }
}

/// Whether old and new schema can live side by side while a change rolls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compatibility {
    /// The worst of both directions, with the conditions counted.
    pub verdict: Verdict,
    /// Rows written on an unchanged node and applied on a changed one.
    pub old_to_new: Flow,
    /// Rows written on a changed node and applied on an unchanged one.
    pub new_to_old: Flow,
    /// What must hold meanwhile, in the order in which it should be read.
    pub conditions: Vec<Condition>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub code: ReasonCode,
    /// What does not go, why, and what does, in full sentences.
    pub text: String,
    /// The part of the statement that is to blame; `None` for all of it.
    pub span: Option<Span>,
    /// The word of another database that is to blame. Programs that serve several databases replace such words before they send a
    /// migration.
    pub foreign: Option<&'static str>,
}

impl Refusal {
    /// It does not fit the tables as they are.
    pub fn does_not_fit(span: impl Into<Option<Span>>, text: impl Into<String>) -> Self {
        Self { code: ReasonCode::DoesNotFit, text: text.into(), span: span.into(), foreign: None }
    }

    /// The server cannot read it.
    pub fn syntax(span: impl Into<Option<Span>>, text: impl Into<String>) -> Self {
        Self { code: ReasonCode::Syntax, ..Self::does_not_fit(span, text) }
    }
}
