//! The codes of reasons that one part of the program gives and another one looks for. Users see them too, so they stay.

// Why a statement costs what it does, or is refused.
pub(crate) const DEMANDS_COPY: &str = "demands-copy";
pub(crate) const DOES_NOT_FIT: &str = "does-not-fit";
pub(crate) const INSTANT_BLOCKED: &str = "instant-blocked";
pub(crate) const INSTANT_COMPRESSED: &str = "instant-compressed";
pub(crate) const INSTANT_FULLTEXT: &str = "instant-fulltext";
pub(crate) const INSTANT_INDEXED_VIRTUAL: &str = "instant-indexed-virtual";
pub(crate) const MISSING_FACT: &str = "missing-fact";
pub(crate) const NOT_IN_VERSION: &str = "not-in-version";
pub(crate) const NOT_NULL: &str = "not-null";
pub(crate) const REFUSED_BY_SERVER: &str = "refused-by-server";
pub(crate) const RESERVED_WORD: &str = "reserved-word";
pub(crate) const SEQUENCE_CACHE: &str = "sequence-cache";
pub(crate) const SYNTAX: &str = "syntax";

// Conditions of a roll.
pub(crate) const DROPPED_COLUMN_UNUSED: &str = "dropped-column-unused";
pub(crate) const NEW_COLUMN_UNUSED: &str = "new-column-unused";
pub(crate) const RENAMED_COLUMN_UNUSED: &str = "renamed-column-unused";
pub(crate) const ROLL_CONDITIONS_OPEN: &str = "roll-conditions-open";

// What a row check looks for.
pub(crate) const DUPLICATES: &str = "duplicates";
pub(crate) const INVALID_CHARACTERS: &str = "invalid-characters";
pub(crate) const INVALID_VALUES: &str = "invalid-values";
pub(crate) const MEMBERS_IN_USE: &str = "members-in-use";
pub(crate) const NULLS: &str = "nulls";
pub(crate) const ORPHANS: &str = "orphans";
pub(crate) const OUT_OF_RANGE: &str = "out-of-range";
pub(crate) const TOO_LONG: &str = "too-long";
pub(crate) const VIOLATIONS: &str = "violations";
/// The alternative of a refused statement that TOI can run, with a longer stall than the policy allows.
pub(crate) const TOI_IN_A_WINDOW: &str = "toi-in-a-window";
/// How long TOI would stop the writes is not known.
pub(crate) const STALL_UNKNOWN: &str = "stall-unknown";
/// The server is newer than any that the tests have met.
pub(crate) const UNTESTED_VERSION: &str = "untested-version";
/// A row change runs in chunks.
pub(crate) const IN_CHUNKS: &str = "rows-in-parts";
