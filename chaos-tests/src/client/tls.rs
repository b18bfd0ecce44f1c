//! TLS as `tailscaled` 1.106 offers it on its control connection.

use std::{io, net::SocketAddr, sync::Arc};

use anyhow::Result;
use rustls::{
    ClientConfig, RootCertStore,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier},
    crypto::{
        CryptoProvider,
        aws_lc_rs::{self, cipher_suite, kx_group},
    },
    pki_types::{CertificateDer, ServerName},
};
use tokio_rustls::TlsConnector;
use world::BoxStream;

#[derive(Clone)]
pub struct ClientTls {
    connector: TlsConnector,
    /// The host of the login URL; absent if members are dialled by their addresses.
    name: Option<String>,
}

impl ClientTls {
    pub fn trusting(authority: CertificateDer<'static>, name: Option<String>) -> Result<ClientTls> {
        let mut roots = RootCertStore::empty();
        roots.add(authority)?;
        ClientTls::new(WebPkiServerVerifier::builder_with_provider(roots.into(), provider()).build()?, name)
    }

    /// For a relay whose certificate a real client would know by its hash.
    pub fn unverified(name: &str) -> Result<ClientTls> {
        ClientTls::new(Arc::new(api::client::AcceptAnyCertificate(provider())), Some(name.to_owned()))
    }

    fn new(verifier: Arc<dyn ServerCertVerifier>, name: Option<String>) -> Result<ClientTls> {
        let mut config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_no_client_auth();
        config.resumption = rustls::client::Resumption::disabled();
        Ok(ClientTls { connector: Arc::new(config).into(), name })
    }

    /// Also returns the authority for requests on the stream.
    pub async fn secure(&self, stream: BoxStream, address: &str) -> io::Result<(String, BoxStream)> {
        let name = match &self.name {
            Some(name) => ServerName::try_from(name.clone()).map_err(io::Error::other)?,
            None => address.parse::<SocketAddr>().map_err(io::Error::other)?.ip().into(),
        };
        let stream = self.connector.connect(name, stream).await?;
        Ok((self.name.as_deref().unwrap_or(address).to_owned(), Box::new(stream)))
    }
}

/// The only key share is post-quantum. A server without ML-KEM must ask for P-384.
fn provider() -> Arc<CryptoProvider> {
    let mut provider = aws_lc_rs::default_provider();
    provider.kx_groups = vec![kx_group::X25519MLKEM768, kx_group::SECP256R1MLKEM768, kx_group::SECP384R1];
    provider.cipher_suites = vec![
        cipher_suite::TLS13_AES_128_GCM_SHA256,
        cipher_suite::TLS13_AES_256_GCM_SHA384,
        cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
    ];
    Arc::new(provider)
}
