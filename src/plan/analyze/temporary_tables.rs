//! Replaces temporary tables with ordinary ones, which are dropped when the migration ends. A temporary table lives in one
//! session, and a migration uses several, on more than one node.

use std::collections::BTreeSet;

use super::analysis::Replacements;
use crate::consent::{Question, Risk};
use crate::ddl::ast::{Body, Kind, Statement};
use crate::ddl::model::{Catalog, Lookup};
use crate::ddl::{Reason, parse};
use crate::plan::Analysis;
use crate::plan::facts::TableName;
use crate::sql::{Dialect, Span, spliced, tokens};

/// The question for a statement that creates such a stand-in.
pub(crate) fn question_on_stand_in(analysis: &Analysis) -> Option<Question> {
    let written = analysis.source.written.as_ref().filter(|_| analysis.effect.kind == Kind::CreateTable)?;
    let Body::CreateTable(create) = parse(written, analysis.dialect).body else { return None };
    let text = "A migration runs in several sessions, so an ordinary table stands in for this temporary one. Its rows reach every \
                node and the binary log, and other sessions can read them. It stays if the run is aborted.";
    create.temporary.then(|| Question::new(Risk::TemporaryTable, &analysis.source.subject(), text))
}

/// Why a temporary table cannot be made as it is written; `None` for all other statements.
pub(crate) fn why_temporary_refused(tree: &Statement) -> Option<Reason> {
    let makes = matches!(&tree.body, Body::CreateTable(create) if create.temporary);
    makes.then(|| Reason::of_harm(
Risk::TemporaryTable,
        "A temporary table is only there for the session that makes it, and the statements run in several. There is a \
         table of this name, or it has partitions or a foreign key, so no other table can stand for it. Give it \
         another name, and leave out TEMPORARY.",
    ))
}

/// The replacements for statements that create and drop temporary tables, and a final DROP of those that are left. `before` is
/// the schema before the first statement.
pub(crate) fn temporary_table_replacements(analyses: &[Analysis], before: &Catalog) -> Replacements {
    let dialect = before.settings.dialect;
    let mut found = Replacements::new();
    let mut there: BTreeSet<TableName> = BTreeSet::new();
    for analysis in analyses.iter().filter(|analysis| analysis.part_of.of == 1) {
        let tree = parse(&analysis.source.sql, dialect);
        let written = analysis.part_of.written;
        match &tree.body {
            Body::CreateTable(create) if create.temporary => {
                let Some(name) = analysis.effect.tables.first() else { continue };
                let is_new =
                    matches!(before.table(Some(&name.database), &name.table), Lookup::Absent | Lookup::Unknown);
                let plain = create.partition_by.is_none() && create.foreign_keys.is_empty();
                if !plain || !is_new && !there.contains(name) {
                    continue;
                }
                // Force InnoDB: Galera does not replicate the rows of other engines.
                let engine = create.options.iter().filter(|option| option.name == "engine");
                let engine = engine.map(|option| (option.span, "ENGINE=InnoDB"));
                found.insert(written, vec![without_temporary(&analysis.source.sql, dialect, engine)]);
                there.insert(name.clone());
            }
            Body::Drop(drop) if tree.kind == Kind::DropTable => {
                let ours = analysis.effect.tables.iter().filter(|name| there.remove(name)).count();
                if drop.temporary && ours > 0 {
                    found.insert(written, vec![without_temporary(&analysis.source.sql, dialect, std::iter::empty())]);
                }
            }
            _ => {}
        }
    }
    if let Some(last) = analyses.last().filter(|_| !there.is_empty()) {
        let left: Vec<String> = there.iter().map(TableName::quoted).collect();
        // The last statement may have been replaced by several already, and all of them must stay.
        let parts = analyses.iter().filter(|analysis| analysis.part_of.written == last.part_of.written);
        let texts =
            found.entry(last.part_of.written).or_insert_with(|| parts.map(|part| part.source.sql.clone()).collect());
        texts.push(format!("DROP TABLE IF EXISTS {}", left.join(", ")));
    }
    found
}

/// The statement without the word TEMPORARY, and with the replacements in `places` applied.
fn without_temporary<'t>(sql: &str, dialect: Dialect, places: impl Iterator<Item = (Span, &'t str)>) -> String {
    let word = tokens(sql, dialect).into_iter().find(|token| token.is_word(sql, "TEMPORARY"));
    let mut places: Vec<(Span, &str)> = word.map(|word| (word.span, "")).into_iter().chain(places).collect();
    places.sort_by_key(|(span, _)| span.start);
    spliced(sql, places.into_iter().map(|(span, new)| (span.range(), new))).replacen("  ", " ", 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::migration::{Direction, Text};
    use crate::plan::Analyzer;

    #[test]
    fn the_final_drop_follows_every_part_of_the_last_statement() {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let before =
            Catalog::from_dump("USE d; CREATE TABLE a (n INT); CREATE TABLE b (n INT)", profile.settings.clone());
        let texts = [Text::new("-e", "CREATE TEMPORARY TABLE tmp (n INT); DROP TABLE a, b")];
        let analyzer = Analyzer {
            texts: &texts,
            way: Direction::Up,
            database: Some("d"),
            profile: &profile,
            programs: &[],
            made: None,
        };
        let parts = Replacements::from([(2, vec!["DROP TABLE a".to_owned(), "DROP TABLE b".to_owned()])]);
        let analyses = analyzer.analyze(&mut before.clone(), &parts).unwrap().statements;
        assert_eq!(
            temporary_table_replacements(&analyses, &before)[&2],
            ["DROP TABLE a", "DROP TABLE b", "DROP TABLE IF EXISTS `d`.`tmp`"]
        );
    }
}
