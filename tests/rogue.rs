//! A server that only claims to be a node, and wants the password itself.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

const PASSWORD: &str = "nobody-may-read-this";

/// As MariaDB greets, but for the plugin.
fn greeting(encrypts: bool) -> Vec<u8> {
    let mut bytes = vec![10];
    bytes.extend_from_slice(b"5.5.5-10.11.19-MariaDB\0");
    bytes.extend_from_slice(&42_u32.to_le_bytes());
    bytes.extend_from_slice(b"12345678\0");
    bytes.extend_from_slice(&[0xFE, if encrypts { 0xFF } else { 0xF7 }, 45, 2, 0, 0xFF, 0x81, 21]);
    bytes.extend_from_slice(&[0; 10]);
    bytes.extend_from_slice(b"123456789012\0caching_sha2_password\0");
    bytes
}

async fn send(socket: &mut (impl AsyncWrite + Unpin), number: u8, payload: &[u8]) {
    let length = u32::try_from(payload.len()).unwrap().to_le_bytes();
    let head = [length[0], length[1], length[2], number];
    socket.write_all(&[&head, payload].concat()).await.unwrap();
    socket.flush().await.unwrap();
}

async fn read(socket: &mut (impl AsyncRead + Unpin)) -> (u8, Vec<u8>) {
    let mut head = [0; 4];
    socket.read_exact(&mut head).await.unwrap();
    let mut payload = vec![0; usize::from(head[0]) | usize::from(head[1]) << 8];
    socket.read_exact(&mut payload).await.unwrap();
    (head[3], payload)
}

/// Asks a client that has sent its login for the password. What it says then.
async fn ask(mut socket: impl AsyncRead + AsyncWrite + Unpin, number: u8) -> Vec<u8> {
    send(&mut socket, number + 1, &[0x01, 0x04]).await;
    let mut said = Vec::new();
    let _ = timeout(Duration::from_secs(5), socket.read_to_end(&mut said)).await;
    said
}

fn acceptor() -> TlsAcceptor {
    let file = |name: &str| Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/rogue_server").join(name);
    let certificate = CertificateDer::from_pem_file(file("cert.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(file("key.pem")).unwrap();
    #[expect(deprecated, reason = "as in src/ciphers.rs")]
    let provider = Arc::new(ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .unwrap();
    TlsAcceptor::from(Arc::new(config))
}

async fn answer(mut socket: TcpStream, encrypts: bool) -> Vec<u8> {
    send(&mut socket, 0, &greeting(encrypts)).await;
    let (number, login) = read(&mut socket).await;
    if login[1] & 0x08 == 0 {
        return ask(socket, number).await;
    }
    let mut socket = acceptor().accept(socket).await.unwrap();
    let (number, _) = read(&mut socket).await;
    ask(socket, number).await
}

#[tokio::test(flavor = "multi_thread")]
async fn gets_no_password() {
    for (encrypts, tls) in [(true, "preferred"), (true, "required"), (false, "preferred"), (false, "disabled")] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("schema.toml");
        let address = listener.local_addr().unwrap();
        std::fs::write(
            &config,
            format!(
                "[cluster]\nnodes = [{{ name = \"n1\", address = \"{address}\" }}]\nuser = \"dba\"\ntls = \"{tls}\"\n"
            ),
        )
        .unwrap();
        let mut client = tokio::task::spawn_blocking(move || {
            let mut command = crate::deadline::command(env!("CARGO_BIN_EXE_schema"));
            command.arg("--config").arg(config).args(["status"]).env("MYSQL_PWD", PASSWORD).stdin(Stdio::null());
            command.output().unwrap()
        });
        let mut logins = Vec::new();
        let output = loop {
            tokio::select! {
                output = &mut client => break output.unwrap(),
                accepted = listener.accept() => logins.push(tokio::spawn(answer(accepted.unwrap().0, encrypts))),
            }
        };
        let told = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(!logins.is_empty(), "{tls}: {told}");
        for login in logins {
            let said = login.await.unwrap();
            assert!(said.is_empty(), "{tls}: it answered {said:?}");
        }
        assert!(told.contains("asks for the password itself"), "{tls}: {told}");
    }
}
