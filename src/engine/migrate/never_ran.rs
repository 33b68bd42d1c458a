//! The last words about the statements that `migrate` has refused or stopped, and that have not run since.

use super::Migration;
use crate::endpoint::{Endpoint, Refused};
use crate::failure::{ExitCode, Failure};

/// How many statements are named.
const MAX_NAMED: usize = 10;

impl Migration<'_> {
    /// The failure with which a service ends. Unlike a command, it has reported its refusals one by one.
    pub fn never_ran_in_service(&self, endpoint: &Endpoint) -> Option<Failure> {
        self.never_ran(&endpoint.refused(), endpoint)
    }

    /// Names each statement with the reason. The next command is for the first, and the others have theirs on a line of its own.
    pub(super) fn never_ran(&self, refused: &[Refused], endpoint: &Endpoint) -> Option<Failure> {
        let first = refused.first()?;
        let (it, statements) = if refused.len() == 1 { ("it", "statement") } else { ("them", "statements") };
        let mut names = Vec::from_iter(refused.iter().take(MAX_NAMED).map(|one| format!("`{}`", one.statement)));
        names.extend((refused.len() > MAX_NAMED).then(|| "others".to_owned()));
        let message = format!(
            "`migrate` refused or stopped {} {statements}, which never ran to the end: {}. The tool may have recorded {it} as done.",
            refused.len(),
            names.join(", ")
        );
        let mut failure = Failure::new(ExitCode::Unknown, message);
        for (at, one) in refused.iter().take(MAX_NAMED).enumerate() {
            let Failure { message, hints, .. } = &one.refusal.failure;
            let number = if refused.len() == 1 { String::new() } else { format!("{}. ", at + 1) };
            failure = failure.hint(format!("{number}{}", [std::slice::from_ref(message), hints].concat().join(" ")));
            failure.hints.extend(next_command(one).filter(|_| at > 0));
        }
        let has_gone_on = refused.iter().any(|one| one.has_gone_on);
        if has_gone_on {
            failure = failure.hint(format!(
                "The tool has made further changes, and may not send {it} again. Run what is still needed with `schema apply`, \
                 or set the tool's version back before you start the tool again."
            ));
        }
        let again = self.terms.again(&endpoint.seen(), "").filter(|_| !has_gone_on);
        let run = self.command.as_ref().map(|command| format!(" {}", command.writer.run())).unwrap_or_default();
        Some(failure.next(match self.halted {
            Some(_) => "schema resume".to_owned(),
            None => next_command(first).or(again).unwrap_or_else(|| format!("schema history{run}")),
        }))
    }
}

/// A refusal's own next command may start the tool again, which does not help once the tool has noted the step as done.
fn next_command(one: &Refused) -> Option<String> {
    one.refusal.apply_command.clone().filter(|_| one.has_gone_on).or_else(|| one.refusal.failure.next.clone())
}
