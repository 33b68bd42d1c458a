//! What a rule is.

use super::context::Context;
use super::file::parsed::ParsedFile;
use super::findings::finding::Severity;
use super::findings::sink::Sink;

/// The chapters of the list of rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Group {
    /// The statement holds up every write of the cluster.
    Stall,
    /// Old and new schema, or old and new application, do not get along.
    Compatibility,
    /// Rows are lost, or nodes end up with different rows.
    Data,
    /// Galera does not do, or does differently, what the statement asks for.
    Galera,
    /// The file runs badly as a migration: half-way, twice, or on another version.
    Migration,
    /// About the comments that instruct the linter.
    Lint,
}

impl Group {
    /// The word in lists: `stall`, `data`, ...
    pub const fn word(self) -> &'static str {
        match self {
            Self::Stall => "stall",
            Self::Compatibility => "compatibility",
            Self::Data => "data",
            Self::Galera => "galera",
            Self::Migration => "migration",
            Self::Lint => "lint",
        }
    }
}

/// One rule: one file, one page, one name to ignore it by.
#[derive(Debug)]
pub struct Rule {
    /// Kebab case, stable.
    pub id: &'static str,
    pub group: Group,
    /// What it reports when the settings say nothing and the rule is sure. A rule may report a milder finding where
    /// it is not.
    pub severity: Severity,
    /// Whether it also speaks about ways down, which run only when somebody wants a change undone. There its findings
    /// are warnings at most.
    pub on_the_way_down: bool,
    /// Whether it may keep silent only because `--schema`, `--stats` or `--server-version` was not given.
    pub needs_context: bool,
    /// Its page in Markdown: what happens, why, the safe rewrite, a wrong and a right example.
    pub page: &'static str,
    /// Looks at one file. `None` for the rules about comments and whole histories, which the linter itself applies.
    pub check: Option<fn(&ParsedFile<'_>, &mut Sink)>,
}

impl Rule {
    /// A rule for ways up that needs nothing but the file. [`Self::page`] and [`Self::check`] complete it.
    pub(super) const fn new(id: &'static str, group: Group, severity: Severity) -> Self {
        Self { id, group, severity, on_the_way_down: false, needs_context: false, page: "", check: None }
    }

    pub(super) const fn also_for_down_migrations(self) -> Self {
        Self { on_the_way_down: true, ..self }
    }

    pub(super) const fn needs_context(self) -> Self {
        Self { needs_context: true, ..self }
    }

    pub(super) const fn page(self, page: &'static str) -> Self {
        Self { page, ..self }
    }

    pub(super) const fn check(self, check: fn(&ParsedFile<'_>, &mut Sink)) -> Self {
        Self { check: Some(check), ..self }
    }

    /// Whether it had what it needs to speak about a file. Silence means nothing otherwise.
    pub(super) fn has_needed_context(&self, context: &Context) -> bool {
        !self.needs_context || (context.schema.is_some() && context.version.is_some() && context.stats.is_some())
    }

    /// The page's heading.
    pub fn title(&self) -> &'static str {
        self.page.lines().next().unwrap_or_default().trim_start_matches("# ")
    }

    /// The page's first paragraph.
    pub fn summary(&self) -> &'static str {
        self.page.split("\n\n").nth(1).unwrap_or_default()
    }
}
