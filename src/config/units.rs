//! Durations as people write them.

use std::time::Duration;

/// The units, the longest first, each with its seconds.
const UNITS: &[(f64, &[&str])] = &[
    (604_800.0, &["w", "wk", "wks", "week", "weeks"]),
    (86_400.0, &["d", "day", "days"]),
    (3_600.0, &["h", "hr", "hrs", "hour", "hours"]),
    (60.0, &["m", "min", "mins", "minute", "minutes"]),
    (1.0, &["s", "sec", "secs", "second", "seconds"]),
    (0.001, &["ms", "msec", "msecs", "millisecond", "milliseconds"]),
];

/// Reads `500ms`, `1.5s`, `1m30s`, `7 days`, in any case. A bare number is refused, because its unit is ambiguous; `0` is no
/// time in any of them.
///
/// # Errors
/// In words, when it is none.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let wrong =
        || format!("`{text}` is not a duration; write numbers with ms, s, m, h, d or w, such as 500ms or 1m30s");
    let mut rest = text.trim();
    if rest == "0" {
        return Ok(Duration::ZERO);
    }
    let (mut total, mut left) = (None, UNITS.iter());
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len()));
        let after = after.trim_start();
        let (unit, after) = after.split_at(after.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(after.len()));
        rest = after.trim_start();
        if unit == "M" && total.is_none() && rest.is_empty() {
            return Err(format!("`{text}` may be minutes or months; write {number}m, or days"));
        }
        // Each unit is shorter than the one before it.
        let (seconds, _) =
            left.find(|(_, names)| names.iter().any(|name| name.eq_ignore_ascii_case(unit))).ok_or_else(wrong)?;
        total = Some(total.unwrap_or(0.0) + number.parse::<f64>().map_err(|_| wrong())? * seconds);
    }
    total.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).ok_or_else(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_durations() {
        for (text, millis) in [
            ("500ms", 500),
            ("500MS", 500),
            ("1 sec", 1000),
            ("1.5s", 1500),
            ("1m30s", 90_000),
            ("2m", 120_000),
            ("1H 30M", 5_400_000),
            ("7D", 604_800_000),
            ("7\u{a0}days", 604_800_000),
            ("1w", 604_800_000),
            ("0", 0),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "5", "s", "-1s", "1 month", "1M", "1..2s", "1,5s", "1m30", "1s1m", "1s1s"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}
