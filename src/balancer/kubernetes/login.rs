//! Where the API server is and who asks it: the pod's service account inside the cluster, the kubeconfig outside.

use std::process::{Command, Stdio};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use secrecy::SecretString;
use serde_json::{Value, json};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::CertifiedKey;
use ureq::tls::{ClientCert, PrivateKey, RootCerts, TlsConfig};

use crate::balancer::https::{agent, certificates};
use crate::config::Kubernetes;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The fields of a kubeconfig's cluster and user that are honoured, or change nothing. `--flatten` puts files into the `-data` ones.
#[rustfmt::skip]
const SUPPORTED_FIELDS: &[&str] = &[
    "server", "insecure-skip-tls-verify", "certificate-authority-data", "disable-compression", "extensions",
    "client-certificate-data", "client-key-data", "token", "tokenFile", "exec", "as", "as-uid", "as-groups",
];

pub(super) struct Login {
    /// `https://HOST:PORT`
    pub(super) server: String,
    pub(super) agent: ureq::Agent,
    pub(super) token: Option<SecretString>,
    /// `None` for the service account.
    pub(super) context: Option<String>,
    /// The headers by which the user acts as another one.
    pub(super) impersonation: Vec<(&'static str, String)>,
    /// What kubectl would use, and this program does not.
    pub(super) unused: Vec<String>,
}

impl Login {
    /// Reads the current credentials. Like kubectl, it takes the service account only without a kubeconfig. This call blocks.
    pub(super) fn read(target: &Kubernetes, timeout: Duration) -> Result<Self, String> {
        let in_home = std::env::home_dir().is_some_and(|home| home.join(".kube/config").exists());
        let is_named = target.kubeconfig.is_some() || target.context.is_some() || variable("KUBECONFIG").is_some();
        let inside = variable("KUBERNETES_SERVICE_HOST").zip(variable("KUBERNETES_SERVICE_PORT"));
        let Some((host, port)) = inside.filter(|_| !is_named && !in_home) else {
            // kubectl knows how kubeconfigs are merged, so it reads them.
            let mut view = Command::new("kubectl");
            view.args(["config", "view", "--minify", "--flatten", "--output", "json"]);
            view.args(target.context.iter().map(|context| format!("--context={context}")));
            view.envs(target.kubeconfig.iter().map(|path| ("KUBECONFIG", path)));
            return Self::of_kubeconfig(&json_output_of(&mut view)?, timeout);
        };
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let authority = certificates(file(&format!("{SERVICE_ACCOUNT}/ca.crt"))?.as_bytes())?;
        Ok(Self {
            server: format!("https://{host}:{port}"),
            agent: agent(TlsConfig::builder().root_certs(RootCerts::new_with_certs(&authority)), timeout),
            token: Some(file(&format!("{SERVICE_ACCOUNT}/token"))?.into()),
            context: None,
            impersonation: Vec::new(),
            unused: Vec::new(),
        })
    }

    /// `config` has one context.
    pub(super) fn of_kubeconfig(config: &Value, timeout: Duration) -> Result<Self, String> {
        let (cluster, user) = (&config["clusters"][0]["cluster"], &config["users"][0]["user"]);
        let server = cluster["server"].as_str().ok_or("the kubeconfig names no server")?;
        let issued =
            if user["exec"].is_object() { run_credential_plugin(&user["exec"], cluster)? } else { Value::Null };
        let decoded = |data: &Value| data.as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
        let pem = |kept: &str, fresh: &str| decoded(&user[kept]).or_else(|| Some(issued[fresh].as_str()?.into()));

        let fields = [cluster, user].into_iter().filter_map(Value::as_object).flat_map(|it| it.keys());
        let mut unused =
            Vec::from_iter(fields.filter(|it| !SUPPORTED_FIELDS.contains(&it.as_str())).map(|it| format!("`{it}`")));
        unused.extend(variable("https_proxy").or_else(|| variable("HTTPS_PROXY")).map(|_| "`https_proxy`".to_owned()));
        let is_insecure = cluster["insecure-skip-tls-verify"] == true;
        let mut tls = TlsConfig::builder().disable_verification(is_insecure);
        match decoded(&cluster["certificate-authority-data"]) {
            Some(authority) => tls = tls.root_certs(RootCerts::new_with_certs(&certificates(&authority)?)),
            None if is_insecure => {}
            None => unused.push("the system's own certificate authorities".to_owned()),
        }
        let client = pem("client-certificate-data", "clientCertificateData");
        if let Some((chain, key)) = client.zip(pem("client-key-data", "clientKeyData")) {
            tls = tls.client_cert(Some(client_certificate(&chain, &key)?));
        }
        let token = match user["tokenFile"].as_str() {
            Some(path) => Some(file(path)?.into()),
            None => user["token"].as_str().or(issued["token"].as_str()).map(SecretString::from),
        };
        let groups = user["as-groups"].as_array().into_iter().flatten().map(|group| ("Impersonate-Group", group));
        let headers =
            [("Impersonate-User", &user["as"]), ("Impersonate-Uid", &user["as-uid"])].into_iter().chain(groups);
        Ok(Self {
            server: server.trim_end_matches('/').to_owned(),
            agent: agent(tls, timeout),
            token,
            context: config["current-context"].as_str().map(ToOwned::to_owned),
            impersonation: headers.filter_map(|(name, value)| Some((name, value.as_str()?.to_owned()))).collect(),
            unused,
        })
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The HTTP client would panic on a pair that rustls does not take, so rustls is asked first.
fn client_certificate(chain: &[u8], key: &[u8]) -> Result<ClientCert, String> {
    const UNREADABLE: &str = "the client's key cannot be read";
    let chain = certificates(chain)?;
    let der = chain.iter().map(|it| CertificateDer::from(it.der().to_vec())).collect();
    CertifiedKey::from_der(
        der,
        PrivateKeyDer::from_pem_slice(key).map_err(|_| UNREADABLE)?,
        &crate::ciphers::provider(),
    )
    .map_err(|error| format!("the client's certificate must be of X.509 version 3, and fit its key ({error})"))?;
    Ok(ClientCert::new_with_certs(&chain, PrivateKey::from_pem(key).map_err(|_| UNREADABLE)?))
}

/// The credentials that the kubeconfig's plugin issues, as the clouds use it.
fn run_credential_plugin(exec: &Value, cluster: &Value) -> Result<Value, String> {
    if exec["interactiveMode"] == "Always" {
        return Err("its plugin has `interactiveMode: Always`, and nobody could answer it during a run".to_owned());
    }
    let list = |key: &str| exec[key].as_array().into_iter().flatten();
    let mut request =
        json!({"apiVersion": exec["apiVersion"], "kind": "ExecCredential", "spec": {"interactive": false}});
    if exec["provideClusterInfo"] == true {
        let mut extensions = cluster["extensions"].as_array().into_iter().flatten();
        let own = extensions.find(|it| it["name"] == "client.authentication.k8s.io/exec");
        request["spec"]["cluster"] = cluster.clone();
        request["spec"]["cluster"]["config"] = own.map(|it| it["extension"].clone()).unwrap_or_default();
    }
    let mut command = Command::new(exec["command"].as_str().unwrap_or_default());
    command.args(list("args").filter_map(Value::as_str));
    command.envs(list("env").filter_map(|one| one["name"].as_str().zip(one["value"].as_str())));
    command.env("KUBERNETES_EXEC_INFO", request.to_string());
    Ok(json_output_of(&mut command)?["status"].clone())
}

/// The JSON that a program prints. It holds secrets, so no message repeats it.
fn json_output_of(command: &mut Command) -> Result<Value, String> {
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
