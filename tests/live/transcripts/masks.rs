//! Hides what differs from one replay to the next.

use std::sync::LazyLock;

use regex::Regex;

const MASKS: &[(&str, &str)] = &[
    (r"\b20\d{6}[-T]\d{6}[\w-]*", "[run]"),
    (r"_\d{11,}", "_[time]"),
    (r"\b20(2[6-9]|3\d)-\d\d-\d\d[ T]\d\d:\d\d(:\d\d)?(\.\d+)?Z?", "[time]"),
    (r"\b\d+(\.\d+)? (ms|s|min|h)\b", "[duration]"),
    (r"\b\d+(\.\d+)? [kMG]B\b", "[size]"),
    (r"\b10\.11\.\d+[\w+~-]*", "[version]"),
    (r"127\.0\.0\.\d+:\d+", "[address]"),
    (r"unix:/[\w./-]+", "[socket]"),
    (r"(?i)\b(thread|session|connection|kill|pid|process) \d+", "$1 [id]"),
    (r"\b[0-9a-f]{32,}\b", "[hash]"),
    (r"\S+@\S+ \(process", "[user] (process"),
    (r"(stands at|at row) \d+", "$1 [number]"),
    // A chunk's size follows the time that the last one took.
    (r"in \d+ chunks", "in [number] chunks"),
    (r"\d+ write sets", "[number] write sets"),
    (r"(pass-over|run-again|partly-applied|start-over|copied-meanwhile)@\w+", "$1@[id]"),
    (r"(?m)^( +)[0-9a-f]{8}  ", "$1[id]  "),
    // The columns of a table are as wide as the values that were masked.
    (r"(\S) {2,}", "$1  "),
    (r"^─+$", "─"),
];

pub fn masked(line: &str) -> String {
    static PATTERNS: LazyLock<Vec<(Regex, &str)>> =
        LazyLock::new(|| MASKS.iter().map(|(pattern, mask)| (Regex::new(pattern).unwrap(), *mask)).collect());
    PATTERNS.iter().fold(line.to_owned(), |line, (pattern, mask)| pattern.replace_all(&line, *mask).into_owned())
}
