//! Rehearses the statements on empty copies of their tables, and merges the server's behaviour into the analyses.

use std::collections::BTreeMap;

use crate::cluster::{ClusterError, Connector, Node};
use crate::ddl::Reason;
use crate::ddl::model::{Catalog, Table};
use crate::engine::scratch::rehearsal::{RehearsalResults, run_on_copies};
use crate::failure::Failure;
use crate::plan::check::Finding;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::setup_notes::REHEARSE_BY_DRY_RUN;
use crate::plan::{Analysis, LeftTable};
use crate::reason_code::ReasonCode;
use crate::verify::{Definition, Object, ObjectKind};

/// The most rehearsal rounds. Correcting one mispredicted definition can reveal another.
const ROUNDS: usize = 4;

/// The statements after they were tried on empty copies.
pub struct Rehearsed {
    /// The analyses, updated with what the server did.
    pub analyses: Vec<Analysis>,
    /// The statements that the server refuses, by index.
    pub refused: BTreeMap<usize, Reason>,
    /// A warning that says why there was no rehearsal.
    pub finding: Option<Finding>,
}

/// Rehearses the statements. If the server leaves another definition than the offline rules predict, `read` analyzes them again
/// on that definition. If no rehearsal is possible, the rules decide alone and a finding says so.
pub async fn rehearse(
    connector: &Connector,
    node: &Node,
    read_only: bool,
    seen: (&Catalog, &BTreeMap<TableName, TableFacts>),
    mut analyses: Vec<Analysis>,
    read: impl Fn(&mut Catalog) -> Result<Vec<Analysis>, Failure>,
) -> Result<Rehearsed, Failure> {
    let (before, sizes) = seen;
    if read_only {
        let saw = "--read-only: the statements were not played on empty copies of their tables, which would write on one node.";
        let advice = "The rules alone say what the server will do; without --read-only it is asked.";
        let finding = Finding { brief: Some("No rehearsal, because of --read-only.".into()), ..finding(saw, advice) };
        return Ok(Rehearsed { analyses, refused: BTreeMap::new(), finding: Some(finding) });
    }
    connector.report_wait("trying the statements on empty copies of their tables");
    let mut corrected = before.clone();
    let mut others: BTreeMap<String, String> = BTreeMap::new();
    let mut shown = RehearsalResults::new();
    for _ in 0..ROUNDS {
        shown = match run_on_copies(connector, node, &analyses, sizes, &before.settings).await {
            Ok(shown) => shown,
            Err(error) => {
                return Ok(Rehearsed { analyses, refused: BTreeMap::new(), finding: Some(not_rehearsed(&error)) });
            }
        };
        let found: Vec<(String, Table)> =
            analyses.iter().filter_map(|analysis| mispredicted_definition(analysis, &shown, before)).collect();
        let known = others.len();
        for (sql, table) in found {
            let name = format!("{}.{}", table.database.as_deref().unwrap_or_default(), table.name);
            if others.insert(sql.clone(), name).is_none() {
                corrected.note_correction(&sql, table);
            }
        }
        if others.len() == known {
            break;
        }
        analyses = read(&mut corrected.clone())?;
    }
    // Ignore the rehearsed algorithm if a dropped FULLTEXT key has left a hidden column: the empty copy lacks it, the rules do
    // not.
    let hidden = |analysis: &Analysis| {
        analysis.effect.tables.iter().any(|name| sizes.get(name).is_some_and(|facts| facts.doc_id == Some(true)))
    };
    let mut refused = BTreeMap::new();
    for analysis in &mut analyses {
        let Some(seen) = shown.remove(&analysis.index) else { continue };
        if let Some(way) = seen.way.filter(|_| !hidden(analysis)) {
            analysis.take_server_choice(way);
        }
        if let Some(table) = others.get(&analysis.source.sql).filter(|_| !analysis.backfill.filled) {
            analysis.report_other_definition(table);
        }
        // Skip tables partitioned by time: their STARTS clause depends on when they are created.
        let lasting = seen.leaves.into_iter().filter(|(_, create)| !create.contains(" STARTS TIMESTAMP"));
        let left = lasting.filter_map(|(table, create)| {
            let object = Object::new(ObjectKind::Table, &table.database, &table.table);
            Some(LeftTable { table, definition: Definition::shown(&object, Vec::new(), &create).fingerprint()? })
        });
        analysis.rehearsal.leaves = left.collect();
        refused.extend(seen.refused.map(|reason| (analysis.index, reason)));
    }
    Ok(Rehearsed { analyses, refused, finding: None })
}

/// The statement's SQL and the table definition that its rehearsal produced, if the offline rules predicted another one.
/// They predict none for CREATE TABLE .. SELECT.
fn mispredicted_definition(
    analysis: &Analysis,
    shown: &RehearsalResults,
    catalog: &Catalog,
) -> Option<(String, Table)> {
    let foreseen = analysis
        .after
        .as_deref()
        .filter(|table| (table.is_fully_known() || analysis.backfill.filled) && analysis.fits())?;
    let seen = shown.get(&analysis.index)?;
    let (name, create) = seen.leaves.iter().find(|(name, _)| name.table == foreseen.name)?;
    let left = Table::shown(create, &name.database, &catalog.settings, foreseen)?;
    (analysis.backfill.filled || !left.same_outline(foreseen)).then(|| (analysis.source.sql.clone(), left))
}

/// The warning that the rehearsal failed, so that only the offline rules predict what the server will do.
fn not_rehearsed(error: &ClusterError) -> Finding {
    if error.is_denied() {
        let saw = "This account may not play the statements on empty copies of their tables first.";
        let brief = "No rehearsal: this account may not play the statements on empty copies.";
        return Finding { brief: Some(brief.into()), ..finding(saw, REHEARSE_BY_DRY_RUN) };
    }
    finding(&format!("The statements could not be played on empty copies of their tables first: {error}"), "")
}

fn finding(saw: &str, advice: &str) -> Finding {
    Finding::note("twin", ReasonCode::NoRehearsal, saw, advice)
}
