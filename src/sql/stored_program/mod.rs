//! Procedures and blocks: where they end, the statements in them, and the tree of their steps.

pub(crate) mod blocks;
pub(crate) mod body;
pub(crate) mod statement;
pub(crate) mod tree;
