//! TLS of the S3 client.

use object_store::{Certificate, ClientOptions};
use rustls::pki_types::CertificateDer;

/// The options with the system's certificate authorities. The HTTP library would load them itself, but fails on a machine
/// that has none, even for a bucket that is reached over plain HTTP.
pub fn with_system_roots(options: &ClientOptions) -> object_store::Result<ClientOptions> {
    system_roots().iter().try_fold(options.clone().with_no_system_certificates(true), |options, root| {
        Ok(options.with_root_certificate(Certificate::from_der(root)?))
    })
}

/// The same for a client of our own.
pub fn client_builder() -> reqwest::Result<reqwest::ClientBuilder> {
    let roots: Vec<_> =
        system_roots().iter().map(|root| reqwest::Certificate::from_der(root)).collect::<Result<_, _>>()?;
    // As the S3 library does. Other dependencies enable these features.
    Ok(reqwest::Client::builder().http1_only().no_gzip().no_deflate().tls_certs_only(roots))
}

/// Also chooses the cryptography of the process, which the HTTP library expects; it is the one that hsraft uses elsewhere.
fn system_roots() -> Vec<CertificateDer<'static>> {
    let _already_chosen = rustls::crypto::ring::default_provider().install_default();
    let mut roots = rustls_native_certs::load_native_certs().certs;
    // Old systems have certificates that rustls cannot read, and one of them would fail the client.
    roots.retain(|root| rustls::RootCertStore::empty().add(root.clone()).is_ok());
    roots
}
