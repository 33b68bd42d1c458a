//! Finds the asynchronous replicas of the cluster, and logs in there as on the nodes.

pub(crate) mod filters;
pub(crate) mod findings;
pub(crate) mod lag;

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{ClusterError, Connector, Node, Rows, Session};

const STATUS: &str = "SHOW ALL SLAVES STATUS";
/// The lowest GTID domain in which a run logs what it does node by node.
pub(crate) const FIRST_OWN_DOMAIN: u32 = 1_000_000_000;

/// A file of a binary log, and an offset in it.
pub(crate) type LogPosition = (String, u64);

/// A replica on which the account can see the replication and the transactions.
pub(crate) struct Replica {
    pub(crate) server: Node,
    pub(crate) session: Session,
    server_id: u64,
    /// It is a Galera node, and so runs what stands in `/*!99997 .. */`.
    has_galera: bool,
    /// It applies the transactions of different GTID domains side by side.
    reorders_domains: bool,
    /// Its SHOW ALL SLAVES STATUS when it was found.
    status: Rows,
    /// Its node, and where that node's binary log stood then. `None` if it reads from another server.
    source_position: Option<(String, LogPosition)>,
}

impl Replica {
    async fn open(connector: &Connector, address: String) -> Result<Self, ClusterError> {
        let server = at_address(address)?;
        let mut session = connector.session(&server).await?;
        const IDENTITY: &str = "SELECT @@server_id, COUNT(*) FROM information_schema.innodb_trx; SELECT 0 /*!99997 + 1 */; \
                                SELECT @@slave_parallel_threads > 0 AND @@slave_parallel_mode NOT IN ('none', 'minimal')";
        let [id, has_galera, is_parallel] = session.query_sets(IDENTITY).await?;
        let reorders_domains = is_parallel.scalar()? == Some(true);
        let (server_id, has_galera) = (id.scalar()?.unwrap_or(0), has_galera.scalar()? == Some(true));
        let status = session.query(STATUS).await?;
        Ok(Self { server, session, server_id, has_galera, reorders_domains, status, source_position: None })
    }

    /// Whether it has applied all that its source had at its `earlier` position, or else when it was found.
    pub(crate) async fn has_caught_up(
        &mut self,
        earlier: &BTreeMap<String, LogPosition>,
    ) -> Result<bool, ClusterError> {
        let has_one_source = self.status.iter().count() == 1;
        for (then, now) in self.status.iter().zip(self.session.query(STATUS).await?.iter()) {
            let wanted = match &self.source_position {
                Some((node, position)) if has_one_source => earlier.get(node).unwrap_or(position).clone(),
                _ => (then.get("Master_Log_File")?, then.get("Read_Master_Log_Pos")?),
            };
            let applied: LogPosition = (now.get("Relay_Master_Log_File")?, now.get("Exec_Master_Log_Pos")?);
            if applied < wanted {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether it takes only listed GTID domains, and none of those that `schema` uses.
    fn skips_own_domain(&self) -> bool {
        self.status.iter().any(|source| {
            let list = source.get::<String>("Replicate_Do_Domain_Ids").unwrap_or_default();
            let is_own = |domain: &str| domain.trim().parse::<u32>().is_ok_and(|it| it >= FIRST_OWN_DOMAIN);
            !list.is_empty() && !list.split(',').any(is_own)
        })
    }

    /// Whether it is stopped or delayed on purpose, so that it would not catch up.
    pub(crate) fn stays_behind(&self) -> bool {
        self.status.iter().any(|source| {
            source.get::<Option<u64>>("Seconds_Behind_Master") == Ok(None) || source.get::<u64>("SQL_Delay") != Ok(0)
        })
    }
}

/// All that reads the binary logs of the cluster.
pub(crate) struct Audience {
    pub(crate) reached: Vec<Replica>,
    /// A sentence on each replica that cannot be seen.
    unseen: Vec<String>,
    /// The nodes whose log is read by a Galera node, or by a replica that may be one.
    feeding_galera: BTreeSet<String>,
    /// The nodes whose log is read by another program than a server, as for change data capture.
    feeding_programs: Vec<String>,
}

impl Audience {
    pub(crate) fn is_seen(&self) -> bool {
        self.unseen.is_empty()
    }

    /// A sentence on a replica for whose snapshots a swap cannot wait.
    pub(crate) fn describe_unawaited(&self) -> Option<String> {
        let behind = self.reached.iter().find(|replica| replica.stays_behind());
        let behind = behind.map(|replica| format!("The replica {} is stopped or delayed.", replica.server.name));
        self.unseen.first().cloned().or(behind)
    }

    pub(crate) async fn close(self) {
        for replica in self.reached {
            replica.session.close().await;
        }
    }
}

/// Whether anything may read a node's binary log now.
pub(crate) async fn has_readers(connector: &Connector) -> bool {
    connector.observe_all(readers).await.iter().any(|readers| match readers {
        Ok(readers) => readers.is_some(),
        Err(error) => !error.is_connect_failure(),
    })
}

/// Where the binary log stands on each node that has readers.
pub(crate) async fn log_positions(connector: &Connector) -> BTreeMap<String, LogPosition> {
    let all = connector.nodes().iter().zip(connector.observe_all(readers).await);
    all.filter_map(|(node, readers)| Some((node.name.clone(), readers.ok()??.position))).collect()
}

/// Finds the replicas in `named`, and all that reads from a node.
pub(crate) async fn find_audience(connector: &Connector, named: &[String]) -> Audience {
    let (mut feeding_galera, mut feeding_programs) = (BTreeSet::new(), Vec::new());
    let mut reached: Vec<Replica> = Vec::new();
    let mut unseen = Vec::new();
    for address in BTreeSet::from_iter(named) {
        match Replica::open(connector, address.clone()).await {
            Ok(replica) => reached.push(replica),
            Err(error) => unseen.push(format!("The replica {address} cannot be seen. {error}")),
        }
    }
    for (node, readers) in connector.nodes().iter().zip(connector.observe_all(readers).await) {
        let Readers { accounts, registered, position } = match readers {
            Ok(Some(readers)) => readers,
            Ok(None) => continue,
            // The preflight names a node that does not answer.
            Err(error) if error.is_connect_failure() => continue,
            Err(error) => {
                unseen.push(format!("It is unknown whether node {} has a replica. {error}", node.name));
                continue;
            }
        };
        let (count, accounts) = (accounts.len(), accounts.join(", "));
        let registered = registered.unwrap_or_else(|error| {
            if named.is_empty() {
                unseen.push(format!("The replicas of node {} ({accounts}) cannot be seen. {error}", node.name));
            }
            Vec::new()
        });
        if count > registered.iter().filter(|(_, address)| !address.ends_with(":0")).count() {
            feeding_programs.push(node.name.clone());
        }
        for (id, address) in registered {
            if reached.iter().all(|replica| replica.server_id != id) && !address.ends_with(":0") {
                // A replica reports its own address, at which this host may find another server.
                reached.extend(Replica::open(connector, address.clone()).await.ok().filter(|it| it.server_id == id));
            }
            let replica = reached.iter_mut().find(|replica| replica.server_id == id);
            if replica.as_ref().is_none_or(|it| it.has_galera) {
                feeding_galera.insert(node.name.clone());
            }
            match replica {
                Some(replica) => replica.source_position = Some((node.name.clone(), position.clone())),
                None => {
                    unseen.push(format!("The replica {address} (server_id {id}) of node {} cannot be seen.", node.name))
                }
            }
        }
    }
    Audience { reached, unseen, feeding_galera, feeding_programs }
}

/// Who reads a node's binary log, and where that stands.
struct Readers {
    accounts: Vec<String>,
    registered: Result<Vec<(u64, String)>, ClusterError>,
    position: LogPosition,
}

async fn readers(session: &mut Session) -> Result<Option<Readers>, ClusterError> {
    const ACCOUNTS: &str = "SELECT CONCAT(user, '@', host) FROM information_schema.processlist \
        WHERE command LIKE 'Binlog Dump%'";
    const POSITION: &str = "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT variable_value FROM \
        information_schema.global_status WHERE variable_name LIKE 'BINLOG_SNAPSHOT%' ORDER BY variable_name";
    let accounts: Vec<String> = session.query(ACCOUNTS).await?.column()?;
    if accounts.is_empty() {
        return Ok(None);
    }
    let values: Vec<String> = session.query(POSITION).await?.column()?;
    let [file, offset] = values.try_into().unwrap_or([String::new(), String::new()]);
    Ok(Some(Readers {
        accounts,
        registered: registered_replicas(session).await,
        position: (file, offset.parse().unwrap_or(0)),
    }))
}

/// The `server_id` and the address that each replica has given to a node.
async fn registered_replicas(session: &mut Session) -> Result<Vec<(u64, String)>, ClusterError> {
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
