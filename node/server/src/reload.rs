//! What a member takes over from its files while it runs (SIGHUP), and what waits for a restart.

use std::collections::BTreeSet;

use admin::settings::values::key_of;
use api::settings::{ReloadRequest, SettingsReport};

use crate::{
    certificates::{client_certificate, tls},
    options::Options,
    server::Server,
};

/// One line for the log, after the warnings.
pub fn log(report: &SettingsReport) {
    report.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let list = |items: &[String]| if items.is_empty() { "nothing".to_owned() } else { items.join(", ") };
    let keys = BTreeSet::from_iter(report.changes.iter().map(|change| key_of(&change.key).to_owned()));
    let taken = list(&Vec::from_iter(keys.into_iter().chain(report.reloaded.clone())));
    match report.not_applied.is_empty() && report.needs_restart.is_empty() {
        true => tracing::info!(taken, "reloaded"),
        false => tracing::warn!(
            taken,
            refused = list(&report.not_applied),
            needs_restart = list(&report.needs_restart),
            "reloaded in part"
        ),
    }
}

impl Server {
    /// Applies the edits in the files, and reads the certificates again.
    pub async fn reload(&self, new: &Options, request: &ReloadRequest) -> Result<SettingsReport, String> {
        let mut report = self.settings.reload(new, request).await?;
        for key in new.oidc.iter().flat_map(|oidc| &oidc.misspelled) {
            report.not_applied.push(format!("the oidc rules ({key} is unknown; see: hsraft configtest)"));
        }
        if !request.dry_run {
            self.reload_certificates(new, &mut report);
            self.records_file.send_replace(new.extra_records_path.clone());
        }
        Ok(report)
    }

    /// Lists the errors of a failed reload in `hsraft status`.
    pub async fn report_invalid_files(&self, errors: Vec<String>) {
        self.settings.report_invalid(errors).await;
    }

    fn reload_certificates(&self, new: &Options, report: &mut SettingsReport) {
        self.files.send_replace(client_certificate::CertificateFiles::of(new));
        let disk = &*self.world.disk;
        if let (Some(certificate), Some(files)) = (&self.certificate, &new.client_tls) {
            match certificate.reload(files, disk) {
                Ok(true) => report.reloaded.push("tls_cert_path".to_owned()),
                Ok(false) => {}
                Err(error) => report.not_applied.push(format!("tls_cert_path ({error})")),
            }
        }
        let relays = self.relay().zip(new.relay.as_ref().and_then(|relay| relay.tls.as_ref()));
        if let Some((relay, files)) = relays {
            let read = tls::files(files, disk)
                .map_err(|error| error.to_string())
                .and_then(|(chain, key)| derp::Certificate::from_pem(&chain, &key).map_err(|error| error.to_string()));
            match read {
                Ok(certificate) if relay.certificate_leaf().as_ref() != Some(certificate.leaf()) => {
                    relay.replace_certificate(certificate);
                    report.reloaded.push("the relay's certificate".to_owned());
                }
                Ok(_) => {}
                Err(error) => report.not_applied.push(format!("the relay's certificate ({error})")),
            }
        }
    }
}
