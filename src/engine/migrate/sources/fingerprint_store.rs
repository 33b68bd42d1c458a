//! Keeps the fingerprints of a failed command in the journal, for its second start. A command that succeeds writes none.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::cluster::ClusterError;
use crate::cluster::journal::Journal;
use crate::engine::apply::context::fingerprints::Fingerprints;

/// How many fingerprints go into one entry, which is one write set of about half a megabyte.
const PER_ENTRY: usize = 50_000;

#[derive(Serialize, Deserialize)]
struct Part {
    fill: String,
    /// Base64 of the big-endian numbers.
    fingerprints: String,
}

/// The name of the journal's list for the command line with this digest.
fn list_name(command: &str) -> String {
    format!("fingerprints {command:.24}")
}

/// Replaces what the journal has for a command line. A list that is cut short only makes more rows count as those of clients.
pub(in crate::engine::migrate) async fn save(
    journal: &mut Journal,
    command: &str,
    fingerprints: &Fingerprints,
) -> Result<(), ClusterError> {
    let (list, by_fill) = (list_name(command), fingerprints.by_fill().clone());
    journal.delete_list(&list).await?;
    let parts = by_fill.iter().flat_map(|(fill, all)| all.chunks(PER_ENTRY).map(move |some| (fill, some)));
    for (seq, (fill, some)) in (0..).zip(parts) {
        let bytes = Vec::from_iter(some.iter().flat_map(|one| one.to_be_bytes()));
        let part = Part { fill: fill.clone(), fingerprints: BASE64_STANDARD.encode(bytes) };
        journal.append(&list, seq, &json!(part)).await?;
    }
    Ok(())
}

pub(in crate::engine::migrate) async fn load(
    journal: &mut Journal,
    command: &str,
) -> Result<Fingerprints, ClusterError> {
    let fingerprints = Fingerprints::default();
    for part in journal.entries(&list_name(command)).await?.iter().filter_map(|(_, body)| Part::deserialize(body).ok())
    {
        let bytes = BASE64_STANDARD.decode(part.fingerprints).unwrap_or_default();
        fingerprints.add(&part.fill, bytes.as_chunks().0.iter().copied().map(u64::from_be_bytes));
    }
    Ok(fingerprints)
}
