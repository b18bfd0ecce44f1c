//! Replacing the members' certificate authority (CA), and certificates for clients by ACME.
//!
//! ```text
//! RotateAuthority      a second CA: all members trust both, new certificates are signed by the new one
//! MoveCertificate …    each member: it trusts the new CA and uses a certificate signed by it
//! the last of them     the old CA is removed: nobody trusts it any more
//! ```
//!
//! A member that is down delays the removal. It can be removed from the cluster instead.

use super::{check_text, invalid, not_found, secrets::check_secret};
use crate::{
    model::*,
    names,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// The name of the CA's private key among the secrets.
const CA_KEY_SECRET: &str = "ca";
const CERTIFICATE_BYTES_MAX: usize = 8 * 1024;
const CHAIN_BYTES_MAX: usize = 64 * 1024;
const CHALLENGES_MAX: usize = 16;
const ERROR_BYTES_MAX: usize = 1_024;
const CERTIFICATES_MAX: usize = 256;

impl State {
    /// How often the CA was replaced.
    pub fn authority_generation(&self) -> u64 {
        self.authorities().get_max().map_or(0, |(generation, _)| *generation)
    }

    /// Active members that do not trust the newest CA yet, or still use a certificate of another one; empty when no CA
    /// is being replaced.
    pub fn members_to_move(&self) -> Vec<MemberId> {
        let Some((_, newest)) = self.authorities().get_max() else { return Vec::new() };
        if newest.settled_at.is_some() {
            return Vec::new();
        }
        let active = self.members().values().filter(|member| member.state == MemberState::Active);
        active.map(|member| member.id).filter(|id| !newest.moved.contains(id)).collect()
    }

    pub(super) fn rotate_authority(
        &mut self,
        before: DerBytes,
        certificate: DerBytes,
        cross: DerBytes,
        key: SealedSecret,
    ) -> CommandResult {
        for der in [&before, &certificate, &cross] {
            if der.0.is_empty() || der.0.len() > CERTIFICATE_BYTES_MAX {
                let why = reason::ca_certificate_size(CERTIFICATE_BYTES_MAX);
                return Err(invalid(ObjectKind::Certificate, why));
            }
        }
        check_secret(CA_KEY_SECRET, &key)?;
        self.check_seal(&key)?;
        let newest = self.authorities().get_max().map(|(_, newest)| newest.clone());
        if newest.as_ref().is_some_and(|newest| newest.settled_at.is_none()) {
            let waiting = self.members_to_move();
            let name = |id: &MemberId| self.member(*id).map_or_else(|| id.to_string(), |member| member.name.clone());
            return Err(Refusal::RotationUnderWay { waiting: waiting.iter().map(name).collect() });
        }
        if newest.as_ref().is_some_and(|newest| newest.certificate != before) {
            return Err(invalid(ObjectKind::Certificate, reason::ca_rotated_concurrently()));
        }
        if before == certificate {
            return Err(invalid(ObjectKind::Certificate, reason::ca_unchanged()));
        }

        let now = self.now();
        if newest.is_none() {
            self.put_authority(CertificateAuthority {
                certificate: before,
                settled_at: Some(now),
                ..CertificateAuthority::default()
            });
        }
        let generation = newest.map_or(0, |newest| newest.generation) + 1;
        self.put_authority(CertificateAuthority {
            generation,
            certificate,
            cross,
            begun_at: now,
            ..CertificateAuthority::default()
        });
        self.put_secret(CA_KEY_SECRET.to_owned(), key);
        Ok(Outcome::Changed(generation))
    }

    pub(super) fn move_certificate(&mut self, member: MemberId, generation: u64) -> CommandResult {
        self.active_member(member)?;
        let newest = self.authorities().get_max().map(|(_, newest)| newest.clone());
        let Some(newest) = newest.filter(|newest| newest.generation == generation) else {
            return Err(not_found(ObjectKind::Certificate, format!("authority {generation}")));
        };
        if newest.settled_at.is_some() || newest.moved.contains(&member) {
            return Ok(Outcome::Unchanged);
        }
        let mut moved = newest.moved.clone();
        moved.insert(member);
        self.put_authority(CertificateAuthority { moved, ..(*newest).clone() });
        self.finish_ca_rotation();
        Ok(Outcome::Member(member))
    }

    /// After a member was removed: nothing waits for it, and it requests no certificate.
    pub(super) fn members_left(&mut self) {
        self.finish_ca_rotation();
        let gone = |id: &MemberId| self.member(*id).is_none_or(|member| member.state == MemberState::Removed);
        let left = self.certificates().values().flat_map(|row| row.wanted_by.iter().copied()).filter(gone);
        let left: Vec<MemberId> = left.collect();
        for member in left {
            self.drop_certificate_requests(member, &[]);
        }
    }

    /// For a new cluster, which brings its own CA.
    pub(super) fn forget_authorities(&mut self) {
        self.tables.authorities = Default::default();
        let names: Vec<String> = self.certificates().keys().cloned().collect();
        names.iter().for_each(|name| self.forget_certificate(name));
    }

    fn finish_ca_rotation(&mut self) {
        let newest = self.authorities().get_max().map(|(_, newest)| newest.clone());
        let Some(newest) = newest.filter(|newest| newest.settled_at.is_none()) else { return };
        if !self.members_to_move().is_empty() && !crate::mutants::is_active("authority-settles-early") {
            return;
        }
        let settled_at = Some(self.now());
        self.tables.authorities = Default::default();
        self.put_authority(CertificateAuthority { settled_at, ..(*newest).clone() });
    }

    pub(super) fn want_certificates(&mut self, member: MemberId, requests: Vec<CertificateRequest>) -> CommandResult {
        self.active_member(member)?;
        requests
            .iter()
            .try_for_each(|it| check_certificate_request(it, self.has(super::Feature::DomainlessServers)))?;
        let new = requests.iter().filter(|request| !self.certificates().contains_key(&request.name)).count();
        if self.certificates().len() + new > CERTIFICATES_MAX {
            return Err(invalid(ObjectKind::Certificate, reason::too_many_certificates(CERTIFICATES_MAX)));
        }
        let mut has_changed = self.drop_certificate_requests(member, &requests);
        for request in requests {
            has_changed |= self.add_certificate_request(member, request);
        }
        Ok(if has_changed { Outcome::Done } else { Outcome::Unchanged })
    }

    fn add_certificate_request(&mut self, member: MemberId, request: CertificateRequest) -> bool {
        let known = self.certificates().get(&request.name).map(|known| (**known).clone()).unwrap_or_default();
        if known.request == request && known.wanted_by.contains(&member) {
            return false;
        }
        let mut next = known;
        if next.request != request {
            // For another ACME server or challenge, the order in progress and earlier errors no longer count.
            next.order = None;
            (next.failures, next.retry_at) = (0, Timestamp(0));
            next.error.clear();
            self.drop_secret(&ManagedCertificate::next_key(&request.name));
        }
        next.wanted_by.insert(member);
        self.put_certificate(ManagedCertificate { request, ..next });
        true
    }

    /// Drops all requests of a member except `but`. A certificate that nobody requests is deleted with its key.
    fn drop_certificate_requests(&mut self, member: MemberId, but: &[CertificateRequest]) -> bool {
        let others = self
            .certificates()
            .values()
            .filter(|row| but.iter().all(|it| it.name != row.request.name) && row.wanted_by.contains(&member));
        let others: Vec<ManagedCertificate> = others.map(|row| (**row).clone()).collect();
        let any = !others.is_empty();
        for mut row in others {
            row.wanted_by.remove(&member);
            match row.wanted_by.is_empty() {
                true => self.forget_certificate(&row.request.name),
                false => self.put_certificate(row),
            }
        }
        any
    }

    fn forget_certificate(&mut self, name: &str) {
        self.drop_certificate(name);
        self.drop_secret(&ManagedCertificate::key(name));
        self.drop_secret(&ManagedCertificate::next_key(name));
    }

    fn certificate(&self, name: &str) -> Result<ManagedCertificate, Refusal> {
        let known = self.certificates().get(name).ok_or_else(|| not_found(ObjectKind::Certificate, name))?;
        Ok((**known).clone())
    }

    pub(super) fn order_certificate(&mut self, name: &str, order: AcmeOrder, key: SealedSecret) -> CommandResult {
        let known = self.certificate(name)?;
        let secret = ManagedCertificate::next_key(name);
        check_secret(&secret, &key)?;
        self.check_seal(&key)?;
        check_text(ObjectKind::Certificate, "URL of the order", &order.url, 2_048)?;
        if order.challenges.len() > CHALLENGES_MAX {
            return Err(invalid(ObjectKind::Certificate, reason::too_many_challenges(CHALLENGES_MAX)));
        }
        for challenge in &order.challenges {
            check_text(ObjectKind::Certificate, "token of a challenge", &challenge.token, 512)?;
            check_text(ObjectKind::Certificate, "answer to a challenge", &challenge.authorization, 1_024)?;
        }
        self.put_secret(secret, key);
        let order = Some(AcmeOrder { begun_at: self.now(), ..order });
        self.put_certificate(ManagedCertificate { order, ..known });
        Ok(Outcome::Done)
    }

    pub(super) fn issue_certificate(
        &mut self,
        name: &str,
        chain: String,
        not_before: Timestamp,
        not_after: Timestamp,
        key: SealedSecret,
    ) -> CommandResult {
        let known = self.certificate(name)?;
        let secret = ManagedCertificate::key(name);
        check_secret(&secret, &key)?;
        self.check_seal(&key)?;
        if chain.is_empty() || chain.len() > CHAIN_BYTES_MAX {
            return Err(invalid(ObjectKind::Certificate, reason::chain_size(CHAIN_BYTES_MAX)));
        }
        if not_after <= not_before {
            return Err(invalid(ObjectKind::Certificate, reason::certificate_validity()));
        }
        self.put_secret(secret, key);
        self.drop_secret(&ManagedCertificate::next_key(name));
        self.put_certificate(ManagedCertificate {
            chain,
            issuer: known.request.directory.clone(),
            not_before,
            not_after,
            order: None,
            failures: 0,
            error: String::new(),
            retry_at: Timestamp(0),
            ..known
        });
        Ok(Outcome::Done)
    }

    pub(super) fn fail_certificate(&mut self, name: &str, error: String, retry_at: Timestamp) -> CommandResult {
        let known = self.certificate(name)?;
        let mut error: String = error.chars().map(|letter| if letter.is_control() { ' ' } else { letter }).collect();
        while error.len() > ERROR_BYTES_MAX {
            error.pop();
        }
        self.drop_secret(&ManagedCertificate::next_key(name));
        let failures = known.failures.saturating_add(1);
        self.put_certificate(ManagedCertificate { order: None, failures, error, retry_at, ..known });
        Ok(Outcome::Done)
    }
}

fn check_certificate_request(request: &CertificateRequest, allows_ipv6: bool) -> Result<(), Refusal> {
    if !(allows_ipv6 && request.name.parse::<std::net::IpAddr>().is_ok()) {
        names::check_domain(&request.name)
            .map_err(|why| invalid(ObjectKind::Certificate, reason::in_certificate_name(&request.name).because(why)))?;
    }
    for (field, text, max) in [("name", &request.name, 253), ("directory", &request.directory, 2_048)] {
        if text.is_empty() {
            return Err(invalid(ObjectKind::Certificate, reason::field_missing(field)));
        }
        check_text(ObjectKind::Certificate, field, text, max)?;
    }
    check_text(ObjectKind::Certificate, "e-mail address", &request.email, 320)
}
