//! Table options: engines, row formats, and what they take together.

use super::Scene;
use crate::ddl::Refusal;
use crate::ddl::ast::{AlterTable, Operation, TableOption};
use crate::ddl::model::{Table, canonical, canonical_collation, charset_of, is_charset};

/// Engines that a MariaDB server can have, as plugins or built in. Sorted.
const ENGINES: &[&str] = &[
    "archive",
    "aria",
    "blackhole",
    "columnstore",
    "connect",
    "csv",
    "example",
    "federated",
    "federatedx",
    "heap",
    "innobase",
    "innodb",
    "maria",
    "memory",
    "merge",
    "mrg_myisam",
    "mroonga",
    "myisam",
    "oqgraph",
    "performance_schema",
    "rocksdb",
    "s3",
    "sequence",
    "sphinx",
    "spider",
    "tidesdb",
    "videx",
];

/// What engines other than InnoDB define is not known here; these are the options that it defines itself.
const INNODB_OPTIONS: &[&str] = &["encrypted", "encryption_key_id", "page_compressed", "page_compression_level"];
/// Options that every engine takes.
const COMMON_OPTIONS: &[&str] = &[
    "auto_increment",
    "avg_row_length",
    "charset",
    "checksum",
    "collate",
    "comment",
    "connection",
    "data_directory",
    "delay_key_write",
    "engine",
    "index_directory",
    "insert_method",
    "key_block_size",
    "max_rows",
    "min_rows",
    "nodegroup",
    "pack_keys",
    "page_checksum",
    "password",
    "row_format",
    "sequence",
    "stats_auto_recalc",
    "stats_persistent",
    "stats_sample_pages",
    "storage",
    "tablespace",
    "transactional",
    "union",
];

/// What the parser says of options, before it looks at any table.
pub(super) fn check_as_written(scene: &Scene<'_>, options: &[TableOption], found: &mut Vec<Refusal>) {
    for option in options {
        match option.name.as_str() {
            "engine" => {
                let name = option.value.to_ascii_lowercase();
                let known = ENGINES.binary_search(&name.as_str()).is_ok();
                // Without that word the default engine takes its place.
                if !known && scene.profile.has_mode("NO_ENGINE_SUBSTITUTION") {
                    let text = format!("MariaDB has no engine {}. Galera replicates ENGINE=InnoDB.", option.value);
                    found.push(Refusal::does_not_fit(option.span, text));
                }
            }
            "charset" => {
                let text = charset_misfits(Some(&option.value), None);
                found.extend(text.map(|text| Refusal::does_not_fit(option.span, text)));
            }
            "row_format" if !FORMATS.contains(&option.value.to_ascii_lowercase().as_str()) => {
                let text = format!("There is no ROW_FORMAT={}.", option.value.to_uppercase());
                found.push(Refusal::does_not_fit(option.span, text));
            }
            "comment" if option.value.chars().count() > 2048 && scene.profile.is_strict() => {
                found.push(Refusal::does_not_fit(option.span, "The comment is too long; 2048 characters are allowed."));
            }
            "collate" => {
                let charset = options.iter().rev().find(|option| option.name == "charset");
                let charset = charset.map(|option| option.value.as_str()).filter(|name| is_charset(name));
                let text = charset_misfits(charset, Some(&option.value));
                found.extend(text.map(|text| Refusal::does_not_fit(option.span, text)));
            }
            name => {
                let value = option.value.to_ascii_lowercase();
                let number = value.parse::<u64>().ok();
                let wanted = match name {
                    "auto_increment" | "avg_row_length" | "checksum" | "delay_key_write" | "key_block_size"
                    | "max_rows" | "min_rows" => number.is_none().then_some("a number"),
                    "pack_keys" | "stats_auto_recalc" | "stats_persistent" => {
                        (!matches!(number, Some(0 | 1)) && value != "default").then_some("0, 1 or DEFAULT")
                    }
                    "stats_sample_pages" => (!number.is_some_and(|pages| (1..=65_535).contains(&pages))
                        && value != "default")
                        .then_some("a number from 1 to 65535, or DEFAULT"),
                    "insert_method" => {
                        (!matches!(value.as_str(), "no" | "first" | "last")).then_some("NO, FIRST or LAST")
                    }
                    _ => None,
                };
                if let Some(wanted) = wanted {
                    let text = format!("{} takes {wanted}, and not {}.", name.to_uppercase(), option.value);
                    found.push(Refusal::does_not_fit(option.span, text));
                }
            }
        }
    }
}

/// CONVERT TO CHARACTER SET.
pub(super) fn check_convert_charset(alter: &AlterTable, found: &mut Vec<Refusal>) {
    for clause in &alter.clauses {
        if let Operation::ConvertCharset { charset, collation } = &clause.operation {
            let text = charset_misfits(Some(charset), collation.as_deref());
            found.extend(text.map(|text| Refusal::does_not_fit(clause.span, text)));
        }
    }
}

const FORMATS: &[&str] = &["compact", "compressed", "default", "dynamic", "fixed", "page", "redundant"];

/// Why there is no such character set or collation, or the two do not go together; both as they are written.
pub(super) fn charset_misfits(charset: Option<&str>, collation: Option<&str>) -> Option<String> {
    let written = |name: Option<&str>| name.map(str::to_lowercase).filter(|name| name != "default");
    let (charset, collation) = (written(charset), written(collation));
    if let Some(charset) = charset.as_ref().filter(|name| !is_charset(name)) {
        return Some(format!("MariaDB has no character set {charset}."));
    }
    let collation = collation?;
    // Those of Unicode 14 stand without a character set, too.
    let Some(of) = charset_of(&canonical_collation(&collation)) else {
        let short = collation.starts_with("uca1400_");
        return (!short).then(|| format!("MariaDB has no collation {collation}."));
    };
    charset
        .filter(|charset| canonical(&of) != canonical(charset))
        .map(|charset| format!("{collation} is a collation of {of}, and the character set is {charset}."))
}

/// What InnoDB says of the table that comes out. `innodb_strict_mode` makes errors of it.
pub(super) fn of_table(scene: &Scene<'_>, written: &[TableOption], after: &Table, found: &mut Vec<Refusal>) {
    if !after.is_innodb() {
        return;
    }
    let option = |name: &str| written.iter().rev().find(|option| option.name == name);
    for unknown in written.iter().filter(|option| {
        let name = option.name.as_str();
        !INNODB_OPTIONS.contains(&name) && !COMMON_OPTIONS.contains(&name)
    }) {
        if !scene.profile.has_mode("IGNORE_BAD_TABLE_OPTIONS") {
            let text = format!("InnoDB has no option {}.", unknown.name.to_uppercase());
            found.push(Refusal::does_not_fit(unknown.span, text));
        }
    }
    if !scene.profile.innodb_strict_mode {
        return;
    }
    let mut refuse = |option: &TableOption, text: String| found.push(Refusal::does_not_fit(option.span, text));
    let format = after.options.row_format.as_deref();
    if let Some(option) = option("row_format")
        && let Some(format @ ("FIXED" | "PAGE")) = format
    {
        refuse(option, format!("InnoDB has no ROW_FORMAT={format}; DYNAMIC is its default."));
    }
    let named = option("key_block_size").or(option("row_format"));
    if let (Some(named), Some(size)) = (named, after.options.key_block_size) {
        if !matches!(size, 1 | 2 | 4 | 8 | 16) {
            refuse(named, format!("KEY_BLOCK_SIZE={size} is none of 1, 2, 4, 8 and 16."));
        } else if let Some(format) = format.filter(|format| *format != "COMPRESSED") {
            refuse(named, format!("KEY_BLOCK_SIZE is for ROW_FORMAT=COMPRESSED, and not for {format}."));
        }
    }
    let on =
        |value: Option<&String>| value.is_some_and(|value| matches!(value.to_lowercase().as_str(), "1" | "on" | "yes"));
    let compressed = on(after.options.others.get("page_compressed"));
    if let Some(named) = option("page_compressed").or(option("row_format")).filter(|_| compressed)
        && let Some(format @ ("COMPRESSED" | "REDUNDANT")) = format
    {
        refuse(named, format!("PAGE_COMPRESSED=1 does not go together with ROW_FORMAT={format}."));
    }
    if let Some(level) = option("page_compression_level")
        && level.value.parse::<u32>().is_ok_and(|level| !(1..=9).contains(&level))
    {
        refuse(level, "PAGE_COMPRESSION_LEVEL goes from 1 to 9.".to_owned());
    }
}
