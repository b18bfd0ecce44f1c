//! Sign-ins at a login provider: redirect, callback, confirmation. Each step may arrive through another member.
//!
//! The server talks to the provider and verifies its tokens. Here each step is applied once and in order.

use std::time::Duration;

use super::{check_text, invalid, not_found, people::check_identity};
use crate::{
    eviction::{address_block, of_largest_source},
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// The time for the whole sign-in.
const SIGN_IN_LIFETIME: Duration = Duration::from_secs(15 * 60);
/// Anybody who knows the URL of a login can start one. When the limit is reached, the source with the most loses one.
const SIGN_INS_MAX: usize = 4_096;
/// Browser tabs that one person may have open for a login; the oldest sign-in is dropped.
const SIGN_INS_PER_SUBJECT_MAX: usize = 8;

impl State {
    pub(super) fn begin_sign_in(&mut self, id: String, subject: SignInSubject, provider: String) -> CommandResult {
        let is_hash = id.len() == 64 && id.bytes().all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte));
        if !is_hash {
            return Err(invalid(ObjectKind::SignIn, reason::sign_in_id_syntax()));
        }
        check_text(ObjectKind::SignIn, "provider", &provider, 2_048)?;
        if self.sign_in(&id).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::SignIn, name: id });
        }
        let ends = self.subject_waits_until(&subject)?;
        let mut of_subject = self.sign_ins_of(&subject);
        while of_subject.len() >= SIGN_INS_PER_SUBJECT_MAX {
            self.drop_sign_in(&of_subject.remove(0));
        }
        while self.sign_ins().len() >= SIGN_INS_MAX
            && let Some(id) = self.sign_in_to_drop()
        {
            self.drop_sign_in(&id);
        }
        let now = self.now();
        self.put_sign_in(SignIn {
            id,
            subject,
            provider,
            created_at: now,
            expires_at: now.after(SIGN_IN_LIFETIME).min(ends),
            progress: SignInProgress::Away,
        });
        Ok(Outcome::Done)
    }

    /// The source of a sign-in is that of its login or SSH check.
    fn sign_in_to_drop(&self) -> Option<String> {
        let mut oldest_first = self.indexes.sign_ins_by_age.keys().filter_map(|(_, id)| self.sign_in(id));
        if !self.has(crate::Feature::FairTables) {
            return oldest_first.next().map(|row| row.id.clone());
        }
        let rows = of_largest_source(oldest_first, |row| match &row.subject {
            SignInSubject::Login(id) => (self.login(id).and_then(|login| login.source).map(address_block), None),
            SignInSubject::SshCheck(id) => (None, self.ssh_check(id).map(|check| check.target)),
        });
        rows.first().map(|row| row.id.clone())
    }

    /// The provider has identified the user. Accepted once; a second callback is refused.
    pub(super) fn prove_sign_in(
        &mut self,
        id: &str,
        identity: OidcIdentity,
        confirm_sha256: [u8; 32],
    ) -> CommandResult {
        let row = self.open_sign_in(id)?;
        if row.progress != SignInProgress::Away {
            return Err(Refusal::LoginOver);
        }
        self.subject_waits_until(&row.subject)?;
        check_identity(&identity)?;
        self.check_person_not_suspended(&identity)?;
        if let SignInSubject::SshCheck(check) = &row.subject {
            self.check_owner_of_source(check, &identity)?;
        }
        self.put_sign_in(SignIn { progress: SignInProgress::Proved { identity, confirm_sha256 }, ..row });
        Ok(Outcome::Done)
    }

    /// The user's decision on the confirmation page.
    pub(super) fn finish_sign_in(
        &mut self,
        id: &str,
        confirm_sha256: [u8; 32],
        accept: bool,
        seed: u64,
    ) -> CommandResult {
        let row = self.open_sign_in(id)?;
        let SignInProgress::Proved { identity, confirm_sha256: expected } = &row.progress else {
            return Err(Refusal::LoginOver);
        };
        if *expected != confirm_sha256 {
            return Err(Refusal::LoginOver);
        }
        self.check_person_not_suspended(identity)?;
        // User and node are changed together or not at all.
        let mut next = self.clone();
        let outcome = match (&row.subject, accept) {
            (SignInSubject::Login(login), true) => {
                let user = next.put_person(identity);
                next.finish_login(login, user, (RegisterMethod::Oidc, false), identity.expiry, seed)?
            }
            (SignInSubject::Login(login), false) => {
                let verb = if next.has(crate::Feature::ReasonCodes) { "rejected" } else { "turned away" };
                next.reject_login(login, format!("{verb} by {}", display_name(identity)))?
            }
            (SignInSubject::SshCheck(check), true) => {
                next.check_owner_of_source(check, identity)?;
                next.approve_ssh_check(check, format!("oidc {}", display_name(identity)))?
            }
            (SignInSubject::SshCheck(check), false) => {
                next.reject_ssh_check(check, format!("oidc {}", display_name(identity)))?
            }
        };
        next.put_sign_in(SignIn { progress: SignInProgress::Over, ..row });
        *self = next;
        Ok(outcome)
    }

    /// Whoever approves an SSH connection must own the node that it comes from (as in Headscale).
    fn check_owner_of_source(&self, check: &str, identity: &OidcIdentity) -> Result<(), Refusal> {
        let check = self.ssh_check(check).ok_or_else(|| not_found(ObjectKind::SshCheck, check))?;
        let source = self.node(check.source).ok_or_else(|| not_found(ObjectKind::Node, check.source))?;
        let person = self.user_by_provider_id(&identity.provider_id).map(|user| user.id);
        match person.is_some() && !source.is_tagged() && source.user == person {
            true => Ok(()),
            false => {
                let why = reason::source_of_other_user(&source.given_name, display_name(identity));
                Err(invalid(ObjectKind::SshCheck, why))
            }
        }
    }

    fn open_sign_in(&self, id: &str) -> Result<SignIn, Refusal> {
        let row = self.sign_in(id).filter(|row| row.expires_at > self.now()).ok_or(Refusal::LoginOver)?;
        Ok((**row).clone())
    }

    /// Until when the login or the SSH check can be decided; refused when it is over.
    fn subject_waits_until(&self, subject: &SignInSubject) -> Result<Timestamp, Refusal> {
        let now = self.now();
        let until = match subject {
            SignInSubject::Login(id) => {
                let login = self.login(id).ok_or_else(|| not_found(ObjectKind::Login, id))?;
                (login.result == LoginResult::Waiting).then_some(login.expires_at)
            }
            SignInSubject::SshCheck(id) => {
                let check = self.ssh_check(id).ok_or_else(|| not_found(ObjectKind::SshCheck, id))?;
                (check.result == SshCheckResult::Waiting).then_some(check.expires_at)
            }
        };
        until.filter(|until| *until > now).ok_or(Refusal::LoginOver)
    }

    /// Sign-ins for one login or SSH check, oldest first.
    fn sign_ins_of(&self, subject: &SignInSubject) -> Vec<String> {
        let from = (subject.clone(), Timestamp(0), String::new());
        let of_subject = self.indexes.sign_ins_by_subject.range(from..);
        let of_subject = of_subject.take_while(|((other, _, _), ())| other == subject);
        of_subject.map(|((_, _, id), ())| id.clone()).collect()
    }
}

/// A name for messages: the mail address, the user name, or the id at the provider.
fn display_name(identity: &OidcIdentity) -> &str {
    let names = [&identity.email, &identity.name, &identity.provider_id];
    names.into_iter().find(|name| !name.is_empty()).map_or("somebody", String::as_str)
}
