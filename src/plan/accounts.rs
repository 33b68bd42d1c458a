//! The two database accounts that a site gives this program: one that only looks, and one that changes. `schema init`
//! prints and runs what stands here, and `docs/privileges.md` is held against it.

use sha1::{Digest, Sha1};

use super::facts::{NodeFacts, NodeObservation};
use crate::sql::{ServerVersion, quote_text};

/// What an account is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountKind {
    /// `plan`, `status`, `verify`, `history`, `uses`: the server refuses it everything that changes something.
    Look,
    /// `apply` and all others.
    Change,
}

/// What the grants depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Servers {
    /// The oldest version in the cluster.
    pub oldest: ServerVersion,
    /// `log_bin_trust_function_creators` is ON on some node: whoever holds TRIGGER may then make and drop triggers.
    pub trusts_creators: bool,
}

/// Whoever holds EVENT may drop events, so it is not among them; `mysql.event` shows events.
const LOOK: &[&str] = &["PROCESS", "SELECT", "SHOW VIEW"];

const CHANGE: &[&str] = &[
    "ALTER",
    "ALTER ROUTINE",
    "CREATE",
    "CREATE ROUTINE",
    "CREATE TEMPORARY TABLES",
    "CREATE VIEW",
    "DELETE",
    "DROP",
    "EVENT",
    "EXECUTE",
    "INDEX",
    "INSERT",
    "LOCK TABLES",
    "PROCESS",
    "REFERENCES",
    "RELOAD",
    "SELECT",
    "SHOW VIEW",
    "SUPER",
    "TRIGGER",
    "UPDATE",
];

/// What SUPER no longer holds from 11.0 on; the names exist since 10.5.2.
const ONCE_SUPER: &[&str] =
    &["BINLOG ADMIN", "BINLOG REPLAY", "CONNECTION ADMIN", "READ_ONLY ADMIN", "REPLICATION SLAVE ADMIN", "SET USER"];

impl AccountKind {
    /// The user that `schema init` proposes.
    pub const fn user(self) -> &'static str {
        match self {
            Self::Look => "schema_look",
            Self::Change => "schema_change",
        }
    }

    /// The privileges on `*.*`.
    pub fn privileges(self, servers: Servers) -> Vec<&'static str> {
        match self {
            // To see triggers takes TRIGGER. Without SUPER the server lets nobody make or drop one, unless it trusts creators.
            Self::Look if servers.trusts_creators => LOOK.to_vec(),
            Self::Look => [LOOK, &["TRIGGER"]].concat(),
            Self::Change if servers.oldest < ServerVersion::new(10, 5, 2) => CHANGE.to_vec(),
            Self::Change => [CHANGE, ONCE_SUPER].concat(),
        }
    }

    /// The GRANT for an account, which stands as SQL has it: `'user'@'host'`.
    pub fn grant(self, account: &str, servers: Servers) -> String {
        format!("GRANT {} ON *.* TO {account}", self.privileges(servers).join(", "))
    }
}

/// Whether an account is read-only, like the one of [`AccountKind::Look`].
pub(crate) fn is_read_only(facts: &NodeFacts) -> bool {
    let looks =
        |privilege: &String| [LOOK, &["TRIGGER", "USAGE", "SHOW DATABASES"]].concat().contains(&privilege.as_str());
    facts.privileges.as_ref().is_ok_and(|all| all.iter().all(looks))
        && facts.grants.iter().all(|grant| grant.privileges.iter().all(looks))
}

/// Gives what is known of the nodes the privileges of the account that makes the changes, as `docs/privileges.md` has them: a plan is
/// made for that one.
pub(crate) fn as_changer(nodes: &mut [NodeObservation]) {
    for facts in nodes.iter_mut().filter_map(|node| node.facts.as_mut().ok()) {
        let servers = Servers { oldest: facts.version, trusts_creators: false };
        facts.privileges = Ok(AccountKind::Change.privileges(servers).into_iter().map(str::to_owned).collect());
    }
}

/// `'user'@'host'`.
pub fn account(user: &str, host: &str) -> String {
    format!("{}@{}", quote_text(user), quote_text(host))
}

/// The statement that makes an account.
pub(crate) fn create_user(account: &str, password: &str) -> String {
    format!("CREATE USER {account} IDENTIFIED BY {}", quote_text(password))
}

/// The same with the hash of `mysql_native_password`. Servers write a statement as it is into their binary log and their error log.
pub(crate) fn create_user_by_hash(account: &str, password: &str) -> String {
    let hash: String = Sha1::digest(Sha1::digest(password)).iter().map(|byte| format!("{byte:02X}")).collect();
    format!("CREATE USER {account} IDENTIFIED BY PASSWORD '*{hash}'")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_that_of_the_server() {
        // SELECT PASSWORD('password')
        assert!(create_user_by_hash("a", "password").ends_with("'*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19'"));
    }

    /// The documentation shows word for word what `schema init` prints.
    #[test]
    fn the_documentation_has_these_statements() {
        let page = include_str!("../../docs/privileges.md");
        let servers = Servers { oldest: ServerVersion::new(10, 11, 19), trusts_creators: false };
        for duty in [AccountKind::Look, AccountKind::Change] {
            let account = account(duty.user(), "%");
            for statement in [create_user(&account, "PASSWORD"), duty.grant(&account, servers)] {
                let line = format!("\n{statement};\n");
                assert!(page.contains(&line), "docs/privileges.md lacks:{line}");
            }
        }
    }

    #[test]
    fn a_plan_is_made_for_the_account_that_changes() {
        let mut node = crate::plan::facts::healthy("n1");
        let facts = node.facts.as_mut().unwrap();
        assert!(!is_read_only(facts));
        facts.grants.clear();
        facts.privileges = Ok(["PROCESS", "SELECT", "TRIGGER"].map(str::to_owned).into());
        assert!(is_read_only(facts));
        as_changer(std::slice::from_mut(&mut node));
        assert_eq!(node.facts.unwrap().may("SUPER"), Some(true));
    }

    #[test]
    fn who_looks_is_given_nothing_that_changes() {
        let trusting = Servers { oldest: ServerVersion::new(11, 8, 9), trusts_creators: true };
        assert!(!AccountKind::Look.privileges(trusting).contains(&"TRIGGER"));
        let old = Servers { oldest: ServerVersion::new(10, 4, 34), trusts_creators: false };
        assert!(!AccountKind::Change.privileges(old).iter().any(|name| name.ends_with(" ADMIN")));
    }
}
