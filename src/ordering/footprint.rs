//! The tables on which a statement in TOI makes transactions fail, by how clients can be kept off them meanwhile.

use super::graph::{TableGraph, Tables};
use super::spelling::{Form, Spelling};
use super::statement::Ddl;
use crate::ddl::ast::{Body, CreateSource, Kind};
use crate::quirk::Quirk;
use crate::sql::TableName;

/// For so many tables at most, a quiet moment takes a connection of their own.
pub(crate) const MOST_RELAYS: usize = 16;

/// The tables that one DDL statement locks or certifies against. Tables that do not exist are left out.
#[derive(Debug, Default)]
pub(crate) struct DdlFootprint {
    /// The statement locks these exclusively, and aborts their readers too.
    pub(crate) exclusive: Tables,
    /// It first takes a weaker lock on them, beside which clients can enter.
    pub(crate) upgrades: bool,
    /// Those of them for which its later steps have keys, and take no lock.
    pub(crate) keyed_later: Tables,
    /// Their writers fail certification. LOCK TABLES .. WRITE on `exclusive` opens these for writing too, for triggers and
    /// cascades, so no other session can lock them for reading.
    pub(crate) dependent: Tables,
    /// The same, but the statement opens these itself.
    pub(crate) opened: Tables,
    /// Those of all the above whose triggers use a changed table, on a server that would parse them again as they run. The
    /// clients that have waited come at once and abort each other, and an abort at that moment crashes the node.
    pub(crate) stale_triggers: Tables,
    /// The other tables whose writers fail certification.
    pub(crate) keyed: Tables,
    /// The same, by a key that the server adds for a parent or a child. A much-used parent makes them many.
    pub(crate) distant: Tables,
}

impl DdlFootprint {
    /// The tables that a quiet moment locks for writing.
    pub(crate) fn write_locked_tables(&self) -> impl Iterator<Item = &TableName> {
        self.exclusive.iter().chain(&self.dependent).chain(&self.opened)
    }

    /// The application's tables that must be free for a quiet moment.
    pub(crate) fn needed_free(&self) -> Tables {
        self.write_locked_tables().chain(&self.keyed).filter(|table| !table.is_helper()).cloned().collect()
    }
}

impl TableGraph {
    /// `None` if the statement can fail no client, or none could be kept away from it.
    pub(crate) fn footprint(&self, ddl: &Ddl, spelling: Option<&Spelling>) -> Option<DdlFootprint> {
        let (kind, named) = (ddl.tree.kind, spelling.map(|it| it.named.clone()).unwrap_or_default());
        let has_steps = spelling.is_some_and(|it| matches!(it.form, Form::Steps { .. }));
        // The first step of a swap reads the table, and so would let its clients in.
        if kind == Kind::TruncateTable && has_steps {
            return None;
        }
        let own = self.own_tables(ddl);
        let mut keys = &own | &named;
        keys.extend(ddl.new_foreign_keys().into_iter().map(|key| key.parent));
        match &ddl.tree.body {
            Body::CreateTable(create) => {
                if let Some(CreateSource::Like(source)) = &create.source {
                    keys.insert(ddl.name(source));
                }
            }
            _ if kind == Kind::AnalyzeTable => keys.extend(ddl.tree.objects.iter().map(|name| ddl.name(name))),
            _ => {}
        }
        // A write has keys for the parents and the children of its table too.
        let failing = |keys: &Tables| &(&self.contenders(keys) | &self.children(keys)) & &self.tables;
        let near = &failing(&keys) | &(&self.locks(ddl).connected & &self.tables);
        let all = &near | &failing(&self.keyed_by_server(ddl, &own));
        if all.iter().all(TableName::is_helper) {
            return None;
        }
        let reparses = Quirk::ReparsesTriggers.is_in(self.server.dialect.version);
        let stale_triggers = if reparses { &self.trigger_users(&own) & &all } else { Tables::new() };
        let renames = matches!(kind, Kind::RenameTable | Kind::DropTable);
        let exclusive = &(if renames { &own | &named } else { own }) & &self.tables;
        let implied = &(&self.written_with(&exclusive | &stale_triggers) & &all) - &exclusive;
        let opened = if spelling.is_some_and(|it| it.is_checked_late) { Tables::new() } else { &implied & &named };
        let others = &(&all - &implied) - &exclusive;
        Some(DdlFootprint {
            upgrades: !renames && !matches!(kind, Kind::TruncateTable | Kind::CreateTable | Kind::DropDatabase),
            keyed: &others & &near,
            distant: &others - &near,
            dependent: &implied - &opened,
            keyed_later: if renames && has_steps { &named & &exclusive } else { Tables::new() },
            opened,
            stale_triggers,
            exclusive,
        })
    }
}
