//! `DELETE HISTORY FROM t [PARTITION (..)] [BEFORE SYSTEM_TIME ..]`. It removes earlier versions of rows, and has no WHERE.

use super::parser::Name;
use crate::sql::{Dialect, Lexer, Token, tokens};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeleteHistory<'s> {
    /// The table, with its partitions.
    from: &'s str,
    /// What follows BEFORE SYSTEM_TIME, without the word TIMESTAMP.
    pub(crate) before: Option<&'s str>,
}

impl<'s> DeleteHistory<'s> {
    pub(crate) fn read(sql: &'s str, dialect: Dialect) -> Option<Self> {
        let mut words = Lexer::new(sql, dialect).significant();
        let mut is_next = |word: &&str| words.next().is_some_and(|token| token.is_word(sql, word));
        ["DELETE", "HISTORY", "FROM"].iter().all(&mut is_next).then_some(())?;
        let all = tokens(sql, dialect);
        let text =
            |from: usize, to: usize| sql.get(all.get(from)?.span.start as usize..all.get(to - 1)?.span.end as usize);
        let bound = all.windows(2).position(|two| two[0].is_word(sql, "BEFORE") && two[1].is_word(sql, "SYSTEM_TIME"));
        let before = match bound {
            Some(at) => Some(text(at + 2 + usize::from(all.get(at + 2)?.is_word(sql, "TIMESTAMP")), all.len())?),
            None => None,
        };
        Some(Self { from: text(3, bound.unwrap_or(all.len()))?, before })
    }

    pub(super) fn table(&self, dialect: Dialect) -> Option<Name> {
        let name = |token: &Token| dialect.fold(&token.unquoted(self.from, dialect)).into_owned();
        match tokens(self.from, dialect).as_slice() {
            [database, dot, table, ..] if dot.is_punct(b'.') => Some((Some(name(database)), name(table))),
            all => Some((None, name(all.first()?))),
        }
    }

    /// `FROM .. WHERE ..` for the versions that go. `end` is the quoted column in which a version's time ends.
    pub(crate) fn versions(&self, end: &str) -> String {
        let bound = self.before.map(|before| format!(" AND {end} < ({before})")).unwrap_or_default();
        format!("FROM {} FOR SYSTEM_TIME ALL WHERE {end} < NOW(6){bound}", self.from)
    }

    /// The statement for the versions that ended before a Unix time.
    pub(crate) fn up_to(&self, seconds: &str) -> String {
        format!(
            "SET STATEMENT time_zone = '+00:00' FOR DELETE HISTORY FROM {} BEFORE SYSTEM_TIME FROM_UNIXTIME({seconds})",
            self.from
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_and_the_bound_are_read() {
        let dialect = Dialect::new("10.11.19".parse().unwrap());
        for (sql, from, before) in [
            ("DELETE HISTORY FROM d.t", "d.t", None),
            (
                "delete history from t partition (p0) before system_time '2020-01-01'",
                "t partition (p0)",
                Some("'2020-01-01'"),
            ),
            (
                "DELETE HISTORY FROM t BEFORE SYSTEM_TIME TIMESTAMP NOW() - INTERVAL 1 DAY",
                "t",
                Some("NOW() - INTERVAL 1 DAY"),
            ),
        ] {
            assert_eq!(DeleteHistory::read(sql, dialect), Some(DeleteHistory { from, before }));
            assert_eq!(DeleteHistory { from, before }.table(dialect).unwrap().1, "t");
        }
        assert_eq!(DeleteHistory::read("DELETE FROM history", dialect), None);
    }
}
