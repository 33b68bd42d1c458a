//! What a statement does to names, and whether the definitions at the end of a start show that it has run.

use std::collections::{BTreeMap, BTreeSet};

use crate::ddl::ast::{Body, Class, CreateSource, Ident, Kind, ObjectName, Operation, PartitionOp, Statement};
use crate::sql::{Dialect, TableName, has_secret_keyword, quote_name, tokens};
use crate::verify::ObjectKind;

/// Something that a schema change can make or remove, in lower case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) object: TableName,
    /// `Table` stands for views and sequences too, because these share their names.
    pub(crate) kind: ObjectKind,
    pub(crate) part: Part,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Whole,
    Column(String),
    /// An index, a constraint or a partition.
    Other(String),
}

impl Name {
    /// The last word of the name.
    fn word(&self) -> &str {
        match (&self.part, self.kind) {
            (Part::Column(name) | Part::Other(name), _) => name,
            (Part::Whole, ObjectKind::Database) => &self.object.database,
            (Part::Whole, _) => &self.object.table,
        }
    }

    /// Whether it goes when `other` does.
    fn belongs_to(&self, other: &Self) -> bool {
        other.part == Part::Whole
            && self.object.database == other.object.database
            && (other.kind == ObjectKind::Database || (&self.object, self.kind) == (&other.object, other.kind))
    }
}

/// What one statement does, as far as a later start must know it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Trace {
    /// No definition could show it.
    is_invisible: bool,
    /// It is a CREATE TABLE .. SELECT, which fills its table only if that does not exist.
    fills_new_table: bool,
    /// The names that it makes or removes hold rows.
    moves_rows: bool,
    /// The names in its text.
    words: BTreeSet<String>,
    /// The object that it redefines.
    altered: Option<Name>,
    /// Each name that it makes (true) or removes, in their order.
    changes: Vec<(Name, bool)>,
}

impl Trace {
    /// A row change that has these names.
    pub(crate) fn of_rows(words: impl IntoIterator<Item = String>) -> Self {
        Self { is_invisible: true, words: words.into_iter().collect(), ..Self::default() }
    }

    /// Any statement but a schema change or maintenance counts as a row change.
    pub(crate) fn of(sql: &str, dialect: Dialect, database: &str) -> Self {
        use Kind as K;
        let tree = crate::ddl::parse(sql, dialect);
        let words = tokens(sql, dialect).into_iter().filter(|token| token.is_name());
        let mut trace = Self::of_rows(words.map(|token| token.unquoted(sql, dialect).to_lowercase()));
        let kind = match tree.kind {
            _ if tree.kind.class() == Class::Admin => return Self::default(),
            K::AlterTable | K::CreateTable | K::DropTable | K::RenameTable | K::CreateIndex | K::DropIndex => {
                ObjectKind::Table
            }
            K::CreateView | K::AlterView | K::DropView | K::CreateSequence | K::DropSequence => ObjectKind::Table,
            K::CreateDatabase | K::DropDatabase => ObjectKind::Database,
            K::CreateTrigger | K::DropTrigger => ObjectKind::Trigger,
            K::CreateProcedure | K::AlterProcedure | K::DropProcedure => ObjectKind::Procedure,
            K::CreateFunction | K::AlterFunction | K::DropFunction => ObjectKind::Function,
            K::CreateEvent | K::DropEvent => ObjectKind::Event,
            _ => return trace,
        };
        let whole = |name: &ObjectName| {
            let (home, own) = (name.database_or(Some(database)).unwrap_or_default(), name.name.value.to_lowercase());
            let object = match kind {
                ObjectKind::Database => TableName::new(own, ""),
                _ => TableName::new(home.to_lowercase(), own),
            };
            Name { object, kind, part: Part::Whole }
        };
        // The journal does not tell apart two texts that differ only in what may be a secret.
        trace.is_invisible = has_secret_keyword(sql) || tree.body == Body::Opaque || leaves_no_trace(&tree);
        trace.fills_new_table = matches!(&tree.body, Body::CreateTable(create) if !create.or_replace && matches!(create.source, Some(CreateSource::Query(_))));
        trace.is_invisible |= trace.fills_new_table;
        trace.follow(&tree, &whole);
        trace
    }

    fn follow(&mut self, tree: &Statement, whole: &dyn Fn(&ObjectName) -> Name) {
        use Kind as K;
        let own = match &tree.body {
            Body::Drop(drop) => Vec::from_iter(drop.names.iter().map(whole)),
            Body::Database(database) => Vec::from_iter(database.name.iter().map(|name| Name {
                object: TableName::new(name.value.to_lowercase(), ""),
                kind: ObjectKind::Database,
                part: Part::Whole,
            })),
            _ => Vec::from_iter(tree.objects.first().map(whole)),
        };
        self.moves_rows = matches!(
            tree.kind,
            K::CreateTable | K::DropTable | K::CreateDatabase | K::DropDatabase | K::CreateSequence | K::DropSequence
        );
        match (tree.kind.name().split('_').next(), tree.kind) {
            (_, K::RenameTable) => {}
            (_, K::CreateIndex | K::DropIndex) | (Some("alter"), _) => self.altered = own.into_iter().next(),
            (verb, _) => self.changes.extend(own.into_iter().map(|name| (name, verb == Some("create")))),
        }
        for (part, exists) in changed_parts(tree) {
            self.moves_rows |= matches!(part, Part::Column(_)) || changes_partitions(tree);
            self.changes.extend(self.altered.clone().map(|table| (Name { part, ..table }, exists)));
        }
        for (from, to) in tree.renamed_tables().map(|(from, to)| (whole(from), whole(to))).filter(|(a, b)| a != b) {
            self.moves_rows = true;
            self.changes.extend([(from, false), (to, true)]);
        }
    }

    fn uses(&self, name: &Name) -> bool {
        name.kind != ObjectKind::Database && self.words.contains(&name.object.table) && self.words.contains(name.word())
    }

    /// The objects that it makes, redefines or removes.
    pub(crate) fn objects(&self) -> impl Iterator<Item = &TableName> {
        self.altered.iter().chain(self.changes.iter().map(|(name, _)| name)).map(|name| &name.object)
    }

    /// Whether it makes, redefines or removes this name, or the database that has it.
    pub(crate) fn concerns(&self, name: &Name) -> bool {
        self.altered.as_ref() == Some(name) || self.changes.iter().any(|(own, _)| own == name || name.belongs_to(own))
    }
}

/// Whether a schema change can replace or move rows, and leave the definitions as they were.
fn leaves_no_trace(tree: &Statement) -> bool {
    let hides_rows = |operation: &&Operation| match operation {
        Operation::Partition(change) => matches!(**change, PartitionOp::Truncate(_)) || change.other_table().is_some(),
        Operation::Option(option) => option.name == "auto_increment",
        Operation::DiscardTablespace | Operation::ImportTablespace | Operation::Opaque => true,
        _ => false,
    };
    match &tree.body {
        Body::CreateTable(create) => create.or_replace,
        Body::Database(database) => database.or_replace,
        Body::Sequence(sequence) => sequence.or_replace,
        _ => tree.operations().iter().any(hides_rows),
    }
}

fn changes_partitions(tree: &Statement) -> bool {
    tree.operations().iter().any(|operation| matches!(operation, Operation::Partition(_)))
}

/// The parts of its table that a statement removes, and then those that it makes.
fn changed_parts(tree: &Statement) -> Vec<(Part, bool)> {
    let column = |name: &Ident, exists| (Part::Column(name.value.to_lowercase()), exists);
    let other = |name: &Ident, exists| (Part::Other(name.value.to_lowercase()), exists);
    let renamed = |from: &Ident, to: &Ident| match [column(from, false), column(to, true)] {
        [(from, _), (to, _)] if from == to => Vec::new(),
        both => both.into(),
    };
    let of_clause = |operation: &Operation| match operation {
        Operation::AddColumn { column: added, .. } => vec![column(&added.name, true)],
        Operation::DropColumn { name, .. } => vec![column(name, false)],
        // IF EXISTS may have found nothing to rename.
        Operation::ChangeColumn { if_exists: false, old, column: new, .. } => renamed(old, &new.name),
        Operation::RenameColumn { if_exists: false, from, to } => renamed(from, to),
        Operation::AddKey(key) => Vec::from_iter(key.name.iter().map(|name| other(name, true))),
        Operation::AddForeignKey(key) => Vec::from_iter(key.constraint.iter().map(|name| other(name, true))),
        Operation::AddCheck(check) => Vec::from_iter(check.name.iter().map(|name| other(name, true))),
        Operation::DropKey { name, .. }
        | Operation::DropForeignKey { name, .. }
        | Operation::DropConstraint { name, .. } => vec![other(name, false)],
        Operation::Partition(change) => match &**change {
            PartitionOp::Add { partitions, .. } => Vec::from_iter(partitions.iter().map(|it| other(&it.name, true))),
            PartitionOp::Drop { names, .. } => Vec::from_iter(names.iter().map(|name| other(name, false))),
            _ => Vec::new(),
        },
        _ => Vec::new(),
    };
    let mut parts = match &tree.body {
        Body::CreateIndex(index) => Vec::from_iter(index.key.name.iter().map(|name| other(name, true))),
        Body::DropIndex(index) => vec![other(&index.name, false)],
        _ => tree.operations().into_iter().flat_map(of_clause).collect(),
    };
    parts.sort_by_key(|(_, exists)| *exists);
    parts
}

/// Whether each name that these statements concern exists after them.
pub(crate) fn names_left<'t>(traces: impl IntoIterator<Item = &'t Trace>) -> BTreeMap<Name, bool> {
    let mut left = BTreeMap::new();
    traces.into_iter().for_each(|trace| apply(trace, &mut left));
    left
}

fn apply(trace: &Trace, names: &mut BTreeMap<Name, bool>) {
    names.extend(trace.altered.clone().map(|name| (name, true)));
    for (name, exists) in &trace.changes {
        if name.part == Part::Whole && names.contains_key(name) || name.kind == ObjectKind::Database {
            names.retain(|other, _| !other.belongs_to(name));
        }
        names.insert(name.clone(), *exists);
    }
}

/// What the definitions say of a completed statement, if they are as its start has left them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// They show its result, or that of a later statement.
    #[default]
    Shown,
    /// They would be the same without it. The text says why it cannot run again on them, as the end of a sentence.
    Unseen(Option<String>),
}

/// The evidence for each of the statements that have completed one after the other.
pub(crate) fn evidence(traces: &[&Trace]) -> Vec<Evidence> {
    let (mut names, mut doubted) = (names_left(traces.iter().copied()), BTreeSet::new());
    let judge = |(trace, is_shown): (&&'_ Trace, bool)| {
        // What rests on a name that may be made anew must be made anew with it.
        if is_shown && !doubted.iter().any(|name| trace.uses(name)) {
            return Evidence::Shown;
        }
        doubted.extend(trace.changes.iter().filter(|_| trace.moves_rows).map(|(name, _)| name.clone()));
        let obstacle = obstacle(trace, &names);
        if obstacle.is_none() {
            apply(trace, &mut names);
        }
        Evidence::Unseen(obstacle)
    };
    traces.iter().zip(shown_by_names(traces)).map(judge).collect()
}

/// A statement is shown by a name that it was the first to change, and that has stayed so; or by a later one that changes the same.
fn shown_by_names(traces: &[&Trace]) -> Vec<bool> {
    let mut lives = BTreeMap::<&Name, Vec<(usize, bool)>>::new();
    for (at, trace) in traces.iter().enumerate() {
        trace.changes.iter().for_each(|(name, exists)| lives.entry(name).or_default().push((at, *exists)));
    }
    let (mut shown, mut settled) = (vec![false; traces.len()], BTreeSet::new());
    for (at, trace) in traces.iter().enumerate().rev().filter(|(_, trace)| !trace.is_invisible) {
        let names = || trace.changes.iter().map(|(name, _)| name);
        let ends = |name: &Name| (lives[name][0], lives[name][lives[name].len() - 1]);
        let has_stayed = |name: &Name| matches!(ends(name), ((first, made), (_, left)) if first == at && made == left);
        // An index, a view or a program that came and went matters only to the row changes in between.
        let spans_rows = |name: &Name| {
            let ((first, _), (last, _)) = ends(name);
            traces[first..last].iter().any(|other| other.is_invisible)
        };
        if names().any(|name| settled.contains(name) || has_stayed(name)) {
            settled.extend(names());
            shown[at] = true;
        } else {
            shown[at] = !trace.moves_rows && !names().any(spans_rows);
        }
    }
    shown
}

/// Why a statement would fail where these `names` exist or not. Indexes are not followed: they go with their columns.
fn obstacle(trace: &Trace, names: &BTreeMap<Name, bool>) -> Option<String> {
    let first_change = |name: &Name| trace.changes.iter().find(|(own, _)| own == name).map(|(_, makes)| *makes);
    let mut followed = names.iter().filter(|(name, _)| !matches!(name.part, Part::Other(_)));
    followed.find_map(|(name, exists)| match (first_change(name), exists) {
        (Some(true), true) if !trace.is_invisible || trace.fills_new_table => {
            Some(format!("{} exists", quote_name(name.word())))
        }
        (Some(false) | None, false) if trace.uses(name) => Some(format!("{} is gone", quote_name(name.word()))),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    /// For each statement: `.` if the definitions show it, `?` if it is asked about, and `!` if it cannot run again.
    fn judged(sql: &str) -> String {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let traces = Vec::from_iter(sql.split("; ").map(|sql| Trace::of(sql, dialect, "shop")));
        let sign = |evidence| match evidence {
            Evidence::Shown => '.',
            Evidence::Unseen(None) => '?',
            Evidence::Unseen(Some(_)) => '!',
        };
        evidence(&Vec::from_iter(&traces)).into_iter().map(sign).collect()
    }

    #[test]
    fn everyday_schema_changes_are_shown() {
        for (sql, expected) in [
            ("CREATE TABLE t (a INT); ALTER TABLE t ADD b INT; CREATE INDEX i ON t (b); OPTIMIZE TABLE t", "...."),
            ("ALTER TABLE t MODIFY a BIGINT; ALTER TABLE t CHANGE a A INT; RENAME TABLE t TO u; DROP TABLE v", "...."),
            ("ALTER TABLE t DROP FOREIGN KEY f; ALTER TABLE t ADD CONSTRAINT f FOREIGN KEY (a) REFERENCES u (a)", ".."),
            ("DROP VIEW v; CREATE VIEW v AS SELECT 1; DROP INDEX i ON t; CREATE INDEX i ON t (a, b)", "...."),
            ("ALTER TABLE t ADD b INT; UPDATE t SET b = a; ALTER TABLE t MODIFY b INT NOT NULL", ".?."),
        ] {
            assert_eq!(judged(sql), expected, "{sql}");
        }
    }

    #[test]
    fn what_no_definition_shows_counts_as_a_row_change() {
        for (sql, expected) in [
            (
                "TRUNCATE t; ALTER TABLE t TRUNCATE PARTITION p; CREATE OR REPLACE TABLE u (a INT); GRANT SELECT ON t TO x",
                "????",
            ),
            ("RENAME TABLE a TO x, b TO a, x TO b; ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u", "??"),
            ("ALTER TABLE t RENAME COLUMN a TO b, RENAME COLUMN b TO a; ALTER TABLE u AUTO_INCREMENT = 7", "??"),
            ("DROP TABLE t; CREATE TABLE t (a INT); ALTER TABLE t ADD b INT; ALTER TABLE u ADD b INT", "???."),
            ("DROP DATABASE shop; CREATE DATABASE shop", "??"),
            ("CREATE TABLE c SELECT a * @f FROM t; DROP TABLE d; CREATE TABLE d SELECT 1", "!??"),
            (
                "ALTER TABLE t ADD x INT; UPDATE t SET x = a; ALTER TABLE t MODIFY x INT NOT NULL; ALTER TABLE t DROP x",
                "????",
            ),
            ("CREATE PROCEDURE p() DELETE FROM t; CALL p(); DROP PROCEDURE p", "???"),
            ("DROP TRIGGER g; UPDATE t SET a = 1; CREATE TRIGGER g BEFORE UPDATE ON t FOR EACH ROW DO 1", "???"),
        ] {
            assert_eq!(judged(sql), expected, "{sql}");
        }
    }

    #[test]
    fn a_row_change_whose_source_is_gone_cannot_run_again() {
        for (sql, expected) in [
            ("ALTER TABLE t ADD b INT; UPDATE t SET b = a; UPDATE u SET a = 1; ALTER TABLE t DROP a", ".!?."),
            ("CREATE TABLE n LIKE t; INSERT INTO n SELECT * FROM t; RENAME TABLE t TO old, n TO t", ".!."),
        ] {
            assert_eq!(judged(sql), expected, "{sql}");
        }
    }
}
