//! The session of a migration tool: its settings, its variables, and what its account may do.

use super::refusal::{ClientError, ER_ROUTINE_NEEDS_SUPER, ER_TABLE_ACCESS_DENIED};
use crate::cluster::{Connector, Session, quote_name};
use crate::config::Node;
use crate::ddl::ast::{Body, CreateSource};
use crate::ddl::parse;
use crate::endpoint::{BackendConnection, Change, Reply, Texts};
use crate::engine::apply::context::saved_values::{SavedValues, VARIABLE_NAMES_QUERY};
use crate::failure::Failure;
use crate::plan::SESSION_VARIABLES;
use crate::plan::SessionVariable;
use crate::plan::{Grant, Plan, Right, When};
use crate::sql::{TableName, hex_text, tokens};

/// The default database and the settings of a tool's session that affect what a statement does.
#[derive(Clone, Debug, Default)]
pub(super) struct ToolSession {
    pub(super) database: Option<String>,
    /// The settings that differ from the server's, with their values as SQL.
    settings: Vec<(String, String)>,
}

impl ToolSession {
    /// Reads the session's database and settings, and has the server parse `sql`. The inner `Err` is the server's parse error.
    pub(super) async fn read(backend: &mut BackendConnection, sql: &str) -> Result<Result<Self, Reply>, Failure> {
        let names = SESSION_VARIABLES.iter().filter(|it| it.is_taken_from_a_tool());
        let names = Vec::from_iter(names.map(|it| format!("'{}'", it.name)));
        let settings = format!(
            "SELECT LOWER(VARIABLE_NAME), SESSION_VALUE, VARIABLE_TYPE FROM information_schema.SYSTEM_VARIABLES WHERE \
             VARIABLE_NAME IN ({}) AND VARIABLE_SCOPE = 'SESSION' AND NOT SESSION_VALUE <=> GLOBAL_VALUE ORDER BY 1",
            names.join(", ")
        );
        let answers = backend.read(sql, &["SELECT DATABASE()", &settings]).await.map_err(broken_session_failure)?;
        Ok(answers.map(|mut answers| {
            let settings = answers.pop().unwrap_or_default().iter().filter_map(|row| setting(row)).collect();
            Self { database: answers.into_iter().flatten().flatten().flatten().next(), settings }
        }))
    }

    /// Adds `collation_connection` where it decides which bytes a schema change stores: the server converts literals
    /// to it, and CREATE TABLE .. SELECT gives it to their columns.
    pub(super) async fn add_collation(
        &mut self,
        backend: &mut BackendConnection,
        change: &Change,
    ) -> Result<(), Failure> {
        let tree = parse(&change.sql, change.dialect);
        let matters = match &tree.body {
            Body::CreateTable(create) if matches!(create.source, Some(CreateSource::Query(_))) => "TRUE",
            Body::CreateTable(_) | Body::AlterTable(_) if !change.sql.is_ascii() => {
                "@@character_set_connection NOT LIKE 'utf8%'"
            }
            _ => return Ok(()),
        };
        let sql = format!("SELECT QUOTE(@@collation_connection) FROM DUAL WHERE {matters}");
        if let Some(collation) =
            backend.values(&sql).await.map_err(broken_session_failure)?.into_iter().flatten().flatten().next()
        {
            self.settings.push(("collation_connection".to_owned(), collation));
        }
        Ok(())
    }

    /// Refuses the plan of a CALL or a block whose DDL reads a setting of this session that only one node would have.
    pub(super) fn refuse_settings_of_one_node(&self, plan: &Plan) -> Result<(), Failure> {
        for ddl in plan.statements.iter().filter(|it| it.touches_cluster() && it.rows().is_none()) {
            let tree = parse(&ddl.source.sql, plan.dialect());
            let splits = |name: &String| SessionVariable::named(name).is_some_and(|it| it.splits_nodes_in(&tree));
            if let Some((name, _)) = self.settings.iter().find(|(name, _)| splits(name)) {
                return Err(Failure::refused(format!(
                    "DDL in a procedure or a block would read the session's {name} on one node only. Send that DDL as a \
                     statement of its own. Nothing was changed."
                )));
            }
        }
        Ok(())
    }

    /// Whether the session's `sql_mode` is strict. `None` if it has that of the server.
    pub(super) fn is_strict(&self) -> Option<bool> {
        self.settings.iter().find(|(name, _)| name == "sql_mode").map(|(_, mode)| mode.contains("STRICT_"))
    }

    /// One SET for each setting.
    pub(super) fn sets(&self) -> Vec<String> {
        self.settings.iter().map(|(name, value)| format!("SET {name} = {value}")).collect()
    }

    /// The SETs under which a row change of this session means the same in another. `None` if they cannot be read.
    pub(super) async fn settings_for_replay(backend: &mut BackendConnection) -> Option<Vec<String>> {
        let mut session = Self::read(backend, "DO 0").await.ok()?.ok()?;
        let collation = backend.values("SELECT QUOTE(@@collation_connection)").await.ok()?.pop()?.pop()??;
        session.settings.push(("collation_connection".to_owned(), collation));
        Some(session.sets())
    }

    /// A statement with the settings before it, for a new session.
    pub(super) fn script(&self, sql: &str) -> String {
        String::from_iter(self.sets().iter().map(|set| format!("{set}; "))) + sql
    }

    /// The default database, or an empty string. It is the key under which a command's progress is recorded.
    pub(super) fn default_database(&self) -> &str {
        self.database.as_deref().unwrap_or_default()
    }
}

fn setting(row: &[Option<String>]) -> Option<(String, String)> {
    let [Some(name), value, Some(kind)] = row else { return None };
    let Some(value) = value else { return Some((name.clone(), "NULL".to_owned())) };
    let is_bare = kind.starts_with("BOOL") || kind.contains("INT") || kind == "DOUBLE";
    Some((name.clone(), if is_bare { value.clone() } else { format!("'{}'", value.replace('\'', "''")) }))
}

/// Captures a client session's user variables, `LAST_INSERT_ID()` and connection collation.
pub(super) async fn values_of(backend: &mut BackendConnection) -> std::io::Result<SavedValues> {
    let names = backend.values(VARIABLE_NAMES_QUERY).await?;
    let mut values = SavedValues::of(&names, &backend.values(&SavedValues::query(&names)).await?);
    if let Some(collation) =
        backend.values("SELECT @@collation_connection").await?.into_iter().flatten().flatten().next()
    {
        values.script.push_str(&format!(", SESSION collation_connection = {}", quote_name(&collation)));
    }
    Ok(values)
}

/// Why a row change would mean something else in another session, which gets only the settings of [`ToolSession`].
pub(super) async fn why_only_in_own_session(backend: &mut BackendConnection) -> Result<Option<&'static str>, Failure> {
    /// Each condition holds in a session that has a setting which chunks cannot take over. A clock that is not set runs.
    const SETTINGS: [(&str, &str); 5] = [
        ("@@sql_safe_updates", "the key range of a chunk would satisfy `sql_safe_updates`"),
        ("ABS(@@timestamp - UNIX_TIMESTAMP(SYSDATE(6))) > 1", "the session has set `timestamp`"),
        ("@@insert_id <> 0", "the session has set `insert_id`"),
        ("@@system_versioning_asof <> 'DEFAULT'", "the session has set `system_versioning_asof`"),
        (
            "@@max_join_size < @@GLOBAL.max_join_size OR @@max_sort_length <> @@GLOBAL.max_sort_length OR \
             @@max_recursive_iterations <> @@GLOBAL.max_recursive_iterations",
            "the session has set `max_join_size`, `max_sort_length` or `max_recursive_iterations`",
        ),
    ];
    let query = format!("SELECT {}", SETTINGS.map(|(condition, _)| condition).join(", "));
    let found = backend.values(&query).await.map_err(broken_session_failure)?.pop().unwrap_or_default();
    Ok(SETTINGS.iter().zip(found).find(|(_, holds)| holds.as_deref() == Some("1")).map(|((_, why), _)| *why))
}

/// Whether a trigger on the plan's tables calls USER(), CONNECTION_ID() or the like. These differ in the run's session.
pub(super) async fn triggers_use_session_identity(
    connector: &Connector,
    node: &Node,
    plan: &Plan,
) -> Result<bool, Failure> {
    const BODIES: &str = "SELECT action_statement FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ?";
    const SESSION_IDENTITY_FUNCTIONS: &[&str] = &["CONNECTION_ID", "SESSION_USER", "SYSTEM_USER", "USER"];
    let asks = |body: &str| {
        tokens(body, plan.dialect())
            .windows(2)
            .any(|two| two[0].is_any(body, SESSION_IDENTITY_FUNCTIONS) && two[1].is_punct(b'('))
    };
    let look = async |session: &mut Session| {
        for table in plan.statements.iter().flat_map(|statement| &statement.effect.names) {
            for row in session.query_with(BODIES, (&table.database, &table.table)).await?.iter() {
                if asks(&row.get::<String>(0)?) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    };
    Ok(connector.observe(node, look).await?)
}

/// The rows with which the server answers OPTIMIZE TABLE, for a plan that has rebuilt the tables in another way.
pub(super) async fn optimize_table_reply(
    backend: &mut BackendConnection,
    tables: &[TableName],
) -> Result<Reply, Failure> {
    const NOTE: &str = "Table does not support optimize, doing recreate + analyze instead";
    let rows = tables.iter().map(|name| {
        let [whole, database, table] = [&name.to_string(), &name.database, &name.table].map(|text| hex_text(text));
        format!(
            "SELECT {whole} AS `Table`, 'optimize' AS Op, 'note' AS Msg_type, '{NOTE}' AS Msg_text FROM \
             information_schema.tables WHERE table_schema = {database} AND table_name = {table} AND engine = 'InnoDB' \
             UNION ALL SELECT {whole}, 'optimize', 'status', 'OK'"
        )
    });
    backend.ask(&Vec::from_iter(rows).join(" UNION ALL ")).await.map_err(broken_session_failure)
}

pub(super) fn broken_session_failure(error: std::io::Error) -> Failure {
    Failure::unobservable(format!("The client's session with its node broke: {error}."))
}

/// The account and grants of the migration tool's session.
pub(super) struct ClientAccount {
    trusted: bool,
    account: String,
    grants: Vec<Grant>,
}

impl ClientAccount {
    pub(super) async fn read(backend: &mut BackendConnection) -> Result<Self, Failure> {
        // With ANSI_QUOTES the server would print the names in other quotes.
        let grants: Texts =
            backend.values("SET STATEMENT sql_mode = '' FOR SHOW GRANTS").await.map_err(broken_session_failure)?;
        let who = backend.values("SELECT @@GLOBAL.log_bin_trust_function_creators, CURRENT_USER()").await;
        let who = who.map_err(broken_session_failure)?.pop().unwrap_or_default();
        let column = |at: usize| who.get(at).cloned().flatten().unwrap_or_default();
        let grants = grants.iter().flatten().flatten().filter_map(|line| Grant::read(line)).collect();
        Ok(Self { trusted: column(0) == "1", account: column(1), grants })
    }

    fn needs(&self, when: &When) -> bool {
        match when {
            When::Always => true,
            When::NotBy(account) => !account.replace('\'', "").eq_ignore_ascii_case(&self.account),
            When::Untrusted | When::UntrustedInLog => !self.trusted,
        }
    }

    /// Checks that the client has the privileges for the plan: `schema` must not do for it what it could not do itself.
    pub(super) fn check_privileges(&self, plan: &Plan) -> Result<(), ClientError> {
        let allowed = |right: &Right| self.grants.iter().any(|grant| grant.allows(&right.privilege, &right.on));
        let mut needs = plan.statements.iter().flat_map(|statement| &statement.effect.needs);
        let lacking =
            needs.find(|need| self.needs(&need.when) && !need.any.is_empty() && !need.any.iter().any(allowed));
        let Some(need) = lacking else { return Ok(()) };
        if matches!(need.when, When::Untrusted | When::UntrustedInLog) {
            let text = "While log_bin_trust_function_creators is OFF, only an account with SUPER may create triggers and \
                        functions. Nothing was changed.";
            let next = "SET GLOBAL log_bin_trust_function_creators = ON, on every node";
            return Err(ClientError::of_server(ER_ROUTINE_NEEDS_SUPER, Failure::refused(text).next(next)));
        }
        let what = format!("{} ON {}", need.any[0].privilege, need.any[0].on);
        let failure = Failure::refused(format!("The account of this session lacks {what}. Nothing was changed."));
        let (user, host) = self.account.rsplit_once('@').unwrap_or((&self.account, "%"));
        let next = format!("GRANT {what} TO {}@{}", quote_name(user), quote_name(host));
        Err(ClientError::of_server(ER_TABLE_ACCESS_DENIED, failure.next(next)))
    }
}
