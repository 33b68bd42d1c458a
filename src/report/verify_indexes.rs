//! The result of a check of indexes, for people and for programs.

use serde_json::{Value, json};

use super::{Style, one_line};
use crate::sql::quote_name;
use crate::verify::indexes::{CorruptIndex, IndexCheck};
use crate::verify::rows::RowVerdict;

const REBUILD_ADVICE: &str =
    "Queries that use such an index miss rows. Rebuild it: drop it with `schema apply`, and add it again.";

fn describe_corruption(corrupt: &CorruptIndex) -> String {
    let CorruptIndex { table, index, node } = corrupt;
    one_line(&format!("Index {} of {table} does not match the table on {node}.", quote_name(index))).to_string()
}

/// The answer in a few sentences.
pub fn verdict(check: &IndexCheck) -> String {
    let mut sentences: Vec<String> = check.corrupt.iter().map(describe_corruption).collect();
    sentences.extend((!check.corrupt.is_empty()).then(|| REBUILD_ADVICE.to_owned()));
    sentences.extend(check.not_checked.iter().map(|why| one_line(why).to_string()));
    if sentences.is_empty() {
        return format!("Every index that was read matches its table ({} on all nodes together).", check.read);
    }
    sentences.join(" ")
}

pub fn human(check: &IndexCheck, style: Style) -> String {
    let text = verdict(check);
    let text = match check.verdict() {
        RowVerdict::Equal => style.good(&text),
        RowVerdict::Unknown => style.warn(&text),
        RowVerdict::Different => style.bad(&text),
    };
    format!("{text}\n")
}

/// Adds the indexes to the answer for programs that [`super::verify::json`] gave.
pub fn add_to_json(answer: &mut Value, check: &IndexCheck) {
    answer["converged"] = (answer["converged"] == true && check.verdict() == RowVerdict::Equal).into();
    let corrupt = check.corrupt.iter();
    let corrupt = corrupt.map(|one| json!({ "object": one.table.to_string(), "index": one.index, "node": one.node }));
    answer["indexes"] =
        json!({ "read": check.read, "corrupt": corrupt.collect::<Vec<_>>(), "not_checked": check.not_checked });
}
