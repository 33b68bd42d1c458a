//! Tells statements apart without keeping their text.

use sha2::{Digest, Sha256};

use super::dialect::Dialect;
use super::lexer::tokens;
use super::secret::for_digest;

/// Identifies a statement and its values, whatever its comments and spacing. Secrets are no part of it.
pub(crate) fn digest(sql: &str, dialect: Dialect, values: &[u8]) -> String {
    let (sql, mut hash) = (for_digest(sql), Sha256::new());
    for token in tokens(&sql, dialect) {
        hash.update(token.text(&sql));
        hash.update([0]);
    }
    hex::encode(&hash.chain_update(values).finalize()[..12])
}
