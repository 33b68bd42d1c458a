//! Requests to MaxScale's REST API, and what its refusals mean.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::{ExposeSecret, SecretString};
use serde_json::Value;
use ureq::tls::{RootCerts, TlsConfig};

use super::{Error, MaxScale, POLL_INTERVAL, Trouble};
use crate::balancer::https::{agent, certificate_fault, certificates};

/// How long a MaxScale may take to fetch the shared configuration: three times the default `config_sync_interval`.
const CONFIG_SYNC_TIMEOUT: Duration = Duration::from_secs(15);

/// What is asked of the REST API.
#[derive(Clone)]
pub(super) enum HttpMethod {
    Get,
    Put,
    Patch(Value),
}

pub(super) struct HttpResponse {
    status: u16,
    pub(super) body: Value,
}

impl HttpResponse {
    /// Whether a change was refused because a MaxScale with the same `config_sync_cluster` has made one first.
    fn is_out_of_sync(&self) -> bool {
        let mut details = self.body["errors"].as_array().into_iter().flatten().filter_map(|it| it["detail"].as_str());
        details.any(|detail| detail.contains("Configuration conflict"))
    }
}

impl MaxScale {
    fn agent(&self) -> Result<ureq::Agent, Error> {
        let mut tls = TlsConfig::builder();
        if let Some(path) = &self.ca {
            let unreadable = |error: String| {
                self.error(
                    Trouble::Settings,
                    format!("The certificate authority {} cannot be read: {error}.", path.display()),
                )
            };
            let pem = std::fs::read(path).map_err(|error| unreadable(error.to_string()))?;
            tls = tls.root_certs(RootCerts::new_with_certs(&certificates(&pem).map_err(unreadable)?));
        }
        Ok(agent(tls, self.timeout))
    }

    fn who(&self) -> &str {
        self.user.as_deref().unwrap_or("the token")
    }

    pub(super) async fn request(&self, verb: HttpMethod, path: &str) -> Result<HttpResponse, Error> {
        let mut answer = self.send(verb.clone(), path).await?;
        // A run can outlast a token.
        if answer.status == 401 && self.password.renew().await {
            answer = self.send(verb, path).await?;
        }
        let (status @ (401 | 403), who) = (answer.status, self.who()) else { return Ok(answer) };
        let hint = match self.user {
            None if status == 401 => {
                "The token has run out, or is another MaxScale's. Let `token_command` fetch a new one."
            }
            _ => "Draining needs an administrator of the REST API (maxctrl create user NAME PASSWORD --type=admin).",
        };
        let text = format!("MaxScale did not accept {who} for {}{path} (status {status}).", self.url);
        Err(self.error(Trouble::Forbidden, text).hint(hint))
    }

    async fn send(&self, verb: HttpMethod, path: &str) -> Result<HttpResponse, Error> {
        let agent = self.agent()?;
        let password = self.password.get(&self.label, self.who()).await?;
        let authorization = match (&self.user, &password) {
            (None, Some(token)) => format!("Bearer {}", token.expose_secret()),
            (user, password) => format!(
                "Basic {}",
                BASE64_STANDARD.encode(format!(
                    "{}:{}",
                    user.as_deref().unwrap_or_default(),
                    password.as_ref().map_or("", ExposeSecret::expose_secret)
                ))
            ),
        };
        let authorization = SecretString::from(authorization);
        let url = format!("{}{path}", self.url);
        tracing::info!(balancer = self.label, change = !matches!(verb, HttpMethod::Get), url, "MaxScale request");
        let sent = url.clone();
        let answer = tokio::task::spawn_blocking(move || {
            let secret = authorization.expose_secret();
            let mut response = match verb {
                HttpMethod::Get => agent.get(&sent).header("Authorization", secret).call()?,
                HttpMethod::Put => agent.put(&sent).header("Authorization", secret).send_empty()?,
                HttpMethod::Patch(body) => agent
                    .patch(&sent)
                    .header("Authorization", secret)
                    .content_type("application/json")
                    .send(body.to_string())?,
            };
            let text = response.body_mut().read_to_string()?;
            Ok::<_, ureq::Error>((response.status().as_u16(), text))
        })
        .await
        .map_err(|error| self.error(Trouble::Unreachable, format!("The request to {url} failed: {error}.")))?;
        let (status, text) = answer.map_err(|error| match certificate_fault(&error) {
            Some(fault) => self
                .error(Trouble::Settings, format!("The certificate of {} is not trusted. {fault}", self.url))
                .hint("`ca` names the authority that has signed it, or else the self-signed certificate itself."),
            None => self
                .error(Trouble::Unreachable, format!("MaxScale's REST API did not answer at {url}: {error}."))
                .hint("Check `address`."),
        })?;
        Ok(HttpResponse { status, body: serde_json::from_str(&text).unwrap_or(Value::Null) })
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value, Error> {
        let answer = self.request(HttpMethod::Get, path).await?;
        if answer.status == 200 { Ok(answer.body) } else { Err(self.refused("GET", path, &answer)) }
    }

    /// Sends a change. A MaxScale that is out of sync refuses it and fetches the shared configuration, so it is asked again
    /// (`ConfigManager::verify_sync` in its source). No drain begins with a shared configuration, but a node must return with one.
    pub(super) async fn change(&self, verb: HttpMethod, path: &str) -> Result<(), Error> {
        let started = tokio::time::Instant::now();
        loop {
            let answer = self.request(verb.clone(), path).await?;
            if matches!(answer.status, 200 | 204) {
                return Ok(());
            }
            if !answer.is_out_of_sync() || started.elapsed() > CONFIG_SYNC_TIMEOUT {
                return Err(self.refused(if matches!(verb, HttpMethod::Put) { "PUT" } else { "PATCH" }, path, &answer));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn refused(&self, verb: &str, path: &str, answer: &HttpResponse) -> Error {
        let detail = answer.body.pointer("/errors/0/detail").and_then(Value::as_str).unwrap_or("no reason");
        let trouble = match answer.status {
            404 => Trouble::Settings,
            // It starts or ends (seen on 24.08): it is asked again, as one that does not answer.
            503 => Trouble::Unreachable,
            _ => Trouble::NotObeyed,
        };
        self.error(trouble, format!("MaxScale answered {verb} {path} with {}: {detail}", answer.status))
    }
}

/// A server's name in a path.
pub(super) fn percent_encoded(name: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(name, RESERVED).to_string()
}
