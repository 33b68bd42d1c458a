//! Encryption of the way to a node, as the settings have it, and of the way from a client to the endpoint.

use std::io;
use std::sync::Arc;

use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig, SignatureScheme,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::config::{Address, Tls, TlsMode};

/// Whether and how the sessions with a node are encrypted.
#[derive(Clone)]
pub(crate) struct Encryption {
    /// `None` where it is not wanted.
    connector: Option<TlsConnector>,
    /// Whether the peer is authenticated: the certificate is verified, or the connection does not leave this machine.
    pub(crate) proven: bool,
    /// No session without it.
    pub(crate) required: bool,
    name: ServerName<'static>,
}

impl Encryption {
    /// # Errors
    /// When a certificate or a key cannot be read.
    pub(crate) fn new(tls: &Tls, address: &Address) -> io::Result<Self> {
        let name = match address {
            Address::Tcp { host, .. } => ServerName::try_from(host.clone()).map_err(io::Error::other)?,
            Address::Unix(_) => return Ok(Self { proven: true, ..Self::none() }),
        };
        if tls.mode == TlsMode::Disabled {
            return Ok(Self::none());
        }
        let provider = crate::ciphers::provider();
        let trusted = match tls.mode {
            TlsMode::VerifyCa | TlsMode::VerifyIdentity => Some(
                WebPkiServerVerifier::builder_with_provider(Arc::new(roots(tls)?), Arc::clone(&provider))
                    .build()
                    .map_err(io::Error::other)?,
            ),
            _ => None,
        };
        let proven = trusted.is_some();
        let any_host = tls.mode != TlsMode::VerifyIdentity;
        let verifier = Arc::new(Verifier { trusted, any_host, provider: Arc::clone(&provider) });
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let config = match &tls.identity {
            Some((certificate, key)) => {
                let chain = CertificateDer::pem_file_iter(certificate).map_err(io::Error::other)?;
                let chain = chain.collect::<Result<Vec<_>, _>>().map_err(io::Error::other)?;
                let key = PrivateKeyDer::from_pem_file(key).map_err(io::Error::other)?;
                builder.with_client_auth_cert(chain, key).map_err(io::Error::other)?
            }
            None => builder.with_no_client_auth(),
        };
        let connector = Some(TlsConnector::from(Arc::new(config)));
        Ok(Self { connector, proven, required: tls.mode != TlsMode::Preferred, name })
    }

    pub(crate) fn none() -> Self {
        // The name is not checked.
        let name = ServerName::IpAddress(std::net::Ipv4Addr::LOCALHOST.into());
        Self { connector: None, proven: false, required: false, name }
    }

    /// What encrypts, and the name that the node's certificate is for.
    pub(crate) fn connector_and_server_name(&self) -> Option<(&TlsConnector, ServerName<'static>)> {
        Some((self.connector.as_ref()?, self.name.clone()))
    }
}

/// TLS for clients of the endpoint. Drivers built on Connector/C 3.4 demand it, and take any certificate on loopback.
#[derive(Clone)]
pub(crate) struct TlsOffer {
    pub(super) acceptor: TlsAcceptor,
}

impl TlsOffer {
    /// With a new key that stays in this process.
    pub(crate) fn self_signed() -> io::Result<Self> {
        let names = ["localhost", "127.0.0.1", "::1"].map(String::from);
        let made = rcgen::generate_simple_self_signed(names).map_err(io::Error::other)?;
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(crate::ciphers::provider())
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(vec![made.cert.der().clone()], key))
            .map_err(io::Error::other)?;
        Ok(Self { acceptor: TlsAcceptor::from(Arc::new(config)) })
    }
}

fn roots(tls: &Tls) -> io::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    match &tls.ca {
        Some(path) => {
            for certificate in CertificateDer::pem_file_iter(path).map_err(io::Error::other)? {
                roots.add(certificate.map_err(io::Error::other)?).map_err(io::Error::other)?;
            }
        }
        None => roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
    }
    Ok(roots)
}

/// What is asked of a node's certificate.
#[derive(Debug)]
struct Verifier {
    /// `None` where any certificate will do.
    trusted: Option<Arc<WebPkiServerVerifier>>,
    /// It may be for another host.
    any_host: bool,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trusted) = &self.trusted else { return Ok(ServerCertVerified::assertion()) };
        match trusted.verify_server_cert(end, between, name, ocsp, now) {
            // The authority's signature is verified before any name is looked at.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.any_host => Ok(ServerCertVerified::assertion()),
            other => other,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
