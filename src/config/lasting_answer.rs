//! Adds an answer to `accept` under `[policy]`, and leaves the rest of `schema.toml` as its author has written it.

use crate::consent::Risk;
use std::io;
use std::path::Path;

use toml::de::DeTable;

pub(crate) fn store_lasting_answer(file: &Path, risk: Risk) -> io::Result<()> {
    let text = with_answer(&std::fs::read_to_string(file)?, risk);
    std::fs::write(file, text.ok_or_else(|| io::Error::other("`[policy]` is not written as a table with a heading"))?)
}

/// `None` where the result would not be the same file with one more answer.
fn with_answer(text: &str, risk: Risk) -> Option<String> {
    let file = DeTable::parse(text).ok()?;
    let policy = file.get_ref().get("policy");
    let line_end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let line = format!("accept = [\"{risk}\"]{line_end}");
    let (at, new) = match (policy, policy.and_then(|policy| policy.get_ref().get("accept"))) {
        (_, Some(list)) if list.get_ref().as_array()?.is_empty() => (list.span().start + 1, format!("\"{risk}\"")),
        (_, Some(list)) => (list.span().start + 1, format!("\"{risk}\", ")),
        (Some(heading), None) => match text[heading.span().start..].find('\n') {
            Some(length) => (heading.span().start + length + 1, line),
            None => (text.len(), format!("{line_end}{line}")),
        },
        (None, None) => (text.len(), format!("{line_end}[policy]{line_end}{line}")),
    };
    let changed = format!("{}{new}{}", &text[..at], &text[at..]);
    let is_stored = DeTable::parse(&changed).ok()?.get_ref().get("policy")?.get_ref().get("accept").is_some();
    is_stored.then_some(changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_answer_is_added() {
        for (before, after) in [
            ("# ours\n[cluster]", Some("# ours\n[cluster]\n[policy]\naccept = [\"disk-space\"]\n")),
            (
                "[policy] # slow\r\nsettle = '1s'\r\n",
                Some("[policy] # slow\r\naccept = [\"disk-space\"]\r\nsettle = '1s'\r\n"),
            ),
            ("[policy]", Some("[policy]\naccept = [\"disk-space\"]\n")),
            ("[policy]\naccept = [] # none\n", Some("[policy]\naccept = [\"disk-space\"] # none\n")),
            ("policy.accept = ['lock-released']", Some("policy.accept = [\"disk-space\", 'lock-released']")),
            ("policy = { settle = '1s' }\n", None),
        ] {
            assert_eq!(with_answer(before, Risk::DiskSpace).as_deref(), after);
        }
    }
}
