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
            let mut print = hex(&hash.finalize()[..16]);
            let nth = seen.entry(print.clone()).or_insert(0);
            *nth += 1;
            if *nth > 1 {
                print = format!("{print}-{nth}");
            }
            print
        })
        .collect()
}

fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let digit = |nibble: u8| char::from(DIGITS[usize::from(nibble & 15)]);
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(*byte)]).collect()
}
