//! A node is added to a sandbox that runs, or removed from it.

use super::error::{Doing, Error, Result};
use super::node::{Membership, Node, NodePorts};
use super::up::{Sandbox, check_size, toml_entry};
use super::{files, ports, shape};

impl Sandbox {
    /// Adds a node, which joins by a full state transfer. Once it is Synced, it is in `schema.toml` and gets clients.
    ///
    /// # Errors
    /// The sandbox has nine nodes, or none that runs. Or the new one does not join; it is then removed again.
    pub async fn add_node(&mut self) -> std::result::Result<Node, Error> {
        if !self.nodes.iter().any(Node::is_running) {
            return Err(Error::Usage("No node of the sandbox runs, so none can join.".into()));
        }
        let node = self.prepare_node()?;
        if let Err(error) = node.start().await {
            self.remove_node(&node.name).await?;
            return Err(error);
        }
        self.announce(&node).await?;
        Ok(node)
    }

    /// The first part of [`Self::add_node`]: a node without data that does not run yet. No name is given twice.
    ///
    /// # Errors
    /// The sandbox has nine nodes, or files cannot be written.
    pub fn prepare_node(&mut self) -> std::result::Result<Node, Error> {
        check_size(self.nodes.len() + 1)?;
        let number = self.nodes.len() + self.record.removed_nodes + 1;
        let (name, first) = (format!("n{number}"), &self.nodes[0]);
        let extra_my_cnf =
            shape::my_cnf(&self.record.shapes, self.record.shows_clients, number) + &self.record.extra_my_cnf;
        let node = Node {
            dir: self.dir().join(&name),
            name,
            ports: NodePorts::from_reserved(&ports::reserve(&first.cluster.id, self.dir(), NodePorts::COUNT)?),
            server_dir: first.server_dir.clone(),
            cluster: Membership { extra_my_cnf, ..first.cluster.clone() },
        };
        node.write_files()?;
        self.nodes.push(node.clone());
        self.write_members()?;
        Ok(node)
    }

    /// The last part of [`Self::add_node`]: `schema.toml` and each HAProxy learn of the node.
    ///
    /// # Errors
    /// A file cannot be written, or HAProxy does not answer.
    pub async fn announce(&self, node: &Node) -> std::result::Result<(), Error> {
        if let Some(last) = self.nodes.iter().rfind(|other| other.name != node.name).map(toml_entry) {
            files::replace_in(&self.schema_toml(), &last, &format!("{last}{}", toml_entry(node)))?;
        }
        for haproxy in self.haproxies() {
            haproxy.write_files(&self.nodes)?;
            haproxy.add_server(node).await?;
        }
        Ok(())
    }

    /// Shuts a node down, takes it out of `schema.toml` and each HAProxy, and removes its folder.
    ///
    /// # Errors
    /// There is no such node, it is the last one, or it does not end.
    pub async fn remove_node(&mut self, name: &str) -> std::result::Result<(), Error> {
        let node = self.known_node(name)?.clone();
        check_size(self.nodes.len() - 1)?;
        node.stop().await?;
        self.nodes.retain(|other| other.name != name);
        self.record.removed_nodes += 1;
        self.write_members()?;
        files::replace_in(&self.schema_toml(), &toml_entry(&node), "")?;
        for haproxy in self.haproxies() {
            haproxy.write_files(&self.nodes)?;
            haproxy.remove_server(&node).await?;
        }
        std::fs::remove_dir_all(&node.dir).doing(|| format!("Cannot remove {}", node.dir.display()))
    }

    /// Records the present nodes, so that each finds the others at its next start.
    fn write_members(&mut self) -> Result<()> {
        let peers: Vec<u16> = self.nodes.iter().map(|node| node.ports.group).collect();
        for node in &mut self.nodes {
            node.set_peers(&peers)?;
        }
        self.record.nodes = self.nodes.iter().map(|node| node.name.clone()).collect();
        self.write_record()
    }
}
