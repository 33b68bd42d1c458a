//! How to reach the cluster, as typed on the command line.

use std::path::PathBuf;

use super::address::DEFAULT_PORT;
use super::{Address, ConfigError, Node};

/// The options of every command that talks to the cluster. They win over `schema.toml` and option files.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionArgs {
    /// All nodes of the cluster: HOST[:PORT], unix:SOCKET, or either after NAME=, separated by commas.
    #[allow(rustdoc::broken_intra_doc_links, reason = "the brackets are text of `--help`")]
    #[arg(long, value_name = "LIST", value_delimiter = ',', conflicts_with = "node")]
    pub nodes: Vec<String>,
    /// One node of the cluster; it is asked for the others.
    #[arg(long, value_name = "HOST[:PORT]")]
    pub node: Option<String>,
    /// One node, as the mariadb client names it; also `-h HOST`.
    #[arg(long, value_name = "HOST", conflicts_with_all = ["node", "nodes"])]
    pub host: Option<String>,
    /// The port of --host or --node. [default: 3306]
    #[arg(long, short = 'P', value_name = "PORT", conflicts_with = "nodes", value_parser = clap::value_parser!(u16).range(1..))]
    pub port: Option<u16>,
    /// The socket of one node.
    #[arg(long, short = 'S', value_name = "FILE", conflicts_with_all = ["node", "nodes", "host", "port"])]
    pub socket: Option<PathBuf>,
    /// The database user.
    #[arg(long, short, value_name = "NAME")]
    pub user: Option<String>,
    /// A file whose first line is the password.
    #[arg(long, value_name = "FILE", conflicts_with = "ask_pass")]
    pub password_file: Option<PathBuf>,
    /// Ask for the password.
    #[arg(long, short = 'p', alias = "password")]
    pub ask_pass: bool,
    /// A MariaDB option file; its [client] group is read. [default: ~/.my.cnf, when it exists]
    #[allow(rustdoc::broken_intra_doc_links, reason = "the brackets are text of `--help`")]
    #[arg(long, value_name = "FILE")]
    pub defaults_file: Option<PathBuf>,
    /// Encryption: disabled, preferred, required, verify-ca or verify-identity.
    #[arg(long, value_name = "MODE")]
    pub tls: Option<String>,
    /// The certificate authority that vouches for the nodes.
    #[arg(long, alias = "ssl-ca", value_name = "FILE")]
    pub tls_ca: Option<PathBuf>,
    /// The certificate to show to the nodes.
    #[arg(long, alias = "ssl-cert", value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// The private key of that certificate.
    #[arg(long, alias = "ssl-key", value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// How long a node may take to answer a connection, such as 10s.
    #[arg(long, value_name = "TIME")]
    pub connect_timeout: Option<String>,
    /// The command changes something, so it logs in with `change_defaults_file` where the configuration names one.
    #[arg(skip)]
    pub to_change: bool,
}

impl ConnectionArgs {
    /// The node that the options of the mariadb client name. `configured` are the nodes of `schema.toml`.
    ///
    /// # Errors
    /// A port without a host, or a host without its port where the configuration has another one than the default.
    pub(super) fn client_address(&self, configured: &[Node]) -> Result<Option<Address>, ConfigError> {
        let Some(host) = &self.host else {
            return match self.port {
                Some(_) => Err(ConfigError::in_args_or_env("--port needs --host or --node.")),
                None => Ok(self.socket.clone().map(Address::Unix)),
            };
        };
        let address = self.with_port(host)?;
        let is_on_host = |node: &&Node| matches!(&node.address, Address::Tcp { host: own, .. } if own == host);
        if self.port.is_none()
            && configured.iter().all(|node| node.address != address)
            && let Some(Node { address: other, .. }) = configured.iter().find(is_on_host)
        {
            return Err(ConfigError::in_args_or_env(format!(
                "--host {host} means {address}, but the configuration has {other}. Add --port, or write --node HOST:PORT."
            )));
        }
        Ok(Some(address))
    }

    pub(super) fn with_port(&self, host: &str) -> Result<Address, ConfigError> {
        Address::parse(host, self.port.unwrap_or(DEFAULT_PORT))
            .map_err(|error| ConfigError::in_args_or_env(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_never_guessed() {
        let configured = [Node { name: "n1".into(), address: "db1:3307".parse().unwrap() }];
        for (host, port, expected) in [
            (Some("db1"), Some(3307), Some("db1:3307")),
            (Some("db1"), Some(3306), Some("db1:3306")),
            (Some("db2"), None, Some("db2:3306")),
            (Some("db1"), None, None),
            (None, Some(3307), None),
        ] {
            let args = ConnectionArgs { host: host.map(String::from), port, ..ConnectionArgs::default() };
            assert_eq!(args.client_address(&configured).ok().map(|it| it.unwrap().to_string()).as_deref(), expected);
        }
    }
}
