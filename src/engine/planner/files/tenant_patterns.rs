//! Which databases `--databases` and `--exclude` choose.

use globset::GlobMatcher;

use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::config::Settings;
use crate::engine::planner::cluster_state::unobservable_failure;
use crate::failure::Failure;
use crate::verify::{SCRATCH_PREFIX, SYSTEM_DATABASES};

/// The patterns of `--databases` and `--exclude`.
#[derive(Clone, Debug, Default)]
pub struct Tenants {
    pub included: Vec<GlobMatcher>,
    pub excluded: Vec<GlobMatcher>,
}

impl Tenants {
    pub(crate) fn has(&self, database: &str) -> bool {
        let is_among = |globs: &[GlobMatcher]| globs.iter().any(|glob| glob.is_match(database));
        is_among(&self.included) && !is_among(&self.excluded)
    }
}

/// The databases of the cluster that are tenants, sorted.
pub(crate) async fn tenant_names(
    connector: &Connector,
    node: &Node,
    settings: &Settings,
    tenants: &Tenants,
) -> Result<Vec<String>, Failure> {
    let read = async |session: &mut Session| -> Result<Vec<String>, ClusterError> {
        session.query("SELECT schema_name FROM information_schema.schemata").await?.column()
    };
    let mut names = connector.observe(node, read).await.map_err(unobservable_failure)?;
    names.retain(|name| {
        *name != settings.journal.database
            && !name.starts_with(SCRATCH_PREFIX)
            && !SYSTEM_DATABASES.contains(&name.as_str())
    });
    // Every pattern must match: a misspelt one would silently leave tenants out, or change one that was to be left out.
    if let Some(glob) =
        tenants.included.iter().chain(&tenants.excluded).find(|glob| !names.iter().any(|name| glob.is_match(name)))
    {
        return Err(Failure::usage(format!("No database matches `{}`. Nothing was changed.", glob.glob())));
    }
    names.retain(|name| tenants.has(name));
    names.sort();
    if names.is_empty() {
        Err(Failure::usage("`--exclude` leaves no database. Nothing was changed."))
    } else {
        Ok(names)
    }
}
