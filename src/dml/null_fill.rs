//! `UPDATE .. SET c = .. WHERE c IS NULL`, the one UPDATE of old columns that overwrites no value.

use sqlparser::ast::Expr;

use super::Verb;
use super::clauses::Clauses;
use super::parser::column_of;
use super::tree::{Tree, conjuncts};
use super::update::assigns_itself;
use crate::ddl::model::same_name;
use crate::sql::{Dialect, comma_separated, text_of, tokens};

/// If the WHERE of an UPDATE demands NULL in each column that it sets: the condition for the rows in which it stores a value.
/// `shown` qualifies the columns of the updated table, where the statement has several tables.
pub(crate) fn null_fill_condition(sql: &str, dialect: Dialect, shown: Option<&str>) -> Option<String> {
    let (tree, all) = (Tree::read(sql, dialect)?, tokens(sql, dialect));
    let table = shown.or_else(|| tree.tables().all.first()?.alias_or_name())?;
    let tested = Vec::from_iter(conjuncts(tree.condition()?).into_iter().filter_map(|condition| match condition {
        Expr::IsNull(column) => column_of(column, table),
        _ => None,
    }));
    let assignments = comma_separated(Clauses::read(Verb::Update, sql, dialect, &all)?.assignments);
    let mut stores = Vec::new();
    for assignment in assignments.filter(|assignment| !assigns_itself(assignment, sql, dialect)) {
        let sign = assignment.iter().position(|token| token.is_punct(b'='))?;
        let name = assignment[..sign].iter().rfind(|token| token.is_name())?;
        let (column, value) = (name.unquoted(sql, dialect), text_of(sql, &assignment[sign + 1..])?);
        if !tested.iter().any(|tested| same_name(tested, &column)) {
            return None;
        }
        stores.push(match value.eq_ignore_ascii_case("DEFAULT") {
            true => format!("DEFAULT({}) IS NOT NULL", &sql[assignment[0].span.start as usize..name.span.end as usize]),
            false => format!("({value}) IS NOT NULL"),
        });
    }
    (!stores.is_empty()).then(|| format!("({})", stores.join(" OR ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn each_column_that_is_set_must_be_null() {
        for (sql, shown, expected) in [
            ("UPDATE `t` SET `c` = 'x' WHERE `c` IS NULL", None, Some("(('x') IS NOT NULL)")),
            ("UPDATE t SET c = a, at = at WHERE t.c IS NULL AND a > 1", None, Some("((a) IS NOT NULL)")),
            ("UPDATE t SET c = DEFAULT WHERE c IS NULL", None, Some("(DEFAULT(c) IS NOT NULL)")),
            ("UPDATE t JOIN u USING (id) SET t.c = u.c WHERE t.c IS NULL", Some("t"), Some("((u.c) IS NOT NULL)")),
            ("UPDATE t JOIN u USING (id) SET t.c = 1 WHERE u.c IS NULL", Some("t"), None),
            ("UPDATE t SET c = 1, d = 2 WHERE c IS NULL", None, None),
            ("UPDATE t SET c = 1 WHERE c IS NULL OR c = 0", None, None),
            ("UPDATE t SET c = 1 WHERE a IS NULL", None, None),
            ("UPDATE t SET c = NULL", None, None),
        ] {
            let found = null_fill_condition(sql, Dialect::new(ServerVersion::new(10, 11, 19)), shown);
            assert_eq!(found.as_deref(), expected, "{sql}");
        }
    }
}
