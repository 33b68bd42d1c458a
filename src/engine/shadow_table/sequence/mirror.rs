//! Makes a shadow table and starts its mirror, and takes both away again.

use super::foreign_keys::{relink, stop_restricting};
use super::side_effects::exact_alter;
use super::triggers::{drop_temporary, make_mirrors};
use super::{Halt, Sequence, Site, drop_table, session_setup_for};
use crate::cluster::facts::stopwords::Stopwords;
use crate::cluster::{ClusterError, Session, exact_table};
use crate::ddl::ast::Body;
use crate::ddl::parse;
use crate::engine::shadow_table::surroundings::{definition, show_create};
use crate::ordering::{NodeDdl, comment_for_all_servers};
use crate::plan::facts::TableName;
use crate::plan::{Keyless, ShadowTable, shape};
use crate::retry::{Backoff, retry};
use crate::run::Fault;
use crate::sql::Dialect;

/// The most attempts to raise the shadow table's AUTO_INCREMENT to the original's, which client inserts keep advancing.
const RAISE_COUNTER_ATTEMPTS: usize = 3;
/// How often, and at which interval, the counters are read again while they differ between the nodes.
const COUNTER_POLLS_AND_INTERVAL: (u32, Backoff) = (20, Backoff::Steady(50));

impl Sequence<'_> {
    /// Puts the new cascading foreign keys on the original tables. Children come first, so that no cascade orphans a row.
    pub(crate) async fn add_cascades_to_originals(&self, site: &mut impl Site) -> Result<(), Halt> {
        for table in self.tables.iter().rev() {
            relink(site, &table.table, &[], &table.early).await?;
        }
        Ok(())
    }

    /// Creates the draft: the empty shadow table, under a name that no trigger writes to.
    pub(crate) async fn make_draft(&self, site: &mut impl Site, table: &ShadowTable) -> Result<(), Halt> {
        let draft = table.draft();
        let setup = session_setup_for(&draft);
        drop_table(site, &draft).await?;
        // Today's `sql_mode` may refuse the old definition, such as the zero date that the change is to remove.
        let lenient = setup.set("sql_mode = ''");
        let prefix = stopwords(site, &table.table).await?.as_ref().map(Stopwords::prefix);
        let create =
            prefix.clone().unwrap_or_default() + &create_alike(site.writer().await?, &table.table, &draft).await?;
        if is_draft_made_locally(site).await? {
            site.on_each_node(&NodeDdl::for_all(site.node_count(), &lenient, &create)).await?;
        } else {
            site.everywhere(&lenient, &create).await?;
        }
        if prefix.is_some() && stopwords(site, &draft).await?.is_some_and(|made| Some(made.prefix()) != prefix) {
            let text = format!(
                "{} has the built-in stopwords, and a copy would get those of innodb_ft_server_stopword_table.",
                table.table
            );
            return Err(Fault::of_copy(text).into());
        }
        for alter in &table.alters {
            site.everywhere(&setup.and(&self.migration_setup), alter).await?;
        }
        let as_altered = stopwords(site, &draft).await?;
        self.link_draft(site, table).await?;
        let first = show_create(site.writer().await?, &draft).await?;
        for node in 0..site.node_count() {
            if show_create(site.node(node).await?, &draft).await? != first {
                let text =
                    format!("The nodes have made different shadow tables of {}. Name each collation.", table.table);
                return Err(Fault::of_copy(text).into());
            }
        }
        if table.keeps_counter && is_copied_by_any_alter(site, &draft).await? {
            let wanted = counters(site, &table.table).await?.into_iter().max().unwrap_or(0);
            let sql = exact_alter(site.writer().await?, &draft, &format!("AUTO_INCREMENT = {wanted}")).await?;
            site.everywhere(&setup, &sql).await?;
        }
        check_shape(site, table, &draft).await?;
        if let Some(late) = &table.late_indexes {
            let sql = format!("ALTER TABLE {} {}", draft.quoted(), late.drop_clauses());
            site.everywhere(&setup.and(&self.migration_setup), &sql).await?;
        }
        // Beside a long unique key each further ALTER rebuilds the draft.
        if let Some(wanted) = as_altered
            && stopwords(site, &draft).await?.as_ref() != Some(&wanted)
        {
            let sql = exact_alter(site.writer().await?, &draft, "FORCE").await?;
            site.everywhere(&setup, &format!("{}{sql}", wanted.prefix())).await?;
        }
        Ok(())
    }

    /// Makes the mirror triggers node by node, and then starts them all at once.
    pub(crate) async fn start_mirror(&self, site: &mut impl Site, table: &ShadowTable) -> Result<(), Halt> {
        if let Some(claims) = table.claims() {
            site.everywhere(&session_setup_for(&claims), &Keyless::create_claims(&claims)).await?;
        }
        make_mirrors(site, self, table, &table.table).await?;
        switch_mirror(site, table, &table.draft(), &table.shadow()).await
    }

    /// Lifts the shadow table's AUTO_INCREMENT counter to that of the table, which may have given ids to rows that are gone.
    pub(crate) async fn raise_counter(&self, site: &mut impl Site, table: &ShadowTable) -> Result<(), Halt> {
        let shadow = table.shadow();
        if !table.keeps_counter || is_copied_by_any_alter(site, &shadow).await? {
            return Ok(());
        }
        for _ in 0..RAISE_COUNTER_ATTEMPTS {
            let Some(wanted) = missed_counter(site, table).await? else { break };
            // In TOI each round would fail the open transactions of the table's clients.
            let sql = exact_alter(site.writer().await?, &shadow, &format!("AUTO_INCREMENT = {wanted}")).await?;
            site.on_each_node(&NodeDdl::for_all(site.node_count(), &session_setup_for(&shadow), &sql)).await?;
        }
        Ok(())
    }

    /// Removes the shadow tables and their mirrors. A prepared swap must have been taken back.
    pub(crate) async fn discard(&self, site: &mut impl Site) -> Result<(), Halt> {
        for table in self.tables.iter().rev() {
            drop_table(site, &table.draft()).await?;
            if site.nodes_having(&table.shadow()).await? > 0 {
                // A rollback must end also where the server cannot change these keys.
                let _ = stop_restricting(site, table).await;
                switch_mirror(site, table, &table.shadow(), &table.draft()).await?;
                drop_table(site, &table.draft()).await?;
            }
        }
        for table in self.tables {
            // The helper tables go while the idle mirrors still show who uses them. A cached statement goes on locking them
            // after its trigger is gone, so their DROP needs a certification key for the table.
            drop_claims(site, table).await?;
            // The log of unmirrorable writes stays if a kept table uses it: a run killed after its clean-up gets here too.
            let old = table.back.as_deref().unwrap_or(table);
            if site.nodes_having(&old.shadow()).await? == 0 {
                drop_table(site, &old.unfit_log()).await?;
            }
            drop_temporary(site, table, &table.table).await?;
            relink(site, &table.table, &table.early, &[]).await?;
        }
        Ok(())
    }
}

/// The CREATE of an empty table like `table`, without its foreign keys and its counter.
///
/// LIKE leaves out DATA DIRECTORY, and no ALTER adds it (10.11.19). So the definition of a table that has one is written out.
async fn create_alike(session: &mut Session, table: &TableName, new: &TableName) -> Result<String, ClusterError> {
    let like = format!("CREATE TABLE {} LIKE {}", new.quoted(), table.quoted());
    let printed = show_create(session, table).await?;
    if !printed.contains(" DIRECTORY") {
        return Ok(like);
    }
    let mut sql = exact_table(session, table, &printed).await?;
    let Body::CreateTable(create) = parse(&sql, Dialect::new(session.version()?)).body else { return Ok(like) };
    // From the end of the text to its beginning, so that the earlier places stay valid.
    for counter in create.options.iter().filter(|option| option.name == "auto_increment") {
        sql.replace_range(counter.span.range(), "");
    }
    for key in create.foreign_keys.iter().rev().map(|key| key.span.range()) {
        sql.replace_range(sql[..key.start].rfind(',').unwrap_or(key.start)..key.end, "");
    }
    sql.replace_range(create.table.span().range(), &new.quoted());
    Ok(sql)
}

pub(super) async fn drop_claims(site: &mut impl Site, table: &ShadowTable) -> Result<(), Halt> {
    let Some(claims) = table.claims() else { return Ok(()) };
    drop_table(site, &claims).await
}

/// Starts or stops a mirror on all nodes at once, by giving or taking the name that its triggers write to.
///
/// The second pair is skipped, but names the table. So certification refuses every open transaction that has written to it.
async fn switch_mirror(
    site: &mut impl Site,
    table: &ShadowTable,
    from: &TableName,
    to: &TableName,
) -> Result<(), Halt> {
    let [from, to, absent, live] = [from, to, &table.nonexistent_table(), &table.table].map(TableName::quoted);
    let [if_exists, skipped] = ["IF EXISTS", &format!(", {absent} TO {live}")].map(comment_for_all_servers);
    site.everywhere(&session_setup_for(&table.table), &format!("RENAME TABLE {if_exists} {from} TO {to} {skipped}"))
        .await
}

/// Checks that the table `made` has the columns and keys that the plan expects.
pub(super) async fn check_shape(site: &mut impl Site, table: &ShadowTable, made: &TableName) -> Result<(), Halt> {
    let made = shape(&*definition(site.writer().await?, made).await?);
    let why = if let Some(line) = table.shape.iter().find(|line| !made.contains(line)) {
        format!("it has no {line}")
    } else if let Some(line) = made.iter().find(|line| !table.shape.contains(line)) {
        format!("it has {line}")
    } else {
        return Ok(());
    };
    Err(Fault::of_copy(format!("The shadow table of {} differs from the plan: {why}.", table.table)).into())
}

/// The stopwords of a table that has a FULLTEXT index.
async fn stopwords(site: &mut impl Site, table: &TableName) -> Result<Option<Stopwords>, ClusterError> {
    let session = site.writer().await?;
    if definition(session, table).await?.has_fulltext() { Stopwords::of(session, table).await } else { Ok(None) }
}

/// Whether a table has a long unique key. Even a new counter copies it then (10.11.19), so it gets that while it is empty.
async fn is_copied_by_any_alter(site: &mut impl Site, table: &TableName) -> Result<bool, ClusterError> {
    Ok(definition(site.writer().await?, table).await?.keys.iter().any(|key| key.long_hash))
}

/// The table's counter, unless the shadow table has reached it on all nodes. While clients insert, the mirror sees to that.
async fn missed_counter(site: &mut impl Site, table: &ShadowTable) -> Result<Option<u64>, ClusterError> {
    let wanted = counters(site, &table.table).await?.into_iter().max().unwrap_or(0);
    let behind = |counters: Vec<u64>| counters.iter().filter(|counter| **counter < wanted).count();
    let ((polls, interval), all) = (COUNTER_POLLS_AND_INTERVAL, site.node_count());
    // An open transaction shows in the counters of its own node only.
    let nodes_behind =
        retry!(polls, interval, behind(counters(site, &table.shadow()).await?), some if (1..all).contains(some));
    Ok((nodes_behind > 0).then_some(wanted))
}

/// Whether each node makes the draft by itself, which gives no statement a certification key for the live table.
///
/// A replica with parallel threads could meet the draft's later statements first, because their GTIDs are of another domain.
/// So with a binary log this is done only where `wsrep_mode` rejects any LIKE in TOI.
async fn is_draft_made_locally(site: &mut impl Site) -> Result<bool, ClusterError> {
    const BINLOG_OR_PK_REQUIRED_QUERY: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name = 'log_bin' AND Value = 'ON' OR \
                            Variable_name = 'wsrep_mode' AND Value LIKE '%REQUIRED_PRIMARY_KEY%'";
    let mut found = Vec::new();
    for node in 0..site.node_count() {
        found.extend(site.node(node).await?.query(BINLOG_OR_PK_REQUIRED_QUERY).await?.column::<String, Vec<_>>()?);
    }
    Ok(found.is_empty() || found.iter().any(|name| name == "wsrep_mode"))
}

/// The next AUTO_INCREMENT value of a table on each node.
async fn counters(site: &mut impl Site, table: &TableName) -> Result<Vec<u64>, ClusterError> {
    const COUNTER: &str =
        "SELECT IFNULL(auto_increment, 0) FROM information_schema.tables WHERE table_schema = ? AND table_name = ?";
    let mut all = Vec::new();
    for node in 0..site.node_count() {
        all.extend(site.node(node).await?.query_with(COUNTER, (&table.database, &table.table)).await?.scalar::<u64>()?);
    }
    Ok(all)
}
