//! How far the asynchronous replicas of the cluster are behind.

use std::time::Duration;

use super::{at_address, registered_replicas};
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::text::seconds;

/// The replicas, each with a session once it has answered. One that goes away stays on the list.
pub(crate) struct Replicas(Vec<(Node, Option<Session>)>);

impl Replicas {
    /// The replicas in `named`, or if that is empty, those now connected to any node.
    pub(crate) async fn find(connector: &Connector, named: &[String]) -> Result<Self, ClusterError> {
        let mut names = named.to_vec();
        if named.is_empty() {
            for found in connector.observe_all(registered_replicas).await {
                names.extend(found?.into_iter().map(|(_, address)| address));
            }
        }
        names.into_iter().map(|name| Ok((at_address(name)?, None))).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn names(&self) -> Vec<&str> {
        self.0.iter().map(|(node, _)| node.name.as_str()).collect()
    }

    /// Describes the first replica that lags more than `limit` or does not replicate. The text is stable while the lag lasts.
    pub(crate) async fn describe_first_lagging(
        &mut self,
        connector: &Connector,
        limit: Duration,
    ) -> Result<Option<String>, ClusterError> {
        for (node, kept) in &mut self.0 {
            let session = match kept.take().filter(Session::is_usable) {
                Some(session) => kept.insert(session),
                None => kept.insert(connector.session(node).await?),
            };
            let sources = session.query("SHOW ALL SLAVES STATUS").await?;
            let lags = sources.iter().map(|source| source.get::<Option<u64>>("Seconds_Behind_Master"));
            let lags: Option<Vec<u64>> = lags.collect::<Result<_, _>>()?;
            match lags.and_then(|lags| lags.into_iter().max()) {
                Some(lag) if Duration::from_secs(lag) <= limit => {}
                Some(_) => {
                    let limit = seconds(limit.as_secs_f64());
                    return Ok(Some(format!("Replica {} is more than {limit} behind (max_replica_lag).", node.name)));
                }
                None => return Ok(Some(format!("Replica {} does not replicate, so its lag is unknown.", node.name))),
            }
        }
        Ok(None)
    }
}
