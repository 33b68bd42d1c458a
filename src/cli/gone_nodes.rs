//! `--gone-node`, for the commands that plan or begin a run.

use crate::cluster::Connector;
use crate::config::Settings;
use crate::engine::runtime::away;
use crate::failure::Failure;

#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct GoneNodes {
    /// Go without this node, which is away. It can then join only by a full state transfer (SST); may be repeated.
    #[arg(long = "gone-node", value_name = "NAME")]
    gone_nodes: Vec<String>,
}

impl GoneNodes {
    /// The connector for the nodes that are in the cluster now.
    pub(super) async fn connector_for_members(
        &self,
        mut connector: Connector,
        settings: &Settings,
    ) -> Result<Connector, Failure> {
        Box::pin(away::exclude_away_nodes(&mut connector, settings, &self.gone_nodes)).await?;
        Ok(connector)
    }
}
