//! Files that a generator has cut from one migration. They run right after each other, so what one of them makes is still new for the
//! next.

use foldhash::HashSet;

use crate::ddl::ast::{Class, Kind, Statement};
use crate::lint::file::name_changes::NameChanges;
use crate::lint::file::statement::Unit;
use crate::migration::Direction;

/// What such files have done so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct SplitMigration {
    /// The number that they share; empty for a file that stands for itself.
    shares: String,
    /// The tables, in lower case, that they have made.
    pub(crate) tables: HashSet<String>,
    /// Those that they have emptied, and not written since.
    pub(crate) emptied: HashSet<String>,
    /// The columns that they have made and nothing has filled since, as [`NameChanges::all_null_columns`] names them.
    pub(crate) nulls: HashSet<String>,
    /// Those that were filled since.
    pub(crate) filled: HashSet<String>,
}

impl SplitMigration {
    /// The next file begins.
    pub(crate) fn begin(&mut self, path: &str) {
        let shares = shared_migration_prefix(path);
        if self.shares != shares {
            *self = Self { shares, ..Self::default() };
        }
    }

    /// Follows a statement on the way up.
    pub(crate) fn follow(&mut self, ast: &Statement) {
        if self.shares.is_empty() {
            return;
        }
        if matches!(ast.kind, Kind::RenameTable | Kind::CreateTable) || ast.touched().len() > 1 {
            // Another table may have the name now.
            ast.touched().iter().for_each(|name| _ = self.emptied.remove(&name.name.value.to_lowercase()));
        }
        if ast.kind == Kind::CreateTable {
            self.tables.extend(ast.objects.first().map(|name| name.name.value.to_lowercase()));
        }
    }

    /// The file is over: `name_changes` and `units` are what it did.
    pub(crate) fn end(&mut self, name_changes: &NameChanges, units: &[Unit<'_>]) {
        self.nulls.clear();
        if self.shares.is_empty() {
            return;
        }
        let mut written = HashSet::default();
        for unit in units.iter().filter(|unit| unit.direction == Direction::Up && unit.ast.kind.class() == Class::Dml) {
            // A procedure may write into any table.
            if unit.dml().is_none() {
                return self.emptied.clear();
            }
            for table in unit.written().iter().map(|table| table.name.value.to_lowercase()) {
                if unit.deletes_all() {
                    self.emptied.insert(table.clone());
                } else {
                    self.emptied.remove(&table);
                }
                written.insert(table);
            }
        }
        let is_filled = |name: &String| name.split_once('.').is_some_and(|(table, _)| written.contains(table));
        let (filled, nulls): (HashSet<_>, HashSet<_>) =
            name_changes.all_null_columns().into_iter().partition(is_filled);
        self.nulls = nulls;
        self.filled.extend(filled);
        self.filled.retain(|name| !name_changes.ends_nulls(name));
    }
}

/// What the files share: `20191100000008000003_a.up.sql` is the fourth of 20191100000008. Its way back stands between it and the
/// fifth. Empty where the name has no such number.
fn shared_migration_prefix(path: &str) -> String {
    /// A date and a time.
    const TIMESTAMP_DIGITS: usize = 14;
    let name = path.rsplit('/').next().unwrap_or(path);
    let digits = name.bytes().take_while(u8::is_ascii_digit).count();
    if digits > TIMESTAMP_DIGITS { name[..TIMESTAMP_DIGITS].to_owned() } else { String::new() }
}
