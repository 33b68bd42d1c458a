//! Column types, resolved: synonyms gone, defaults filled in.

use std::fmt;

use crate::ddl::ast::BaseType;

/// A resolved column type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ColumnType {
    pub base: BaseType,
    /// Characters of CHAR and VARCHAR, bytes of BINARY and VARBINARY, digits of DECIMAL, display width of integers,
    /// bits of BIT, dimensions of VECTOR, digits of YEAR; with the server's default filled in. `None` where there is
    /// none, as for TEXT, DATE or DOUBLE without digits.
    pub length: Option<u64>,
    /// Digits after the point of DECIMAL, FLOAT(m,d), DOUBLE(m,d); fractional seconds of TIME, DATETIME, TIMESTAMP
    /// (0 filled in).
    pub decimals: Option<u32>,
    pub unsigned: bool,
    pub zerofill: bool,
    /// The character set in lower case, for types that have one. `utf8` is resolved to `utf8mb3`. `None` also where
    /// it is not known, because it is inherited and the server's default was not given.
    pub charset: Option<String>,
    /// The collation in lower case.
    pub collation: Option<String>,
    /// The members of ENUM and SET.
    pub members: Vec<String>,
    /// REF_SYSTEM_ID of a geometry.
    pub srid: Option<u32>,
    /// Values are kept as servers kept them once (`datetime /* mariadb-5.3 */`), until an ALTER TABLE copies the table.
    pub old_format: bool,
}

impl ColumnType {
    /// A type without any of its attributes.
    pub(super) fn bare(base: BaseType) -> Self {
        Self { base, ..Self::default() }
    }

    /// The least and the greatest value of an integer type.
    pub(crate) const fn integer_range(&self) -> (i128, i128) {
        let bits = 8 * self.base.integer_bytes();
        if self.unsigned { (0, (1 << bits) - 1) } else { (-(1 << (bits - 1)), (1 << (bits - 1)) - 1) }
    }

    /// Bytes that one value of an ENUM or SET takes.
    pub(crate) fn member_bytes(&self) -> usize {
        match (&self.base, self.members.len()) {
            (BaseType::Enum, 0..=255) => 1,
            (BaseType::Enum, _) => 2,
            (_, count) => match count.div_ceil(8) {
                bytes @ 0..=4 => bytes.max(1),
                _ => 8,
            },
        }
    }
}

impl fmt::Display for ColumnType {
    /// As SHOW CREATE TABLE prints it, without character set: `decimal(10,2) unsigned`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.base.name())?;
        if matches!(self.base, BaseType::Enum | BaseType::Set) {
            // A member that is no text is kept as its hexadecimal literal.
            let written = |member: &String| match member.strip_prefix("x'").and_then(|rest| rest.strip_suffix('\'')) {
                Some(digits) if self.charset.as_deref() == Some("binary") && hex::decode(digits).is_ok() => {
                    member.clone()
                }
                _ => crate::sql::quote_text(member),
            };
            let members: Vec<String> = self.members.iter().map(written).collect();
            write!(f, "({})", members.join(","))?;
        }
        match (self.length, self.decimals) {
            (Some(length), Some(decimals)) => write!(f, "({length},{decimals})")?,
            (Some(length), None) => write!(f, "({length})")?,
            (None, Some(decimals)) if decimals > 0 => write!(f, "({decimals})")?,
            (None, _) => {}
        }
        if self.unsigned {
            f.write_str(" unsigned")?;
        }
        if self.zerofill {
            f.write_str(" zerofill")?;
        }
        Ok(())
    }
}
