//! Data types.

use crate::ddl::ast::{BaseType, DataType, Ident};
use crate::sql::{Cursor, TokenKind};

/// Types that are one word.
const NAMES: &[(&str, BaseType)] = &[
    ("BIGINT", BaseType::BigInt),
    ("BINARY", BaseType::Binary),
    ("BIT", BaseType::Bit),
    ("BLOB", BaseType::Blob),
    ("BOOL", BaseType::Bool),
    ("BOOLEAN", BaseType::Bool),
    ("CLOB", BaseType::LongText),
    ("DATE", BaseType::Date),
    ("DATETIME", BaseType::DateTime),
    ("DEC", BaseType::Decimal),
    ("DECIMAL", BaseType::Decimal),
    ("DOUBLE", BaseType::Double),
    ("ENUM", BaseType::Enum),
    ("FIXED", BaseType::Decimal),
    ("FLOAT", BaseType::Float),
    ("FLOAT4", BaseType::Float),
    ("FLOAT8", BaseType::Double),
    ("GEOMCOLLECTION", BaseType::GeometryCollection),
    ("GEOMETRY", BaseType::Geometry),
    ("GEOMETRYCOLLECTION", BaseType::GeometryCollection),
    ("INET4", BaseType::Inet4),
    ("INET6", BaseType::Inet6),
    ("INT", BaseType::Int),
    ("INT1", BaseType::TinyInt),
    ("INT2", BaseType::SmallInt),
    ("INT3", BaseType::MediumInt),
    ("INT4", BaseType::Int),
    ("INT8", BaseType::BigInt),
    ("INTEGER", BaseType::Int),
    ("JSON", BaseType::Json),
    ("LINESTRING", BaseType::LineString),
    ("LONGBLOB", BaseType::LongBlob),
    ("LONGTEXT", BaseType::LongText),
    ("MEDIUMBLOB", BaseType::MediumBlob),
    ("MEDIUMINT", BaseType::MediumInt),
    ("MEDIUMTEXT", BaseType::MediumText),
    ("MIDDLEINT", BaseType::MediumInt),
    ("MULTILINESTRING", BaseType::MultiLineString),
    ("MULTIPOINT", BaseType::MultiPoint),
    ("MULTIPOLYGON", BaseType::MultiPolygon),
    ("NUMBER", BaseType::Decimal),
    ("NUMERIC", BaseType::Decimal),
    ("POINT", BaseType::Point),
    ("POLYGON", BaseType::Polygon),
    ("RAW", BaseType::VarBinary),
    ("REAL", BaseType::Double),
    ("SERIAL", BaseType::Serial),
    ("SET", BaseType::Set),
    ("SMALLINT", BaseType::SmallInt),
    ("TEXT", BaseType::Text),
    ("TIME", BaseType::Time),
    ("TIMESTAMP", BaseType::Timestamp),
    ("TINYBLOB", BaseType::TinyBlob),
    ("TINYINT", BaseType::TinyInt),
    ("TINYTEXT", BaseType::TinyText),
    ("UUID", BaseType::Uuid),
    ("VARBINARY", BaseType::VarBinary),
    ("VARCHAR2", BaseType::VarChar),
    ("VECTOR", BaseType::Vector),
    ("XMLTYPE", BaseType::XmlType),
    ("YEAR", BaseType::Year),
];

impl Cursor<'_> {
    /// A data type with its attributes.
    pub(super) fn data_type(&mut self) -> Option<DataType> {
        let mark = self.mark();
        // `mariadb_schema.date` says which mode's type is meant.
        let mut oracle = self.dialect.oracle;
        if self.punct_at(1, b'.') {
            oracle = self.word(0).eq_ignore_ascii_case("oracle_schema");
            self.bump();
            self.bump();
        }
        let mut data_type = DataType::default();
        data_type.name = self.type_name(&mut data_type)?;
        if oracle {
            match data_type.name {
                BaseType::Date => data_type.name = BaseType::DateTime,
                BaseType::Blob => data_type.name = BaseType::LongBlob,
                _ => {}
            }
        }
        self.type_arguments(&mut data_type)?;
        data_type.old_format = self.old_format_follows();
        self.type_attributes(&mut data_type)?;
        data_type.span = self.span_from(mark);
        Some(data_type)
    }

    /// Whether a comment of the server says that values are kept in a format of the past.
    fn old_format_follows(&self) -> bool {
        let end = self.offset() as usize;
        let next = self.peek(0).map_or(self.text.len(), |token| token.span.start as usize);
        let between = self.text.get(end..next).unwrap_or_default();
        between.contains("/* mariadb-5.3 */") || between.contains("/*old*/")
    }

    fn type_name(&mut self, data_type: &mut DataType) -> Option<BaseType> {
        // In quotes it is the name of a type all the same.
        let token = self.peek(0).filter(|token| matches!(token.kind, TokenKind::Word | TokenKind::Quoted))?;
        let national = self.is_any(&["NATIONAL", "NCHAR", "NVARCHAR"]);
        if national {
            data_type.charset = Some("utf8mb3".to_owned());
        }
        if self.eat("NATIONAL") {
            let varying = self.eat_any(&["VARCHAR", "VARCHARACTER"]);
            if !varying && !self.eat_any(&["CHAR", "CHARACTER"]) {
                return None;
            }
            return Some(if varying || self.eat("VARYING") { BaseType::VarChar } else { BaseType::Char });
        }
        if self.eat_any(&["CHAR", "CHARACTER", "NCHAR"]) {
            let varying = self.eat_any(&["VARYING", "VARCHAR", "VARCHARACTER"]);
            return Some(if varying { BaseType::VarChar } else { BaseType::Char });
        }
        if self.eat_any(&["VARCHAR", "VARCHARACTER", "NVARCHAR"]) {
            return Some(BaseType::VarChar);
        }
        if self.eat("LONG") {
            let binary = self.eat("VARBINARY");
            if !binary && !self.eat_any(&["VARCHAR", "VARCHARACTER"]) {
                self.eat_all(&["CHAR", "VARYING"]);
            }
            return Some(if binary { BaseType::MediumBlob } else { BaseType::MediumText });
        }
        self.bump();
        let word = &self.value(token);
        let known =
            NAMES.binary_search_by(|(name, _)| name.bytes().cmp(word.bytes().map(|byte| byte.to_ascii_uppercase())));
        let name = match known {
            Ok(index) => NAMES[index].1.clone(),
            Err(_) => BaseType::Other(word.to_ascii_lowercase()),
        };
        match name {
            BaseType::Double => {
                self.eat("PRECISION");
            }
            BaseType::Serial => data_type.unsigned = true,
            _ => {}
        }
        Some(name)
    }

    fn type_arguments(&mut self, data_type: &mut DataType) -> Option<()> {
        if !self.is_punct(b'(') {
            return Some(());
        }
        match data_type.name {
            BaseType::Enum | BaseType::Set => {
                data_type.members = self.list_in_parens(|cursor| {
                    let span = cursor.peek(0)?.span;
                    // A character set may precede each.
                    if cursor.word(0).starts_with('_') {
                        cursor.bump();
                    }
                    let token = cursor.peek(0)?;
                    match token.kind {
                        TokenKind::String => Some(Ident { value: cursor.string()?, span }),
                        TokenKind::Number => {
                            cursor.bump();
                            Some(Ident { value: token.text(cursor.text).to_owned(), span })
                        }
                        _ => None,
                    }
                })?;
            }
            BaseType::Other(_) => {
                self.skip_parens()?;
            }
            _ => {
                self.expect_punct(b'(')?;
                data_type.length = Some(self.length()?);
                if self.eat_punct(b',') {
                    data_type.decimals = Some(self.number32()?);
                }
                // Oracle mode: VARCHAR2(10 CHAR), (10 BYTE).
                self.eat_any(&["CHAR", "BYTE"]);
                self.expect_punct(b')')?;
            }
        }
        Some(())
    }

    /// The server cuts `10.2` to 10.
    fn length(&mut self) -> Option<u64> {
        if let Some(number) = self.number() {
            return Some(number);
        }
        let token = self.bump().filter(|token| token.kind == TokenKind::Number)?;
        token.text(self.text).split('.').next()?.parse().ok()
    }

    fn type_attributes(&mut self, data_type: &mut DataType) -> Option<()> {
        loop {
            let length = self.word(0).len();
            // Nothing that is looked for here is shorter or longer.
            if !(3..=13).contains(&length) {
                return Some(());
            }
            if self.eat("UNSIGNED") {
                data_type.unsigned = true;
            } else if self.eat("ZEROFILL") {
                data_type.zerofill = true;
                data_type.unsigned = true;
            } else if self.eat("SIGNED") {
                data_type.unsigned = false;
            } else if self.eat_charset() {
                data_type.charset = Some(self.assigned_name()?.to_ascii_lowercase());
            } else if self.eat("COLLATE") {
                data_type.collation = Some(self.assigned_name()?.to_ascii_lowercase());
            } else if self.eat("BINARY") {
                data_type.binary = true;
            } else if self.eat("ASCII") {
                data_type.charset = Some("latin1".to_owned());
            } else if self.eat("UNICODE") {
                data_type.charset = Some("ucs2".to_owned());
            } else if self.eat("BYTE") {
                data_type.charset = Some("binary".to_owned());
            } else if self.is_any(&["REF_SYSTEM_ID", "SRID"]) && self.punct_at(1, b'=') {
                self.bump();
                self.bump();
                data_type.srid = Some(self.number32()?);
            } else {
                return Some(());
            }
        }
    }

    /// Whether CHARACTER SET, CHAR SET or CHARSET comes next.
    pub(super) fn is_charset(&self) -> bool {
        self.is("CHARSET") || self.is_any(&["CHARACTER", "CHAR"]) && self.word(1).eq_ignore_ascii_case("SET")
    }

    pub(super) fn eat_charset(&mut self) -> bool {
        self.eat("CHARSET") || self.eat_all(&["CHARACTER", "SET"]) || self.eat_all(&["CHAR", "SET"])
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_table_of_names_is_sorted() {
        assert!(super::NAMES.is_sorted_by_key(|(name, _)| *name));
    }
}
