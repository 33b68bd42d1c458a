//! What goes is used by queries that were seen.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::ddl::ast::{Body, Ident, Kind, ObjectName, Operation};
use crate::lint::{Group, NameChange, ParsedFile, Rule, Severity, Sink, Unit};
use crate::plan::facts::TableName;
use crate::usage::{Finder, Known, Thing, Use, Wanted, lower};

pub(super) const RULE: Rule = Rule::new("still-used", Group::Compatibility, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/still-used.md"))
    .check(check);

/// Something that a statement takes away from under its name.
struct Removed<'u> {
    place: Range<usize>,
    table: &'u ObjectName,
    member: Option<(&'static str, &'u Ident)>,
}

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    let queries = &file.context.queries;
    if queries.is_empty() {
        return;
    }
    let databases: BTreeSet<&str> = queries.iter().filter_map(|(seen, _)| seen.database.as_deref()).collect();
    for unit in &file.units {
        for removed in removed(file, unit) {
            let home = removed.table.database_or(unit.database.as_deref());
            // Where the file does not say in which database it is, it may be in any.
            let places: Vec<&str> =
                home.map_or_else(|| databases.iter().copied().chain([""]).collect(), |home| vec![home]);
            let table = |database: &&str| lower(&TableName::new(*database, &removed.table.name.value));
            let wanted: Vec<Wanted> = places.iter().map(|place| removed.wanted_dependency(&table(place))).collect();
            let mut known = Known::new();
            if let Some(before) = &unit.before {
                let columns: BTreeSet<String> =
                    before.columns.iter().map(|column| column.name.to_lowercase()).collect();
                known.extend(places.iter().map(|place| (table(place), columns.clone())));
            }
            let mut finder = Finder::new(&wanted, &known, unit.dialect, places.last().copied().unwrap_or_default());
            queries.iter().for_each(|(seen, source)| finder.match_query(seen, source));
            let found: Vec<_> = finder.end().into_iter().filter(|found| found.how != Use::All).collect();
            let Some(first) = found.first() else { continue };
            let time = first.last.and_then(|last| jiff::Timestamp::from_second(last).ok());
            let last = time.map(|time| format!(", last {time}")).unwrap_or_default();
            let more = if found.len() > 1 { format!(" So do {} more.", found.len() - 1) } else { String::new() };
            let (uses, severity) = match first.how {
                Use::May => ("A query that was seen may use", Severity::Info),
                _ => ("A query that was seen uses", Severity::Warning),
            };
            let message = format!(
                "{uses} {}: `{}` ({} times{last}, {}).{more}",
                removed.named(unit),
                first.text,
                first.count,
                first.source
            );
            sink.report(removed.place, message)
                .severity(severity)
                .help("First release an application that does not use it. `schema uses NAME` asks the cluster.");
        }
    }
}

impl Removed<'_> {
    fn wanted_dependency(&self, table: &TableName) -> Wanted {
        let thing = match self.member {
            None => Thing::Table(table.clone()),
            Some(("column", name)) => Thing::column(table, &name.value),
            Some((_, name)) => Thing::key(table, &name.value),
        };
        Wanted { thing, through: None }
    }

    fn named(&self, unit: &Unit<'_>) -> String {
        let table = unit.quoted(self.table);
        self.member.map_or_else(|| table.clone(), |(kind, name)| format!("{kind} `{}` of {table}", name.value))
    }
}

/// What a statement takes away that was there before the file, and that no later statement gives back.
fn removed<'u>(file: &ParsedFile<'_>, unit: &'u Unit<'_>) -> Vec<Removed<'u>> {
    let stays = |name: &ObjectName| file.is_new(unit, name) || file.is_made_again(unit, name);
    let table = |table: &'u ObjectName, place: Range<usize>| Removed { place, table, member: None };
    match &unit.ast.body {
        Body::AlterTable(alter) if !file.is_new(unit, &alter.table) => {
            let moved = |name: &Ident| {
                file.column_done_before(unit, NameChange::MakesColumn, &alter.table, &name.value)
                    || file.column_done_after(unit, NameChange::MakesColumn, &alter.table, &name.value)
            };
            let clauses = alter.clauses.iter().filter_map(|clause| {
                let member = match &clause.operation {
                    Operation::DropColumn { name, .. } if !moved(name) => Some(("column", name)),
                    Operation::RenameColumn { from, .. } if !moved(from) => Some(("column", from)),
                    Operation::ChangeColumn { old, column, .. }
                        if !old.value.eq_ignore_ascii_case(&column.name.value) && !moved(old) =>
                    {
                        Some(("column", old))
                    }
                    Operation::DropKey { name, .. } | Operation::RenameKey { from: name, .. } => Some(("index", name)),
                    Operation::RenameTable(_) if !file.is_made_again(unit, &alter.table) => None,
                    _ => return None,
                };
                Some(Removed { place: unit.range(clause.span), table: &alter.table, member })
            });
            clauses.collect()
        }
        Body::DropIndex(drop) => {
            let of = unit.ast.objects.first().filter(|table| !file.is_new(unit, table));
            of.map(|table| Removed { place: unit.head(), table, member: Some(("index", &drop.name)) })
                .into_iter()
                .collect()
        }
        Body::Drop(drop) if matches!(unit.ast.kind, Kind::DropTable | Kind::DropView) => {
            let names = drop.names.iter().filter(|name| !stays(name));
            names.map(|name| table(name, unit.range(name.span()))).collect()
        }
        Body::RenameTable { renames, .. } => {
            let back = |name: &ObjectName| {
                renames.iter().any(|other| other.to.name.value.eq_ignore_ascii_case(&name.name.value))
            };
            let names = renames.iter().map(|rename| &rename.from).filter(|name| !stays(name) && !back(name));
            names.map(|name| table(name, unit.range(name.span()))).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::{Context, Finding, Settings, lint};
    use crate::usage::Seen;

    fn found(queries: &[&str], sql: &str) -> Vec<Finding> {
        let mut context = Context::default();
        for text in queries {
            let seen = Seen { text: (*text).to_owned(), count: 2, database: Some("app".to_owned()), last: Some(0) };
            let dialect = context.dialect();
            context.queries.add(&seen, "slow.log", dialect);
        }
        let mut found = lint("V1__x.sql", sql, &context, &Settings::default());
        found.retain(|finding| finding.rule == "still-used");
        found
    }

    #[test]
    fn the_query_is_named() {
        let queries =
            ["SELECT email FROM users WHERE id = 1", "SELECT email FROM users WHERE id = 2", "SELECT 1 FROM users"];
        for sql in [
            "ALTER TABLE users DROP COLUMN email",
            "ALTER TABLE app.users RENAME COLUMN email TO mail",
            "USE app; ALTER TABLE users CHANGE email mail TEXT",
        ] {
            let found = found(&queries, sql);
            let expected = "column `email` of `";
            assert_eq!(found.len(), 1, "{sql}: {found:?}");
            assert!(
                found[0].message.contains(expected) && found[0].message.contains("(4 times, last 1970"),
                "{found:?}"
            );
        }
        assert!(found(&queries, "DROP TABLE users")[0].message.contains("So do 1 more"));
        for sql in [
            "ALTER TABLE users DROP COLUMN name",
            "ALTER TABLE other.users DROP COLUMN email",
            "ALTER TABLE users DROP COLUMN email; ALTER TABLE users ADD COLUMN email TEXT",
            "CREATE TABLE users (id INT PRIMARY KEY, email INT); ALTER TABLE users DROP COLUMN email",
        ] {
            let found = found(&queries, sql);
            assert!(found.is_empty(), "{sql}: {found:?}");
        }
    }
}
