//! What the server did with the statements on empty copies of their tables becomes a part of the analyses.

use std::collections::BTreeMap;

use crate::cluster::{ClusterError, Connector, Node};
use crate::ddl::Reason;
use crate::ddl::model::{Catalog, Table};
use crate::engine::scratch::rehearsal::{RehearsalResults, run_on_copies};
use crate::failure::Failure;
use crate::plan::check::{Finding, Verdict};
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Analysis, LeftTable};
use crate::verify::{Definition, Object, ObjectKind};

/// Definitions that the rules do not foresee may follow from one another.
const ROUNDS: usize = 4;

/// The statements after they were tried on empty copies.
pub struct Rehearsed {
    /// With what the server did.
    pub analyses: Vec<Analysis>,
    /// The statements that the server refuses, by index.
    pub refused: BTreeMap<usize, Reason>,
    /// Why nothing could be tried.
    pub finding: Option<Finding>,
}

/// Plays the statements. Where the server leaves another definition than the rules foresee, the statements are read again, by
/// `read`, on the one that it leaves.
///
/// # Errors
/// Those of `read`. Where nothing can be played the rules alone decide, and a finding says so.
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
        return Ok(Rehearsed { analyses, refused: BTreeMap::new(), finding: Some(finding(saw, advice)) });
    }
    connector.waits_for("trying the statements on empty copies of their tables");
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
            analyses.iter().filter_map(|analysis| other(analysis, &shown, before)).collect();
        let known = others.len();
        for (sql, table) in found {
            let name = format!("{}.{}", table.database.as_deref().unwrap_or_default(), table.name);
            if others.insert(sql.clone(), name).is_none() {
                corrected.correct(&sql, table);
            }
        }
        if others.len() == known {
            break;
        }
        analyses = read(&mut corrected.clone())?;
    }
    // A dropped FULLTEXT key leaves a hidden column, which an empty copy lacks: the rules know what follows from it.
    let hidden = |analysis: &Analysis| {
        analysis.effect.tables.iter().any(|name| sizes.get(name).is_some_and(|facts| facts.doc_id == Some(true)))
    };
    let mut refused = BTreeMap::new();
    for analysis in &mut analyses {
        let Some(seen) = shown.remove(&analysis.index) else { continue };
        if let Some(way) = seen.way.filter(|_| !hidden(analysis)) {
            analysis.take_server_choice(way);
        }
        if let Some(table) = others.get(&analysis.source.sql) {
            analysis.leaves_other(table);
        }
        // Partitions by time begin when they are made.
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

/// The table that the server leaves, where the rules foresee another one.
fn other(analysis: &Analysis, shown: &RehearsalResults, catalog: &Catalog) -> Option<(String, Table)> {
    let foreseen = analysis.after.as_deref().filter(|table| table.is_sure() && analysis.fits())?;
    let seen = shown.get(&analysis.index)?;
    let (name, create) = seen.leaves.iter().find(|(name, _)| name.table == foreseen.name)?;
    let left = Table::shown(create, &name.database, &catalog.settings, foreseen)?;
    (!left.same_outline(foreseen)).then(|| (analysis.source.sql.clone(), left))
}

/// Without the empty copies the rules alone say what the server will do.
fn not_rehearsed(error: &ClusterError) -> Finding {
    if error.is_denied() {
        return finding(
            "This account may not play the statements on empty copies of their tables first.",
            "The rules alone say what the server will do. `schema apply --dry-run` asks it, with the account that changes.",
        );
    }
    finding(&format!("The statements could not be played on empty copies of their tables first: {error}"), "")
}

fn finding(saw: &str, advice: &str) -> Finding {
    Finding::new("twin", Verdict::Warned, saw, advice)
}
