//! An UPDATE that joins a grouped subquery by the column of its GROUP BY.
//!
//! No group depends on another one. So a chunk computes only the groups of its own rows, and all chunks together read
//! about as much as the whole statement.

use serde::{Deserialize, Serialize};

use super::groupings::Grouping;
use super::parser::Name;
use super::{Clauses, Verb};
use crate::ddl::model::{Key, Table};
use crate::sql::{Dialect, closing_paren_index, find_word, tokens};

/// Where and how a chunk restricts a grouped subquery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupedJoin {
    /// The byte range of the subquery's condition. Without a WHERE: an empty range where it would be inserted.
    pub condition: (usize, usize),
    pub by: String,
    pub joined_to: String,
}

/// How chunks of an UPDATE of `updated` restrict its subqueries. The error is a fragment of a message.
pub(crate) fn grouped_joins<'t>(
    groupings: &[Grouping],
    (sql, dialect): (&str, Dialect),
    updated: &Table,
    known: impl Fn(&Name) -> Option<&'t Table>,
) -> Result<Vec<GroupedJoin>, String> {
    if groupings.is_empty() {
        return Ok(Vec::new());
    }
    let unread = || "its grouped subquery is not understood".to_owned();
    let places = condition_places(sql, dialect).filter(|all| all.len() == groupings.len()).ok_or_else(unread)?;
    let mut joins = Vec::new();
    for (Grouping { tables, column, by, joined_to }, condition) in groupings.iter().cloned().zip(places) {
        let found = tables.iter().filter_map(&known).find_map(|table| Some((table, table.column(&column)?)));
        let ((table, grouped), own) = found.zip(updated.column(&joined_to)).ok_or_else(unread)?;
        // Under another collation the join could match only some rows of a group.
        let (one, other) = (&grouped.data_type, &own.data_type);
        let are_integers = one.base.is_integer() && other.base.is_integer();
        if !are_integers && (&one.base, &one.collation) != (&other.base, &other.collation) {
            return Err(format!(
                "it joins a subquery by `{column}` and `{joined_to}`, which differ in type or collation"
            ));
        }
        let finds_group = |key: &Key| key.is_ordered() && key.parts.first().is_some_and(|it| it.column == grouped.id);
        if !table.keys.iter().any(finds_group) {
            return Err(format!("each chunk would read all of `{}`. Give it an index on `{column}` first", table.name));
        }
        joins.push(GroupedJoin { condition, by, joined_to });
    }
    Ok(joins)
}

/// The byte range of the condition of each subquery that an UPDATE joins.
fn condition_places(sql: &str, dialect: Dialect) -> Option<Vec<(usize, usize)>> {
    let all = tokens(sql, dialect);
    let mut rest = Clauses::read(Verb::Update, sql, dialect, &all)?.tables;
    let mut places = Vec::new();
    while let Some(open) = rest.iter().position(|token| token.is_punct(b'(')) {
        let (before, close) = (rest.get(open.checked_sub(1)?)?, open + closing_paren_index(&rest[open..]));
        if before.is_punct(b',') || before.is_any(sql, &["JOIN", "STRAIGHT_JOIN"]) {
            let query = rest.get(open + 1..close)?;
            let ungrouped = &query[..find_word(query, sql, &["GROUP"])];
            let last = ungrouped.last()?;
            let first = ungrouped.get(find_word(ungrouped, sql, &["WHERE"])).unwrap_or(last);
            places.push((first.span.end as usize, last.span.end as usize));
        }
        rest = &rest[close..];
    }
    Some(places)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::dml::{Chunks, change, chunks};
    use crate::sql::TableName;

    /// The chunk up to key 5 of an UPDATE of `c` with this join.
    fn chunk(join: &str) -> Result<String, String> {
        const TABLES: &str =
            "CREATE TABLE d.c (id INT KEY, n INT); CREATE TABLE d.o (c INT, n INT, t CHAR(9), KEY (c), KEY (t))";
        let settings = ServerProfile::of("10.11.19".parse().unwrap()).settings;
        let (dialect, catalog) = (settings.dialect, Catalog::from_dump(TABLES, settings));
        let known = |name: &str| catalog.table(Some("d"), name).table().map(AsRef::as_ref);
        let (sql, table) = (format!("UPDATE c {join} SET c.n = 1"), known("c").unwrap());
        let change = change(&sql, dialect).unwrap();
        let grouped = grouped_joins(&change.divisible.clone()?.groupings, (&sql, dialect), table, |it| known(&it.1))?;
        let chunks = Chunks { grouped, ..chunks(&change, &sql, dialect, TableName::new("d", "c"), table)? };
        Ok(chunks.statement(&sql, None, &["5".to_owned()]).replace(['\n', '`'], ""))
    }

    #[test]
    fn a_chunk_computes_only_its_own_groups() {
        assert_eq!(
            chunk("JOIN (SELECT c AS id FROM o WHERE n OR t GROUP BY c) s USING (id)").unwrap(),
            "UPDATE c JOIN (SELECT c AS id FROM o WHERE ( n OR t) AND c IN (SELECT c.id FROM d.c AS c WHERE (c.id <= 5)) \
             GROUP BY c) s USING (id) SET c.n = 1 WHERE (c.id <= 5)"
        );
    }

    #[test]
    fn groups_that_depend_on_others_or_cannot_be_found_stay_whole() {
        for (join, why) in [
            ("JOIN (SELECT c FROM o GROUP BY c LIMIT 9) s ON s.c = c.id", "a query stands"),
            ("JOIN (SELECT c, RANK() OVER (ORDER BY c) FROM o GROUP BY c) s ON s.c = c.id", "the rows before"),
            ("JOIN (SELECT c FROM o GROUP BY n) s ON s.c = c.id", "a query stands"),
            ("JOIN (SELECT c FROM o GROUP BY c) s ON s.c = c.id OR c.n", "a query stands"),
            ("JOIN (SELECT c FROM o GROUP BY c) s ON s.c = c.id AND c.n || c.n = 0", "a query stands"),
            ("JOIN (SELECT t FROM o GROUP BY t) s ON s.t = c.id", "differ in type"),
            ("JOIN (SELECT n FROM o GROUP BY n) s ON s.n = c.id", "an index on `n`"),
        ] {
            assert!(chunk(join).is_err_and(|error| error.contains(why)), "{join}: {:?}", chunk(join));
        }
    }
}
