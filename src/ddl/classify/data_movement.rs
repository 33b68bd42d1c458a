//! How much of a table a statement reads and writes.

/// What a statement has the server read and write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Moves {
    /// Definitions only.
    Nothing,
    /// Rows are read, and nothing is written.
    Reads,
    /// Rows are read to build keys.
    Keys,
    /// The rows of some partitions are rewritten.
    Partitions,
    /// Every row is rewritten.
    Rows,
}
