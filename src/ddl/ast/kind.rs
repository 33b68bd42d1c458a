//! What the head of a statement says it is.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// What family a statement belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Class {
    /// Changes definitions: tables, views, routines, users, privileges.
    Ddl,
    /// Maintains tables or the server, and is replicated like DDL where the server does so: OPTIMIZE, FLUSH, ...
    Admin,
    /// Changes rows.
    Dml,
    /// Reads.
    Query,
    /// Begins or ends transactions, takes locks.
    Transaction,
    /// Changes the session: SET, USE, PREPARE.
    Session,
    /// The head is not known.
    Unknown,
}

/// Whether a statement may be sent again after its answer was lost, when no definition shows whether it ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resend {
    /// It only defines or maintains something. A clause, such as OR REPLACE, can still forbid a repeat.
    Again,
    /// A repeat could discard rows, swap names back or restart a sequence, or nothing is known about it.
    Once,
}

macro_rules! kinds {
    ($($variant:ident $name:literal $class:ident $resend:ident,)*) => {
        /// The kind of a statement: the words of its head, as the name in a plan has them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Kind {
            $(
                #[doc = concat!("`", $name, "`")]
                $variant,
            )*
        }

        impl Kind {
            pub const ALL: &[Kind] = &[$(Kind::$variant,)*];

            /// In snake case, as plans print it: `alter_table`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Kind::$variant => $name,)*
                }
            }

            pub const fn class(self) -> Class {
                match self {
                    $(Kind::$variant => Class::$class,)*
                }
            }

            pub(crate) const fn resend(self) -> Resend {
                match self {
                    $(Kind::$variant => Resend::$resend,)*
                }
            }
        }
    };
}

kinds! {
    AlterTable "alter_table" Ddl Again,
    CreateTable "create_table" Ddl Again,
    DropTable "drop_table" Ddl Again,
    RenameTable "rename_table" Ddl Once,
    TruncateTable "truncate_table" Ddl Once,
    CreateIndex "create_index" Ddl Again,
    DropIndex "drop_index" Ddl Again,
    CreateView "create_view" Ddl Again,
    AlterView "alter_view" Ddl Again,
    DropView "drop_view" Ddl Again,
    CreateSequence "create_sequence" Ddl Again,
    AlterSequence "alter_sequence" Ddl Once,
    DropSequence "drop_sequence" Ddl Again,
    CreateDatabase "create_database" Ddl Again,
    AlterDatabase "alter_database" Ddl Again,
    DropDatabase "drop_database" Ddl Again,
    CreateTrigger "create_trigger" Ddl Again,
    DropTrigger "drop_trigger" Ddl Again,
    CreateProcedure "create_procedure" Ddl Again,
    AlterProcedure "alter_procedure" Ddl Again,
    DropProcedure "drop_procedure" Ddl Again,
    CreateFunction "create_function" Ddl Again,
    AlterFunction "alter_function" Ddl Again,
    DropFunction "drop_function" Ddl Again,
    CreatePackage "create_package" Ddl Again,
    DropPackage "drop_package" Ddl Again,
    CreatePackageBody "create_package_body" Ddl Again,
    DropPackageBody "drop_package_body" Ddl Again,
    CreateEvent "create_event" Ddl Again,
    AlterEvent "alter_event" Ddl Again,
    DropEvent "drop_event" Ddl Again,
    CreateServer "create_server" Ddl Again,
    AlterServer "alter_server" Ddl Again,
    DropServer "drop_server" Ddl Again,
    CreateUser "create_user" Ddl Again,
    AlterUser "alter_user" Ddl Again,
    DropUser "drop_user" Ddl Again,
    RenameUser "rename_user" Ddl Again,
    CreateRole "create_role" Ddl Again,
    DropRole "drop_role" Ddl Again,
    Grant "grant" Ddl Again,
    Revoke "revoke" Ddl Again,
    SetPassword "set_password" Ddl Once,
    SetDefaultRole "set_default_role" Ddl Once,
    CreateTablespace "create_tablespace" Ddl Again,
    AlterTablespace "alter_tablespace" Ddl Again,
    DropTablespace "drop_tablespace" Ddl Again,
    CreateLogfileGroup "create_logfile_group" Ddl Again,
    AlterLogfileGroup "alter_logfile_group" Ddl Again,
    DropLogfileGroup "drop_logfile_group" Ddl Again,
    CreateCatalog "create_catalog" Ddl Again,
    AlterCatalog "alter_catalog" Ddl Again,
    DropCatalog "drop_catalog" Ddl Again,
    InstallPlugin "install_plugin" Admin Once,
    UninstallPlugin "uninstall_plugin" Admin Once,
    InstallSoname "install_soname" Admin Once,
    UninstallSoname "uninstall_soname" Admin Once,
    OptimizeTable "optimize_table" Admin Again,
    AnalyzeTable "analyze_table" Admin Again,
    CheckTable "check_table" Admin Once,
    RepairTable "repair_table" Admin Once,
    ChecksumTable "checksum_table" Admin Once,
    CheckView "check_view" Admin Once,
    RepairView "repair_view" Admin Once,
    CacheIndex "cache_index" Admin Once,
    LoadIndex "load_index" Admin Once,
    Flush "flush" Admin Once,
    Reset "reset" Admin Once,
    Purge "purge" Admin Once,
    Kill "kill" Admin Once,
    Shutdown "shutdown" Admin Once,
    Backup "backup" Admin Once,
    ChangeMaster "change_master" Admin Once,
    StartReplica "start_slave" Admin Once,
    StopReplica "stop_slave" Admin Once,
    Binlog "binlog" Admin Once,
    Dml "dml" Dml Once,
    Query "query" Query Once,
    Show "show" Query Once,
    Explain "explain" Query Once,
    Help "help" Query Once,
    Transaction "transaction" Transaction Once,
    Xa "xa" Transaction Once,
    LockTables "lock_tables" Transaction Once,
    UnlockTables "unlock_tables" Transaction Once,
    Set "set" Session Once,
    SetRole "set_role" Session Once,
    Use "use" Session Once,
    Prepare "prepare" Session Once,
    Execute "execute" Session Once,
    Deallocate "deallocate" Session Once,
    Compound "compound" Dml Once,
    Call "call" Dml Once,
    Do "do" Dml Once,
    Handler "handler" Query Once,
    Signal "signal" Session Once,
    GetDiagnostics "get_diagnostics" Session Once,
    Unknown "unknown" Unknown Once,
}

impl Kind {
    /// Whether all that such a statement does shows on the table, view or sequence that it names, unless it renames that.
    pub(crate) fn is_on_one_table(self) -> bool {
        matches!(self, Self::CreateTable | Self::AlterTable | Self::CreateIndex | Self::DropIndex)
            || matches!(self, Self::OptimizeTable | Self::AnalyzeTable | Self::RepairTable | Self::TruncateTable)
            || matches!(self, Self::CreateView | Self::AlterView | Self::CreateSequence | Self::AlterSequence)
    }

    /// Whether such a statement changes only rows, their storage or their statistics.
    pub(crate) const fn keeps_definitions(self) -> bool {
        matches!(self, Self::Dml | Self::TruncateTable | Self::OptimizeTable | Self::AnalyzeTable | Self::RepairTable)
    }

    /// Whether a statement makes or removes a trigger.
    pub(crate) const fn is_of_trigger(self) -> bool {
        matches!(self, Self::CreateTrigger | Self::DropTrigger)
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Kind {
    /// A name that this version does not know is [`Kind::Unknown`], which is taken at its worst.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        Ok(Self::ALL.iter().copied().find(|kind| kind.name() == name).unwrap_or(Self::Unknown))
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
