//! What a framework puts a value in the place of: `${prefix}` (Flyway, MyBatis, goose), `{{.prefix}}` (Go templates), `{prefix}`
//! and `{$prefix}` (PHP), `%PREFIX%` (installers).

use std::collections::BTreeMap;
use std::ops::Range;

use crate::sql::spliced;

/// Where placeholders stand, with their names.
pub(super) fn find(text: &str) -> impl Iterator<Item = (Range<usize>, &str)> {
    let mut after = 0;
    // How far apostrophes were counted, and whether one is open there. A line that ends closes it: comments have them too.
    let (mut counted, mut is_open) = (0, false);
    memchr::memchr2_iter(b'{', b'%', text.as_bytes()).filter_map(move |brace| {
        let (before, rest) = (&text[..brace], &text[brace + 1..]);
        if text[brace..].starts_with('%') {
            let begins_name = before.is_empty() || before.ends_with(['\n', ' ', '\t', '`', '.', '(', ',']);
            let name = (brace >= after && begins_name).then(|| between_signs(rest)).flatten()?;
            let since = &before[counted..];
            let line = since.rfind('\n').map_or(since, |end| &since[end..]);
            is_open = (is_open && line.len() == since.len()) ^ (line.matches('\'').count() % 2 == 1);
            counted = brace;
            // `'for %USER% only'` is a text.
            if is_open {
                return None;
            }
            after = brace + name.len() + 2;
            return Some((brace..after, name));
        }
        let (start, opening, closing) = match rest.starts_with('{') {
            // The second brace of two.
            _ if brace < after => return None,
            true => (brace, 2, "}}"),
            false if before.ends_with('$') => (brace - 1, 2, "}"),
            false => (brace, 1, "}"),
        };
        after = start + opening;
        let inner = &text[after..];
        let length = inner.bytes().take(65).position(|byte| byte == b'}')?;
        if !inner[length..].starts_with(closing) {
            return None;
        }
        // ODBC writes `{d '2024-01-31'}` and `{fn NOW()}`.
        let name = if opening == 1 { &inner[..length] } else { inner[..length].trim() };
        let name = name.trim_start_matches(['.', '$']);
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.' | b':');
        let is_name = !name.is_empty() && name.bytes().all(plain);
        is_name.then_some((start..after + length + closing.len(), name))
    })
}

/// `PREFIX%`: capital letters, which no calculation with `%` has on both sides of it.
fn between_signs(rest: &str) -> Option<&str> {
    let length = rest.bytes().take(65).position(|byte| !byte.is_ascii_uppercase() && byte != b'_')?;
    (length > 2 && rest[length..].starts_with('%')).then_some(&rest[..length])
}

/// Puts the values in the places of their names. What has no value stays.
pub fn fill(text: &str, values: &BTreeMap<String, String>) -> String {
    spliced(text, find(text).filter_map(|(range, name)| Some((range, values.get(name)?))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_go_in_the_places_of_names() {
        let values = ["prefix", "PREFIX"].map(|name| (name.to_owned(), "app_".to_owned())).into();
        for (text, filled) in [
            ("ALTER TABLE ${prefix}t", "ALTER TABLE app_t"),
            ("ALTER TABLE {{.prefix}}t -- {{ prefix }}", "ALTER TABLE app_t -- app_"),
            ("ALTER TABLE {$prefix}t -- {prefix}", "ALTER TABLE app_t -- app_"),
            ("ALTER TABLE %PREFIX%t -- %prefix% %PREFIX", "ALTER TABLE app_t -- %prefix% %PREFIX"),
            ("ALTER TABLE `%PREFIX%t` -- 'a %PREFIX%'", "ALTER TABLE `app_t` -- 'a %PREFIX%'"),
            ("a ${other} {{}} ${", "a ${other} {{}} ${"),
            ("SELECT '{{\"a\": 1}}'", "SELECT '{{\"a\": 1}}'"),
        ] {
            assert_eq!(fill(text, &values), filled);
        }
    }
}
