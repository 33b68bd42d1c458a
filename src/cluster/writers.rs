//! Whether a user can write anything. A monitoring agent cannot, and so no node in RSU can hold up a commit of its.

use super::{ClusterError, Session, quote_text};

/// Privileges that change no row and no definition.
const READ_ONLY_PRIVILEGES: &[&str] = &[
    "BINLOG MONITOR",
    "PROCESS",
    "REPLICATION CLIENT",
    "REPLICATION SLAVE",
    "SELECT",
    "SHOW CREATE ROUTINE",
    "SHOW DATABASES",
    "SHOW VIEW",
    "SLAVE MONITOR",
    "USAGE",
];

/// Whether all accounts of this user can only read. The process list does not say which of them a connection has. `false` where
/// that cannot be seen.
///
/// # Errors
/// When the node does not answer.
pub(crate) async fn only_reads(session: &mut Session, user: &str) -> Result<bool, ClusterError> {
    match grants(session, user).await {
        Ok(lines) => Ok(!lines.is_empty() && lines.iter().all(|line| is_read_only_grant(line))),
        Err(ClusterError::Server { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn grants(session: &mut Session, user: &str) -> Result<Vec<String>, ClusterError> {
    const ACCOUNTS: &str =
        "SELECT user, host, is_role = 'Y' FROM mysql.user WHERE user = ? OR user = 'PUBLIC' AND is_role = 'Y'";
    let (mut lines, mut exists) = (Vec::new(), false);
    for row in session.query_with(ACCOUNTS, (user,)).await?.iter() {
        let (name, host, is_public): (String, String, bool) = (row.get(0)?, row.get(1)?, row.get(2)?);
        let account = if is_public { name } else { format!("{}@{}", quote_text(&name), quote_text(&host)) };
        for row in session.query(&format!("SHOW GRANTS FOR {account}")).await?.iter() {
            let line: String = row.get(0)?;
            // A new installation lets everybody write in its test databases.
            if !(is_public && line.contains(" ON `test")) {
                lines.push(line);
            }
        }
        exists |= !is_public;
    }
    Ok(if exists { lines } else { Vec::new() })
}

/// Whether a line of SHOW GRANTS gives nothing else than reading. A role, a proxy and privileges on columns may give more.
fn is_read_only_grant(line: &str) -> bool {
    let privileges = line.strip_prefix("GRANT ").and_then(|rest| rest.split_once(" ON "));
    privileges.is_some_and(|(list, _)| list.split(", ").all(|privilege| READ_ONLY_PRIVILEGES.contains(&privilege)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_known_to_read_counts() {
        for (line, reads) in [
            ("GRANT SELECT, PROCESS, BINLOG MONITOR ON *.* TO `exporter`@`%` IDENTIFIED BY PASSWORD '*0'", true),
            ("GRANT SELECT, INSERT ON `app`.* TO `a`@`%`", false),
            ("GRANT UPDATE (`n`) ON `app`.`t` TO `a`@`%`", false),
            ("GRANT EXECUTE ON PROCEDURE `app`.`p` TO `a`@`%`", false),
            ("GRANT `SELECT` TO `a`@`%`", false),
            ("SET DEFAULT ROLE `r` FOR `a`@`%`", false),
        ] {
            assert_eq!(is_read_only_grant(line), reads, "{line}");
        }
    }
}
