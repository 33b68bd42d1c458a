//! Whether the definers of triggers may use the temporary tables. If one may not, every write of the application fails.

use std::fmt;

use super::own_triggers::list_application_triggers;
use crate::cluster::{ClusterError, Session};
use crate::plan::{Grant, Level, ShadowTable};
use crate::server_error;
use crate::sql::quote_account;

pub(super) const MIRROR_PRIVILEGES: &[&str] = &["DELETE", "INSERT", "SELECT", "TRIGGER", "UPDATE"];
/// During the swap, the application's triggers stand on temporary tables, and test whether one exists.
const STAND_IN_PRIVILEGES: &[&str] = &["SELECT", "TRIGGER"];

/// What is wrong with a definer.
pub(super) enum Unfit {
    Missing,
    Lacks(&'static str, Level),
    Unseen,
}

impl fmt::Display for Unfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => f.write_str("does not exist"),
            Self::Lacks(privilege, on) => write!(f, "lacks {privilege} ON {on}"),
            Self::Unseen => f.write_str("cannot be checked, because this account lacks SELECT ON `mysql`.*"),
        }
    }
}

/// A sentence on a definer whose triggers would fail. `of_mirrors` is unknown in a plan that another account will run.
pub(super) async fn objection(
    session: &mut Session,
    tables: &[ShadowTable],
    of_mirrors: Option<&str>,
) -> Result<Option<String>, ClusterError> {
    for table in tables {
        let database = &table.table.database;
        if let Some(definer) = of_mirrors
            && let Some(why) = why_definer_unfit(session, definer, database, MIRROR_PRIVILEGES).await?
        {
            return Ok(Some(format!(
                "The definer of the mirror triggers, {definer}, {why}. Roles do not count. `definer` in [policy] names another."
            )));
        }
        for (trigger, definer) in list_application_triggers(session, &table.table, &table.tag).await? {
            if let Some(why) = why_definer_unfit(session, &definer, database, STAND_IN_PRIVILEGES).await? {
                return Ok(Some(format!("The definer of the trigger `{}`, {definer}, {why}.", trigger.name)));
            }
        }
    }
    Ok(None)
}

/// Checks a definer's privileges on a whole database. A user's roles do not count, because none is active in a trigger.
pub(super) async fn why_definer_unfit(
    session: &mut Session,
    definer: &str,
    database: &str,
    needed: &[&'static str],
) -> Result<Option<Unfit>, ClusterError> {
    let lines: Vec<String> = match session.query(&format!("SHOW GRANTS FOR {}", quote_account(definer))).await {
        Err(error) if error.code() == Some(server_error::NONEXISTING_GRANT) => return Ok(Some(Unfit::Missing)),
        Err(error) if error.is_denied() => return Ok(Some(Unfit::Unseen)),
        rows => rows?.column()?,
    };
    let grants: Vec<Grant> = lines.iter().filter_map(|line| Grant::read(line)).collect();
    let on = Level::Database(database.to_owned());
    let lacking = needed.iter().find(|privilege| !grants.iter().any(|grant| grant.allows(privilege, &on)));
    Ok(lacking.map(|privilege| Unfit::Lacks(privilege, on)))
}
