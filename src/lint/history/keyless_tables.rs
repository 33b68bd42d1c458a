//! Tables that were made without a primary key, and what later migrations have done about it.

use foldhash::HashMap;

use crate::ddl::ast::Kind;
use crate::lint::file::statement::Unit;
use crate::lint::findings::finding::{Finding, Problem};

/// How many tables of a name have no key now: several databases may have one. Names are in the quotes of messages.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keyless(HashMap<String, isize>);

impl Keyless {
    /// Follows a schema change on the way up.
    pub(crate) fn follow(&mut self, unit: &Unit<'_>) {
        let Some(table) = unit.ast.objects.first() else { return };
        let keyed =
            [&unit.before, &unit.after].map(|table| table.as_ref().map(|table| table.clustered_key().is_some()));
        let more = match keyed {
            [None | Some(true), Some(false)] => 1,
            [Some(false), Some(true)] => -1,
            [Some(false), None] if unit.ast.kind == Kind::DropTable => -1,
            _ => return,
        };
        *self.0.entry(unit.quoted(table)).or_default() += more;
    }

    /// Whether the finding misses the keys of tables that all have one by now, or were dropped.
    pub(crate) fn has_fixed(&self, finding: &Finding) -> bool {
        finding.about == Some(Problem::NoKey)
            && finding.tables().all(|table| table.and_then(|table| self.0.get(table)) == Some(&0))
    }
}
