//! Finds which of many queries uses a thing.

use std::collections::{BTreeMap, HashMap};

use serde::Serialize;

use super::Seen;
use super::normalize::{plain_query, query_for_display};
use super::references::{Columns, Reading, Thing, Use, uses};
use crate::sql::Dialect;

/// Something that is looked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    pub thing: Thing,
    /// The view through which it is used, where it is not used itself.
    pub through: Option<String>,
}

/// A query that uses what is looked for. Queries that differ in their values only are one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MatchingQuery {
    /// How certain the use is.
    #[serde(rename = "use")]
    pub how: Use,
    /// The query without its values.
    pub text: String,
    /// The default database, where it is known.
    pub database: Option<String>,
    /// How often the query was seen.
    pub count: u64,
    /// When the query was seen last, in seconds since 1970.
    #[serde(skip)]
    pub last: Option<i64>,
    /// Where the query was seen last.
    pub source: String,
    /// The view through which the query uses the wanted thing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub through: Option<String>,
}

/// Looks at queries one by one.
#[derive(Debug)]
pub struct Finder<'a> {
    wanted: &'a [Wanted],
    known: &'a dyn Columns,
    dialect: Dialect,
    /// The database for queries whose own is not known.
    home: String,
    /// What each form of a query came to.
    read: HashMap<String, Option<(Use, Option<String>)>>,
    found: BTreeMap<(String, Option<String>), MatchingQuery>,
}

/// The most query forms that are remembered.
const MAX_QUERY_FORMS: usize = 100_000;

impl<'a> Finder<'a> {
    /// Looks for any of these.
    pub fn new(wanted: &'a [Wanted], known: &'a dyn Columns, dialect: Dialect, home: &str) -> Self {
        let (read, found) = (HashMap::new(), BTreeMap::new());
        Self { wanted, known, dialect, home: home.to_owned(), read, found }
    }

    /// Looks at one query.
    pub fn match_query(&mut self, seen: &Seen, source: &str) {
        let lower = seen.text.to_lowercase();
        if !self.wanted.iter().any(|wanted| lower.contains(wanted.thing.needle())) {
            return;
        }
        let database = seen.database.as_deref().filter(|name| !name.is_empty()).unwrap_or(&self.home);
        let (_, form) = plain_query(&seen.text, self.dialect);
        let form = format!("{database}\0{form}");
        let how = if let Some(how) = self.read.get(&form) {
            how.clone()
        } else {
            let reading = Reading { dialect: self.dialect, database: Some(database), known: self.known };
            let uses = uses(&seen.text, &reading);
            let all = self.wanted.iter().filter_map(|wanted| Some((uses.of(&wanted.thing)?, wanted.through.clone())));
            let how = all.max_by_key(|(how, through)| (*how, through.is_none()));
            if self.read.len() < MAX_QUERY_FORMS {
                self.read.insert(form, how.clone());
            }
            how
        };
        let Some((how, through)) = how else { return };
        let text = query_for_display(&seen.text, self.dialect);
        let found = self.found.entry((text.clone(), seen.database.clone())).or_insert_with(|| MatchingQuery {
            how,
            text,
            database: seen.database.clone(),
            count: 0,
            last: None,
            source: source.to_owned(),
            through,
        });
        found.count += seen.count;
        if seen.last > found.last {
            (found.last, found.source) = (seen.last, source.to_owned());
        }
    }

    /// What was found: the surest first, then the latest.
    pub fn end(self) -> Vec<MatchingQuery> {
        let mut all: Vec<MatchingQuery> = self.found.into_values().collect();
        all.sort_by_key(|one| std::cmp::Reverse((one.how, one.last, one.count)));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::{ServerVersion, TableName};

    #[test]
    fn queries_that_differ_in_values_are_one() {
        let thing = Thing::column(&TableName::new("app", "users"), "email");
        let (wanted, known) = ([Wanted { thing, through: None }], crate::usage::Known::new());
        let mut finder = Finder::new(&wanted, &known, Dialect::new(ServerVersion::new(10, 11, 19)), "app");
        let seen = |text: &str, last| Seen { text: text.to_owned(), count: 1, last: Some(last), database: None };
        for (text, last) in [
            ("SELECT email FROM users WHERE id = 1", 5),
            ("SELECT email FROM users WHERE id = 'x'", 9),
            ("SELECT email FROM users WHERE id = 3", 7),
            ("SELECT name FROM users", 8),
            ("SELECT email FROM people", 8),
        ] {
            finder.match_query(&seen(text, last), "log");
        }
        let found = finder.end();
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(
            (found[0].text.as_str(), found[0].count, found[0].last),
            ("SELECT email FROM users WHERE id = ?", 3, Some(9))
        );
    }
}
