//! The identity of a finding, unique within a run.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use super::finding::LintedFile;

/// One fingerprint for each finding of a file: made of the path, the rule and the text that it stands on, not of
/// line numbers, so that it survives edits elsewhere in the file. Equal ones are numbered.
pub(crate) fn fingerprints(file: &LintedFile) -> Vec<String> {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    file.findings
        .iter()
        .map(|finding| {
            let text = file.text.get(finding.span.clone()).unwrap_or_default();
            let words: Vec<&str> = text.split_whitespace().collect();
            let mut hash = Sha256::new();
            for part in [file.key.as_str(), finding.rule, &words.join(" ")] {
                hash.update(part.as_bytes());
                hash.update([0]);
            }
            // One place more is something new.
            for place in &finding.also {
                hash.update(file.text.get(place.span.clone()).unwrap_or_default().as_bytes());
                hash.update([0]);
            }
            let half = hash.finalize()[..16].iter().fold(0, |number, byte| number << 8 | u128::from(*byte));
            let print = format!("{half:032x}");
            let nth = seen.entry(print.clone()).or_insert(0);
            *nth += 1;
            if *nth > 1 { format!("{print}-{nth}") } else { print }
        })
        .collect()
}
