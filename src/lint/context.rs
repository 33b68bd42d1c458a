//! What is known besides the files: it makes findings sharper, and its absence makes none.

use crate::ddl::ServerProfile;
use crate::ddl::ast::ObjectName;
use crate::ddl::model::{Catalog, Settings};
use crate::lint::stats::{TableSize, TableStats};
use crate::ordering::OfflineGraph;
use crate::plan::Policy;
use crate::sql::{Dialect, ServerVersion};
use crate::usage::Gathered;

/// The version that files are read for when none is given: a long-term release in the middle of those in use.
const DEFAULT_VERSION: ServerVersion = ServerVersion::new(10, 11, 19);

/// The oldest series that is still maintained: what it has, everybody has.
pub(super) const OLDEST_MAINTAINED_VERSION: ServerVersion = ServerVersion::new(10, 6, 0);

/// What is known besides the files.
#[derive(Debug, Default)]
pub struct Context {
    /// The version of the servers, from `--server-version`.
    pub version: Option<ServerVersion>,
    /// The tables as they are before the first file, from `--schema`.
    pub schema: Option<Catalog>,
    /// How foreign keys and triggers connect those tables.
    pub graph: Option<OfflineGraph>,
    /// No plain client runs the files: `runs_through_schema` of the settings.
    pub runs_through_schema: bool,
    /// The findings go into a plan, which says itself how long writes wait.
    pub is_for_plan: bool,
    /// The `[policy]` under which `schema apply` would choose the methods.
    pub policy: Policy,
    /// There are other files, and it is unknown whether they run between the schema and this one.
    pub among_others: bool,
    /// SQL is looked at in the same run.
    pub beside_sql: bool,
    /// The sizes of the tables, from `--stats`.
    pub stats: Option<TableStats>,
    /// The queries that were seen, from `--queries`.
    pub queries: Gathered,
}

impl Context {
    /// The version that statements are read and judged for.
    pub(crate) fn version_or_usual(&self) -> ServerVersion {
        self.version.unwrap_or(DEFAULT_VERSION)
    }

    pub fn dialect(&self) -> Dialect {
        Dialect::new(self.version_or_usual())
    }

    /// What the servers fill into definitions. Their character set is not known here.
    pub fn settings(&self) -> Settings {
        Settings { charset: None, collation: None, ..Settings::of(self.version_or_usual()) }
    }

    /// A server of that version, with the settings that most have.
    pub fn profile(&self) -> ServerProfile {
        ServerProfile { settings: self.settings(), ..ServerProfile::of(self.version_or_usual()) }
    }

    /// Reads the text that `--schema` names.
    pub fn read_schema(&mut self, dump: &str) {
        let mut schema = Catalog::from_dump(dump, self.settings());
        schema.read_whole();
        self.schema = Some(schema);
        self.graph = Some(OfflineGraph::of_dump(dump, self.dialect()));
    }

    /// How large a table is, where that is known.
    pub fn size(&self, table: &ObjectName, default: Option<&str>) -> Option<TableSize> {
        self.stats.as_ref()?.size(table.database_or(default), &table.name.value)
    }
}
