//! What uses a table, a column or an index: objects in the server, and queries that were seen lately.

use std::io::BufRead;
use std::path::{Path, PathBuf};

use futures_util::future::LocalBoxFuture;

use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Connector, Session, programs, quote_text, snapshot};
use crate::config::{Settings, decoded};
use crate::ddl::ServerProfile;
use crate::ddl::model::{Catalog, ColumnId};
use crate::engine::runtime::away;
use crate::failure::Failure;
use crate::plan::GUARD_PREFIX;
use crate::plan::facts::TableName;
use crate::sql::Dialect;
use crate::usage::{Blind, Counter, Finder, Holder, Log, Program, QuerySource, Seen, Thing, Usage, Use, Wanted, lower};
use crate::verify::{Definition, ObjectKind, Scope};

/// The object whose users `schema uses` is to find.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Asked {
    /// The table, view or routine.
    pub table: TableName,
    /// A column or an index of that table.
    pub member: Option<String>,
}

/// Queries that were seen in the cluster and at its balancers. They can show a harm, but never that there is none: a prepared
/// statement that was closed leaves no trace, a long query is cut, and a rare one may not have run yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Digests {
    /// Each query, with the name of the source that saw it.
    pub(super) seen: Vec<(String, Seen)>,
    pub(super) places: Vec<QuerySource>,
    pub(super) blind: Vec<Blind>,
}

/// Finds the objects and recent queries that use a table, column or index. `read` reports the bytes read of each log file.
///
/// # Errors
/// There is no such thing (exit 2), or the cluster cannot be asked (exit 4).
pub fn uses<'a>(
    connector: &'a Connector,
    settings: &'a Settings,
    asked: &'a Asked,
    files: &'a [PathBuf],
    read: &'a mut dyn FnMut(&str, u64),
) -> LocalBoxFuture<'a, Result<Usage, Failure>> {
    Box::pin(async move {
        let unseen = |error: ClusterError| Failure::unobservable(format!("{error}"));
        let mut session = first_usable_session(connector).await.map_err(unseen)?;
        let profile = ServerProfile::of(session.version().map_err(unseen)?);
        let dialect = profile.settings.dialect;
        let catalog = catalog_with_children(&mut session, &asked.table, &profile).await.map_err(unseen)?;
        let seen = programs(&mut session, dialect).await.map_err(unseen)?;
        session.close().await;
        let (kind, thing) = resolve_asked_name(asked, &catalog, &seen.all)?;
        let mut answer = Usage { kind, name: asked.table.to_string(), ..Usage::default() };
        if let Some(member) = &asked.member {
            answer.name = format!("{}.{member}", asked.table);
        }
        let mut wanted = vec![Wanted { thing: thing.clone(), through: None }];
        for program in &seen.all {
            let Some(how) = program.use_of(&thing, &catalog) else { continue };
            let name = program.object.to_string();
            if program.object.kind == ObjectKind::View && how == Use::Names {
                let view = lower(&TableName::new(&program.object.database, &program.object.name));
                wanted.push(Wanted { thing: Thing::Table(view), through: Some(name.clone()) });
            }
            answer.objects.push(Holder { kind: program.object.kind.word().to_owned(), name, how });
        }
        answer.objects.extend(holders_in_tables(&thing, &catalog));
        answer.objects.sort();
        answer.blind.extend(seen.hidden.iter().map(|hidden| Blind {
            source: "objects in the server".to_owned(),
            why: format!("{}.", hidden.why),
            next: hidden.grant.clone().unwrap_or_default(),
        }));
        let digests = digests(connector, settings, &needles(&wanted)).await;
        let mut finder = Finder::new(&wanted, &catalog, dialect, &asked.table.database.to_lowercase());
        digests.seen.iter().for_each(|(source, seen)| finder.match_query(seen, source));
        answer.places = digests.places;
        answer.blind.extend(digests.blind);
        for file in files {
            match read_queries(file, read, &mut |seen, source| finder.match_query(seen, source))? {
                Ok(place) => answer.places.push(place),
                Err(blind) => answer.blind.push(blind),
            }
        }
        answer.queries = finder.end();
        if matches!(thing, Thing::Table(_) | Thing::Key(..)) {
            add_userstat_counters(connector, &thing, &mut answer).await;
        }
        Ok(answer)
    })
}

/// A session with the first node that takes statements.
pub(super) async fn first_usable_session(connector: &Connector) -> Result<Session, ClusterError> {
    let mut why = None;
    for node in connector.nodes() {
        let open = async || -> Result<Session, ClusterError> {
            let mut session = connector.observer(node).await?;
            // A partitioned or joining node accepts logins, but rejects this like any query that reads tables.
            session.query("DO 0").await?;
            Ok(session)
        };
        match open().await {
            Ok(session) => return Ok(session),
            Err(error) => why = why.or(Some(error)),
        }
    }
    Err(why.unwrap_or_else(|| ClusterError::Unsupported("The configuration names no node.".to_owned())))
}

/// A catalog with the definitions of the table and of those whose foreign keys refer to it.
pub(super) async fn catalog_with_children(
    session: &mut Session,
    table: &TableName,
    profile: &ServerProfile,
) -> Result<Catalog, ClusterError> {
    let mut names = vec![table.clone()];
    let facts = tables(session, Tables::Named(&names)).await?;
    names.extend(facts.tables.into_values().flat_map(|facts| facts.referred_by));
    names.dedup();
    let scope = Scope { tables: names, ..Scope::default() };
    let mut catalog = Catalog::new(profile.settings.clone());
    for (object, definition) in snapshot(session, &scope).await?.objects {
        if let Definition::Known { sql, .. } = definition
            && matches!(object.kind, ObjectKind::Table | ObjectKind::Sequence | ObjectKind::View)
        {
            let statement = crate::ddl::parse(&sql, catalog.settings.dialect);
            catalog.apply(&statement, &sql, Some(&object.database));
        }
    }
    Ok(catalog)
}

/// Resolves the asked name to a table, view, sequence, routine, column or index.
fn resolve_asked_name(
    asked: &Asked,
    catalog: &Catalog,
    programs: &[Program],
) -> Result<(&'static str, Thing), Failure> {
    use crate::ddl::model::Lookup;
    let Asked { table, member } = asked;
    let of_kind = |kinds: &[ObjectKind]| {
        programs.iter().find(|program| {
            kinds.contains(&program.object.kind)
                && lower(&TableName::new(&program.object.database, &program.object.name)) == lower(table)
        })
    };
    let view = of_kind(&[ObjectKind::View]);
    let found = catalog.table(Some(&table.database), &table.table);
    match (member, found) {
        (None, Lookup::Known(_)) => Ok(("table", Thing::Table(lower(table)))),
        (None, Lookup::Sequence) => Ok(("sequence", Thing::Table(lower(table)))),
        (None, _) if view.is_some() || found == Lookup::View => Ok(("view", Thing::Table(lower(table)))),
        (None, _) if of_kind(&[ObjectKind::Function, ObjectKind::Procedure, ObjectKind::Package]).is_some() => {
            Ok(("routine", Thing::Routine(lower(table))))
        }
        (Some(member), Lookup::Known(known)) if known.column(member).is_some() => {
            Ok(("column", Thing::column(table, member)))
        }
        (Some(member), Lookup::Known(known)) if known.key(member).is_some() => Ok(("index", Thing::key(table, member))),
        (Some(member), _)
            if view.and_then(Program::columns).is_some_and(|names| names.contains(&member.to_lowercase())) =>
        {
            Ok(("column", Thing::column(table, member)))
        }
        (Some(member), Lookup::Known(_)) => {
            Err(Failure::usage(format!("The table {table} has no column and no index `{member}`.")))
        }
        _ => Err(Failure::usage(format!(
            "There is no table, view or routine {table}, or this account may not see it. Write DB.TABLE or DB.TABLE.COLUMN."
        ))),
    }
}

/// Keys, checks, generated columns and foreign keys that name a column or a table.
fn holders_in_tables(thing: &Thing, catalog: &Catalog) -> Vec<Holder> {
    let mut found = Vec::new();
    let mut add = |kind: &str, name: String| found.push(Holder { kind: kind.to_owned(), name, how: Use::Names });
    for table in catalog.tables() {
        let home = TableName::new(table.database.clone().unwrap_or_default(), &table.name);
        let own = match thing {
            Thing::Column(name, column) if *name == lower(&home) => table.column(column).map(|column| column.id),
            _ => None,
        };
        if let Some(id) = own {
            let has = |columns: &[ColumnId]| columns.contains(&id);
            for key in table.keys.iter().filter(|key| key.parts.iter().any(|part| part.column == id)) {
                add("index", format!("{home}.{}", key.name));
            }
            for check in table.checks.iter().filter(|check| has(&check.columns)) {
                add("check", format!("{home}.{}", check.name));
            }
            for column in &table.columns {
                if column.generated.as_ref().is_some_and(|generated| has(&generated.columns)) {
                    add("generated_column", format!("{home}.{}", column.name));
                }
            }
            for key in table.foreign_keys.iter().filter(|key| has(&key.columns)) {
                add("foreign_key", format!("{home}.{}", key.name));
            }
        }
        for key in &table.foreign_keys {
            let parent = key.parent_database.clone().unwrap_or_else(|| home.database.clone());
            let parent = lower(&TableName::new(parent, &key.parent_table));
            let refers = match thing {
                Thing::Table(name) => *name == parent,
                Thing::Column(name, column) => {
                    *name == parent && key.parent_columns.iter().any(|parent| parent.eq_ignore_ascii_case(column))
                }
                _ => false,
            };
            if refers {
                add("foreign_key", format!("{home}.{}", key.name));
            }
        }
    }
    found.dedup();
    found
}

/// The search strings for filtering queries: every relevant query contains at least one of them.
pub(super) fn needles(wanted: &[Wanted]) -> Vec<String> {
    let mut names: Vec<String> = wanted.iter().map(|wanted| wanted.thing.needle().to_owned()).collect();
    names.sort();
    names.dedup();
    names
}

/// The query digests that contain one of `names`, from each node's performance_schema and from balancers that collect digests.
pub(super) async fn digests(connector: &Connector, settings: &Settings, names: &[String]) -> Digests {
    let mut all = Digests::default();
    let nodes = connector.observe_all(async |session| read_node_digests(session, names).await).await;
    for (node, seen) in connector.nodes().iter().zip(nodes) {
        let source = format!("performance_schema on {}", node.name);
        match seen {
            Ok(Some(OfNode { place, cut, seen })) => {
                all.seen.extend(seen.into_iter().map(|seen| (source.clone(), seen)));
                all.places.push(QuerySource { source: source.clone(), ..place });
                if cut > 0 {
                    all.blind.push(blind(source, format!("{cut} long queries are cut or missing."), ""));
                }
            }
            Ok(None) => all.blind.push(blind(
                source,
                "It is off.",
                "performance_schema = ON in the server's configuration switches it on, after a restart.",
            )),
            Err(error) => all.blind.push(blind(source, &error, error.grant().unwrap_or_default())),
        }
    }
    match away::fleet(&settings.balancers, connector, settings.policy.min_serving) {
        Ok(fleet) => {
            for (source, seen) in fleet.queries(names).await {
                match seen {
                    Ok(Some(kept)) => {
                        all.seen.extend(kept.seen.into_iter().map(|seen| (source.clone(), seen)));
                        all.places.push(QuerySource { source, queries: kept.queries, since: kept.since });
                    }
                    Ok(None) => {}
                    Err(error) => all.blind.push(blind(source, error, "")),
                }
            }
        }
        Err(error) => all.blind.push(blind("balancers", error, "")),
    }
    all
}

/// A source that could not be read, why, and what to do about it.
fn blind(source: impl Into<String>, why: impl ToString, next: &str) -> Blind {
    Blind { source: source.into(), why: why.to_string(), next: next.to_owned() }
}

struct OfNode {
    place: QuerySource,
    /// How many queries are cut or missing.
    cut: u64,
    seen: Vec<Seen>,
}

async fn read_node_digests(session: &mut Session, names: &[String]) -> Result<Option<OfNode>, ClusterError> {
    const TABLE: &str = "performance_schema.events_statements_summary_by_digest";
    if session.query("SELECT @@performance_schema").await?.scalar::<String>()?.is_none_or(|on| on == "0") {
        return Ok(None);
    }
    let held = session
        .query(&format!(
            "SELECT CAST(UNIX_TIMESTAMP(MIN(first_seen)) AS SIGNED), COUNT(*), \
             COALESCE(SUM(digest_text IS NULL OR digest_text LIKE '%...'), 0) FROM {TABLE}"
        ))
        .await?;
    let Some(row) = held.first() else { return Ok(None) };
    let (since, queries, cut) = (row.get(0)?, row.get(1)?, row.get(2)?);
    let has_a_name = |text: &str| -> String {
        let each = names.iter().map(|name| format!(" OR LOCATE({}, LOWER({text})) > 0", quote_text(name)));
        format!("FALSE{}", each.collect::<String>())
    };
    let digested = format!(
        "SELECT schema_name, digest_text, count_star, CAST(UNIX_TIMESTAMP(last_seen) AS SIGNED) FROM {TABLE} WHERE {}",
        has_a_name("digest_text")
    );
    // The server keeps no digest of a prepared statement (10.11.19), and lists it only until its client closes it.
    let prepared = format!(
        "SELECT processlist_db, sql_text, count_execute, NULL FROM performance_schema.prepared_statements_instances \
         LEFT JOIN performance_schema.threads ON thread_id = owner_thread_id WHERE {}",
        has_a_name("sql_text")
    );
    let digested = session.query(&digested).await?;
    // An account may have been granted the digests alone.
    let prepared = session.query(&prepared).await.ok();
    let rows = digested.iter().chain(prepared.iter().flat_map(|rows| rows.iter()));
    let seen =
        rows.map(|row| Ok(Seen { database: row.get(0)?, text: row.get(1)?, count: row.get(2)?, last: row.get(3)? }));
    let mut seen: Vec<Seen> = seen.collect::<Result<_, ClusterError>>()?;
    // The triggers of earlier runs and rehearsals are no queries of clients.
    seen.retain(|query| !query.text.contains(GUARD_PREFIX));
    Ok(Some(OfNode { place: QuerySource { source: String::new(), queries, since }, cut, seen }))
}

/// Passes each query of a log file (`-` for standard input) to `take`. `read` reports the bytes read so far. A file without any
/// recognised query counts as a source that could not be read.
///
/// # Errors
/// The file cannot be read (exit 2).
pub(crate) fn read_queries(
    file: &Path,
    read: &mut dyn FnMut(&str, u64),
    take: &mut dyn FnMut(&Seen, &str),
) -> Result<Result<QuerySource, Blind>, Failure> {
    /// Progress is reported each time this many bytes have been read.
    const PROGRESS_STEP_BYTES: u64 = 256 << 20;
    let source = file.display().to_string();
    let fail = |error: std::io::Error| Failure::usage(format!("`{source}` could not be read: {error}."));
    let opened = if source == "-" { decoded(std::io::stdin()) } else { std::fs::File::open(file).and_then(decoded) };
    let (mut lines, _) = opened.map_err(fail)?;
    let mut log = Log::new(jiff::tz::TimeZone::system());
    let mut place = QuerySource { source: source.clone(), queries: 0, since: None };
    let (mut bytes, mut reported) = (0_u64, 0_u64);
    let mut line = Vec::new();
    loop {
        line.clear();
        let length = read_line(&mut lines, &mut line).map_err(fail)?;
        bytes += length as u64;
        if bytes - reported >= PROGRESS_STEP_BYTES {
            reported = bytes;
            read(&source, bytes);
        }
        let text = String::from_utf8_lossy(&line);
        let seen = if length == 0 { log.end() } else { log.line(text.trim_start_matches('\u{feff}')) };
        if let Some(seen) = seen {
            if seen.is_sql() {
                place.queries += seen.count;
                place.since = place.since.into_iter().chain(seen.last).min();
            }
            take(&seen, &source);
        }
        if length == 0 {
            break;
        }
    }
    let next = "Give a slow log, a general log, a report of pt-query-digest or plain SQL.";
    Ok(if place.queries > 0 { Ok(place) } else { Err(blind(source, "No query in it was understood.", next)) })
}

/// Reads a line that LF, CRLF or CR ends, and says how many bytes that took. A line of over 16 MB comes in parts.
fn read_line(source: &mut impl BufRead, line: &mut Vec<u8>) -> std::io::Result<usize> {
    while line.len() < 16 << 20 {
        let block = source.fill_buf()?;
        let end = memchr::memchr2(b'\n', b'\r', block);
        let length = end.unwrap_or(block.len());
        let is_return = block.get(length) == Some(&b'\r');
        line.extend_from_slice(&block[..length]);
        source.consume(length + usize::from(end.is_some()));
        if is_return && source.fill_buf()?.starts_with(b"\n") {
            source.consume(1);
        }
        if end.is_some() || length == 0 {
            return Ok(line.len() + usize::from(end.is_some()));
        }
    }
    Ok(line.len())
}

/// What `userstat` counts of a table or an index.
async fn add_userstat_counters(connector: &Connector, thing: &Thing, answer: &mut Usage) {
    let (table, key) = match thing {
        Thing::Table(table) => (table, None),
        Thing::Key(table, key) => (table, Some(key)),
        _ => return,
    };
    let home = format!("table_schema = {} AND table_name = {}", quote_text(&table.database), quote_text(&table.table));
    let sql = match key {
        None => format!("SELECT rows_read, rows_changed FROM information_schema.table_statistics WHERE {home}"),
        Some(key) => format!(
            "SELECT rows_read, NULL FROM information_schema.index_statistics WHERE {home} AND index_name = {}",
            quote_text(key)
        ),
    };
    let of_nodes = connector
        .observe_all(async |session| {
            let on = "SELECT @@userstat, CAST(UNIX_TIMESTAMP() - variable_value AS SIGNED) \
                      FROM information_schema.global_status WHERE variable_name = 'UPTIME'";
            let on = session.query(on).await?;
            let Some(on) = on.first().filter(|row| row.get::<bool>(0).unwrap_or_default()) else { return Ok(None) };
            let rows = session.query(&sql).await?;
            let (rows_read, rows_changed) = match rows.first() {
                Some(row) => (row.get(0)?, row.get(1)?),
                None => (0, key.is_none().then_some(0)),
            };
            Ok(Some(Counter { node: session.node().to_owned(), rows_read, rows_changed, since: on.get(1)? }))
        })
        .await;
    for (node, counter) in connector.nodes().iter().zip(of_nodes) {
        let source = format!("userstat on {}", node.name);
        match counter {
            Ok(Some(counter)) => answer.counters.push(counter),
            Ok(None) => answer.blind.push(blind(source, "It is off.", "SET GLOBAL userstat = ON switches it on.")),
            Err(error) => answer.blind.push(blind(source, error, "")),
        }
    }
}

/// Parses a command-line name such as `db.table.column`. Dots inside quotes do not split it.
pub fn asked(name: &str, database: Option<&str>, dialect: Dialect) -> Result<Asked, Failure> {
    let parts: Vec<String> = if name.contains(['`', '"']) {
        let tokens = crate::sql::tokens(name, dialect.with_sql_mode("ANSI_QUOTES"));
        let names = tokens.iter().filter(|token| token.text(name) != ".");
        names.map(|token| token.unquoted(name, dialect).into_owned()).collect()
    } else {
        name.split('.').map(ToOwned::to_owned).collect()
    };

    let asked = |database: &str, table: &str, member: Option<&String>| {
        Ok(Asked { table: TableName::new(database, table), member: member.cloned() })
    };
    match (parts.as_slice(), database) {
        ([database, name, member], _) => asked(database, name, Some(member)),
        ([name, member], Some(database)) => asked(database, name, Some(member)),
        ([database, name], None) => asked(database, name, None),
        ([name], Some(database)) => asked(database, name, None),
        _ => Err(Failure::usage(format!(
            "`{name}` is not the name of an object. Write DB.TABLE, DB.TABLE.COLUMN or DB.TABLE.INDEX."
        ))),
    }
}
