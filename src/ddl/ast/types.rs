//! Data types, as they are written.

use super::Ident;
use crate::sql::Span;

/// The word or words that name a type, with synonyms resolved (`INTEGER` is `Int`, `DEC` is `Decimal`).
///
/// `Bool`, `Serial` and `Json` occur only in statements. In a table they are `TinyInt`, `BigInt` and `LongText`, and `TEXT(70000)` is
/// `MediumText`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum BaseType {
    /// TINYINT, INT1
    TinyInt,
    /// SMALLINT, INT2
    SmallInt,
    /// MEDIUMINT, INT3, MIDDLEINT
    MediumInt,
    /// INT, INTEGER, INT4
    #[default]
    Int,
    /// BIGINT, INT8
    BigInt,
    /// BOOL, BOOLEAN: TINYINT(1)
    Bool,
    /// SERIAL: BIGINT UNSIGNED NOT NULL AUTO_INCREMENT UNIQUE
    Serial,
    /// DECIMAL, DEC, NUMERIC, FIXED, NUMBER in Oracle mode
    Decimal,
    /// FLOAT, FLOAT4, also `FLOAT(n)` with n up to 24
    Float,
    /// DOUBLE, DOUBLE PRECISION, REAL, FLOAT8
    Double,
    Bit,
    /// CHAR, CHARACTER, NCHAR
    Char,
    /// VARCHAR, CHARACTER VARYING, NVARCHAR, VARCHAR2 in Oracle mode
    VarChar,
    Binary,
    /// VARBINARY, CHAR BYTE, RAW in Oracle mode
    VarBinary,
    TinyText,
    Text,
    /// MEDIUMTEXT, LONG, LONG VARCHAR
    MediumText,
    /// LONGTEXT, CLOB in Oracle mode
    LongText,
    TinyBlob,
    Blob,
    /// MEDIUMBLOB, LONG VARBINARY
    MediumBlob,
    LongBlob,
    Enum,
    Set,
    Date,
    Time,
    DateTime,
    Timestamp,
    Year,
    /// JSON: LONGTEXT with a check
    Json,
    Uuid,
    Inet4,
    Inet6,
    Vector,
    XmlType,
    Geometry,
    Point,
    LineString,
    Polygon,
    MultiPoint,
    MultiLineString,
    MultiPolygon,
    GeometryCollection,
    /// A type that is not known here: a plugin's, or a later server's.
    Other(String),
}

impl BaseType {
    /// TINYINT to BIGINT.
    pub(crate) const fn is_integer(&self) -> bool {
        matches!(self, Self::TinyInt | Self::SmallInt | Self::MediumInt | Self::Int | Self::BigInt)
    }

    /// The bytes of an integer type; 8 for any other type.
    pub(crate) const fn integer_bytes(&self) -> u64 {
        match self {
            Self::TinyInt => 1,
            Self::SmallInt => 2,
            Self::MediumInt => 3,
            Self::Int => 4,
            _ => 8,
        }
    }

    /// Any number, YEAR and BIT left out.
    pub(crate) const fn is_numeric(&self) -> bool {
        self.is_integer() || matches!(self, Self::Decimal | Self::Float | Self::Double)
    }

    /// TINYTEXT to LONGTEXT.
    pub(crate) const fn is_text(&self) -> bool {
        matches!(self, Self::TinyText | Self::Text | Self::MediumText | Self::LongText)
    }

    /// TINYBLOB to LONGBLOB.
    pub(crate) const fn is_blob(&self) -> bool {
        matches!(self, Self::TinyBlob | Self::Blob | Self::MediumBlob | Self::LongBlob)
    }

    /// A TEXT or a BLOB of any size.
    pub(crate) const fn is_text_or_blob(&self) -> bool {
        self.is_text() || self.is_blob()
    }

    /// CHAR, VARCHAR, BINARY and VARBINARY: strings whose type says how long they may be.
    pub(crate) const fn is_sized_string(&self) -> bool {
        matches!(self, Self::Char | Self::VarChar | Self::Binary | Self::VarBinary)
    }

    /// Whether values have a character set: CHAR, VARCHAR, the TEXTs, ENUM and SET.
    pub(crate) const fn has_charset(&self) -> bool {
        self.is_text() || matches!(self, Self::Char | Self::VarChar | Self::Enum | Self::Set)
    }

    /// GEOMETRY and its kinds.
    pub(crate) const fn is_geometry(&self) -> bool {
        matches!(
            self,
            Self::Geometry
                | Self::Point
                | Self::LineString
                | Self::Polygon
                | Self::MultiPoint
                | Self::MultiLineString
                | Self::MultiPolygon
                | Self::GeometryCollection
        )
    }

    /// In lower case, as `information_schema.COLUMNS.DATA_TYPE` has it.
    pub fn name(&self) -> &str {
        match self {
            Self::TinyInt | Self::Bool => "tinyint",
            Self::SmallInt => "smallint",
            Self::MediumInt => "mediumint",
            Self::Int => "int",
            Self::BigInt | Self::Serial => "bigint",
            Self::Decimal => "decimal",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bit => "bit",
            Self::Char => "char",
            Self::VarChar => "varchar",
            Self::Binary => "binary",
            Self::VarBinary => "varbinary",
            Self::TinyText => "tinytext",
            Self::Text => "text",
            Self::MediumText => "mediumtext",
            Self::LongText | Self::Json => "longtext",
            Self::TinyBlob => "tinyblob",
            Self::Blob => "blob",
            Self::MediumBlob => "mediumblob",
            Self::LongBlob => "longblob",
            Self::Enum => "enum",
            Self::Set => "set",
            Self::Date => "date",
            Self::Time => "time",
            Self::DateTime => "datetime",
            Self::Timestamp => "timestamp",
            Self::Year => "year",
            Self::Uuid => "uuid",
            Self::Inet4 => "inet4",
            Self::Inet6 => "inet6",
            Self::Vector => "vector",
            Self::XmlType => "xmltype",
            Self::Geometry => "geometry",
            Self::Point => "point",
            Self::LineString => "linestring",
            Self::Polygon => "polygon",
            Self::MultiPoint => "multipoint",
            Self::MultiLineString => "multilinestring",
            Self::MultiPolygon => "multipolygon",
            Self::GeometryCollection => "geometrycollection",
            Self::Other(name) => name,
        }
    }
}

/// A data type with everything that comes after its name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataType {
    /// From the type's name to its last attribute that belongs to the type.
    pub span: Span,
    pub name: BaseType,
    /// The first number in parentheses: characters, bytes, digits, dimensions or fractional seconds.
    pub length: Option<u64>,
    /// The second number in parentheses.
    pub decimals: Option<u32>,
    /// UNSIGNED, or implied by ZEROFILL or SERIAL.
    pub unsigned: bool,
    pub zerofill: bool,
    /// CHARACTER SET, or what ASCII, UNICODE and NATIONAL stand for; in lower case. `binary` for BYTE.
    pub charset: Option<String>,
    /// COLLATE, in lower case; the last one counts.
    pub collation: Option<String>,
    /// The attribute BINARY: the binary collation of the character set.
    pub binary: bool,
    /// The members of an ENUM or SET, without quotes and escapes.
    pub members: Vec<Ident>,
    /// REF_SYSTEM_ID or SRID of a geometry.
    pub srid: Option<u32>,
    /// SHOW CREATE TABLE prints a comment after the type, `/* mariadb-5.3 */` or `/*old*/`: values are kept as servers
    /// kept them once.
    pub old_format: bool,
}
