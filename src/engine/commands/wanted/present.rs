//! The schema that a migration starts from, and what the account cannot see of it.

use crate::cluster::{
    ClusterError, Connector, Node, OWN_DATABASE, Session, disabled_events, exact_snapshot, quote_name,
};
use crate::failure::Failure;
use crate::plan::{Grant, Level};
use crate::sql::{Dialect, TableName};
use crate::verify::{Object, ObjectKind as K, Scope};
use crate::wanted::{Ignored, Schema, schema_of_snapshot, with_utf8mb4};

const ROUTINES: &[K] = &[K::Function, K::Procedure, K::Package, K::PackageBody];

#[derive(Default)]
pub(crate) struct Present {
    pub(crate) schema: Schema,
    /// The character set and collation of its database, as options of CREATE DATABASE.
    pub(super) defaults: String,
    /// The server's `sql_mode`.
    pub(crate) usual_mode: String,
    pub(crate) hidden: Vec<Hidden>,
}

/// Kinds of object that the server does not list completely for this account.
pub(crate) struct Hidden {
    kinds: &'static [K],
    pub(crate) name: &'static str,
    pub(crate) grant: String,
}

impl Present {
    /// The statement that gives the database itself utf8mb4, unless it has that.
    pub(crate) fn conversion_of_defaults(&self, database: &str, dialect: Dialect) -> Option<String> {
        let alter = |defaults: &str| format!("ALTER DATABASE {} {defaults};\n", quote_name(database));
        Some(with_utf8mb4(&alter(&self.defaults), dialect)).filter(|new| *new != alter(&self.defaults))
    }

    pub(crate) fn of_files(schema: Schema) -> Self {
        Self { schema, usual_mode: "DEFAULT".to_owned(), ..Self::default() }
    }

    /// # Errors
    /// There is no such database (exit 2), or the account may not read a definition (exit 4).
    pub(crate) async fn read(
        connector: &Connector,
        node: &Node,
        database: &str,
        ignored: &Ignored,
    ) -> Result<Self, Failure> {
        const DEFAULTS: &str = "SELECT CONCAT('CHARACTER SET ', default_character_set_name, ' COLLATE ', default_collation_name), \
            @@GLOBAL.sql_mode FROM information_schema.schemata WHERE schema_name = ?";
        let read = async |session: &mut Session| {
            let rows = session.query_with(DEFAULTS, (database,)).await?;
            let Some(row) = rows.first() else { return Ok(None) };
            let hidden = hidden(session, database).await?;
            let present = Self { schema: Schema::new(), defaults: row.get(0)?, usual_mode: row.get(1)?, hidden };
            // In its own database the server prints a view without the database's name.
            session.query(&format!("USE {}", quote_name(database))).await?;
            let seen = exact_snapshot(session, &Scope::of_databases(vec![database.to_owned()])).await;
            session.query(&format!("USE {OWN_DATABASE}")).await?;
            Ok(Some((present, seen?, Dialect::new(session.version()?))))
        };
        let Some((mut present, seen, dialect)) = connector.observe(node, read).await? else {
            let text = format!("There is no database `{database}`, or the account cannot see it. Nothing was changed.");
            return Err(Failure::usage(text));
        };
        present.schema = schema_of_snapshot(seen, database, dialect, ignored)?;
        if present.schema.keys().any(|object| object.kind == K::Event) {
            let disabled = disabled_events(connector).await;
            for (object, declared) in &mut present.schema {
                declared.is_disabled |= disabled.contains(&Object::new(object.kind, database, &object.name));
            }
        }
        Ok(present)
    }

    /// Fails (exit 4) on an object of the files that may exist although the account does not see it.
    pub(crate) fn refuse_unknown(&self, wanted: &Schema) -> Result<(), Failure> {
        for object in wanted.keys().filter(|object| !self.schema.contains_key(object)) {
            if let Some(Hidden { name, grant, .. }) = self.hidden.iter().find(|it| it.kinds.contains(&object.kind)) {
                let text = format!(
                    "It is unknown whether `{}` exists: the account cannot see all {name}. Nothing was changed.",
                    object.name
                );
                return Err(Failure::unobservable(text).hint("`--ignore` leaves it alone.").next(grant));
            }
        }
        Ok(())
    }

    /// Takes the kinds of object that `wanted` has none of out of the comparison, and returns those that are present.
    pub(crate) fn spare_other_kinds(&mut self, wanted: &mut Schema) -> Vec<&'static str> {
        let all: [(&str, &[K]); 5] = [
            ("views", &[K::View]),
            ("triggers", &[K::Trigger]),
            ("routines", ROUTINES),
            ("events", &[K::Event]),
            ("sequences", &[K::Sequence]),
        ];
        let mut spared = Vec::new();
        for (name, kinds) in all {
            let has_one = |schema: &Schema| schema.keys().any(|object| kinds.contains(&object.kind));
            if has_one(wanted) || !has_one(&self.schema) {
                continue;
            }
            spared.push(name);
            // The files may need a routine or a sequence, while a view or a trigger may not fit their tables.
            if matches!(kinds, [K::View | K::Trigger]) {
                self.schema.retain(|object, _| !kinds.contains(&object.kind));
            } else {
                wanted.extend(self.schema.clone().into_iter().filter(|(object, _)| kinds.contains(&object.kind)));
            }
        }
        spared
    }
}

async fn hidden(session: &mut Session, database: &str) -> Result<Vec<Hidden>, ClusterError> {
    let lines: Vec<String> = session.query("SHOW GRANTS").await?.column()?;
    let grants = Vec::from_iter(lines.iter().filter_map(|line| Grant::read(line)));
    let own = |privilege: &'static str| (privilege, Level::Database(database.to_owned()));
    let read = |table: &str| ("SELECT", Level::Table(TableName::new("mysql", table)));
    let shown_by: [(&str, &'static [K], Vec<_>); 4] = [
        ("tables", &[K::Table, K::View, K::Sequence], vec![own("SELECT"), own("ALTER")]),
        ("triggers", &[K::Trigger], vec![own("TRIGGER")]),
        ("routines", ROUTINES, vec![read("proc"), own("ALTER ROUTINE"), own("CREATE ROUTINE"), own("EXECUTE")]),
        ("events", &[K::Event], vec![read("event"), own("EVENT")]),
    ];
    let mut hidden = Vec::new();
    for (name, kinds, any) in shown_by {
        if !any.iter().any(|(privilege, on)| grants.iter().any(|grant| grant.allows(privilege, on))) {
            hidden.push(Hidden {
                kinds,
                name,
                grant: format!("GRANT {} ON {} TO {}", any[0].0, any[0].1, session.account()),
            });
        }
    }
    Ok(hidden)
}
