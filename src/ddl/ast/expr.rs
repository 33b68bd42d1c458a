//! Expressions: kept as text, with what a judgement needs to know about them.

use super::Ident;
use crate::sql::{Function, Span};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expr {
    /// The whole expression, without parentheses that belong to the clause around it.
    pub span: Span,
    pub facts: ExprFacts,
}

/// What an expression refers to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExprFacts {
    /// Columns that it reads, in order of appearance, each name once (compared without case).
    pub columns: Vec<Ident>,
    /// Functions that it calls, in lower case, each once. `CURRENT_TIMESTAMP` without parentheses is one too.
    pub functions: Vec<String>,
    /// It reads a user or system variable.
    pub variables: bool,
    /// It reads a user variable, `@name`.
    pub user_variables: bool,
    pub subquery: bool,
    /// It is one literal, possibly signed or with a character set prefix; `NULL` counts.
    pub literal: bool,
    /// It is the word NULL.
    pub null: bool,
}

impl ExprFacts {
    /// Whether two evaluations on the same row may differ: the clock, a random number, the session, a sequence.
    /// A stored function is not known here; ask [`ExprFacts::functions`] for it.
    pub(crate) fn is_volatile(&self) -> bool {
        self.variables || self.subquery || self.volatile_functions().next().is_some()
    }

    /// Whether nothing but the clock makes it volatile.
    pub(crate) fn is_volatile_by_clock_only(&self) -> bool {
        !self.variables && !self.subquery && self.volatile_functions().all(|name| Function::Clock.applies_to(name))
    }

    /// The functions that make it volatile, in lower case.
    pub(crate) fn volatile_functions(&self) -> impl Iterator<Item = &str> {
        self.functions.iter().map(String::as_str).filter(|name| Function::Volatile.applies_to(name))
    }
}
