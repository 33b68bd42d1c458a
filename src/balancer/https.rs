//! The HTTP client of the balancers that have a REST API.

use std::time::Duration;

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
