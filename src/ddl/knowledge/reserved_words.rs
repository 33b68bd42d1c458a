//! Reserved words.

use crate::quirk::Quirk;
use crate::sql::ServerVersion;

/// Words that cannot name a column without quotes, found by trying all words of `information_schema.KEYWORDS` on
/// 10.11.19 and 11.8.6: those that both refuse, but for the ones below. Sorted.
#[rustfmt::skip]
const RESERVED: &[&str] = &[
    "accessible", "add", "all", "alter", "analyze", "and", "as", "asc", "asensitive", "before", "between", "bigint",
    "binary", "blob", "both", "by", "call", "cascade", "case", "change", "char", "character", "check", "collate",
    "column", "condition", "constraint", "continue", "convert", "create", "cross", "current_date", "current_role",
    "current_time", "current_timestamp", "current_user", "cursor", "databases", "day_hour", "day_microsecond",
    "day_minute", "day_second", "dec", "decimal", "declare", "default", "delayed", "delete", "delete_domain_id",
    "desc", "describe", "deterministic", "distinct", "distinctrow", "div", "do_domain_ids", "double", "drop", "dual",
    "each", "else", "elseif", "enclosed", "escaped", "except", "exists", "exit", "explain", "false", "fetch", "float",
    "float4", "float8", "for", "force", "foreign", "from", "fulltext", "grant", "group", "having", "high_priority",
    "hour_microsecond", "hour_minute", "hour_second", "if", "ignore", "ignore_domain_ids", "in", "index", "infile",
    "inner", "inout", "insensitive", "insert", "int", "int1", "int2", "int3", "int4", "int8", "integer", "intersect",
    "interval", "into", "is", "iterate", "join", "key", "keys", "kill", "leading", "leave", "left", "like", "limit",
    "linear", "lines", "load", "localtime", "localtimestamp", "lock", "long", "longblob", "longtext", "loop",
    "low_priority", "match", "maxvalue", "mediumblob", "mediumint", "mediumtext", "middleint", "minute_microsecond",
    "minute_second", "mod", "modifies", "natural", "no_write_to_binlog", "not", "null", "numeric", "offset", "on",
    "optimize", "optionally", "or", "order", "out", "outer", "outfile", "over", "page_checksum", "parse_vcol_expr",
    "partition", "portion", "precision", "primary", "procedure", "purge", "range", "read", "read_write", "reads",
    "real", "recursive", "ref_system_id", "references", "regexp", "release", "rename", "repeat", "replace", "require",
    "resignal", "restrict", "return", "returning", "revoke", "right", "rlike", "rows", "schemas", "second_microsecond",
    "select", "sensitive", "separator", "set", "show", "signal", "smallint", "spatial", "specific", "sql",
    "sql_big_result", "sql_calc_found_rows", "sql_small_result", "sqlexception", "sqlstate", "sqlwarning", "ssl",
    "starting", "stats_auto_recalc", "stats_persistent", "stats_sample_pages", "straight_join", "table", "terminated",
    "then", "tinyblob", "tinyint", "tinytext", "to", "trailing", "trigger", "true", "undo", "union", "unique",
    "unlock", "unsigned", "update", "usage", "use", "using", "utc_date", "utc_time", "utc_timestamp", "values",
    "varbinary", "varchar", "varcharacter", "varying", "when", "where", "while", "with", "write", "xor", "year_month",
    "zerofill",
];

/// Words that only some of the maintained releases reserve.
const SINCE: &[(&str, Quirk)] = &[
    ("conversion", Quirk::ReservesConversion),
    ("offset", Quirk::ReservesOffset),
    ("row_number", Quirk::ReservesRowNumber),
    ("sql_after_gtids", Quirk::ReservesGtidWords),
    ("sql_before_gtids", Quirk::ReservesGtidWords),
    ("to_date", Quirk::ReservesToDate),
    ("vector", Quirk::ReservesVector),
];

/// The words that some supported versions take for names, and later ones do not.
pub(crate) fn newly_reserved() -> impl Iterator<Item = &'static str> {
    SINCE.iter().map(|(word, _)| *word)
}

/// Whether a word cannot name a column or a table of this release without quotes.
pub(crate) fn is_reserved_in(word: &str, version: ServerVersion) -> bool {
    match SINCE.iter().find(|(other, _)| other.eq_ignore_ascii_case(word)) {
        Some((_, quirk)) => quirk.is_in(version),
        None => reserved_since(word).is_some(),
    }
}

/// Since when a word cannot name a column or a table without quotes; `None` for words that can.
pub(crate) fn reserved_since(word: &str) -> Option<ServerVersion> {
    let word = word.to_ascii_lowercase();
    match SINCE.iter().find(|(other, _)| *other == word) {
        Some((_, quirk)) => Some(quirk.since()),
        None => RESERVED.binary_search(&word.as_str()).is_ok().then_some(ServerVersion::new(10, 0, 0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_can_free_a_word() {
        for (word, version, is_reserved) in [
            ("ROW_NUMBER", "10.6.20", false),
            ("row_number", "10.11.19", true),
            ("row_number", "10.11.20", false),
            ("to_date", "12.3.3", true),
            ("to_date", "12.3.4", false),
            ("conversion", "12.3.4", true),
            ("select", "12.3.4", true),
        ] {
            assert_eq!(is_reserved_in(word, version.parse().unwrap()), is_reserved, "{word} {version}");
        }
    }
}
