//! The client certificate, from files or from the cluster, replaceable at runtime.

use std::{
    fmt, io,
    path::Path,
    sync::{Arc, PoisonError, RwLock},
};

use raft::ClientCertificate;
pub use raft::certificate_chain::{CertificateChain, CertificateError, CertificateInfo, parse_certificate};
use rustls::{
    ServerConfig,
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use state_machine::Timestamp;
use world::Disk;
use zeroize::Zeroizing;

use crate::options::TlsFiles;

/// The source of the certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateSource {
    Files,
    Acme,
    /// Set by an operator for the whole cluster.
    Given,
    /// Self-signed, until the first one is issued; clients reject it.
    Placeholder,
}

impl CertificateSource {
    /// As people read it.
    pub fn name(self) -> &'static str {
        match self {
            CertificateSource::Files => "files",
            CertificateSource::Acme => "acme",
            CertificateSource::Given => "cluster",
            CertificateSource::Placeholder => "self-signed",
        }
    }
}

/// What the client port shows from the next handshake on.
pub struct ServedCertificate {
    shown: RwLock<ServedChain>,
}

#[derive(Clone)]
struct ServedChain {
    chain: CertificateChain,
    source: CertificateSource,
    /// Why a newer certificate is not served.
    error: String,
}

impl ServedCertificate {
    /// Reads chain and key; both must be PEM and belong together.
    pub fn load(files: &TlsFiles, disk: &dyn Disk) -> io::Result<Arc<ServedCertificate>> {
        Ok(ServedCertificate::new(load(files, disk)?, CertificateSource::Files))
    }

    /// Shows this from the beginning.
    pub fn new(chain: CertificateChain, source: CertificateSource) -> Arc<ServedCertificate> {
        Arc::new(ServedCertificate { shown: RwLock::new(ServedChain { chain, source, error: String::new() }) })
    }

    /// Reads the files again; whether another certificate is shown now. On an error the old one stays.
    pub fn reload(&self, files: &TlsFiles, disk: &dyn Disk) -> io::Result<bool> {
        match load(files, disk) {
            Ok(chain) => Ok(self.show(chain, CertificateSource::Files)),
            Err(error) => {
                self.shown.write().unwrap_or_else(PoisonError::into_inner).error = error.to_string();
                Err(error)
            }
        }
    }

    /// Shows this from now on; whether it is another.
    pub fn show(&self, chain: CertificateChain, source: CertificateSource) -> bool {
        let mut shown = self.shown.write().unwrap_or_else(PoisonError::into_inner);
        let changed = shown.chain.key().cert != chain.key().cert;
        *shown = ServedChain { chain, source, error: String::new() };
        changed
    }

    /// The moment clients stop to accept it.
    pub fn expires_at(&self) -> Timestamp {
        self.facts().not_after
    }

    /// What is shown.
    pub fn facts(&self) -> CertificateInfo {
        self.shown.read().unwrap_or_else(PoisonError::into_inner).chain.facts().clone()
    }

    /// Where it came from.
    pub fn source(&self) -> CertificateSource {
        self.shown.read().unwrap_or_else(PoisonError::into_inner).source
    }

    /// For the other members to know.
    pub fn report(&self) -> ClientCertificate {
        let shown = self.shown.read().unwrap_or_else(PoisonError::into_inner).clone();
        let facts = shown.chain.facts().clone();
        ClientCertificate {
            source: shown.source.name().to_owned(),
            names: facts.names,
            issuer: facts.issuer,
            not_before_ms: facts.not_before.0,
            not_after_ms: facts.not_after.0,
            error: shown.error,
        }
    }

    /// TLS with it. HTTP/1.1 comes first: clients leave it for Noise, which HTTP/2 would not let them. HTTP/2 is only
    /// for those who offer nothing else, and that is how callers of gRPC come.
    pub fn config(self: &Arc<ServedCertificate>) -> Arc<ServerConfig> {
        let config = ServerConfig::builder_with_provider(derp::tls::server_provider())
            .with_safe_default_protocol_versions()
            .expect("ring offers cipher suites for TLS 1.2 and 1.3")
            .with_no_client_auth()
            .with_cert_resolver(self.clone());
        also_grpc(&config)
    }
}

/// The same, offering HTTP/2 to those who speak nothing else.
pub fn also_grpc(config: &ServerConfig) -> Arc<ServerConfig> {
    let mut config = config.clone();
    config.alpn_protocols = vec![b"http/1.1".to_vec(), b"h2".to_vec()];
    Arc::new(config)
}

impl ResolvesServerCert for ServedCertificate {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.shown.read().unwrap_or_else(PoisonError::into_inner).chain.key().clone())
    }
}

impl fmt::Debug for ServedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Certificate(until {})", self.expires_at())
    }
}

fn load(files: &TlsFiles, disk: &dyn Disk) -> io::Result<CertificateChain> {
    let (chain, key) = self::files(files, disk)?;
    CertificateChain::from_pem(&chain, &key).map_err(|error| {
        let (cert, key) = (files.cert.display(), files.key.display());
        let text = match error {
            CertificateError::Chain(why) => format!("{cert}: {why}"),
            CertificateError::Key(why) => format!("{key}: {why}"),
            CertificateError::Pair(why) => format!("{key}: does not match {cert}: {why}"),
        };
        io::Error::new(io::ErrorKind::InvalidData, text)
    })
}

/// Chain and key as they lie on disk.
pub fn files(files: &TlsFiles, disk: &dyn Disk) -> io::Result<(Vec<u8>, Zeroizing<Vec<u8>>)> {
    let read = |path: &Path| {
        disk.read(path)?
            .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("{} does not exist", path.display())))
    };
    Ok((read(&files.cert)?, Zeroizing::new(read(&files.key)?)))
}

#[cfg(test)]
mod tests {
    use derp::SelfSigned;

    use super::*;

    fn put(folder: &Path, world: &world::World, name: &str) -> (TlsFiles, SelfSigned) {
        let made = SelfSigned::new(&[name.to_owned()], &*world.clock).unwrap();
        let files = TlsFiles { cert: folder.join("cert.pem"), key: folder.join("key.pem") };
        world.disk.write(&files.cert, made.certificate_pem.as_bytes()).unwrap();
        world.disk.write(&files.key, made.key_pem.as_bytes()).unwrap();
        (files, made)
    }

    #[test]
    fn a_certificate_is_replaced_and_a_broken_one_is_not_taken() {
        let (folder, world) = (tempfile::tempdir().unwrap(), world::real::world());
        let (files, _) = put(folder.path(), &world, "a.example.com");
        let certificate = ServedCertificate::load(&files, &*world.disk).unwrap();
        let now = world.clock.now_ms();
        assert!(certificate.expires_at().0 > now + 800 * 86_400_000, "{certificate:?}");
        assert!(!certificate.reload(&files, &*world.disk).unwrap(), "nothing changed");

        let (_, other) = put(folder.path(), &world, "b.example.com");
        assert!(certificate.reload(&files, &*world.disk).unwrap());
        let shown = certificate.shown.read().unwrap().chain.key().cert[0].clone();

        world.disk.write(&files.cert, b"nothing").unwrap();
        let error = certificate.reload(&files, &*world.disk).unwrap_err().to_string();
        assert!(error.contains("cert.pem: contains no certificate"), "{error}");
        // A chain beside a key that is not its own.
        put(folder.path(), &world, "c.example.com");
        world.disk.write(&files.cert, other.certificate_pem.as_bytes()).unwrap();
        let error = certificate.reload(&files, &*world.disk).unwrap_err().to_string();
        assert!(error.contains("does not match"), "{error}");
        let report = certificate.report();
        assert!(report.error.contains("does not match") && report.source == "files", "{report:?}");
        assert_eq!(report.names, ["b.example.com"]);
        assert_eq!(certificate.shown.read().unwrap().chain.key().cert[0], shown, "the old one stays");
    }
}
