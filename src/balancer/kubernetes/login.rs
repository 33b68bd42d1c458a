//! Where the API server is and who asks it: the pod's service account inside the cluster, the kubeconfig outside.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use secrecy::SecretString;
use serde_json::{Value, json};
use ureq::tls::{ClientCert, PrivateKey, RootCerts, TlsConfig};

use crate::balancer::https::{agent, certificates};

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

pub(super) struct Login {
    /// `https://HOST:PORT`
    pub(super) server: String,
    pub(super) agent: ureq::Agent,
    pub(super) token: Option<SecretString>,
}

impl Login {
    /// Reads the current credentials. This call blocks.
    pub(super) fn read(kubeconfig: Option<&Path>, timeout: Duration) -> Result<Self, String> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let inside = variable("KUBERNETES_SERVICE_HOST").zip(variable("KUBERNETES_SERVICE_PORT"));
        let Some((host, port)) = inside.filter(|_| kubeconfig.is_none() && variable("KUBECONFIG").is_none()) else {
            return Self::of_kubeconfig(kubeconfig, timeout);
        };
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let authority = certificates(file(&format!("{SERVICE_ACCOUNT}/ca.crt"))?.as_bytes())?;
        let tls = TlsConfig::builder().root_certs(RootCerts::new_with_certs(&authority));
        let token = Some(file(&format!("{SERVICE_ACCOUNT}/token"))?.into());
        Ok(Self { server: format!("https://{host}:{port}"), agent: agent(tls.build(), timeout), token })
    }

    /// kubectl knows how kubeconfigs are merged, so it reads them.
    fn of_kubeconfig(path: Option<&Path>, timeout: Duration) -> Result<Self, String> {
        let mut view = Command::new("kubectl");
        view.args(["config", "view", "--minify", "--flatten", "--output", "json"]);
        view.envs(path.map(|path| ("KUBECONFIG", path)));
        let config = printed(&mut view)?;
        let (cluster, user) = (&config["clusters"][0]["cluster"], &config["users"][0]["user"]);
        let server = cluster["server"].as_str().ok_or("the kubeconfig names no server")?;
        let issued = if user["exec"].is_object() { plugin(&user["exec"])? } else { Value::Null };
        let decoded = |data: &Value| data.as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
        let pem = |kept: &str, fresh: &str| decoded(&user[kept]).or_else(|| Some(issued[fresh].as_str()?.into()));

        let mut tls = TlsConfig::builder().disable_verification(cluster["insecure-skip-tls-verify"] == true);
        if let Some(authority) = decoded(&cluster["certificate-authority-data"]) {
            tls = tls.root_certs(RootCerts::new_with_certs(&certificates(&authority)?));
        }
        let client = pem("client-certificate-data", "clientCertificateData");
        if let Some((chain, key)) = client.zip(pem("client-key-data", "clientKeyData")) {
            let key = PrivateKey::from_pem(&key).map_err(|_| "the client's key cannot be read")?;
            tls = tls.client_cert(Some(ClientCert::new_with_certs(&certificates(&chain)?, key)));
        }
        let token = match user["tokenFile"].as_str() {
            Some(path) => Some(file(path)?.into()),
            None => user["token"].as_str().or(issued["token"].as_str()).map(SecretString::from),
        };
        Ok(Self { server: server.trim_end_matches('/').to_owned(), agent: agent(tls.build(), timeout), token })
    }
}

/// The credentials that the kubeconfig's plugin issues, as the clouds use it.
fn plugin(exec: &Value) -> Result<Value, String> {
    let list = |key: &str| exec[key].as_array().into_iter().flatten();
    let request = json!({"apiVersion": exec["apiVersion"], "kind": "ExecCredential", "spec": {"interactive": false}});
    let mut command = Command::new(exec["command"].as_str().unwrap_or_default());
    command.args(list("args").filter_map(Value::as_str));
    command.envs(list("env").filter_map(|one| one["name"].as_str().zip(one["value"].as_str())));
    command.env("KUBERNETES_EXEC_INFO", request.to_string());
    Ok(printed(&mut command)?["status"].clone())
}

/// The JSON that a program prints. It holds secrets, so no message repeats it.
fn printed(command: &mut Command) -> Result<Value, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output =
        command.stdin(Stdio::null()).output().map_err(|error| format!("`{program}` did not start: {error}"))?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(format!("`{program}` failed: {}", said.trim().lines().last().unwrap_or("it said nothing")));
    }
    serde_json::from_slice(&output.stdout).map_err(|_| format!("`{program}` printed no JSON"))
}

fn file(path: &str) -> Result<String, String> {
    std::fs::read_to_string(path).map(|text| text.trim().to_owned()).map_err(|error| format!("{path}: {error}"))
}
