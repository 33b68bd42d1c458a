//! The texts that the journal does not keep, because they may hold a secret. It keeps their places in the migration's files,
//! and a resumed run reads them from there.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::plan::Plan;
use crate::sql::{Source, has_literal, span_of_strings};

/// The field of the stored plan that lists the files.
const FIELD: &str = "withheld";

#[derive(Serialize, Deserialize)]
struct SourceFile {
    /// The path as it was given, which serves in another checkout of the same files, and the absolute one.
    paths: Vec<PathBuf>,
    checksum: String,
    texts: Vec<WithheldText>,
}

/// A text of the plan: a range of its file, between two pieces that the plan has added.
#[derive(Serialize, Deserialize)]
struct WithheldText {
    /// A JSON pointer into the plan.
    pointer: String,
    before: String,
    range: Range<usize>,
    after: String,
}

impl WithheldText {
    fn of(pointer: &str, text: &str, file: &str) -> Option<Self> {
        let around = |part: Range<usize>| {
            let (before, after, start) = (&text[..part.start], &text[part.end..], file.find(&text[part.clone()])?);
            (!has_literal(before) && !has_literal(after)).then(|| Self {
                pointer: pointer.to_owned(),
                before: before.to_owned(),
                range: start..start + part.len(),
                after: after.to_owned(),
            })
        };
        around(0..text.len()).or_else(|| around(span_of_strings(text)?))
    }
}

/// The plan as the journal stores it.
pub(crate) fn stored(plan: &Plan) -> Value {
    let kept = plan.for_journal();
    let mut stored = serde_json::to_value(&kept).unwrap_or(Value::Null);
    if kept == *plan {
        return stored;
    }
    let (whole, mut missing, mut files) = (serde_json::to_value(plan).unwrap_or(Value::Null), Vec::new(), Vec::new());
    find_missing(&whole, &stored, "", &mut missing);
    for path in BTreeSet::from_iter(plan.statements.iter().map(|statement| Path::new(&statement.source.file))) {
        let Some((content, checksum)) = (!missing.is_empty()).then(|| read_text_and_checksum(path)).flatten() else {
            continue;
        };
        let mut texts = Vec::new();
        missing.retain(|(pointer, text)| {
            WithheldText::of(pointer, text, &content).map(|place| texts.push(place)).is_none()
        });
        let paths = [path.to_owned()].into_iter().chain(std::path::absolute(path)).collect();
        files.extend((!texts.is_empty()).then_some(SourceFile { paths, checksum, texts }));
    }
    if let (false, Ok(files)) = (files.is_empty(), serde_json::to_value(files)) {
        stored[FIELD] = files;
    }
    stored
}

/// Collects the pointers and texts of the SQL that is in the `whole` plan, and not in the `stored` one.
fn find_missing<'p>(whole: &'p Value, stored: &Value, pointer: &str, missing: &mut Vec<(String, &'p str)>) {
    match (whole, stored) {
        (Value::String(text), Value::String(kept))
            if text != kept && (kept.is_empty() || pointer.ends_with("/sql")) =>
        {
            missing.push((pointer.to_owned(), text));
        }
        (Value::Array(all), Value::Array(kept)) if all.len() == kept.len() => {
            for (at, (one, kept)) in all.iter().zip(kept).enumerate() {
                find_missing(one, kept, &format!("{pointer}/{at}"), missing);
            }
        }
        (Value::Object(all), Value::Object(_)) => {
            for (key, one) in all {
                find_missing(one, &stored[key], &format!("{pointer}/{key}"), missing);
            }
        }
        _ => {}
    }
}

/// A file's text and checksum. A pipe cannot be read a second time.
fn read_text_and_checksum(path: &Path) -> Option<(String, String)> {
    let bytes = path.is_file().then(|| crate::config::read_file(path).ok())??;
    Some((Source::new(&bytes).text().to_owned(), hex::encode(Sha256::digest(&bytes))))
}

/// Puts the withheld texts back into a `plan` that was read from `stored`. Returns the files that are gone or have changed.
pub(super) fn restore(plan: &mut Plan, stored: &Value) -> Vec<PathBuf> {
    let Ok(files) = Vec::<SourceFile>::deserialize(&stored[FIELD]) else { return Vec::new() };
    let (mut whole, mut lost) = (json!(plan), Vec::new());
    for SourceFile { mut paths, checksum, texts } in files {
        let Some((content, _)) =
            paths.iter().filter_map(|path| read_text_and_checksum(path)).find(|(_, now)| *now == checksum)
        else {
            lost.extend(paths.pop());
            continue;
        };
        for WithheldText { pointer, before, range, after } in texts {
            if let Some((place, text)) = whole.pointer_mut(&pointer).zip(content.get(range)) {
                *place = format!("{before}{text}{after}").into();
            }
        }
    }
    if let Ok(whole) = Plan::deserialize(&whole) {
        *plan = whole;
    }
    lost
}
