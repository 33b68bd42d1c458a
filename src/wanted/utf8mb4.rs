//! The schema that `--to-utf8mb4` leads to: the present one, with each collation replaced by its like in utf8mb4.

use super::{Declared, Schema};
use crate::sql::{Dialect, ServerVersion, spliced, tokens};
use crate::verify::ObjectKind;

/// The first release with a case-sensitive collation of utf8mb4 that is not binary.
const HAS_UCA1400: ServerVersion = ServerVersion::new(10, 10, 0);

pub(crate) fn in_utf8mb4(present: &Schema) -> Schema {
    let converted = |declared: &Declared| match declared.object.kind {
        ObjectKind::Table => Declared { sql: with_utf8mb4(&declared.sql, declared.dialect), ..declared.clone() },
        _ => declared.clone(),
    };
    present.iter().map(|(object, declared)| (object.clone(), converted(declared))).collect()
}

/// A definition as the server prints it, with utf8mb4 in the place of each other character set of text.
pub(crate) fn with_utf8mb4(sql: &str, dialect: Dialect) -> String {
    let mut words = tokens(sql, dialect);
    words.retain(|token| token.text(sql) != "=");
    let edits = words.windows(3).filter_map(|three| {
        let name = Some(three[2].text(sql)).filter(|name| *name != "binary")?;
        let is_charset =
            three[1].is_word(sql, "CHARSET") || three[0].is_word(sql, "CHARACTER") && three[1].is_word(sql, "SET");
        let new = match is_charset {
            true => "utf8mb4".to_owned(),
            false if three[1].is_word(sql, "COLLATE") => format!("utf8mb4_{}", like_of(name, dialect.version)?),
            false => return None,
        };
        Some((three[2].span.range(), new))
    });
    spliced(sql, edits)
}

/// The end of the name of the collation of utf8mb4 that compares most like this one.
fn like_of(collation: &str, version: ServerVersion) -> Option<&str> {
    let (charset, kind) = collation.split_once('_')?;
    let is_unicode = ["utf8", "utf16", "utf32", "ucs2"].iter().any(|family| charset.starts_with(family));
    Some(match kind {
        _ if is_unicode && !kind.contains("mysql500") => kind,
        "bin" | "nopad_bin" => kind,
        _ if kind.ends_with("_cs") && version >= HAS_UCA1400 => "uca1400_as_cs",
        _ if kind.ends_with("_cs") => "bin",
        _ if kind.contains("nopad") => "general_nopad_ci",
        _ => "general_ci",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_collation_keeps_its_kind() {
        for (old, new) in [
            ("CHARACTER SET latin1 COLLATE latin1_bin", "CHARACTER SET utf8mb4 COLLATE utf8mb4_bin"),
            ("DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci", "DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci"),
            ("COLLATE utf8mb3_unicode_ci", "COLLATE utf8mb4_unicode_ci"),
            ("COLLATE latin1_general_cs", "COLLATE utf8mb4_uca1400_as_cs"),
            ("COLLATE utf8mb4_turkish_ci", "COLLATE utf8mb4_turkish_ci"),
            ("DEFAULT CHARSET=binary", "DEFAULT CHARSET=binary"),
            ("`charset` text COMMENT 'COLLATE latin1_bin'", "`charset` text COMMENT 'COLLATE latin1_bin'"),
        ] {
            let converted = with_utf8mb4(&format!("a b {old}"), Dialect::new(ServerVersion::new(10, 11, 19)));
            assert_eq!(converted, format!("a b {new}"));
        }
    }
}
