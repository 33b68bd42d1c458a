//! Queries out of files, each form of them once.

use std::collections::HashMap;

use super::Seen;
use super::normalize::plain_query;
use crate::sql::Dialect;

/// The most query forms that are kept.
const MAX_QUERY_FORMS: usize = 100_000;

/// Queries that differ in more than their values, with where each was seen last.
#[derive(Debug, Default)]
pub struct Gathered {
    all: Vec<(Seen, String)>,
    by_form: HashMap<(Option<String>, String), usize>,
}

impl Gathered {
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub fn add(&mut self, seen: &Seen, source: &str, dialect: Dialect) {
        let (_, form) = plain_query(&seen.text, dialect);
        if let Some(at) = self.by_form.get(&(seen.database.clone(), form.clone())) {
            let (known, place) = &mut self.all[*at];
            known.count += seen.count;
            if seen.last > known.last {
                known.last = seen.last;
                source.clone_into(place);
            }
        } else if self.all.len() < MAX_QUERY_FORMS {
            self.by_form.insert((seen.database.clone(), form), self.all.len());
            self.all.push((seen.clone(), source.to_owned()));
        }
    }

    /// Each query, with where it was seen.
    pub fn iter(&self) -> impl Iterator<Item = (&Seen, &str)> {
        self.all.iter().map(|(seen, source)| (seen, source.as_str()))
    }
}
