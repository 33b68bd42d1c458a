//! What makes a statement ready for a roll.

/// What goes before a statement, and after it, so that more of the conditions for a roll of it can be kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preparation {
    /// The statement before it.
    pub first: String,
    /// The statement itself, as it is to be sent then.
    pub then: String,
    /// The statements after it, where something is to go again.
    pub last: Vec<String>,
}
