//! The certificate shown to clients and its private key: parsed from PEM and checked to match.

use std::sync::Arc;

use rustls::sign::CertifiedKey;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use state_machine::Timestamp;

/// A chain and its key, checked to belong together.
#[derive(Clone, Debug)]
pub struct CertificateChain {
    key: Arc<CertifiedKey>,
    facts: CertificateInfo,
}

/// Fields of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    pub names: Vec<String>,
    pub issuer: String,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
}

impl CertificateInfo {
    /// Less than a quarter of its life is left; renewal begins at a third.
    pub fn is_late(&self, now: Timestamp) -> bool {
        let life = self.not_after.0.saturating_sub(self.not_before.0);
        self.not_after.0.saturating_sub(now.0) < life / 4
    }

    /// Whether it is for this name, itself or by a wildcard.
    pub fn covers(&self, name: &str) -> bool {
        let above = name.split_once('.').map(|(_, above)| format!("*.{above}"));
        self.names.iter().any(|known| known == name || Some(known) == above.as_ref())
    }

    /// An error when clients would reject the certificate for this name now.
    pub fn refuse(&self, name: &str, now: Timestamp) -> Result<(), String> {
        match () {
            () if !self.covers(name) => {
                Err(format!("the certificate is for {}, not for {name}", self.names.join(", ")))
            }
            () if self.not_after <= now => Err(format!("the certificate expired at {}", self.not_after)),
            () if self.not_before > now => {
                Err(format!("the certificate is not valid before {}; check this host's clock", self.not_before))
            }
            () => Ok(()),
        }
    }
}

/// Reads a certificate.
pub fn parse_certificate(leaf: &[u8]) -> Result<CertificateInfo, String> {
    use x509_parser::extensions::GeneralName;
    let (_, parsed) = x509_parser::parse_x509_certificate(leaf).map_err(|error| error.to_string())?;
    let moment = |secs: i64| Timestamp(u64::try_from(secs).unwrap_or(0).saturating_mul(1_000));
    let alternative = parsed.subject_alternative_name().ok().flatten();
    let names = alternative.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_lowercase()),
        GeneralName::IPAddress(bytes) => match <[u8; 4]>::try_from(*bytes) {
            Ok(four) => Some(std::net::Ipv4Addr::from(four).to_string()),
            Err(_) => <[u8; 16]>::try_from(*bytes).ok().map(|bytes| std::net::Ipv6Addr::from(bytes).to_string()),
        },
        _ => None,
    });
    let issuer = parsed.issuer();
    let issuer = [issuer.iter_common_name().next(), issuer.iter_organization().next()];
    let issuer = issuer.into_iter().flatten().find_map(|word| word.as_str().ok()).unwrap_or("unnamed").to_owned();
    Ok(CertificateInfo {
        names: names.take(64).collect(),
        issuer,
        not_before: moment(parsed.validity().not_before.timestamp()),
        not_after: moment(parsed.validity().not_after.timestamp()),
    })
}

impl CertificateChain {
    /// PEM, the server's own certificate first. The texts of the errors name neither file.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<CertificateChain, CertificateError> {
        let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(&world::pem::without_marks(chain))
            .collect::<Result<_, _>>()
            .map_err(|error| CertificateError::Chain(error.to_string()))?;
        let leaf = chain
            .first()
            .ok_or_else(|| CertificateError::Chain("contains no certificate; it must be in PEM format".to_owned()))?;
        let facts = parse_certificate(leaf).map_err(CertificateError::Chain)?;
        let key = PrivateKeyDer::from_pem_slice(&world::pem::without_marks(key))
            .map_err(|error| CertificateError::Key(error.to_string()))?;
        let key = CertifiedKey::from_der(chain, key, &rustls::crypto::ring::default_provider())
            .map_err(|error| CertificateError::Pair(error.to_string()))?;
        Ok(CertificateChain { key: Arc::new(key), facts })
    }

    /// For TLS.
    pub fn key(&self) -> &Arc<CertifiedKey> {
        &self.key
    }

    pub fn facts(&self) -> &CertificateInfo {
        &self.facts
    }
}

/// Why a chain and a key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    #[error("certificate: {0}")]
    Chain(String),
    #[error("key: {0}")]
    Key(String),
    #[error("the key does not match the certificate: {0}")]
    Pair(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_must_match_name_and_time() {
        let facts = CertificateInfo {
            names: vec!["*.example.com".to_owned(), "hs.example.net".to_owned()],
            issuer: String::new(),
            not_before: Timestamp(1_000),
            not_after: Timestamp(2_000),
        };
        let refused = |name: &str, now| facts.refuse(name, Timestamp(now)).err().unwrap_or_default();
        assert_eq!(
            (refused("hs.example.com", 1_500), refused("hs.example.net", 1_500)),
            (String::new(), String::new())
        );
        assert!(refused("a.hs.example.com", 1_500).contains("not for a.hs.example.com"));
        assert!(refused("example.com", 1_500).contains("is for *.example.com, hs.example.net"));
        assert!(refused("hs.example.com", 2_000).contains("expired at"));
        assert!(refused("hs.example.com", 999).contains("check this host's clock"));
    }
}
