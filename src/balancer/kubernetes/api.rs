//! Requests to the API server, within one namespace.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use secrecy::ExposeSecret;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use super::login::Login;
use super::objects::{List, Metadata};
use crate::balancer::https::certificate_fault;
use crate::balancer::{Error, Trouble};
use crate::config;

/// The longest answer, in bytes. A list of a whole namespace may pass the client's own limit.
const MAX_ANSWER_BYTES: u64 = 256 << 20;

/// The kinds of objects that are read or changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    StatefulSet,
    Pod,
    Service,
    EndpointSlice,
    MariaDb,
}

/// A change to one object, which holds only if the object is still as it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Patch {
    pub(super) kind: Kind,
    pub(super) name: String,
    pub(super) body: Value,
}

impl Patch {
    pub(super) fn new(kind: Kind, read: &Metadata, mut body: Value) -> Self {
        body["metadata"]["resourceVersion"] = json!(read.resource_version);
        Self { kind, name: read.name.clone(), body }
    }
}

pub(super) struct Api {
    pub(super) label: String,
    /// Where the MariaDB resource is. The community's operator and the enterprise one have different API groups.
    pub(super) operator_api: OnceLock<String>,
    target: config::Kubernetes,
    timeout: Duration,
    login: Mutex<Option<Arc<Login>>>,
    /// The first login. A later one takes its context, whichever is current by then.
    first_login: OnceLock<Arc<Login>>,
}

impl Api {
    pub(super) fn new(label: String, target: &config::Kubernetes, timeout: Duration) -> Self {
        let (operator_api, login, first_login) = Default::default();
        Self { label, operator_api, target: target.clone(), timeout, login, first_login }
    }

    /// A sentence on the fields of the kubeconfig that are not honoured.
    pub(super) fn ignored_fields_note(&self) -> Option<String> {
        let unused = self.first_login.get().map(|login| &login.unused).filter(|it| !it.is_empty())?;
        Some(format!("Unlike kubectl, this program does not use {}.", unused.join(", ")))
    }

    pub(super) fn error(&self, trouble: Trouble, message: impl Into<String>) -> Error {
        Error::new(trouble, &self.label, message)
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, kind: Kind, name: &str) -> Result<T, Error> {
        self.read(kind, &format!("/{name}")).await
    }

    /// `query` is empty, or begins with `?`.
    pub(super) async fn list<T: DeserializeOwned>(&self, kind: Kind, query: &str) -> Result<Vec<T>, Error> {
        Ok(self.read::<List<T>>(kind, query).await?.items)
    }

    /// Sends a patch. One that meets a changed or deleted object does nothing, which the next look shows.
    pub(super) async fn patch(&self, Patch { kind, name, body }: &Patch) -> Result<(), Error> {
        tracing::info!(balancer = self.label, ?kind, name, %body, "Kubernetes patch");
        match self.request(*kind, &format!("/{name}"), Some(body)).await? {
            (200 | 404 | 409, _) => Ok(()),
            (status, text) => Err(self.refusal(status, &text)),
        }
    }

    async fn read<T: DeserializeOwned>(&self, kind: Kind, rest: &str) -> Result<T, Error> {
        match self.request(kind, rest, None).await? {
            (200, text) => serde_json::from_str(&text).map_err(|error| {
                self.error(Trouble::Unreachable, format!("The API server's answer is not understood: {error}."))
            }),
            (status, text) => Err(self.refusal(status, &text)),
        }
    }

    fn refusal(&self, status: u16, text: &str) -> Error {
        let (trouble, hint) = match status {
            401 => (Trouble::Forbidden, "The token has expired or is wrong. Log in to the cluster again."),
            403 => (Trouble::Forbidden, "Grant that right. docs/deploy/kubernetes.md has the Role."),
            404 => (Trouble::Settings, "`address` is NAMESPACE/NAME of the StatefulSet."),
            429 | 500.. => (Trouble::Unreachable, "Try again when the API server is well."),
            _ => (Trouble::NotObeyed, "Look at the cluster's admission rules."),
        };
        let answer: Value = serde_json::from_str(text).unwrap_or_default();
        let said = answer["message"].as_str().unwrap_or("no reason");
        let note = self.ignored_fields_note().map(|note| format!(" {note}")).unwrap_or_default();
        self.error(trouble, format!("The API server answers {status}: {said}.{note}")).hint(hint)
    }

    async fn request(&self, kind: Kind, rest: &str, patch: Option<&Value>) -> Result<(u16, String), Error> {
        let (group, plural) = match kind {
            Kind::StatefulSet => ("apis/apps/v1", "statefulsets"),
            Kind::Pod => ("api/v1", "pods"),
            Kind::Service => ("api/v1", "services"),
            Kind::EndpointSlice => ("apis/discovery.k8s.io/v1", "endpointslices"),
            Kind::MariaDb => {
                (self.operator_api.get().map_or("apis/k8s.mariadb.com/v1alpha1", String::as_str), "mariadbs")
            }
        };
        let path = format!("/{group}/namespaces/{}/{plural}{rest}", self.target.namespace);
        let answer = self.send(&path, patch).await?;
        if answer.0 != 401 {
            return Ok(answer);
        }
        // A run outlasts a token. The kubelet or the plugin has a new one by now.
        *self.login.lock().await = None;
        self.send(&path, patch).await
    }

    async fn send(&self, path: &str, patch: Option<&Value>) -> Result<(u16, String), Error> {
        let login = self.login().await?;
        let (server, patch) = (login.server.clone(), patch.map(Value::to_string));
        let url = format!("{server}{path}");
        let answer = spawn_blocking(move || {
            let mut request = ureq::http::Request::builder().uri(url);
            if let Some(token) = &login.token {
                request = request.header("Authorization", format!("Bearer {}", token.expose_secret()));
            }
            for (name, value) in &login.impersonation {
                request = request.header(*name, value);
            }
            let mut response = match patch {
                None => login.agent.run(request.body(())?)?,
                Some(body) => {
                    let request = request.method("PATCH").header("Content-Type", "application/merge-patch+json");
                    login.agent.run(request.body(body)?)?
                }
            };
            let text = response.body_mut().with_config().limit(MAX_ANSWER_BYTES).read_to_string()?;
            Ok::<_, ureq::Error>((response.status().as_u16(), text))
        });
        let answer = answer.await;
        if let Ok(Err(error)) = &answer
            && let Some(fault) = certificate_fault(error)
        {
            return Err(self.error(Trouble::Settings, format!("The certificate of {server} is not trusted. {fault}")));
        }
        flatten_join_result(answer).map_err(|why| {
            self.error(Trouble::Unreachable, format!("The API server {server} does not answer: {why}.")).hint(
                self.ignored_fields_note().unwrap_or_else(|| "Try again when `kubectl get pods` works.".to_owned()),
            )
        })
    }

    pub(super) async fn login(&self) -> Result<Arc<Login>, Error> {
        let mut kept = self.login.lock().await;
        if let Some(login) = &*kept {
            return Ok(Arc::clone(login));
        }
        let (mut target, timeout) = (self.target.clone(), self.timeout);
        target.context = target.context.or_else(|| self.first_login.get()?.context.clone());
        let read = tokio::time::timeout(timeout, spawn_blocking(move || Login::read(&target, timeout)));
        let login =
            read.await.map_or_else(|_| Err("it takes too long".to_owned()), flatten_join_result).map_err(|why| {
                self.error(Trouble::Forbidden, format!("The login to Kubernetes cannot be read: {why}."))
                    .hint("Outside the cluster it takes kubectl and a kubeconfig with a current context.")
            })?;
        let login = kept.insert(Arc::new(login));
        self.first_login.get_or_init(|| Arc::clone(login));
        Ok(Arc::clone(login))
    }
}

fn flatten_join_result<T>(joined: Result<Result<T, impl ToString>, tokio::task::JoinError>) -> Result<T, String> {
    joined.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}
