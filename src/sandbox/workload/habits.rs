//! How clients send their statements. The server keeps a prepared statement or a procedure from one use to the next, with
//! the tables that its triggers need. So these can miss a schema change that plain text cannot.

use std::collections::BTreeMap;
use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, Params};

use super::super::{Error, Node};
use super::Dice;
use super::template::Template;
use crate::sql::quote_name;

/// More prepared statements than an application has. The driver closes the oldest ones beyond that.
const CACHED_STATEMENTS: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Habit {
    Text,
    /// Prepares each statement once for each connection, as Connector/J does with its cache.
    PreparedOnce,
    /// Prepares, executes and closes, as PDO and Go's `database/sql` do.
    PreparedEachUse,
    /// Calls a stored procedure for each statement.
    Procedures,
    /// Prepares once, on connections that are replaced soon. So some statements are prepared in the middle of any change.
    RenewingPool,
}

impl Habit {
    pub const ALL: [Self; 5] =
        [Self::Text, Self::PreparedOnce, Self::PreparedEachUse, Self::Procedures, Self::RenewingPool];

    pub fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::PreparedOnce => "prepared-once",
            Self::PreparedEachUse => "prepared-each-use",
            Self::Procedures => "procedures",
            Self::RenewingPool => "renewing-pool",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|habit| habit.name() == name)
    }

    /// A habit for each of so many clients.
    pub fn draw(dice: &mut Dice, clients: u32) -> Vec<Self> {
        (0..clients).map(|_| *dice.one_of(&Self::ALL)).collect()
    }

    /// For how long a connection is kept that other clients would keep for the `usual` time.
    pub fn lifetime(self, usual: Duration) -> Duration {
        if self == Self::RenewingPool { usual / 4 } else { usual }
    }
}

/// The habits of an application's clients, and the procedures that they call. By default all send plain text.
#[derive(Clone, Debug, Default)]
pub struct Habits {
    /// The clients take these in turn.
    of_clients: Vec<Habit>,
    /// The quoted name of each procedure, by its definition.
    procedures: BTreeMap<String, String>,
}

impl Habits {
    /// Creates a procedure in `database` for each kind of these `statements`, if a client wants them. For a statement of
    /// another kind, that client prepares one.
    ///
    /// # Errors
    /// The node cannot be reached or refuses.
    pub async fn install(
        of_clients: Vec<Habit>,
        node: &Node,
        database: &str,
        statements: impl IntoIterator<Item = String>,
    ) -> Result<Self, Error> {
        let mut procedures = BTreeMap::new();
        if of_clients.contains(&Habit::Procedures) {
            for definition in statements.into_iter().filter_map(|sql| Some(Template::of(&sql)?.procedure())) {
                let name = format!("{}.request_{}", quote_name(database), procedures.len());
                procedures.entry(definition).or_insert(name);
            }
        }
        let creates = procedures.iter().map(|(definition, name)| format!("CREATE PROCEDURE {name} {definition}"));
        run_all(node, creates).await?;
        Ok(Self { of_clients, procedures })
    }

    /// Drops the procedures.
    ///
    /// # Errors
    /// The node cannot be reached or refuses.
    pub async fn uninstall(self, node: &Node) -> Result<(), Error> {
        run_all(node, self.procedures.values().map(|name| format!("DROP PROCEDURE IF EXISTS {name}"))).await
    }

    pub fn of_client(&self, client: u32) -> Habit {
        self.of_clients.iter().cycle().nth(client as usize).copied().unwrap_or(Habit::Text)
    }

    /// Logs a client in.
    ///
    /// # Errors
    /// The driver's.
    pub async fn connect(&self, client: u32, login: mysql_async::Opts) -> mysql_async::Result<Connection<'_>> {
        let habit = self.of_client(client);
        let cached = if habit == Habit::PreparedEachUse { 0 } else { CACHED_STATEMENTS };
        let conn = Conn::new(OptsBuilder::from_opts(login).stmt_cache_size(cached)).await?;
        Ok(Connection { conn, habit, procedures: &self.procedures })
    }
}

async fn run_all(node: &Node, statements: impl Iterator<Item = String>) -> Result<(), Error> {
    let statements = Vec::from_iter(statements);
    if statements.is_empty() {
        return Ok(());
    }
    node.execute(&format!("SET NAMES utf8mb4; {}", statements.join(";\n"))).await
}

/// A client's connection, which sends statements by that client's habit.
#[derive(Debug)]
pub struct Connection<'a> {
    conn: Conn,
    habit: Habit,
    procedures: &'a BTreeMap<String, String>,
}

impl Connection<'_> {
    /// Returns the number of affected rows. All but a single query or row change goes as text, whatever the habit.
    ///
    /// # Errors
    /// The driver's.
    pub async fn send(&mut self, sql: &str) -> mysql_async::Result<u64> {
        let template = if self.habit == Habit::Text { None } else { Template::of(sql) };
        let Some(template) = template else {
            self.conn.query_drop(sql).await?;
            return Ok(self.conn.affected_rows());
        };
        let procedure = if self.habit == Habit::Procedures { self.procedures.get(&template.procedure()) } else { None };
        let text = procedure.map_or_else(|| template.sql_with_placeholders(), |name| template.call(name));
        let statement = self.conn.prep(text).await?;
        let values = if template.values.is_empty() { Params::Empty } else { Params::Positional(template.values) };
        let executed = self.conn.exec_drop(&statement, values).await.map(|()| self.conn.affected_rows());
        if self.habit == Habit::PreparedEachUse {
            // The answer counts. A connection that has broken since fails at its next use.
            let _ = self.conn.close(statement).await;
        }
        executed
    }

    pub async fn close(self) {
        let _ = self.conn.disconnect().await;
    }
}
