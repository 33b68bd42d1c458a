//! A password or token that is fetched when it is needed first, and again when it has run out.

use secrecy::SecretString;
use tokio::sync::{Mutex, OnceCell};

use super::{Error, Trouble};
use crate::config::PasswordSource;

/// A password or token that may not have been asked for yet.
#[derive(Debug)]
pub(super) struct Password {
    source: PasswordSource,
    value: Mutex<OnceCell<Option<SecretString>>>,
}

impl Password {
    pub(super) fn new(source: PasswordSource) -> Self {
        Self { source, value: Mutex::default() }
    }

    /// The password of `who` for the balancer `label`; `None` when there is none.
    pub(super) async fn get(&self, label: &str, who: &str) -> Result<Option<SecretString>, Error> {
        let fetch = || async {
            let (source, who) = (self.source.clone(), format!("{who} at {label}"));
            // A password command may take its time, and a person even more.
            tokio::task::spawn_blocking(move || source.fetch(&who))
                .await
                .map_err(|error| Error::new(Trouble::Settings, label, format!("The password was lost: {error}.")))?
                .map_err(|error| Error::new(Trouble::Settings, label, error.to_string()))
        };
        self.value.lock().await.get_or_try_init(fetch).await.cloned()
    }

    /// Forgets a value that was refused. Returns whether its source may have another one by now.
    pub(super) async fn renew(&self) -> bool {
        let is_renewable = matches!(self.source, PasswordSource::File(_) | PasswordSource::Command(_));
        if is_renewable {
            self.value.lock().await.take();
        }
        is_renewable
    }
}
