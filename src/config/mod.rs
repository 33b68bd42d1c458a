//! Where settings come from: `schema.toml`, option files, the environment and the command line.
//!
//! What was typed ([`ConnectionArgs`], the file's own shape) is kept apart from what is meant ([`Settings`]). Nothing
//! here talks to the network. A password is fetched only when somebody is about to connect, so that a command that
//! never does runs no password command and asks no question. `docs/reference/configuration.md` lists every key.
//!
//! Of an option file and its includes, these are read: `user`, `password`, `host`, `port`, `socket`, `ssl`, `skip-ssl`, `ssl-ca`,
//! `ssl-cert`, `ssl-key` and `ssl-verify-server-cert`. The last of `ssl` and `skip-ssl` wins, and a later `ssl-ca`, `ssl-cert` or
//! `ssl-key` switches TLS on again.

mod address;
mod args;
mod balancer;
mod environment;
mod error;
mod file;
mod generated;
mod lasting_answer;
mod load;
mod load_balancer;
mod login;
mod option_file;
mod read;
mod settings;
mod suggest;
mod units;

pub use address::{Address, NotAnAddress};
pub use args::ConnectionArgs;
pub use balancer::{BalancerKind, BalancerSettings, Command, HaProxy, Kubernetes, MaxScale, ProxySql, ServerNames};
pub use environment::Environment;
pub use error::ConfigError;
pub(crate) use generated::is_untouched;
pub use generated::{Draft, DraftBalancer};
pub(crate) use lasting_answer::store_lasting_answer;
pub use load::Offline;
pub use login::{Login, PasswordSource};
pub(crate) use option_file::login_in;
pub(crate) use read::{decoded, read_all, read_file, read_saved, read_settings, with_line_feeds};
pub use settings::{Journal, Node, Settings, Timeouts, Tls, TlsMode, Upgrade};
pub(crate) use units::duration as parse_duration;
