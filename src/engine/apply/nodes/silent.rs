//! Keeps a node that does not answer from slowing a backfill: each login to it would take `connect_timeout`.

use super::Nodes;
use crate::cluster::{ClusterError, Session};
use crate::join::join_all;

impl Nodes {
    /// Like [`Self::on_all`], but only on the nodes that have a session. The others get one in the background.
    pub(crate) async fn on_answering<T>(
        &mut self,
        look: impl AsyncFn(usize, &mut Session) -> Result<T, ClusterError>,
    ) -> Vec<(usize, T)> {
        for node in 0..self.len() {
            self.reconnect(node).await;
        }
        let look = &look;
        let on_node = async |(node, observer): (usize, &mut Option<Session>)| {
            Some((node, look(node, observer.as_mut()?).await.ok()?))
        };
        join_all(self.observers.iter_mut().enumerate().map(on_node)).await.into_iter().flatten().collect()
    }

    async fn reconnect(&mut self, node: usize) {
        let login = self.logins.remove(&node);
        if self.observers[node].as_ref().is_some_and(Session::is_usable) {
            return;
        }
        match login {
            Some(login) if !login.is_finished() => return drop(self.logins.insert(node, login)),
            Some(login) => self.observers[node] = login.await.ok().and_then(Result::ok),
            None => self.newly_silent.extend(self.observers[node].take().map(|_| node)),
        }
        if self.observers[node].is_none() {
            let (connector, at) = (self.connector.clone(), self.all[node].clone());
            self.logins.insert(node, tokio::spawn(async move { connector.observer(&at).await }));
        }
    }
}
