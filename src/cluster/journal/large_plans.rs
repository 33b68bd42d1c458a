//! A plan that does not fit into one packet. Its text is stored in pieces, as a list of the journal, and the run names that list.

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{ENCLOSING_RUN_FIELD, Journal, PIECES_FIELD};
use crate::cluster::{ClusterError, quote_text};

/// Quoted, a piece has twice as many bytes at most. That fits the smallest `max_allowed_packet` in use, 1 MB.
const PIECE_BYTES: usize = 400 << 10;
/// What the rest of a transaction that stores a plan may take of its packet.
const HEADROOM_BYTES: u64 = 200 << 10;

impl Journal {
    /// The SQL literal for a run's column `plan`. A plan that is too large for that is written first.
    pub(super) async fn plan_literal(&mut self, plan: &Value) -> Result<String, ClusterError> {
        let text = plan.to_string();
        let whole = quote_text(&text);
        if whole.len() <= PIECE_BYTES
            || self.count("SELECT @@max_allowed_packet").await? >= Some(whole.len() as u64 + HEADROOM_BYTES)
        {
            return Ok(whole);
        }
        // With the digest as its name, a list that a killed process has left is completed, and never mixed with another.
        let list = format!("plan-{}", hex::encode(&Sha256::digest(&text)[..16]));
        let (mut rest, mut seq) = (text.as_str(), 0);
        while !rest.is_empty() {
            let end = (1..=PIECE_BYTES).rfind(|end| rest.is_char_boundary(*end)).unwrap_or(rest.len());
            let (piece, after) = rest.split_at(end);
            let sql = format!(
                "INSERT IGNORE INTO {}.journal (run, seq, token, at, step, body) VALUES ('{list}', {seq}, 0, UTC_TIMESTAMP(6), \
                 'piece', {})",
                self.database,
                quote_text(piece)
            );
            self.session().await?.query(&sql).await?;
            (rest, seq) = (after, seq + 1);
        }
        let mut stored = json!({ PIECES_FIELD: list });
        // Queries select runs by this member.
        if let Some(enclosing) = plan.get(ENCLOSING_RUN_FIELD) {
            stored[ENCLOSING_RUN_FIELD] = enclosing.clone();
        }
        Ok(quote_text(&stored.to_string()))
    }

    /// Replaces a stored plan that names its pieces by the plan itself.
    pub(super) async fn assemble_plan(&mut self, stored: &mut Value) -> Result<(), ClusterError> {
        let Some(list) = stored.get(PIECES_FIELD).and_then(Value::as_str) else { return Ok(()) };
        let sql = format!("SELECT body FROM {}.journal WHERE run = {} ORDER BY seq", self.database, quote_text(list));
        let text: String = self.read(&sql).await?.column::<String, Vec<_>>()?.concat();
        *stored = serde_json::from_str(&text).unwrap_or(Value::Null);
        Ok(())
    }
}
