//! Foresees the form in which the run will send a statement in TOI.

use std::borrow::Cow;

use crate::ordering::{AWAITING_DROP_PREFIX, Ddl, FormerWrites, TableGraph, can_hang};
use crate::plan::{Method, Plan, WRITTEN_KEYS_TABLE};
use crate::sql::{dialect_after, without_secrets};

/// The spelling that names the connected tables. `None` where the statement is sent as it is.
pub(super) fn with_connected_tables(graph: &TableGraph, ddl: &Ddl, is_own: bool, renames_away: bool) -> Option<String> {
    if renames_away {
        let sql = graph.spell_as_rename_away(ddl, 0)?.sql();
        return Some(sql.replace(&format!("{AWAITING_DROP_PREFIX}0"), &format!("{AWAITING_DROP_PREFIX}?")));
    }
    let unordered = graph.locks(ddl).unordered;
    if unordered.is_empty() {
        return None;
    }
    graph.spelling(ddl, &unordered, is_own).map(|spelling| spelling.sql())
}

/// Gives the plan's statements in TOI their spellings, for the line `sends`, and the former writers that these must name.
pub(crate) fn note_spellings(plan: &mut Plan, mut graph: TableGraph) {
    let watches = plan.statements.iter().flat_map(|last| last.watches.iter().map(|it| (it.from..=last.index, it)));
    let watches = Vec::from_iter(watches.map(|(during, watch)| (during, watch.triggers.clone())));
    let mut former = FormerWrites::default();
    for statement in plan.statements.iter_mut().filter(|it| it.touches_cluster() && it.method() != Method::Rows) {
        let (source, kind) = (&statement.source, statement.effect.kind);
        let dialect = dialect_after(&source.session, graph.server.dialect);
        let ddl = Ddl::new(&statement.execute, dialect, source.database.as_deref(), graph.server);
        if statement.method() == Method::Toi && can_hang(kind) && !kind.is_of_trigger() {
            let mut watched = Cow::Borrowed(&graph);
            for trigger in watches.iter().filter(|(during, _)| during.contains(&statement.index)).flat_map(|it| &it.1) {
                watched.to_mut().follow(&Ddl::new(&trigger.create, dialect, None, graph.server));
                watched.to_mut().assume_trigger_target(WRITTEN_KEYS_TABLE);
            }
            let spell = |graph: &TableGraph| with_connected_tables(graph, &ddl, false, statement.drops_node_by_node());
            let (mut spelling, writers) = (spell(&watched), former.writers_of(&graph, &ddl));
            if !writers.is_empty() {
                watched.to_mut().assume_writers(&writers, &ddl);
                // A statement that can name no other table is sent as the plain client would send it.
                if let Some(naming) = spell(&watched) {
                    (spelling, statement.rehearsal.former_writers) = (Some(naming), writers);
                }
            }
            statement.rehearsal.spelling = spelling.map(|sql| without_secrets(&sql).into_owned());
        }
        former.follow(&mut graph, &ddl);
    }
}
