//! A self-signed certificate that clients know by its pin in the DERP map.
//!
//! A new one is stored first, then published, and served only when the cluster has its pin. So neither a crash nor an
//! outage of the cluster leaves a relay with a certificate that its clients reject.

use std::{
    io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use state_machine::{CertificatePin, Timestamp};
use world::World;

/// Has private keys, and therefore no Debug.
pub struct SelfSignedStore {
    file: PathBuf,
    /// The published one, if that is another, and the newest.
    certificates: Vec<PinnedCertificate>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct PinnedCertificate {
    name: String,
    pub pin: CertificatePin,
    valid_from: Timestamp,
    pub expires_at: Timestamp,
    certificate: String,
    key: String,
}

impl SelfSignedStore {
    /// Creates a certificate for `name` if there is none.
    pub fn open(folder: &Path, name: &str, world: &World) -> io::Result<SelfSignedStore> {
        let file = folder.join(raft::data_dir::SELF_SIGNED_FILE);
        let damaged =
            |_| io::Error::other(format!("{} is damaged; remove it to create a new certificate", file.display()));
        let stored =
            world.disk.read(&file)?.map(|bytes| serde_json::from_slice(&bytes)).transpose().map_err(damaged)?;
        let mut store = SelfSignedStore { file, certificates: stored.unwrap_or_default() };
        if store.certificates.is_empty() {
            world.disk.create_dir_all(folder)?;
            store.renew(name, None, world)?;
        }
        Ok(store)
    }

    /// Returns the certificate to publish: a new one after two thirds of its life, or for another name.
    pub fn renew(
        &mut self,
        name: &str,
        published: Option<CertificatePin>,
        world: &World,
    ) -> io::Result<&PinnedCertificate> {
        let is_current = |it: &PinnedCertificate| {
            let renew_at = it.valid_from.after(it.expires_at.since(it.valid_from) / 3 * 2);
            it.name == name && (it.valid_from..renew_at).contains(&Timestamp(world.clock.now_ms()))
        };
        if !self.certificates.last().is_some_and(is_current) {
            let kept = self.certificates.iter().filter(|it| Some(it.pin) == published).cloned();
            let certificates = Vec::from_iter(kept.chain([PinnedCertificate::new(name, world)?]));
            world.disk.write(&self.file, &serde_json::to_vec(&certificates)?)?;
            self.certificates = certificates;
            tracing::info!(name, "created a self-signed certificate for the relay");
        }
        Ok(self.served(None))
    }

    /// The one with the published pin, or else the newest.
    pub fn served(&self, published: Option<CertificatePin>) -> &PinnedCertificate {
        let all = &self.certificates;
        all.iter().find(|it| Some(it.pin) == published).or(all.last()).expect("opening creates one")
    }
}

impl PinnedCertificate {
    fn new(name: &str, world: &World) -> io::Result<PinnedCertificate> {
        let made = derp::SelfSigned::for_pinning(name, &*world.clock).map_err(io::Error::other)?;
        let parsed = made.certificate().map_err(io::Error::other)?;
        let facts = super::tls::parse_certificate(parsed.leaf()).map_err(io::Error::other)?;
        Ok(PinnedCertificate {
            name: name.to_owned(),
            pin: pin_of(parsed.leaf()),
            valid_from: facts.not_before,
            expires_at: facts.not_after,
            certificate: made.certificate_pem,
            key: made.key_pem.to_string(),
        })
    }

    pub fn load(&self) -> io::Result<derp::Certificate> {
        derp::Certificate::from_pem(self.certificate.as_bytes(), self.key.as_bytes()).map_err(io::Error::other)
    }

    pub fn serve_at(&self, relay: &derp::Relay) -> io::Result<()> {
        if relay.certificate_leaf().is_none_or(|leaf| pin_of(&leaf) != self.pin) {
            relay.replace_certificate(self.load()?);
        }
        Ok(())
    }
}

pub fn pin_of(certificate: &[u8]) -> CertificatePin {
    CertificatePin(Sha256::digest(certificate).into())
}
