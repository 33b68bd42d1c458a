//! Where rules put their findings.

use std::ops::Range;

use super::finding::{Edit, Finding, Occurrence, Problem, Severity};
use crate::lint::row_queries::DataQuery;
use crate::lint::stall::Wait;

/// Collects the findings of one file.
#[derive(Debug, Default)]
pub struct Sink {
    /// The rule that looks, and its own severity.
    rule: (&'static str, Severity),
    findings: Vec<Finding>,
}

impl Sink {
    /// From here on findings are those of the rule of that id.
    pub(crate) fn begin(&mut self, rule: &'static str, severity: Severity) {
        self.rule = (rule, severity);
    }

    pub(crate) fn into_findings(self) -> Vec<Finding> {
        self.findings
    }

    /// A finding of the rule's own severity. `span` counts bytes of the file.
    pub fn report(&mut self, span: Range<usize>, message: impl Into<String>) -> FindingBuilder<'_> {
        let finding = Finding::new(self.rule.0, self.rule.1, span, message.into());
        self.findings.push(finding);
        let last = self.findings.len() - 1;
        FindingBuilder(&mut self.findings[last])
    }
}

/// A finding that was just reported, for its rule to add to.
#[derive(Debug)]
pub struct FindingBuilder<'a>(&'a mut Finding);

impl FindingBuilder<'_> {
    pub fn help(self, help: impl Into<String>) -> Self {
        self.0.help = Some(help.into());
        self
    }

    /// Rows that would make the statement fail.
    pub fn asks(self, questions: impl IntoIterator<Item = DataQuery>) -> Self {
        self.0.asks.extend(questions);
        self
    }

    /// The table that it is about, where that is not the first one that the statement names.
    pub fn table(self, name: String) -> Self {
        self.0.table = Some(name);
        self
    }

    /// Other statements that have a part in the same problem. They get no finding of their own that only says the same.
    pub fn also(self, places: impl IntoIterator<Item = Occurrence>) -> Self {
        self.0.also.extend(places);
        self
    }

    /// Another severity than the rule's own.
    pub fn severity(self, severity: Severity) -> Self {
        self.0.severity = severity;
        self
    }

    /// The rewrite, where it is certain.
    pub fn fix(self, fix: Option<Edit>) -> Self {
        self.0.fix = fix;
        self
    }

    /// What to write in the place of the statement.
    pub fn instead(self, text: Option<String>) -> Self {
        self.0.instead = text;
        self
    }

    /// The problem that it is about, where other rules may speak of it too: then the one that says most is reported.
    pub fn about(self, problem: Problem) -> Self {
        self.0.about = Some(problem);
        self
    }

    /// It is about this wait of the cluster's writes, and as severe as that.
    pub(crate) fn stalls(self, wait: Wait) -> Self {
        self.severity(wait.severity).about(Problem::Stall)
    }

    /// A problem that the message mentions along with the rule's own: then no other rule has to.
    pub(crate) fn mentions(self, problem: Problem) -> Self {
        self.0.mentions = Some(problem);
        self
    }

    /// The column that it is about, where the same may be said of others of the statement: they are named in one finding.
    pub fn column(self, name: &str) -> Self {
        self.0.column = Some(name.to_owned());
        self
    }

    /// What it depends on is not known, and the same for all findings of the rule that say so: the first one is reported, and
    /// names the lines of the others.
    pub fn depends(self) -> Self {
        self.0.depends = true;
        self
    }

    /// It only says that writes wait so long for its table: once for a table and file is enough.
    pub fn waits(self, wait: Option<Wait>) -> Self {
        self.0.waits = wait.map(Wait::rank);
        self
    }

    /// The word of another database that the server refuses.
    pub fn foreign(self, word: Option<&'static str>) -> Self {
        self.0.foreign = word;
        self
    }

    /// Nothing is wrong, but the rewrite makes the statement better: it is applied and not reported.
    pub fn quiet(self) -> Self {
        self.0.quiet = true;
        self
    }
}
