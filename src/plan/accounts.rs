//! The tool's two database accounts: a read-only one, and one that makes changes. `schema init` prints and runs these statements,
//! and a test compares `docs/deploy/privileges-and-security.md` with them.

use sha1::{Digest, Sha1};

use super::facts::{NodeFacts, NodeObservation};
use crate::quirk::Quirk;
use crate::sql::{ServerVersion, quote_text};

/// What an account is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountKind {
    /// The read-only account, for `plan`, `status`, `verify`, `history` and `uses`. The server refuses it every change.
    Look,
    /// The account for `apply` and all other commands.
    Change,
}

/// The facts about the servers that decide which GRANT statements the accounts need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Servers {
    /// The oldest version in the cluster.
    pub oldest: ServerVersion,
    /// `log_bin_trust_function_creators` is ON on some node: whoever holds TRIGGER may then make and drop triggers.
    pub trusts_creators: bool,
}

/// The privileges of the read-only account. EVENT is left out because it allows dropping events; `mysql.event` shows them.
const READ_ONLY_PRIVILEGES: &[&str] = &["PROCESS", "SELECT", "SHOW VIEW"];

const CHANGE_PRIVILEGES: &[&str] = &[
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

/// The privileges that SUPER no longer includes from 11.0 on. Their names exist since 10.5.9.
const FORMER_SUPER_PRIVILEGES: &[&str] = &[
    "BINLOG ADMIN",
    "BINLOG REPLAY",
    "CONNECTION ADMIN",
    "READ_ONLY ADMIN",
    "REPLICATION SLAVE ADMIN",
    "SET USER",
    "SLAVE MONITOR",
];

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
            // Seeing triggers needs TRIGGER. That is harmless without SUPER, unless `log_bin_trust_function_creators` is ON.
            Self::Look if servers.trusts_creators => READ_ONLY_PRIVILEGES.to_vec(),
            Self::Look => [READ_ONLY_PRIVILEGES, &["TRIGGER"]].concat(),
            Self::Change if !Quirk::SplitsSuper.is_in(servers.oldest) => CHANGE_PRIVILEGES.to_vec(),
            Self::Change => [CHANGE_PRIVILEGES, FORMER_SUPER_PRIVILEGES].concat(),
        }
    }

    /// The GRANT statement for `account`, which is already quoted: `'user'@'host'`.
    pub fn grant(self, account: &str, servers: Servers) -> String {
        format!("GRANT {} ON *.* TO {account}", self.privileges(servers).join(", "))
    }
}

/// Whether an account is read-only, like the one of [`AccountKind::Look`].
pub(crate) fn is_read_only(facts: &NodeFacts) -> bool {
    let looks = |privilege: &String| {
        [READ_ONLY_PRIVILEGES, &["TRIGGER", "USAGE", "SHOW DATABASES"]].concat().contains(&privilege.as_str())
    };
    facts.privileges.as_ref().is_ok_and(|all| all.iter().all(looks))
        && facts.grants.iter().all(|grant| grant.privileges.iter().all(looks))
}

/// Replaces the observed privileges with those of the changing account (`docs/deploy/privileges-and-security.md`), because that
/// account will run the plan.
pub(crate) fn assume_change_privileges(nodes: &mut [NodeObservation]) {
    for facts in nodes.iter_mut().filter_map(|node| node.facts.as_mut().ok()) {
        let servers = Servers { oldest: facts.version, trusts_creators: false };
        facts.privileges = Ok(AccountKind::Change.privileges(servers).into_iter().map(str::to_owned).collect());
    }
}

/// Quotes an account name as `'user'@'host'`.
pub fn account(user: &str, host: &str) -> String {
    format!("{}@{}", quote_text(user), quote_text(host))
}

pub(crate) fn create_user(account: &str, password: &str) -> String {
    format!("CREATE USER {account} IDENTIFIED BY {}", quote_text(password))
}

/// CREATE USER with a `mysql_native_password` hash, because servers copy the statement's text into their binary and error logs.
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
        let page = include_str!("../../docs/deploy/privileges-and-security.md");
        let servers = Servers { oldest: ServerVersion::new(10, 11, 19), trusts_creators: false };
        for duty in [AccountKind::Look, AccountKind::Change] {
            let account = account(duty.user(), "%");
            for statement in [create_user(&account, "PASSWORD"), duty.grant(&account, servers)] {
                let line = format!("\n{statement};\n");
                assert!(page.contains(&line), "docs/deploy/privileges-and-security.md lacks:{line}");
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
        assume_change_privileges(std::slice::from_mut(&mut node));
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
