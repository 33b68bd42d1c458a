//! The ciphers of the TLS sessions that this program sets up itself.

use std::sync::Arc;

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

#[expect(deprecated, reason = "its successor aws-lc is a large C library, which each first build would wait for")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
