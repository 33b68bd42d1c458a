//! All that the referee lets pass although the plain client would not show it: a question, a stop, an error or a difference.
//!
//! A verdict names each leniency that it has needed, and a trial counts them. `pairs::planted` has a fault for each that it must
//! not excuse, and does not compile without one.

use std::collections::BTreeSet;

macro_rules! leniencies {
    ($($(#[$meaning:meta])* $variant:ident $name:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Leniency {
            $($(#[$meaning])* $variant,)*
        }

        impl Leniency {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

leniencies! {
    // Questions that the operator answers. The migration then has to complete.

    /// Whether the values in new columns stay, where the case says that its client writes such values.
    ClientValues "client-values",
    /// The same beside REPLACE: a replaced row looks like one that was cleared.
    ReplacedRow "replaced-row",
    /// The same under `migrate` after a signal, which takes the fingerprints of a fill along.
    LostFingerprints "lost-fingerprints",
    /// `writes-rejected`, after the client has written.
    LongFence "long-fence",
    /// `no-rollback`, where the case has one of the documented obstacles to a trial.
    NoTrial "no-trial",
    /// A second start of `migrate` asks about the row changes that an earlier one has completed.
    CompletedRows "completed-rows",
    /// Under `migrate`, a question whose `Next:` adds the answer.
    AdvisedAnswer "advised-answer",

    // Questions that end the case. The migration does not count as run.

    /// `migrate` asks before it opens a gap, and the client has sent statements.
    ClientAtGap "client-at-gap",
    /// `migrate` asks before it removes a source or adds a key again, and the client has written.
    WrittenSource "written-source",
    /// `migrate` asks about a source that is too large for a checksum.
    UncheckedSource "unchecked-source",
    /// A roll has a condition that the case's client would break.
    BrokenCondition "broken-condition",
    /// A signal has ended `migrate` while a statement of the tool committed.
    UnknownCommit "unknown-commit",
    /// After a signal the client has written past a fence, and `abort` has ended the run. What the run fills is not compared.
    AbortedFill "aborted-fill",

    // Errors of the client.

    /// One error 1317 of a prepared statement. Of 3,874 that a plain ALTER aborted, two got it in the place of 1213 (10.11.19).
    Interrupted "interrupted",
    /// Error 1020 or 1064 with the words that `docs/troubleshooting/errors.md` gives.
    StatedError "stated-error",

    // Differences from the plain server. All but the first are allowed only in a row that the client has written.

    /// A deploy has stopped while its source is still there, so a write may count as coming between any two statements.
    BetweenStatements "between-statements",
    /// In such a deploy, a filled column is not what the fill computes. What the fill sets off may then differ in that row too.
    UnfinishedFill "unfinished-fill",
    /// After `recompute-values`, the table's triggers have fired once more.
    Recomputed "recomputed",
    /// The fill's own condition leaves out a row that the client has filled, so the table's triggers have fired once less.
    FilledByClient "filled-by-client",
    /// The client has changed the source of a fill that keeps it, and the new column holds what the old source gives.
    SourceStays "source-stays",
}

/// The leniencies that one verdict has needed.
pub type Used = BTreeSet<Leniency>;
