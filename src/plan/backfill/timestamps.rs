//! Names the columns that a row change overwrites without naming them: those with ON UPDATE CURRENT_TIMESTAMP.

use crate::ddl::Reason;
use crate::ddl::model::Catalog;
use crate::dml::{Change, updated_columns};
use crate::plan::Analysis;
use crate::reason_code::ReasonCode;

/// A warning for each such column. `catalog` is the schema that the statement meets.
pub(in crate::plan) fn overwritten_column_warnings(
    analysis: &Analysis,
    change: &Change,
    catalog: &Catalog,
) -> Vec<Reason> {
    let mut warnings = Vec::new();
    for (database, name) in &change.changed {
        let database = database.as_deref().or(analysis.source.database.as_deref());
        let Some(table) = catalog.table(database, name).table() else { continue };
        for column in table.columns.iter().filter(|column| column.on_update_now).map(|column| &column.name) {
            let updated = updated_columns(change.verb, &analysis.source.sql, analysis.dialect);
            if updated.is_some_and(|updated| !updated.contains(&column.to_lowercase())) {
                let text = format!(
                    "`{column}` of `{name}` has ON UPDATE CURRENT_TIMESTAMP, so each changed row loses its time. To keep the \
                     times, also set `{column} = {column}`."
                );
                warnings.push(Reason::new(ReasonCode::TimestampsOverwritten, text));
            }
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::planned;
    use crate::plan::{Policy, Rolling};

    #[test]
    fn a_time_that_the_statement_does_not_set_is_named() {
        let tables =
            "CREATE TABLE orders (id INT PRIMARY KEY, note VARCHAR(200), updated_at TIMESTAMP NULL ON UPDATE NOW());
                      CREATE TABLE u (id INT PRIMARY KEY, s TEXT)";
        let recipe =
            include_str!("../../../docs/guides/everyday-changes.md").split("```").find(|it| it.contains("ADD remark"));
        for (sql, is_named) in [
            ("UPDATE orders SET note = 'x'", true),
            ("UPDATE orders SET note = updated_at WHERE updated_at = 0", true),
            ("UPDATE u JOIN orders o USING (id) SET o.note = s", true),
            ("INSERT INTO orders (id) VALUES (1) ON DUPLICATE KEY UPDATE note = 'x'", true),
            ("UPDATE orders o SET note = 'x', o.`Updated_At` = updated_at", false),
            ("UPDATE u JOIN orders o USING (id) SET u.s = note", false),
            ("INSERT INTO orders (id) VALUES (1)", false),
            ("DELETE FROM orders WHERE id = 1", false),
            (recipe.unwrap().trim_start_matches("sql"), false),
        ] {
            let plan = planned("10.11.19", tables, sql, &Policy::default(), Rolling::Nodes(3));
            let why = plan.statements.last().unwrap().why();
            assert_eq!(why.contains("`updated_at` of `orders` has ON UPDATE"), is_named, "{sql}: {why}");
        }
    }
}
