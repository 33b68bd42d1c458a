//! Finds the asynchronous replicas of the cluster, and logs in there as on the nodes.

pub(crate) mod filters;
pub(crate) mod lag;

use std::collections::BTreeSet;

use crate::cluster::{ClusterError, Connector, Node, Rows, Session};

const STATUS: &str = "SHOW ALL SLAVES STATUS";

/// A replica on which the account can see the replication and the transactions.
pub(crate) struct Replica {
    pub(crate) server: Node,
    pub(crate) session: Session,
    server_id: u64,
    /// Its SHOW ALL SLAVES STATUS when it was found.
    status: Rows,
    /// The file and position at which its node's binary log stood then. `None` if it reads from another server.
    source_position: Option<(String, u64)>,
}

impl Replica {
    async fn open(connector: &Connector, address: String) -> Result<Self, ClusterError> {
        let server = at_address(address)?;
        let mut session = connector.session(&server).await?;
        let id = session.query("SELECT @@server_id, COUNT(*) FROM information_schema.innodb_trx").await?.scalar()?;
        let status = session.query(STATUS).await?;
        Ok(Self { server, session, server_id: id.unwrap_or(0), status, source_position: None })
    }

    /// Whether it has applied all that its source had when it was found.
    pub(crate) async fn has_caught_up(&mut self) -> Result<bool, ClusterError> {
        let has_one_source = self.status.iter().count() == 1;
        for (then, now) in self.status.iter().zip(self.session.query(STATUS).await?.iter()) {
            let wanted = match &self.source_position {
                Some(position) if has_one_source => position.clone(),
                _ => (then.get("Master_Log_File")?, then.get("Read_Master_Log_Pos")?),
            };
            let applied: (String, u64) = (now.get("Relay_Master_Log_File")?, now.get("Exec_Master_Log_Pos")?);
            if applied < wanted {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether it is stopped or delayed on purpose, so that it would not catch up.
    pub(crate) fn stays_behind(&self) -> bool {
        self.status.iter().any(|source| {
            source.get::<Option<u64>>("Seconds_Behind_Master") == Ok(None) || source.get::<u64>("SQL_Delay") != Ok(0)
        })
    }
}

/// The replicas in `named`, and those that read from a node. Also returns a sentence on each that cannot be seen.
pub(crate) async fn reach(connector: &Connector, named: &[String]) -> (Vec<Replica>, Vec<String>) {
    let mut reached: Vec<Replica> = Vec::new();
    let mut unseen = Vec::new();
    for address in BTreeSet::from_iter(named) {
        match Replica::open(connector, address.clone()).await {
            Ok(replica) => reached.push(replica),
            Err(error) => unseen.push(format!("The replica {address} cannot be seen. {error}")),
        }
    }
    for (node, readers) in connector.nodes().iter().zip(connector.observe_all(readers).await) {
        // The preflight names a node that does not answer.
        let Ok(Some(Readers { accounts, registered, position })) = readers else { continue };
        let registered = registered.unwrap_or_else(|error| {
            if named.is_empty() {
                unseen.push(format!("The replicas of node {} ({accounts}) cannot be seen. {error}", node.name));
            }
            Vec::new()
        });
        for (id, address) in registered {
            if reached.iter().all(|replica| replica.server_id != id) && !address.ends_with(":0") {
                // A replica reports its own address, at which this host may find another server.
                reached.extend(Replica::open(connector, address.clone()).await.ok().filter(|it| it.server_id == id));
            }
            match reached.iter_mut().find(|replica| replica.server_id == id) {
                Some(replica) => replica.source_position = Some(position.clone()),
                None => {
                    unseen.push(format!("The replica {address} (server_id {id}) of node {} cannot be seen.", node.name))
                }
            }
        }
    }
    (reached, unseen)
}

/// Who reads a node's binary log, and where that stands.
struct Readers {
    accounts: String,
    registered: Result<Vec<(u64, String)>, ClusterError>,
    position: (String, u64),
}

async fn readers(session: &mut Session) -> Result<Option<Readers>, ClusterError> {
    const ACCOUNTS: &str = "SELECT GROUP_CONCAT(user, '@', host SEPARATOR ', ') FROM information_schema.processlist \
        WHERE command LIKE 'Binlog Dump%'";
    const POSITION: &str = "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT variable_value FROM \
        information_schema.global_status WHERE variable_name LIKE 'BINLOG_SNAPSHOT%' ORDER BY variable_name";
    let Some(accounts) = session.query(ACCOUNTS).await?.scalar::<Option<String>>()?.flatten() else { return Ok(None) };
    let values: Vec<String> = session.query(POSITION).await?.column()?;
    let [file, offset] = values.try_into().unwrap_or([String::new(), String::new()]);
    Ok(Some(Readers { accounts, registered: registered(session).await, position: (file, offset.parse().unwrap_or(0)) }))
}

/// The `server_id` and the address that each replica has given to a node.
async fn registered(session: &mut Session) -> Result<Vec<(u64, String)>, ClusterError> {
    let mut found = Vec::new();
    for row in session.query("SHOW SLAVE HOSTS").await?.iter() {
        let (host, port): (String, u64) = (row.get("Host")?, row.get("Port")?);
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        found.push((row.get("Server_id")?, address));
    }
    Ok(found)
}

fn at_address(name: String) -> Result<Node, ClusterError> {
    match name.parse() {
        Ok(address) => Ok(Node { name, address }),
        Err(_) => {
            Err(ClusterError::Usage(format!("The replica `{name}` has no address; name it with --replica HOST:PORT.")))
        }
    }
}
