//! Whether the database is still as the statements of an unfinished migration have left it.

use std::collections::{BTreeMap, BTreeSet};

use super::fingerprint::affected_objects;
use crate::cluster::{ClusterError, Connector, Session, quote_name, quote_text, snapshot};
use crate::ddl::ast::Class;
use crate::plan::PlannedStatement;
use crate::plan::facts::TableName;
use crate::repetition::{Name, Part, Trace, names_left};
use crate::sql::Dialect;
use crate::usage::lower;
use crate::verify::{Definition, Object, ObjectKind, SchemaSnapshot};
use crate::wanted::Declared;

/// Objects with the fingerprints of their definitions; `None` for an object that does not exist.
pub(crate) type Left = Vec<(TableName, Option<String>)>;

/// The live definitions of what some completed statements have changed.
pub(crate) struct Definitions<'s> {
    seen: SchemaSnapshot,
    /// The schema changes among the statements.
    changes: Vec<&'s PlannedStatement>,
    dialect: Dialect,
}

/// What a planned statement does. A schema change that runs in several parts counts as the user has written it.
pub(crate) fn trace_of(statement: &PlannedStatement, dialect: Dialect) -> Trace {
    let is_definition = |sql: &&String| crate::ddl::parse(sql, dialect).kind.class() == Class::Ddl;
    let sql = statement.source.written.as_ref().filter(is_definition).unwrap_or(&statement.source.sql);
    Trace::of(sql, dialect, statement.source.database.as_deref().unwrap_or_default())
}

impl<'s> Definitions<'s> {
    /// Reads them from the first node that has all that the cluster has committed.
    pub(crate) async fn read(
        connector: &Connector,
        statements: impl IntoIterator<Item = &'s PlannedStatement>,
        dialect: Dialect,
    ) -> Result<Self, ClusterError> {
        let changes = Vec::from_iter(statements.into_iter().filter(|it| it.touches_cluster() && it.rows().is_none()));
        let (scope, mut seen) = (affected_objects(&changes).scope, Ok(SchemaSnapshot::default()));
        for node in connector.nodes().iter().filter(|_| !changes.is_empty()) {
            let look = async |session: &mut Session| {
                session.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
                snapshot(session, &scope).await
            };
            seen = connector.observe(node, look).await;
            if seen.is_ok() {
                break;
            }
        }
        Ok(Self { seen: seen?, changes, dialect })
    }

    fn named(&self, name: &TableName) -> impl Iterator<Item = (&Object, &Definition)> {
        // A server may keep names in lower case.
        let name = lower(name);
        self.seen.objects.iter().filter(move |(it, _)| lower(&TableName::new(&it.database, &it.name)) == name)
    }

    pub(crate) fn fingerprint(&self, name: &TableName) -> Option<String> {
        self.named(name).next()?.1.fingerprint()
    }

    /// The fingerprints of all changed objects, by which a later start sees each change of them.
    pub(crate) fn left(&self) -> Left {
        let names = self.changes.iter().flat_map(|it| it.effect.names.iter().chain(&it.effect.tables));
        BTreeSet::from_iter(names).into_iter().map(|name| (name.clone(), self.fingerprint(name))).collect()
    }

    /// The objects and columns that are missing although the statements have left them, or there although they have removed them.
    pub(crate) fn undone_names(&self) -> Vec<Name> {
        let traces = Vec::from_iter(self.changes.iter().map(|it| trace_of(it, self.dialect)));
        let is_undone = |(name, exists): &(Name, bool)| self.has(name).is_some_and(|has| has != *exists);
        names_left(&traces).into_iter().filter(is_undone).map(|(name, _)| name).collect()
    }

    /// `None` where the definitions do not tell.
    fn has(&self, name: &Name) -> Option<bool> {
        let is_of_kind = |kind| kind == name.kind || name.kind == ObjectKind::Table && is_like_a_table(kind);
        let found = self.named(&name.object).find(|(object, _)| is_of_kind(object.kind));
        match (&name.part, found) {
            (Part::Whole, _) if name.kind != ObjectKind::Database => Some(found.is_some()),
            (Part::Column(column), Some((_, Definition::Known { sql, .. }))) => {
                Some(sql.to_lowercase().contains(&format!("\n  {} ", quote_name(column))))
            }
            _ => None,
        }
    }

    /// The objects, in lower case, that are not as the statements have left them. Without the fingerprints that were taken
    /// then, the plans' predictions count.
    pub(crate) fn changed(&self, left: Option<&Left>) -> BTreeSet<TableName> {
        if let Some(left) = left {
            let is_own = |name: &TableName| self.left().iter().any(|(own, _)| own == name);
            let differing = left.iter().filter(|(name, then)| self.fingerprint(name) != *then && is_own(name));
            return differing.map(|(name, _)| lower(name)).collect();
        }
        let tables = self.predicted().into_iter().filter(|(name, it)| self.fingerprint(name).as_ref() != Some(*it));
        let undone = self.undone_names().into_iter().map(|name| name.object);
        undone.chain(tables.map(|(name, _)| lower(name))).chain(self.old_programs()).collect()
    }

    /// The fingerprints that the rehearsals have left. A later rename of a parent outdates that of its child, which costs a question.
    fn predicted(&self) -> BTreeMap<&TableName, &String> {
        let mut predicted = BTreeMap::new();
        for statement in &self.changes {
            for name in statement.effect.names.iter().chain(&statement.effect.tables) {
                predicted.remove(name);
            }
            let leaves = statement.rehearsal.leaves.iter().filter(|_| !statement.escapes_rehearsal());
            predicted.extend(leaves.map(|left| (&left.table, &left.definition)));
        }
        predicted
    }

    /// The views and programs that have a text which one of the statements has replaced.
    fn old_programs(&self) -> impl Iterator<Item = TableName> {
        let same_spelling = |sql: &str| Declared::parse(sql, self.dialect).map(|it| it.scratch_statement());
        self.changes.iter().flat_map(|it| it.old_texts.iter().flatten()).filter_map(move |old| {
            let Definition::Known { sql, .. } = self.seen.objects.get(&old.object)? else { return None };
            (same_spelling(sql) == same_spelling(old.sql.as_ref()?))
                .then(|| lower(&TableName::new(&old.object.database, &old.object.name)))
        })
    }
}

const fn is_like_a_table(kind: ObjectKind) -> bool {
    matches!(kind, ObjectKind::View | ObjectKind::Sequence)
}

/// Those of the tables that were made anew after their time (UTC), as by a restore. A state transfer or a roll does that on one node
/// only, so each node must show it. Names are compared, and returned, in lower case.
pub(crate) async fn replaced_tables(connector: &Connector, since: &BTreeMap<TableName, &str>) -> Vec<TableName> {
    if since.is_empty() {
        return Vec::new();
    }
    let list = |part: fn(&TableName) -> &String| {
        Vec::from_iter(BTreeSet::from_iter(since.keys().map(|name| quote_text(&part(name).to_lowercase())))).join(", ")
    };
    let sql = format!(
        "SET STATEMENT time_zone = '+00:00', wsrep_sync_wait = 1 FOR SELECT table_schema, table_name, CAST(create_time AS CHAR) FROM \
         information_schema.tables WHERE LOWER(table_schema) IN ({}) AND LOWER(table_name) IN ({}) AND create_time IS NOT NULL",
        list(|name| &name.database),
        list(|name| &name.table),
    );
    let look = async |session: &mut Session| {
        let rows = session.query(&sql).await?;
        let made = rows
            .iter()
            .map(|row| Ok((lower(&TableName::new(row.get::<String>(0)?, row.get::<String>(1)?)), row.get(2)?)));
        made.collect::<Result<BTreeMap<TableName, String>, ClusterError>>()
    };
    let nodes = Vec::from_iter(connector.observe_all(look).await.into_iter().flatten());
    let is_newer =
        |name: &TableName, time: &str| nodes.iter().all(|made| made.get(name).is_some_and(|at| **at > *time));
    let tables = since.iter().map(|(name, time)| (lower(name), *time));
    tables.filter(|(name, time)| !nodes.is_empty() && is_newer(name, time)).map(|(name, _)| name).collect()
}
