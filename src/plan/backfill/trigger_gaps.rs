//! The time in which a table has no working trigger, because one statement drops or breaks it, and a later one
//! creates its successor. A write in between would miss both, so the gap gets a fence.

use crate::ddl::Reason;
use crate::ddl::ast::Kind;
use crate::ddl::model::same_name;
use crate::plan::Analysis;
use crate::plan::watch::wanted::{Purpose, WantedWatch, Writes};
use crate::reason_code::ReasonCode;
use crate::sql::{TableName, tokens};
use crate::usage::Program;

/// `programs` are those before the migration.
pub(in crate::plan) fn protect(analyses: &mut [Analysis], programs: &[Program]) {
    for trigger in programs {
        let Some((table, _)) = &trigger.on else { continue };
        let name = TableName::new(&trigger.object.database, &trigger.object.name);
        let ends_it = |it: &Analysis| it.effect.kind.is_of_trigger() && it.effect.names.first() == Some(&name);
        let Some(end) = analyses.iter().position(ends_it) else { continue };
        if let Some(broken) = analyses[..end].iter().position(|it| breaks(it, trigger, table)) {
            let text = format!(
                "The trigger `{}` uses a column that goes here. Writes that fire it fail with error 1054 until statement {}.",
                name.table, analyses[end].index
            );
            analyses[broken].notes.push(Reason::new(ReasonCode::WritesFenced, text));
        }
        let succeeds = |it: &Analysis| it.effect.kind == Kind::CreateTrigger && it.effect.names.get(1) == Some(table);
        if analyses[end].effect.kind == Kind::DropTrigger
            && let Some(last) = analyses.iter().rposition(succeeds).filter(|last| *last > end)
        {
            let (table, from, until) = (table.clone(), analyses[end].index, analyses[last].index);
            let fence =
                WantedWatch { table, from, until, purpose: Purpose::TriggerGap, fenced: Writes::all(), replay: None };
            fence.merge_into(&mut analyses[last].backfill.watches);
        }
    }
}

/// Whether a statement drops or renames a column of `table` that the trigger names.
fn breaks(analysis: &Analysis, trigger: &Program, table: &TableName) -> bool {
    let (Some(before), Some(after)) = (&analysis.before, &analysis.after) else { return false };
    let Program { text, dialect, .. } = trigger;
    let is_used =
        |column: &str| tokens(text, *dialect).iter().any(|it| same_name(&it.unquoted(text, *dialect), column));
    analysis.effect.names.first() == Some(table)
        && before.columns.iter().any(|old| after.column(&old.name).is_none() && is_used(&old.name))
}
