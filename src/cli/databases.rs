//! `--database`, or the tenants of `--databases`.

use globset::{Glob, GlobMatcher};

use crate::cluster::{Connector, Node};
use crate::config::Settings;
use crate::engine::planner::{Tenants, tenant_names};
use crate::failure::Failure;
use crate::text::shell_word;

#[derive(Clone, Debug, clap::Args)]
pub(super) struct DatabaseArgs {
    /// The database; for statements, the default one for unqualified names.
    #[arg(long, short = 'D', value_name = "DB")]
    pub(super) database: Option<String>,
    /// Each database that matches, such as 'shop_*'; may be repeated.
    #[arg(long, value_name = "GLOB", conflicts_with = "database", value_parser = glob)]
    databases: Vec<GlobMatcher>,
    /// Leave this database out of --databases; may be repeated.
    #[arg(long, value_name = "GLOB", requires = "databases", value_parser = glob)]
    exclude: Vec<GlobMatcher>,
}

impl DatabaseArgs {
    pub(super) fn are_tenants(&self) -> bool {
        !self.databases.is_empty()
    }

    pub(super) fn tenants(&self) -> Tenants {
        Tenants { included: self.databases.clone(), excluded: self.exclude.clone() }
    }

    /// The options for a shell, each after a space.
    pub(super) fn as_typed(&self) -> String {
        let named = self.database.iter().map(|name| ("database", name.as_str()));
        let included = self.databases.iter().map(|it| ("databases", it.glob().glob()));
        let excluded = self.exclude.iter().map(|it| ("exclude", it.glob().glob()));
        named
            .chain(included)
            .chain(excluded)
            .map(|(option, value)| format!(" --{option} {}", shell_word(value)))
            .collect()
    }

    /// Fails unless one of the options is given.
    pub(super) fn require(&self) -> Result<(), Failure> {
        match self.database.is_some() || self.are_tenants() {
            true => Ok(()),
            false => Err(Failure::usage(
                "A folder belongs to a database. Add `--database NAME` or `--databases GLOB`. Nothing was changed.",
            )),
        }
    }

    pub(super) async fn names(
        &self,
        connector: &Connector,
        node: &Node,
        settings: &Settings,
    ) -> Result<Vec<String>, Failure> {
        match self.are_tenants() {
            true => tenant_names(connector, node, settings, &self.tenants()).await,
            false => Ok(Vec::from_iter(self.database.clone())),
        }
    }
}

fn glob(text: &str) -> Result<GlobMatcher, globset::Error> {
    Ok(Glob::new(text)?.compile_matcher())
}
