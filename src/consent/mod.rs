//! What a user must agree to before a run does harm, and whether they have.
//!
//! | type | what it is |
//! |---|---|
//! | [`Risk`] | a kind of harm: one row for each code |
//! | [`Subject`] | what is harmed: a statement's data, a file, a node, the cluster |
//! | [`Question`] | a risk to a subject, with its cause and a safer way |
//! | [`Consent`] | the answers: from options, the policy, a saved plan, `resume` and the terminal |
//! | [`WrittenAnswer`] | an answer that stands in the migration, before its statement |
//!
//! A new question is one row in `risk.rs`, and one call of [`Consent::require`] where the harm is found. [`advice`] words how to
//! answer it, and no other module spells the option.
//!
//! An answer lets its subject go on, and does nothing else. So a method is chosen without the answers first, and they count only for
//! what is refused then (`plan/build/mod.rs`).

pub mod advice;
mod answers;
mod question;
mod risk;
mod site;
mod subject;
mod written;

pub use answers::Consent;
pub use question::Question;
pub use risk::{Risk, Scope};
pub use site::SiteQuestion;
pub use subject::Subject;
pub(crate) use subject::statement_id;
pub use written::WrittenAnswer;
pub(crate) use written::{AnswerReader, Directive, without_answer};
