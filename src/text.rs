//! Numbers and words as messages and commands spell them.

/// Formats seconds for people, from milliseconds to hours.
pub(crate) fn seconds(value: f64) -> String {
    if value < 0.0995 {
        format!("{:.0} ms", (value * 1000.0).max(1.0))
    } else if value < 9.95 {
        format!("{value:.1} s")
    } else if value < 119.5 {
        format!("{value:.0} s")
    } else if value < 7170.0 {
        format!("{:.0} min", value / 60.0)
    } else {
        format!("{:.1} h", value / 3600.0)
    }
}

/// Formats bytes for people, in kB, MB or GB.
#[allow(clippy::cast_precision_loss, reason = "for reading only")]
pub(crate) fn size(bytes: u64) -> String {
    let bytes = bytes as f64;
    if bytes < 1e6 {
        format!("{:.0} kB", bytes / 1e3)
    } else if bytes < 1e9 {
        format!("{:.0} MB", bytes / 1e6)
    } else {
        format!("{:.1} GB", bytes / 1e9)
    }
}

/// A number with commas between its thousands.
pub(crate) fn thousands(number: impl ToString) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Quotes a word for a POSIX shell where needed.
pub(crate) fn shell_word(word: &str) -> String {
    shell_word_allowing(word, "")
}

/// As [`shell_word`], but the characters of `also_plain` need no quotes either.
pub(crate) fn shell_word_allowing(word: &str, also_plain: &str) -> String {
    let plain = |char: char| char.is_ascii_alphanumeric() || "-_=:.,/".contains(char) || also_plain.contains(char);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// The nearest character boundary at or before the byte offset `at`, which may lie past the end.
pub(crate) fn char_boundary(text: &str, at: usize) -> usize {
    (0..=at.min(text.len())).rfind(|at| text.is_char_boundary(*at)).unwrap_or(0)
}

/// A list of any length in a few words: `a, b, c, d, e and 7 more`.
pub(crate) fn first_few(names: &[String]) -> String {
    match names.split_at(names.len().min(5)) {
        (all, []) => all.join(", "),
        (first, rest) => format!("{} and {} more", first.join(", "), rest.len()),
    }
}
