//! Asks once what the servers do not show about their clients, so that no run has to.

use crate::cli::terminal::consent::Terminal;
use crate::cli::terminal::output;
use crate::cluster::Connector;
use crate::config::Settings;
use crate::engine::runtime::named_locks;
use crate::engine::usage::shows_all_queries;
use crate::failure::Failure;
use crate::plan::check::site_answers::SiteQuestion;

/// The codes of the new answers. Where nobody can be asked, it prints what to write into the file.
pub(super) async fn ask(connector: &Connector, settings: &Settings, may_ask: bool) -> Result<Vec<String>, Failure> {
    let shows_locks = connector.observe_all(named_locks::holders).await.iter().all(|seen| matches!(seen, Ok(Some(_))));
    let shown =
        [(SiteQuestion::InsertIds, shows_all_queries(connector).await), (SiteQuestion::NamedLocks, shows_locks)];
    let mut terminal = Terminal::open().filter(|_| may_ask);
    let mut answers = Vec::new();
    for (question, is_shown) in shown {
        let (code, claim) = (question.code(), question.claim());
        if is_shown || question.is_answered_by(&settings.policy) {
            continue;
        }
        match &mut terminal {
            Some(terminal) => {
                let text = format!("The servers do not show this, and runs need to know. Is it true that {claim}?");
                answers.extend(terminal.ask_yes_no(&text).then(|| code.to_owned()));
            }
            None => output::print_folded(&format!(
                "If {claim}, add \"{code}\" to the list `accept` under [policy]. Otherwise runs ask."
            ))?,
        }
    }
    Ok(answers)
}
