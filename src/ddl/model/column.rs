//! A column, and what belongs to it alone.

use std::collections::BTreeMap;

use super::ColumnType;
use crate::ddl::ast::{BaseType, GeneratedKind};
use crate::sql::quote_name;

/// A column's identity: it survives renames, so that the table before and after a statement can be compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ColumnId(pub u32);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Visibility {
    /// Everyone.
    #[default]
    Visible,
    /// INVISIBLE: whoever names it.
    Invisible,
    /// Implicit `row_start` and `row_end` of system versioning.
    System,
}

/// The value that a column gets when an INSERT does not name it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum ColumnDefault {
    /// There is none: the column is NOT NULL without DEFAULT, generated, or AUTO_INCREMENT.
    #[default]
    None,
    /// NULL, written or implied.
    Null,
    /// A literal, its text as written.
    Literal(String),
    /// CURRENT_TIMESTAMP.
    Now,
    /// Another expression, its text.
    Expression {
        /// As it was written.
        text: String,
        /// Two evaluations may differ.
        volatile: bool,
        /// The columns that it reads, by the names that they had when it was written.
        columns: Vec<String>,
        /// The functions that it calls, in lower case.
        functions: Vec<String>,
        /// It reads a user variable, `@name`.
        user_variables: bool,
    },
}

/// A generated column's expression.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Generated {
    /// As it was written.
    pub text: String,
    /// Virtual or stored.
    pub kind: GeneratedKind,
    /// The columns that it reads.
    pub columns: Vec<ColumnId>,
    /// The functions that it calls, in lower case.
    pub functions: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Column {
    pub id: ColumnId,
    pub name: String,
    pub data_type: ColumnType,
    /// Whether NULL is a value of it.
    pub nullable: bool,
    /// AUTO_INCREMENT without NULL or NOT NULL. To write it so makes the column NOT NULL, but SHOW CREATE TABLE prints
    /// so only where ALTER TABLE gave AUTO_INCREMENT to a column that stayed nullable.
    pub maybe_nullable: bool,
    pub default: ColumnDefault,
    /// ON UPDATE CURRENT_TIMESTAMP.
    pub on_update_now: bool,
    pub auto_increment: bool,
    /// How it is computed, for a generated column.
    pub generated: Option<Generated>,
    pub visibility: Visibility,
    /// Its comment; empty for none.
    pub comment: String,
    /// WITHOUT SYSTEM VERSIONING.
    pub without_versioning: bool,
    /// GENERATED ALWAYS AS ROW START.
    pub row_start: bool,
    /// GENERATED ALWAYS AS ROW END.
    pub row_end: bool,
    /// COMPRESSED, with the method where one was named.
    pub compressed: Option<Option<String>>,
    /// Attributes that engines define, and STORAGE, COLUMN_FORMAT.
    pub options: BTreeMap<String, String>,
}

impl Column {
    /// The clause that keeps a FLOAT default of over six digits. Without it, any ALTER TABLE may round that (10.11.19).
    pub(crate) fn restated_default(&self) -> Option<String> {
        let (BaseType::Float, ColumnDefault::Literal(text)) = (&self.data_type.base, &self.default) else {
            return None;
        };
        let value: f32 = text.trim_matches('\'').parse().ok()?;
        let is_rounded = self.data_type.decimals.is_none() && format!("{value:.5e}").parse() != Ok(value);
        is_rounded.then(|| format!("ALTER COLUMN {} SET DEFAULT {text}", quote_name(&self.name)))
    }

    /// Whether it is computed whenever it is read.
    pub(crate) fn is_virtual(&self) -> bool {
        self.generated.as_ref().is_some_and(|generated| generated.kind == GeneratedKind::Virtual)
    }
}

/// Whether two names of columns, keys or constraints are the same to the server: it compares them without case.
#[inline]
pub(crate) fn same_name(a: &str, b: &str) -> bool {
    a.eq_ignore_ascii_case(b) || (!a.is_ascii() && a.to_lowercase() == b.to_lowercase())
}
