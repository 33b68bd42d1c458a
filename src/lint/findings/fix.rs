//! The rewrites that are certain.

use crate::lint::{Context, Edit, Finding, History, Settings, lint_text};
use crate::migration::{Migration, MigrationFile};
use crate::sql::spliced;

/// What became of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fixed {
    pub text: String,
    /// How many findings were rewritten.
    pub edits: usize,
}

/// A fix may uncover another; more rounds than this are a mistake of a rule.
const ROUNDS: usize = 8;

/// Applies every rewrite that the findings offer, until none is left. `None` when nothing was to be done, or when the
/// result would not read as the same statements on the same objects: then the file is better left alone.
pub fn fix(path: &str, text: &str, context: &Context, settings: &Settings) -> Option<Fixed> {
    fix_in(MigrationFile::new(path, text), context, settings, &History::new(context))
}

/// The same for a file that others run before: `history` has the tables that they leave.
pub(crate) fn fix_in(
    file: MigrationFile<'_>,
    context: &Context,
    settings: &Settings,
    history: &History,
) -> Option<Fixed> {
    let mut fixed = Fixed { text: file.text.to_owned(), edits: 0 };
    for _ in 0..ROUNDS {
        let mut now = history.clone();
        let findings =
            lint_text(MigrationFile { text: &fixed.text, ..file }, context, settings, &mut |follow| follow(&mut now));
        let edits = disjoint(&findings);
        if edits.is_empty() {
            return (fixed.edits > 0).then_some(fixed);
        }
        let next = spliced(&fixed.text, edits.iter().map(|edit| (edit.range.clone(), &edit.text)));
        if !has_same_statements(&fixed.text, &next, context) {
            return None;
        }
        fixed = Fixed { text: next, edits: fixed.edits + edits.len() };
    }
    None
}

/// The edits in the order of the text; of two that touch, the first.
fn disjoint(findings: &[Finding]) -> Vec<&Edit> {
    let mut edits: Vec<&Edit> = findings.iter().filter_map(|finding| finding.fix.as_ref()).collect();
    edits.sort_by_key(|edit| (edit.range.start, edit.range.end));
    let mut end = None;
    edits.retain(|edit| {
        let free = end.is_none_or(|end| edit.range.start > end);
        if free {
            end = Some(edit.range.end);
        }
        free
    });
    edits
}

/// Whether both texts are the same statements as far as their kinds and objects go, and none is less understood. One ALTER
/// TABLE may have become several.
fn has_same_statements(before: &str, after: &str, context: &Context) -> bool {
    use crate::ddl::ast::{Body, Kind};
    let outline = |text: &str| -> Vec<(Kind, Vec<String>, bool)> {
        let migration = Migration::read(MigrationFile::new("", text), context.dialect());
        let statements = migration.script().statements().map(|statement| {
            let ast = crate::ddl::parse(statement.text, statement.dialect);
            let objects = ast.objects.iter().map(|name| name.qualified(None)).collect();
            (ast.kind, objects, matches!(ast.body, Body::Opaque))
        });
        let mut outline: Vec<(Kind, Vec<String>, bool)> = statements.collect();
        outline.dedup_by(|next, one| next == one && one.0 == Kind::AlterTable);
        outline
    };
    outline(before) == outline(after)
}
