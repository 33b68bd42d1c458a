//! Looks up a tool's schema change among those that earlier attempts have completed, to decide whether it is skipped.

use crate::ddl::ast::Kind;
use crate::endpoint::run_once::{Ran, Verdict};
use crate::endpoint::{Endpoint, Repetition, digest};
use crate::sql::{Cursor, Dialect, tokens};

pub(super) struct Resent<'a> {
    endpoint: &'a Endpoint,
    database: &'a str,
    pub(super) sql: &'a str,
    digest: String,
    kind: Kind,
    /// The objects that it names, in lower case.
    names: Vec<String>,
    /// The statement is a CREATE .. IF NOT EXISTS, which tools send for their own tables at every start, whatever the command.
    is_conditional: bool,
    pub(super) verdict: Verdict,
}

impl<'a> Resent<'a> {
    pub(super) fn of(database: &'a str, sql: &'a str, dialect: Dialect, endpoint: &'a Endpoint) -> Self {
        let (tree, digest) = (crate::ddl::parse(sql, dialect), digest(sql, dialect, &[]));
        let if_not_exists =
            Cursor::new(sql, dialect, &tokens(sql, dialect)).find_phrase(&["IF", "NOT", "EXISTS"]).is_some();
        let is_conditional = tree.kind.name().starts_with("create_") && if_not_exists;
        let verdict = match endpoint.run_once().verdict(database, &digest) {
            Verdict::InDoubt(place, _) if is_conditional => Verdict::DoneIfRefused(place),
            verdict => verdict,
        };
        let names = tree.objects.iter().map(|name| name.name.value.to_lowercase()).collect();
        Self { endpoint, database, sql, digest, kind: tree.kind, names, is_conditional, verdict }
    }

    pub(super) fn doubtful_repetition(&self) -> Option<Repetition> {
        let Verdict::InDoubt(place, doubt) = self.verdict else { return None };
        Some(Repetition { database: self.database.to_owned(), sql: self.sql.to_owned(), place, doubt })
    }

    pub(super) fn note_skipped(&self) {
        if let Verdict::Done(place) | Verdict::DoneIfRefused(place) | Verdict::InDoubt(place, _) = self.verdict {
            let mut run_once = self.endpoint.run_once();
            if self.is_conditional {
                run_once.skip_completed(self.database, place)
            } else {
                run_once.skip_as_continuation(self.database, place)
            };
        }
    }

    /// Tells the endpoint that the statement has run. A no-op (`changed_nothing`) does not count as progress of the migration.
    pub(super) fn note_run(&self, changed_nothing: bool) {
        let created =
            self.names.first().filter(|_| self.kind == Kind::CreateTable && !changed_nothing).map(String::as_str);
        let ran = match self.kind {
            _ if changed_nothing || self.is_conditional => Ran::Preparation { created },
            Kind::TruncateTable => Ran::Rows(&self.names),
            _ => Ran::Schema { created },
        };
        self.endpoint.run_once().note_statement_ran(self.database, &self.digest, self.verdict, ran);
    }
}
