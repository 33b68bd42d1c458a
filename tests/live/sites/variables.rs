//! The table in docs/reference/server-variables.md has every variable of replication and of the thread pool that a server shows.

use std::collections::BTreeSet;

use galera_schema::sandbox::{Error, Node, Options, Scoped, Shape};
use libtest_mimic::Completion;
use mysql_async::prelude::Queryable;

use crate::servers::{NEXT_SERIES, fetched};
use crate::support::{Test, shared};

pub fn tests() -> Vec<Test> {
    vec![test!(Quick, are_all_listed), test!(Long, of_the_next_series)]
}

async fn of_the_next_series() -> Result<Completion, Error> {
    let Some(server) = fetched(NEXT_SERIES) else { return Ok(Completion::ignored_with("the release is gone")) };
    let options = Options { nodes: 1, shapes: vec![Shape::NoBalancer], server_dir: Some(server), ..Options::default() };
    are_listed(&Scoped::up("variables", &options).await?.nodes()[0]).await.map(|()| Completion::Completed)
}

async fn are_all_listed() -> Result<(), Error> {
    are_listed(&shared().await.nodes()[0]).await
}

async fn are_listed(node: &Node) -> Result<(), Error> {
    // 11.8 repeats each key of `wsrep_provider_options` as a variable.
    const NAMES: &str = "SELECT LOWER(IF(variable_name = 'wsrep_mode', enum_value_list, variable_name)) FROM \
        information_schema.system_variables WHERE variable_name REGEXP '^(wsrep_|replicate_|binlog_|thread_(pool|handling))' \
        AND variable_name NOT LIKE 'wsrep_provider_%'";
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/server-variables.md")).unwrap();
    let first_cells = page.lines().filter_map(|row| row.split('|').nth(1));
    let listed = BTreeSet::from_iter(first_cells.flat_map(|cell| cell.split('`')).map(str::to_lowercase));
    let shown: Vec<String> = node.connect().await?.query(NAMES).await.unwrap();
    assert!(shown.len() > 50, "{shown:?}");
    let missing = Vec::from_iter(shown.iter().flat_map(|it| it.split(',')).filter(|name| !listed.contains(*name)));
    assert!(missing.is_empty(), "Decide what these mean for a run, in docs/reference/server-variables.md: {missing:?}");
    Ok(())
}
