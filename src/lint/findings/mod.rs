//! What rules have found: its form, its fixes, and what is suppressed or folded.

pub(crate) mod deduplicate;
pub(crate) mod finding;
pub(crate) mod fingerprint;
pub(crate) mod fix;
pub(crate) mod fold_across_files;
pub(crate) mod sink;
pub(crate) mod suppress;
