//! The search for a quiet moment, before a statement in TOI.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::time::Instant;

use crate::cluster::lease::BEAT;
use crate::cluster::{ClusterError, Session};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::quiet::{Moment, clients};
use crate::engine::apply::sender::speller::{Ordered, Request};

/// The shortest search, to which searches in vain reduce the next ones.
const SHORTEST: Duration = Duration::from_millis(500);

impl Nodes {
    /// Keeps clients off the statement's tables. `tied` is its session, if that is tied to the lease.
    ///
    /// # Errors
    /// Why there is no quiet moment. Nothing is locked then, and the statement can be sent without one.
    pub(crate) fn quiet_moment<'a>(
        &'a mut self,
        request: Request<'a>,
        ordered: &'a Ordered,
        tied: Option<&'a mut Session>,
    ) -> LocalBoxFuture<'a, Result<Moment, ClusterError>> {
        Box::pin(async move {
            if self.quiet_wait.is_zero() || !self.has_clients().await {
                return Ok(Moment::default());
            }
            let (speller, observer) = self.speller().await?;
            let Some(footprint) = speller.footprint(observer, request, ordered).await? else {
                return Ok(Moment::default());
            };
            let nodes = Vec::from_iter(self.clients.on.iter().map(|node| &self.all[*node]));
            let mut moment =
                Moment::prepare(&self.connector, &nodes, &footprint, self.speller.home(), self.max_stall).await?;
            if let Err(why) = self.seize(&mut moment, tied).await {
                moment.close().await;
                return Err(why);
            }
            Ok(moment)
        })
    }

    async fn seize(&mut self, moment: &mut Moment, mut tied: Option<&mut Session>) -> Result<(), ClusterError> {
        let (wait, began) = (self.quiet_wait, Instant::now());
        while !moment.seize((began + wait).min(Instant::now() + BEAT), began + wait / 2).await? {
            if let Some(session) = &mut tied {
                self.tie_to_lease(session).await?;
            }
            if began.elapsed() > wait {
                // A copy of a table that is never free has a dozen more statements.
                self.quiet_wait = (wait / 2).max(SHORTEST.min(wait));
                let text = format!("Its tables were in use for all of {:.1} s (`quiet_wait`).", wait.as_secs_f64());
                return Err(ClusterError::NotNow(text));
            }
        }
        Ok(())
    }

    pub(crate) async fn has_clients(&mut self) -> bool {
        if self.clients.is_due() {
            let seen = self.on_all(async |_, observer| clients::sessions(observer).await).await;
            for (node, sessions) in seen.into_iter().enumerate() {
                match sessions {
                    Ok(sessions) => self.clients.note(node, &self.all[node].name, &sessions),
                    Err(_) => drop(self.clients.on.remove(&node)),
                }
            }
        }
        !self.clients.on.is_empty()
    }
}
