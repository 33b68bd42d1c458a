//! What one node says about its schema.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::table_options;
use crate::failure::Unseen;
use crate::sql::{TableName, quote_name};

/// What an object is. The order is the one in which objects can be created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ObjectKind {
    /// A database, with its default character set and comment.
    Database,
    Sequence,
    /// A table, with columns, indexes, constraints, partitions and options.
    Table,
    View,
    Function,
    Procedure,
    /// A package's specification.
    Package,
    PackageBody,
    Trigger,
    Event,
    /// A user or role with its grants.
    User,
}

impl ObjectKind {
    /// The word for the kind in output: `table`, `package_body`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Database => "database",
            Self::Sequence => "sequence",
            Self::Table => "table",
            Self::View => "view",
            Self::Function => "function",
            Self::Procedure => "procedure",
            Self::Package => "package",
            Self::PackageBody => "package_body",
            Self::Trigger => "trigger",
            Self::Event => "event",
            Self::User => "user",
        }
    }

    /// The kind of a routine, by its `ROUTINE_TYPE`.
    pub(crate) fn of_routine(written: &str) -> Self {
        let others = [Self::Function, Self::Package, Self::PackageBody];
        others.into_iter().find(|kind| kind.sql() == written).unwrap_or(Self::Procedure)
    }

    /// The kind's keyword in SQL, after CREATE or DROP.
    pub fn sql(self) -> &'static str {
        match self {
            Self::Database => "DATABASE",
            Self::Sequence => "SEQUENCE",
            Self::Table => "TABLE",
            Self::View => "VIEW",
            Self::Function => "FUNCTION",
            Self::Procedure => "PROCEDURE",
            Self::Package => "PACKAGE",
            Self::PackageBody => "PACKAGE BODY",
            Self::Trigger => "TRIGGER",
            Self::Event => "EVENT",
            Self::User => "USER",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Object {
    /// The database; empty for users.
    pub database: String,
    pub kind: ObjectKind,
    /// The name within the database; empty for the database itself.
    pub name: String,
}

impl Object {
    pub fn new(kind: ObjectKind, database: impl Into<String>, name: impl Into<String>) -> Self {
        Self { database: database.into(), kind, name: name.into() }
    }

    /// The name in backquotes, with its database. A user's name stands as it is: it is quoted already.
    pub fn quoted(&self) -> String {
        match self.kind {
            ObjectKind::User => self.name.clone(),
            ObjectKind::Database => quote_name(&self.database),
            _ => format!("{}.{}", quote_name(&self.database), quote_name(&self.name)),
        }
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            ObjectKind::User => f.write_str(&self.name),
            ObjectKind::Database => f.write_str(&self.database),
            _ => write!(f, "{}.{}", self.database, self.name),
        }
    }
}

/// How a node defines an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Definition {
    /// The node shows the definition.
    Known {
        /// What must be set in a session before `sql` means the same: `sql_mode`, character sets. In order.
        context: Vec<(String, String)>,
        /// The statement that creates the object, in canonical form.
        sql: String,
    },
    /// The node has the object, but does not show its definition.
    Unreadable(Unseen),
}

impl Definition {
    /// An object by what SHOW CREATE prints for it.
    pub fn shown(object: &Object, context: Vec<(String, String)>, show_create: &str) -> Self {
        let sql = qualified(object, show_create);
        let sql = match object.kind {
            ObjectKind::Table => table_options::without_auto_increment(&sql),
            // An event is enabled on the node where it was created and `DISABLE ON SLAVE` on the others, so that it runs once;
            // that is no difference.
            ObjectKind::Event => sql.replacen(" PRESERVE DISABLE ON SLAVE", " PRESERVE ENABLE", 1),
            _ => sql,
        };
        Self::Known { context, sql }
    }

    /// Everything that must be equal on all nodes, to show and to compare.
    pub fn text(&self) -> Option<String> {
        let Self::Known { context, sql } = self else { return None };
        let context: String = context.iter().map(|(name, value)| format!("-- {name}: {value}\n")).collect();
        // Only the node that would run an event knows that it is disabled.
        Some(context + &sql.replacen(" PRESERVE DISABLE ", " PRESERVE ENABLE ", 1))
    }

    /// Whether another node's definition is no difference.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        self == other || self.text().is_some_and(|text| Some(text) == other.text())
    }

    /// The SHA-256 of [`Definition::text`] in hexadecimal digits.
    pub fn fingerprint(&self) -> Option<String> {
        self.text().map(|text| hexadecimal(&Sha256::digest(text.as_bytes())))
    }
}

/// The schema of one node, as far as it was looked at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemaSnapshot {
    pub objects: BTreeMap<Object, Definition>,
}

impl SchemaSnapshot {
    /// How the node defines a table; `None` when it has none of that name.
    pub fn table(&self, database: &str, name: &str) -> Option<&Definition> {
        self.objects.get(&Object::new(ObjectKind::Table, database, name))
    }

    pub(crate) fn fingerprint_of(&self, table: &TableName) -> Option<String> {
        self.table(&table.database, &table.table)?.fingerprint()
    }

    /// One fingerprint over all objects: equal on two nodes exactly when each object is. `None` when any is unreadable.
    pub fn fingerprint(&self) -> Option<String> {
        let mut hasher = Sha256::new();
        for (object, definition) in &self.objects {
            hasher.update(format!("{object}\0{}\0{}\0", object.kind.word(), definition.fingerprint()?));
        }
        Some(hexadecimal(&hasher.finalize()))
    }
}

/// `sql` with the database before the name, where the server leaves it out.
fn qualified(object: &Object, sql: &str) -> String {
    let name = quote_name(&object.name);
    // The first word in backquotes after the kind's own word; a definer in backquotes may stand before.
    let word = format!("{} ", object.kind.sql());
    let Some(at) = sql.find(&word).map(|at| at + word.len()) else { return sql.to_owned() };
    match sql[at..].strip_prefix(&name) {
        Some(rest) if !rest.starts_with('.') => format!("{}{}{rest}", &sql[..at], object.quoted()),
        _ => sql.to_owned(),
    }
}

fn hexadecimal(bytes: &[u8]) -> String {
    hex::encode(bytes)
}
