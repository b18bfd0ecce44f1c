//! The certificates of `cluster.extra_urls`. Each is ordered by itself, so that an abandoned name holds up no other.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, PoisonError, RwLock},
};

use rustls::ServerConfig;
use state_machine::{AcmeChallengeKind, CertificateRequest, State};

use super::{
    acme::MANUAL_CERTIFICATE,
    tls::{CertificateChain, CertificateSource, ServedCertificate},
};
use crate::options::Options;

pub struct ExtraCertificates {
    names: Vec<String>,
    /// By server name. Clients send none for an address.
    served: RwLock<BTreeMap<String, Arc<ServerConfig>>>,
}

impl ExtraCertificates {
    pub fn new(options: &Options) -> Arc<ExtraCertificates> {
        let hosts = options.extra_urls.iter().filter(|url| url.scheme() == "https").filter_map(|url| url.host_str());
        let names =
            hosts.map(|host| host.trim_matches(['[', ']']).to_owned()).collect::<std::collections::BTreeSet<_>>();
        Arc::new(ExtraCertificates { names: names.into_iter().collect(), served: RwLock::default() })
    }

    /// An uploaded certificate stays. The others are obtained like the main one.
    pub fn requests(&self, main: Option<&CertificateRequest>, state: &State) -> Vec<CertificateRequest> {
        let request = |name: &String| {
            let known = state.certificates().get(name).map(|row| &row.request);
            let is_manual = |request: &&CertificateRequest| request.directory == MANUAL_CERTIFICATE;
            let model = known.filter(is_manual).or(main.filter(|it| !is_manual(it))).or(known).or(main)?;
            let challenge = match model.challenge {
                AcmeChallengeKind::Dns01 if server_name(name).is_empty() => AcmeChallengeKind::TlsAlpn01,
                same => same,
            };
            Some(CertificateRequest { name: name.clone(), challenge, ..model.clone() })
        };
        let is_extra = |name: &&String| main.is_none_or(|main| main.name != **name);
        self.names.iter().filter(is_extra).filter_map(request).collect()
    }

    pub fn update(&self, main: Option<&CertificateRequest>, stored: impl Fn(&str) -> Option<CertificateChain>) {
        let names =
            self.names.iter().filter(|name| main.is_none_or(|main| server_name(&main.name) != server_name(name)));
        let served = names.filter_map(|name| {
            Some((
                server_name(name).to_owned(),
                ServedCertificate::new(stored(name)?, CertificateSource::Given).config(),
            ))
        });
        *self.served.write().unwrap_or_else(PoisonError::into_inner) = served.collect();
    }

    pub fn config_for(&self, server_name: Option<&str>) -> Option<Arc<ServerConfig>> {
        self.served.read().unwrap_or_else(PoisonError::into_inner).get(server_name.unwrap_or_default()).cloned()
    }
}

fn server_name(host: &str) -> &str {
    if host.parse::<IpAddr>().is_ok() { "" } else { host }
}
