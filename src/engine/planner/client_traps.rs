//! Finds what a change does to a client's answers although all its rows are right.

use std::collections::BTreeSet;

use super::tables::KnownTables;
use crate::cluster::Connector;
use crate::config::{BalancerKind, Settings};
use crate::consent::{Question, Risk, SiteQuestion, Subject};
use crate::ddl::Writes;
use crate::ddl::model::{Catalog, Visibility};
use crate::engine::usage::digests;
use crate::plan::check::Finding;
use crate::plan::{Plan, ShadowTable, is_rejected_write};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, TableName, tokens};
use crate::usage::query_for_display;

/// The server forgets the argument of LAST_INSERT_ID after each statement of a trigger (`THD::cleanup_after_query`), so no
/// trigger can keep it.
pub(super) async fn lost_insert_id(
    connector: &Connector,
    settings: &Settings,
    known: &KnownTables,
    plan: &Plan,
) -> Option<Finding> {
    let tables = plan.tables_with_triggers();
    tables.first()?;
    let (columns, dialect) = (&known.before, plan.dialect());
    let recent = digests(connector, settings, &["last_insert_id".to_owned()]).await;
    let draws = recent.seen.iter().map(|(_, query)| query).find(|query| {
        sets_insert_id(&query.text, dialect)
            && tables.iter().any(|table| is_rejected_write(query, &Writes::Any, table, columns, dialect))
    });
    let saw = format!(
        "While the run has triggers on {}, a write that calls LAST_INSERT_ID(expr) no longer returns that value as its insert \
         id. All clients would get the same number.",
        list(tables.iter())
    );
    let Some(query) = draws else {
        // The digests lack many writes, so only the site can say that there is no such one.
        let question = Question::about_site(&SiteQuestion::INSERT_IDS, saw);
        return Finding::unless_answered("insert-id", plan, question);
    };
    let saw = format!("{saw} Seen lately: `{}`.", query_for_display(&query.text, dialect));
    let advice = "Such a client must ask by SELECT LAST_INSERT_ID(), which stays right.";
    let subject = Subject::named(&[&query.text]);
    Some(Finding::harm("insert-id", plan, Question::new(Risk::InsertIdLost, &subject, saw).safer(advice)))
}

/// A table without a key has its rows in the order of their insertion, and the server numbers them so. A copy cannot read that order.
pub(super) fn lost_row_orders(plan: &Plan) -> impl Iterator<Item = Finding> {
    let copies = plan.statements.iter().flat_map(|statement| statement.shadow_tables());
    copies.filter(|copy| copy.rows.keyless.is_some()).filter_map(|copy| lost_row_order(plan, copy))
}

fn lost_row_order(plan: &Plan, copy: &ShadowTable) -> Option<Finding> {
    let (table, subject) = (&copy.table, plan.statement(copy.statement)?.source.subject());
    let saw = format!(
        "The copy numbers the rows of {table} along an index. The plain statement numbers them in the order of their insertion."
    );
    let advice = "If that order matters, use `--method toi`, which stalls all writes.";
    Some(Finding::harm("row-order", plan, Question::new(Risk::ValuesChange, &subject, saw).safer(advice)))
}

fn sets_insert_id(sql: &str, dialect: Dialect) -> bool {
    tokens(sql, dialect).windows(3).any(|call| {
        call[0].is_name()
            && call[0].unquoted(sql, dialect).eq_ignore_ascii_case("last_insert_id")
            && call[1].is_punct(b'(')
            && !call[2].is_punct(b')')
    })
}

/// ProxySQL renews the column names of a prepared statement only when their number changes (seen on 2.7.1).
pub(super) fn stale_column_names(settings: &Settings, known: &KnownTables) -> Option<Finding> {
    settings.balancers.iter().find(|balancer| matches!(balancer.kind, BalancerKind::ProxySql(_)))?;
    let columns = |catalog: &Catalog, name: &TableName| {
        let table = catalog.table(Some(&name.database), &name.table).table()?;
        Some(Vec::from_iter(
            table.columns.iter().filter(|it| it.visibility == Visibility::Visible).map(|it| it.name.clone()),
        ))
    };
    let is_stale = |name: &&TableName| {
        let both = columns(&known.before, name).zip(columns(&known.catalog, name));
        both.is_some_and(|(before, after)| before.len() == after.len() && before != after)
    };
    let stale = BTreeSet::from_iter(known.named.iter().filter(is_stale));
    stale.first()?;
    let saw = format!(
        "The columns of {} change their names or places, and not their number. ProxySQL then returns the values of a prepared \
         `SELECT *` under the old names, without an error, until it closes that pooled connection.",
        list(stale.into_iter())
    );
    let advice = "If clients prepare such queries, renew ProxySQL's pool right after the run: set mysql-connection_max_age_ms \
                  to 1000, and keep it for longer than mysql-ping_interval_server_msec, which is 10 s to 120 s.";
    Some(Finding::note("prepared-statements", ReasonCode::StaleColumnNames, saw, advice))
}

/// The first few names.
fn list<'t>(tables: impl ExactSizeIterator<Item = &'t TableName>) -> String {
    const MOST: usize = 3;
    let more = if tables.len() > MOST { " and others" } else { "" };
    Vec::from_iter(tables.take(MOST).map(ToString::to_string)).join(", ") + more
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_call_with_an_argument_sets_the_insert_id() {
        let dialect = Dialect::new("10.11.19".parse().unwrap());
        for (sql, sets) in [
            ("UPDATE `t` SET `n` = `LAST_INSERT_ID` ( `n` + ? )", true),
            ("INSERT INTO t VALUES (?) ON DUPLICATE KEY UPDATE id=last_insert_id(id)", true),
            ("INSERT INTO t VALUES (LAST_INSERT_ID ( ) , ?)", false),
        ] {
            assert_eq!(sets_insert_id(sql, dialect), sets, "{sql}");
        }
    }
}
