//! Asks once what the servers do not show about their clients, so that no run has to.

use crate::cli::terminal::consent::Terminal;
use crate::cli::terminal::output;
use crate::cluster::facts::disk_of;
use crate::cluster::{Connector, Session};
use crate::config::Settings;
use crate::consent::{Question, SiteQuestion, advice};
use crate::engine::runtime::named_locks;
use crate::engine::runtime::replicas::find_audience;
use crate::failure::Failure;
use crate::plan::check::LARGE_COPY_BYTES;

/// The codes of the new answers. Where nobody can be asked, it prints what to write into the file.
pub(super) async fn ask(connector: &Connector, settings: &Settings, may_ask: bool) -> Result<Vec<String>, Failure> {
    let shows_locks = connector.observe_all(named_locks::holders).await.iter().all(|seen| matches!(seen, Ok(Some(_))));
    let shown = [
        // No server records all writes of its clients.
        (&SiteQuestion::INSERT_IDS, false),
        (&SiteQuestion::NAMED_LOCKS, shows_locks),
        (&SiteQuestion::REPLICAS, sees_all_replicas(connector).await),
        (&SiteQuestion::DISK_SPACE, !needs_unseen_disk(connector).await),
    ];
    let mut terminal = Terminal::open().filter(|_| may_ask);
    let mut answers = Vec::new();
    for (site, is_shown) in shown {
        if is_shown || settings.policy.accept.contains(&site.risk) {
            continue;
        }
        let question = Question::about_site(site, site.stake);
        match &mut terminal {
            Some(terminal) => {
                let is_yes = terminal.ask(&question.to_string(), &[question], None).is_some();
                answers.extend(is_yes.then(|| site.risk.to_string()));
            }
            None => output::print_folded(&format!(
                "{question} Runs ask about that, unless you {}",
                advice::lasting_answer(site.risk)
            ))?,
        }
    }
    Ok(answers)
}

async fn sees_all_replicas(connector: &Connector) -> bool {
    let audience = Box::pin(find_audience(connector, &[])).await;
    let sees_all = audience.is_seen();
    audience.close().await;
    sees_all
}

/// Whether a table is so large that its copy would ask about the disks. A run asks if this look fails.
async fn needs_unseen_disk(connector: &Connector) -> bool {
    let Some(node) = connector.nodes().first() else { return false };
    let large = format!(
        "SELECT 1 FROM information_schema.tables WHERE data_length + index_length > {LARGE_COPY_BYTES} LIMIT 1"
    );
    let look = async |session: &mut Session| {
        Ok(disk_of(session, "mysql").await?.is_err() && !session.query(&large).await?.is_empty())
    };
    connector.observe(node, look).await.unwrap_or(false)
}
