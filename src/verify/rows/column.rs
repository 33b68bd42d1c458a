//! A column's value in SQL: as text that loses nothing, and as a literal that gives the same value again.
//!
//! The session must have `time_zone = '+00:00'`, and no `PAD_CHAR_TO_FULL_LENGTH` or `NO_BACKSLASH_ESCAPES`.

use crate::sql::{quote_name, quote_text};

/// Longer values are not fetched; their length is, after this mark.
const MAX_FETCHED_LENGTH: usize = 16_384;
const TOO_LONG_MARK: char = '#';

/// A column as `information_schema.COLUMNS` has it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Described {
    pub(crate) name: String,
    pub(crate) data_type: String,
    pub(crate) column_type: String,
    pub(crate) nullable: bool,
    pub(crate) charset: Option<String>,
    pub(crate) collation: Option<String>,
    pub(crate) extra: String,
    pub(crate) generation: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Kind {
    /// Integers and decimals.
    Number,
    /// The server prints a FLOAT with six digits, unless it is made a DOUBLE.
    Float,
    /// BIT and YEAR, by their numbers.
    Unsigned,
    /// By number: the empty member and the mark of an invalid value print alike.
    Enum,
    Set,
    /// Dates, times, UUID and addresses: their text is exact.
    Printed,
    /// Characters, in this character set, or else bytes. A type that is not known is bytes too.
    String {
        charset: Option<String>,
        large: bool,
    },
    /// ROW END by transaction ID. Each node has its own IDs, so only whether the row is the current one counts.
    IsCurrent,
}

/// A column that is stored, and must be the same on all nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    kind: Kind,
    /// Equal on two nodes when equal values have the same text there.
    form: String,
    pub(super) nullable: bool,
    /// No statement can set the column.
    pub(super) generated: bool,
    /// An UPDATE changes the column even without naming it.
    pub(super) on_update: bool,
}

impl Column {
    /// `None` for a column that may rightly differ: a virtual one is not stored and may call RAND(), and ROW START by
    /// transaction ID is each node's own.
    pub(crate) fn of(described: Described) -> Option<Self> {
        let Described { name, data_type, column_type, nullable, charset, collation, extra, generation } = described;
        let extra = extra.to_ascii_uppercase();
        let kind = match (data_type.as_str(), generation.as_deref()) {
            _ if extra.contains("VIRTUAL") => return None,
            ("bigint", Some("ROW START")) => return None,
            ("bigint", Some("ROW END")) => Kind::IsCurrent,
            ("tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal", _) => Kind::Number,
            ("float" | "double", _) => Kind::Float,
            ("bit" | "year", _) => Kind::Unsigned,
            ("enum", _) => Kind::Enum,
            ("set", _) => Kind::Set,
            ("date" | "time" | "datetime" | "timestamp" | "uuid" | "inet4" | "inet6", _) => Kind::Printed,
            (other, _) => {
                Kind::String { charset, large: !matches!(other, "char" | "varchar" | "binary" | "varbinary") }
            }
        };
        let form = match kind {
            Kind::Number if data_type != "decimal" && !column_type.contains("zerofill") => "integer".to_owned(),
            Kind::String { .. } => format!("{data_type} {}", collation.unwrap_or_default()),
            _ => column_type,
        };
        let (generated, on_update) = (extra.contains("GENERATED"), extra.contains("ON UPDATE"));
        Some(Self { name, kind, form, nullable, generated, on_update })
    }

    /// ROW START or ROW END of a versioned table that does not declare them.
    pub(super) fn of_period(name: &str) -> Self {
        let (name, form) = (name.to_owned(), "timestamp(6)".to_owned());
        Self { name, kind: Kind::Printed, form, nullable: false, generated: true, on_update: false }
    }

    /// Whether another node's column can be compared with this one.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        (&self.name, &self.kind, &self.form) == (&other.name, &other.kind, &other.form)
    }

    /// Whether a row can be found by this column on every node.
    pub(super) fn can_identify_row(&self) -> bool {
        !self.nullable && self.kind != Kind::IsCurrent
    }

    /// Whether the server reads a range of it from an index. For ENUM and SET it reads the whole table (10.11.19).
    pub(super) fn supports_range_scan(&self) -> bool {
        !matches!(self.kind, Kind::Enum | Kind::Set)
    }

    pub(super) fn quoted(&self) -> String {
        quote_name(&self.name)
    }

    /// Two values are the same exactly when this gives the same bytes.
    fn exact_bytes_sql(&self) -> String {
        let name = self.quoted();
        match self.kind {
            Kind::Number | Kind::Printed => name,
            Kind::Float => format!("{name} * 1e0"),
            Kind::Unsigned | Kind::Enum | Kind::Set => format!("CAST({name} AS UNSIGNED)"),
            // A longer text than `max_allowed_packet` would become NULL.
            Kind::String { large: true, .. } => format!("SHA1({name})"),
            Kind::String { large: false, .. } => format!("CAST({name} AS BINARY)"),
            Kind::IsCurrent => format!("({name} = {})", u64::MAX),
        }
    }

    /// The column's arguments to CONCAT_WS. That function skips NULL, and a string may contain the separator, so a NULL flag or a
    /// length comes first.
    pub(super) fn concat_ws_arguments(&self) -> String {
        let (name, exact) = (self.quoted(), self.exact_bytes_sql());
        match (&self.kind, self.nullable) {
            (Kind::String { large: false, .. }, true) => format!("IFNULL(LENGTH({name}), -1), {exact}"),
            (Kind::String { large: false, .. }, false) => format!("LENGTH({name}), {exact}"),
            (_, true) => format!("ISNULL({name}), {exact}"),
            (_, false) => exact,
        }
    }

    /// A short text that changes with the value.
    pub(super) fn digest_sql(&self) -> String {
        format!("IF(ISNULL({}), 'null', LEFT(SHA1(CONCAT({})), 16))", self.quoted(), self.exact_bytes_sql())
    }

    /// The value in ASCII, for [`Column::literal`].
    pub(super) fn ascii_value_sql(&self) -> String {
        let name = self.quoted();
        match self.kind {
            Kind::String { .. } => {
                format!(
                    "IF(LENGTH({name}) > {MAX_FETCHED_LENGTH}, CONCAT('{TOO_LONG_MARK}', LENGTH({name})), HEX({name}))"
                )
            }
            _ => self.exact_bytes_sql(),
        }
    }

    /// Whether [`Column::ascii_value_sql`] gave the value, and not only its length.
    pub(super) fn is_whole(value: &str) -> bool {
        !value.starts_with(TOO_LONG_MARK)
    }

    /// The literal for what [`Column::ascii_value_sql`] gave. It is one token whatever the text is, which may come from a file.
    pub(super) fn literal(&self, value: &str) -> String {
        let is_number = value.parse::<f64>().is_ok_and(f64::is_finite);
        let is_hex = value.bytes().all(|byte| byte.is_ascii_hexdigit());
        match &self.kind {
            Kind::String { charset: Some(charset), .. } if is_hex => format!("_{charset} x'{value}'"),
            Kind::String { charset: None, .. } if is_hex => format!("x'{value}'"),
            Kind::String { .. } | Kind::Printed => quote_text(value),
            Kind::Float if is_number && !value.contains('e') => format!("{value}e0"),
            _ if is_number => value.to_owned(),
            _ => quote_text(value),
        }
    }

    /// As [`Column::literal`], but plain ASCII stays readable. Other text keeps its hex, which no client's character set alters.
    pub(super) fn repair_literal(&self, value: &str) -> String {
        let Kind::String { charset: Some(charset), .. } = &self.kind else { return self.literal(value) };
        match readable(value, charset) {
            // A printed page escapes `#` where a CI system would read a command, which would change the value.
            Some(text) if text.is_ascii() && !text.contains(['\\', '\'', '#']) => format!("_{charset} '{text}'"),
            _ => self.literal(value),
        }
    }

    /// The condition that it has a value. A collation may let other values pass as well.
    pub(super) fn equals(&self, value: &str) -> String {
        // A SET is compared as a DOUBLE, and an index finds no invalid ENUM.
        let by_number = self.kind == Kind::Set || self.kind == Kind::Enum && value == "0";
        format!("{} = {}", if by_number { self.exact_bytes_sql() } else { self.quoted() }, self.literal(value))
    }

    /// The condition that the column has this value and no other.
    pub(super) fn equals_exactly(&self, value: &str) -> String {
        match self.kind {
            Kind::String { charset: Some(_), .. } => {
                format!("{} AND HEX({}) = {}", self.equals(value), self.quoted(), quote_text(value))
            }
            _ => self.equals(value),
        }
    }

    /// The value for a person: as a literal, with text readable where it can be.
    pub(super) fn value_for_display(&self, value: &str) -> String {
        if let Some(bytes) = value.strip_prefix(TOO_LONG_MARK) {
            return format!("({bytes} bytes)");
        }
        match &self.kind {
            Kind::Float => value.to_owned(),
            Kind::String { charset: Some(charset), .. } => {
                readable(value, charset).map_or_else(|| self.literal(value), |text| quote_text(&text))
            }
            _ => self.literal(value),
        }
    }
}

fn readable(hex: &str, charset: &str) -> Option<String> {
    let text = String::from_utf8(hex::decode(hex).ok()?).ok()?;
    let is_ascii = text.is_ascii() && !["ucs2", "utf16", "utf32"].iter().any(|wide| charset.starts_with(wide));
    ((charset.starts_with("utf8") || is_ascii) && !text.contains(char::is_control)).then_some(text)
}

#[cfg(test)]
impl Column {
    /// A column that is NOT NULL.
    pub(super) fn plain(name: &str, data_type: &str) -> Self {
        let charset = data_type.contains("char").then(|| "utf8mb4".to_owned());
        let (name, column_type) = (name.to_owned(), data_type.to_owned());
        Self::of(Described { name, data_type: column_type.clone(), column_type, charset, ..Described::default() })
            .unwrap()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_literal_is_one_token_whatever_the_text() {
        for data_type in ["int", "double", "enum", "varchar", "blob", "datetime"] {
            assert_eq!(Column::plain("c", data_type).literal("1' OR \\"), r"'1'' OR \\'", "{data_type}");
        }
        assert_eq!(Column::plain("c", "int").literal("inf"), "'inf'");
        assert_eq!(Column::plain("c", "float").literal("-1.5"), "-1.5e0");
        assert_eq!(Column::plain("c", "varchar").literal("C3A9"), "_utf8mb4 x'C3A9'");
    }

    #[test]
    fn text_is_shown_readable_where_it_is() {
        let column = Column::plain("c", "varchar");
        assert_eq!(column.value_for_display("C3A92720"), "'é'' '");
        assert_eq!(column.value_for_display("1B5B"), "_utf8mb4 x'1B5B'");
        assert_eq!(column.value_for_display("#70000"), "(70000 bytes)");
        for needs_hex in ["C3A9", "5C", "27", "23", "0A"] {
            assert_eq!(column.repair_literal(needs_hex), column.literal(needs_hex));
        }
    }
}
