//! The HTTP client of the balancers that have a REST API.

use std::time::Duration;

use tokio_rustls::rustls::{self, CertificateError};
use ureq::tls::{Certificate, PemItem, TlsConfigBuilder, parse_pem};

pub(super) fn agent(tls: TlsConfigBuilder, timeout: Duration) -> ureq::Agent {
    ureq::Agent::config_builder()
        .timeout_global(Some(timeout))
        // The answer's own words say more than the status.
        .http_status_as_error(false)
        // A proxy of the environment would see the administrator's password.
        .proxy(None)
        .tls_config(tls.unversioned_rustls_crypto_provider(crate::ciphers::provider()).build())
        .build()
        .into()
}

/// Why the server's certificate is not trusted, if that is the error. Asking again does not help then.
pub(super) fn certificate_fault(error: &ureq::Error) -> Option<String> {
    let tls = match error {
        ureq::Error::Rustls(error) => error,
        ureq::Error::Io(error) => error.get_ref()?.downcast_ref()?,
        _ => return None,
    };
    let rustls::Error::InvalidCertificate(fault) = tls else { return None };
    Some(match fault {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "It is signed by an authority that is not configured here.".to_owned()
        }
        // rustls passes this on from a crate of its own, without a type.
        CertificateError::Other(other) if other.to_string().contains("CaUsedAsEndEntity") => {
            "It is marked as an authority's own (CA:TRUE), as `openssl req -x509` does by default. Make it again, with \
             `-addext basicConstraints=critical,CA:FALSE`."
                .to_owned()
        }
        other => format!("TLS says: {other}."),
    })
}

/// Every certificate of a PEM file.
pub(super) fn certificates(pem: &[u8]) -> Result<Vec<Certificate<'static>>, String> {
    let mut found = Vec::new();
    for item in parse_pem(pem) {
        if let PemItem::Certificate(certificate) = item.map_err(|error| error.to_string())? {
            found.push(certificate);
        }
    }
    if found.is_empty() { Err("it holds no certificate".to_owned()) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, Engine};

    use super::*;

    #[test]
    fn every_certificate_of_a_file_counts() {
        let pem = |text: &str| {
            format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", BASE64_STANDARD.encode(text))
        };
        let found = certificates((pem("root") + &pem("intermediate")).as_bytes()).unwrap();
        assert_eq!(found.iter().map(Certificate::der).collect::<Vec<_>>(), [&b"root"[..], b"intermediate"]);
        assert!(certificates(b"no PEM").is_err());
    }
}
