//! Whether files can run in a database without a record of them, because they cannot replay its history.

use std::collections::BTreeSet;

use crate::ddl::ast::{Body, Class, Kind, Scope};
use crate::dml::change;
use crate::migration::{Direction, Text};
use crate::sql::{Dialect, Statement};

/// Whether the texts change only tables that they create, none of which is among the `existing` ones.
pub(crate) fn touch_only_their_own(texts: &[Text], existing: &[String], dialect: Dialect) -> bool {
    let existing = BTreeSet::from_iter(existing.iter().map(|name| name.to_lowercase()));
    let (mut own, mut views, mut is_so) = (BTreeSet::new(), BTreeSet::new(), true);
    texts.iter().all(|text| {
        let read = text.visit_statements(Direction::Up, dialect, |statement| {
            is_so = is_so && stays_within(statement, &mut own, &mut views).is_some() && own.is_disjoint(&existing);
            Ok(())
        });
        read.is_ok() && is_so
    })
}

/// Adds what the statement creates to `own`, and a view also to `views`. `None` if it may change anything else.
fn stays_within(statement: &Statement<'_>, own: &mut BTreeSet<String>, views: &mut BTreeSet<String>) -> Option<()> {
    statement.database.is_none().then_some(())?;
    let tree = crate::ddl::parse(statement.text, statement.dialect);
    let names: Vec<(bool, String)> = match tree.kind {
        Kind::Set => {
            let Body::Set(assignments) = &tree.body else { return None };
            return assignments.iter().all(|it| it.scope != Scope::Global).then_some(());
        }
        Kind::CreateTable | Kind::CreateView | Kind::CreateSequence => {
            let name = tree.objects.first().filter(|name| name.database.is_none())?.name.value.to_lowercase();
            views.extend((tree.kind == Kind::CreateView).then(|| name.clone()));
            own.insert(name);
            return Some(());
        }
        Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex | Kind::DropTable | Kind::RenameTable
            if tree.body != Body::Opaque =>
        {
            own.extend(tree.renamed_tables().map(|(_, new)| new.name.value.to_lowercase()));
            for (old, new) in tree.renamed_tables() {
                if views.contains(&old.name.value.to_lowercase()) {
                    views.insert(new.name.value.to_lowercase());
                }
            }
            tree.touched().into_iter().map(|name| (name.database.is_some(), name.name.value)).collect()
        }
        kind if kind.class() == Class::Dml => {
            let changed = change(statement.text, statement.dialect)?.changed;
            // A write to a view is a write to its tables, which may be any.
            changed.iter().all(|(_, table)| !views.contains(&table.to_lowercase())).then_some(())?;
            changed.into_iter().map(|(database, table)| (database.is_some(), table)).collect()
        }
        kind => return (kind.class() == Class::Transaction).then_some(()),
    };
    let is_own = |(is_qualified, name): &(bool, String)| !is_qualified && own.contains(&name.to_lowercase());
    (!names.is_empty() && names.iter().all(is_own)).then_some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anything_beyond_the_new_tables_could_be_history() {
        let dialect = Dialect::new("10.11.19".parse().unwrap());
        for (sql, expected) in [
            ("ALTER TABLE n ADD b INT; CREATE INDEX i ON n (b); INSERT INTO n SELECT a, a FROM old", true),
            ("SET NAMES utf8mb4; BEGIN; UPDATE n SET a = 1; COMMIT; RENAME TABLE n TO m; DROP TABLE m", true),
            ("CREATE TABLE IF NOT EXISTS Old (a INT)", false),
            ("RENAME TABLE n TO old", false),
            ("RENAME TABLE old TO m", false),
            ("DROP TABLE IF EXISTS n, gone", false),
            ("UPDATE n JOIN old USING (a) SET old.a = 1", false),
            ("DELETE FROM other.n", false),
            ("CREATE TRIGGER r AFTER INSERT ON n FOR EACH ROW DELETE FROM old", false),
            ("CREATE VIEW v AS SELECT * FROM old", true),
            ("CREATE VIEW v AS SELECT * FROM old; RENAME TABLE v TO w; UPDATE w SET a = a * 100", false),
            ("CALL p()", false),
            ("USE other; DELETE FROM n", false),
        ] {
            let texts = [Text::new("1.sql", "CREATE TABLE n (a INT)"), Text::new("2.sql", sql)];
            assert_eq!(touch_only_their_own(&texts, &["old".to_owned()], dialect), expected, "{sql}");
        }
    }
}
