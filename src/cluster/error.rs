//! What can go wrong between the tool and a node.

use std::fmt;

use super::missing_grant::missing_grant;
use crate::consent::Question;
use crate::failure::{ExitCode, Failure, sentence};
use crate::plan::facts::Unseen;
use crate::server_error;
use crate::sql::secrets;

/// Why there is no session with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectReason {
    /// Nothing listens there, or the network says that the host cannot be reached.
    Refused,
    TimedOut,
    NoSuchHost,
    /// The server does not accept this user and password, or not from here.
    Denied,
    /// No encryption as demanded, or the certificate does not hold.
    Tls,
    /// The server takes no further connection (1040, 1203, 1226).
    TooMany,
    /// The server listens but is not ready for clients.
    NotReady,
    /// Something else; the message has it.
    Other,
}

/// What went wrong between the tool and a node.
///
/// The three questions that a caller asks are methods: was there a session at all, did the server say no, and is
/// the outcome of the statement known.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// No session. Nothing was sent.
    #[error("Node {node}{} {}: {message}.", node_location(node, address), reason.verb())]
    Connect {
        node: String,
        /// Where it was tried.
        address: String,
        reason: ConnectReason,
        /// What the network, the library or the server said.
        message: String,
    },
    /// The server answered with an error.
    #[error("Node {node} answered with error {code} ({sqlstate}): {message}{}", grant_hint(grant.as_deref()))]
    Server {
        node: String,
        /// MariaDB's error number.
        code: u16,
        /// The five characters of the SQL state.
        sqlstate: String,
        message: String,
        /// The GRANT that would have let it through, where a privilege is missing.
        grant: Option<String>,
    },
    /// The statement was sent, and its outcome is not known. The session is of no further use.
    #[error("Node {node} was interrupted: {} It is unknown whether the statement ran.", sentence(why))]
    Interrupted {
        node: String,
        /// Whether time ran out or the connection broke.
        why: String,
    },
    /// The session was interrupted before and takes nothing further. Nothing was sent.
    #[error("The session with node {node} was interrupted before and cannot be used again.")]
    Unusable { node: String },
    /// The answer does not have the expected form.
    #[error("Node {node} gave an answer of an unexpected form: {what}.")]
    Shape {
        node: String,
        /// Column and value.
        what: String,
    },
    /// Nothing was sent, because it needs the user's answer.
    #[error("{0}")]
    Unanswered(Box<Question>),
    /// A statement was not sent, because it could hang the cluster. Its sender makes a question of that.
    #[error("{0}")]
    WouldHang(String),
    /// Nothing was sent, because the members have changed or the lease is in doubt. The text says which.
    #[error("{0}")]
    NotNow(String),
    /// A statement outside of replication has found its table locked at every attempt, and no eviction has helped.
    #[error(
        "On node {node}, {table} was in use at every attempt. {why} End long transactions on the table, or move the \
         node's clients away for a moment."
    )]
    NeverFree { node: String, table: String, why: String },
    /// A node's settings would keep a write from reaching all nodes. The text has the remedy.
    #[error("{0}")]
    NotReplicated(String),
    /// A newer release has written into the journal.
    #[error("{0}")]
    NewerJournal(String),
    /// The cluster cannot be worked with: no nodes known, another product, discovery without result.
    #[error("{0}")]
    Unsupported(String),
    /// The configuration does not say enough, or a password cannot be had.
    #[error("{0}")]
    Usage(String),
}

impl From<ClusterError> for Unseen {
    fn from(error: ClusterError) -> Self {
        Self { why: error.to_string().trim_end_matches('.').to_owned(), grant: error.grant().map(ToOwned::to_owned) }
    }
}

impl From<Question> for ClusterError {
    fn from(question: Question) -> Self {
        Self::Unanswered(Box::new(question))
    }
}

impl ClusterError {
    /// The node's error number, when it was the server that said no.
    pub fn code(&self) -> Option<u16> {
        match self {
            Self::Server { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// The server's error number and SQL state.
    pub fn number(&self) -> Option<(u16, String)> {
        match self {
            Self::Server { code, sqlstate, .. } => Some((*code, sqlstate.clone())),
            _ => None,
        }
    }

    /// Whether the statement may have been carried out although no answer came.
    pub fn outcome_unknown(&self) -> bool {
        matches!(self, Self::Interrupted { .. })
    }

    /// Whether the server ended a query because its time was over (ER_STATEMENT_TIMEOUT).
    pub(crate) fn is_statement_timeout(&self) -> bool {
        self.code() == Some(server_error::STATEMENT_TIMEOUT)
    }

    /// Whether nothing was done, because the node has lost the cluster (ER_UNKNOWN_COM_ERROR) or the cluster is changing.
    pub(crate) fn is_not_ready(&self) -> bool {
        self.code() == Some(server_error::UNKNOWN_COM_ERROR) || matches!(self, Self::NotNow(_))
    }

    /// Whether the same request may succeed a little later, without anybody doing anything.
    pub(crate) fn is_transient(&self) -> bool {
        use server_error as e;
        const LOCK_CODES: [u16; 4] = [e::CHECKREAD, e::LOCK_WAIT_TIMEOUT, e::LOCK_DEADLOCK, e::TABLE_DEF_CHANGED];
        const KILL_CODES: [u16; 3] = [e::QUERY_INTERRUPTED, e::STATEMENT_TIMEOUT, e::CONNECTION_KILLED];
        const NODE_STATE_CODES: [u16; 3] = [e::UNKNOWN_COM_ERROR, e::SERVER_SHUTDOWN, e::ERROR_DURING_COMMIT];
        match self {
            Self::Connect { reason, .. } => !matches!(reason, ConnectReason::Denied | ConnectReason::Tls),
            Self::Server { code, .. } => {
                LOCK_CODES.contains(code) || KILL_CODES.contains(code) || NODE_STATE_CODES.contains(code)
            }
            Self::Interrupted { .. } | Self::Unusable { .. } | Self::NotNow(_) => true,
            _ => false,
        }
    }

    /// Whether a statement has not got its lock: it was taken, the wait has timed out, or an applier has ended the statement.
    pub(crate) fn is_lock_missed(&self) -> bool {
        use server_error as e;
        matches!(
            self.code(),
            Some(e::LOCK_WAIT_TIMEOUT | e::STATEMENT_TIMEOUT | e::LOCK_DEADLOCK | e::QUERY_INTERRUPTED)
        )
    }

    /// Whether a table has refused a row for its values.
    pub(crate) fn is_about_row(&self) -> bool {
        use server_error as e;
        /// A warning that strict mode has raised, a data exception, and a violated constraint.
        const ROW_SQLSTATE_CLASSES: [&str; 3] = ["01", "22", "23"];
        const OTHER_ROW_CODES: [u16; 4] =
            [e::TOO_BIG_ROWSIZE, e::INVALID_CHARACTER_STRING, e::NO_DEFAULT_FOR_FIELD, e::NO_PARTITION_FOR_GIVEN_VALUE];
        let Self::Server { code, sqlstate, .. } = self else { return false };
        ROW_SQLSTATE_CLASSES.iter().any(|class| sqlstate.starts_with(class)) || OTHER_ROW_CODES.contains(code)
    }

    /// Whether a query names a column or a table that is not there (ER_BAD_FIELD_ERROR, ER_NO_SUCH_TABLE).
    pub(crate) fn is_unknown_column_or_table(&self) -> bool {
        matches!(self.code(), Some(server_error::BAD_FIELD_ERROR | server_error::NO_SUCH_TABLE))
    }

    /// No such database, or no such table.
    pub(crate) fn is_missing_table(&self) -> bool {
        matches!(self.code(), Some(server_error::BAD_DB_ERROR | server_error::NO_SUCH_TABLE))
    }

    /// The node has `read_only`, and the account may not write there.
    pub(crate) fn is_read_only(&self) -> bool {
        self.code() == Some(server_error::OPTION_PREVENTS_STATEMENT)
            && self.server_message().is_some_and(|message| message.contains("read-only"))
    }

    /// Whether the account may not switch replication off, or may not write on a node with `read_only`. TOI needs neither.
    pub(crate) fn needs_toi(&self) -> bool {
        self.code() == Some(server_error::SPECIFIC_ACCESS_DENIED_ERROR) || self.is_read_only()
    }

    /// Whether the server or the account has no connection left.
    pub(crate) fn lacks_connections(&self) -> bool {
        self.code().is_some_and(|code| server_error::TOO_MANY_CONNECTIONS.contains(&code))
            || matches!(self, Self::Connect { reason: ConnectReason::TooMany, .. })
    }

    /// Whether a privilege is missing.
    pub(crate) fn is_denied(&self) -> bool {
        self.code().is_some_and(|code| server_error::PRIVILEGE_MISSING.contains(&code))
            || matches!(self, Self::Connect { reason: ConnectReason::Denied, .. })
    }

    /// The GRANT that would have let it through, where that is what is missing.
    pub fn grant(&self) -> Option<&str> {
        match self {
            Self::Server { grant, .. } => grant.as_deref(),
            _ => None,
        }
    }

    /// The server's own words, without our additions.
    pub(crate) fn server_message(&self) -> Option<&str> {
        match self {
            Self::Server { message, .. } => Some(message),
            _ => None,
        }
    }

    /// What the user should check.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Connect { reason, .. } => reason.hint(),
            Self::Server { code: server_error::GALERA_REPLICATION_NOT_SUPPORTED, .. } => Some(
                "A flag of wsrep_mode forbids the statement. BINLOG_ROW_FORMAT_ONLY forbids most that are not on tables.",
            ),
            error if error.is_denied() => {
                Some("docs/deploy/privileges-and-security.md lists what each command needs, with the GRANT for it.")
            }
            _ => None,
        }
    }

    /// Whether no session came about.
    pub(crate) fn is_connect_failure(&self) -> bool {
        matches!(self, Self::Connect { .. })
    }
}

/// Where a node is, unless its name says so.
fn node_location(node: &str, address: &str) -> String {
    if node == address { String::new() } else { format!(" ({address})") }
}

fn grant_hint(grant: Option<&str>) -> String {
    grant.map_or_else(String::new, |grant| format!(" (`{grant}` would allow it)"))
}

impl From<ClusterError> for Failure {
    /// For commands that have changed nothing yet: not enough could be observed.
    fn from(error: ClusterError) -> Self {
        let code = match error {
            ClusterError::Unanswered(question) => return Self::unanswered(*question),
            ClusterError::Usage(_) => ExitCode::Usage,
            ClusterError::WouldHang(_) | ClusterError::NotReplicated(_) | ClusterError::NewerJournal(_) => {
                ExitCode::Refused
            }
            _ => ExitCode::Unobservable,
        };
        let hint = error.hint();
        let failure = Failure::new(code, error.to_string());
        match hint {
            Some(hint) => failure.hint(hint),
            None => failure,
        }
    }
}

impl ConnectReason {
    /// What a node does that no session comes about with.
    fn verb(self) -> &'static str {
        match self {
            Self::Denied => "refuses the login",
            Self::TooMany | Self::NotReady => "takes no session",
            _ => "cannot be reached",
        }
    }

    /// What the user should check.
    pub fn hint(self) -> Option<&'static str> {
        Some(match self {
            Self::Refused => "Is the server running, and is the address right?",
            Self::TimedOut => "Is a firewall in between? `connect_timeout` sets the limit.",
            Self::NoSuchHost => "Is the name of the host spelt right?",
            Self::Tls => {
                "`tls` sets what is verified, `ca` the certificate authority. docs/deploy/connections.md shows how to find \
                 the cause."
            }
            Self::TooMany => "The server's max_connections or the user's limit is reached.",
            // The message says where user and password come from.
            Self::Denied | Self::NotReady | Self::Other => return None,
        })
    }
}

impl fmt::Display for ConnectReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Refused => "refused",
            Self::TimedOut => "timed out",
            Self::NoSuchHost => "no such host",
            Self::Denied => "access denied",
            Self::Tls => "TLS",
            Self::TooMany => "too many connections",
            Self::NotReady => "not ready",
            Self::Other => "other",
        })
    }
}

/// An error of the server, with the GRANT that `account` lacks where that is the cause.
pub(super) fn server_error(node: &str, account: &str, error: mysql_async::ServerError) -> ClusterError {
    ClusterError::Server {
        node: node.to_owned(),
        code: error.code,
        sqlstate: error.state,
        grant: missing_grant(error.code, &error.message, account),
        message: secrets::masked_message(&error.message),
    }
}

/// The innermost error's own words: the library's wrappings say nothing that matters.
pub(super) fn bare_message(error: &mysql_async::Error) -> String {
    let mut innermost: &dyn std::error::Error = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string().trim_end_matches('.').to_owned()
}

/// Ignores an error from the server, but passes on connection errors.
pub(crate) fn ignore_server_error<T>(answer: Result<T, ClusterError>) -> Result<Option<T>, ClusterError> {
    if matches!(answer, Err(ClusterError::Server { .. })) { Ok(None) } else { answer.map(Some) }
}
