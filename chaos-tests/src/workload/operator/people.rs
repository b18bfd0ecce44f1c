//! API keys that are revoked while operators use them, and employees who join, change their identity and leave.

use state_machine::{
    ApiKey, ApiKeyId, ApiKeyRole, ApiRequest, Command, Delegation, NodeId, OidcIdentity, Outcome, Proposer, Refusal,
    Role, UserId,
    access::{Credential, Denial},
};

use super::{Answer, Operator, create_user};
use crate::{history::Subject, workload::letters};

/// The newest keys, of which operators use any: nobody tells them of a revocation.
const KEYS_IN_USE: usize = 4;

#[derive(Clone)]
pub struct OperatorKey {
    id: ApiKeyId,
    prefix: String,
}

/// An administrator with a node and a personal key.
#[derive(Clone)]
pub struct Employee {
    user: UserId,
    node: NodeId,
    key: OperatorKey,
}

impl Operator {
    /// Asks with one of the keys in use. If that is refused, or for some requests at once, through the Unix socket.
    pub(super) async fn ask_api(&self, command: Command) -> Answer {
        let key = self.shared.objects.borrow().keys.get(self.entropy.below(KEYS_IN_USE as u64 + 1) as usize).cloned();
        let Some(OperatorKey { id, prefix }) = key else { return self.ask_socket(command).await };
        let credential = Some(Credential { key: id, ..Credential::default() });
        let api = Some(Box::new(ApiRequest { credential, ..ApiRequest::default() }));
        match self.ask_as(Proposer { by: format!("api key {prefix}"), api }, command.clone()).await {
            Some(Err(Refusal::Denied(Denial::InvalidCredential))) => {
                self.shared.history.borrow_mut().refused_keys.insert(prefix);
                self.shared.count_feature("request with a revoked key".into());
                self.ask_socket(command).await
            }
            Some(Ok(outcome)) => {
                self.shared.count_feature("change with a key".into());
                Some(Ok(outcome))
            }
            other => other,
        }
    }

    async fn ask_socket(&self, command: Command) -> Answer {
        self.ask_as(Proposer { by: "cli".into(), api: Some(Box::default()) }, command).await
    }

    /// Creates a key, and revokes an older one.
    pub(super) async fn rotate_api_key(&self) {
        let old = self.pick(&self.shared.objects.borrow().keys);
        self.create_api_key(ApiKeyRole::Admin, None).await;
        let Some(OperatorKey { prefix, .. }) = old else { return };
        let command = match self.entropy.below(2) {
            0 => Command::ExpireApiKey { prefix: prefix.clone() },
            _ => Command::DeleteApiKey { prefix: prefix.clone() },
        };
        self.revoke(&prefix, command).await;
    }

    pub(super) async fn create_api_key(&self, role: ApiKeyRole, user: Option<UserId>) -> Option<OperatorKey> {
        let prefix = letters(&self.entropy, 12);
        let row = ApiKey { prefix: prefix.clone(), role, user, ..ApiKey::default() };
        let Outcome::ApiKey(id) = self.ask_socket(Command::CreateApiKey { key: row }).await?.ok()? else { return None };
        let (key, keys) = (OperatorKey { id, prefix }, &mut self.shared.objects.borrow_mut().keys);
        keys.insert(0, key.clone());
        keys.truncate(KEYS_IN_USE);
        Some(key)
    }

    /// Returns whether the command changed something.
    async fn revoke(&self, prefix: &str, command: Command) -> bool {
        self.shared.history.borrow_mut().revoked_keys.entry(prefix.into()).or_default();
        let is_done = matches!(self.ask_socket(command).await, Some(Ok(outcome)) if outcome != Outcome::Unchanged);
        if is_done {
            let history = &mut *self.shared.history.borrow_mut();
            history.revoked_keys.entry(prefix.into()).or_default().get_or_insert(history.floor);
        }
        is_done
    }

    /// Ends at the first request without an answer.
    pub(super) async fn hire(&self, name: String, number: u64) -> Option<()> {
        let user = match self.entropy.below(3) {
            0 => self.sign_in(&name).await?,
            how => {
                let Outcome::User(user) = self.ask_api(create_user(&name)).await?.ok()? else { return None };
                let command = match how {
                    1 => Command::LinkUser { user, provider_id: provider_id(&name) },
                    _ => Command::MergeUsers { duplicate: self.sign_in(&name).await?, into: user },
                };
                self.write(Subject::Identity(user), provider_id(&name), command).await.then_some(user)?
            }
        };
        let role = Command::SetUserRole { user, role: Role::Admin, delegation: Delegation::default() };
        self.ask_socket(role).await?.ok()?;
        let node = self.log_in_with_approval(user, number).await?;
        let key = self.create_api_key(ApiKeyRole::Personal, Some(user)).await?;
        self.shared.objects.borrow_mut().employees.push(Employee { user, node, key });
        Some(())
    }

    async fn sign_in(&self, name: &str) -> Option<UserId> {
        let identity = OidcIdentity { provider_id: provider_id(name), name: name.into(), ..OidcIdentity::default() };
        let Outcome::User(user) = self.ask(Command::RefreshUser { identity }).await?.ok()? else { return None };
        Some(user)
    }

    pub(super) async fn link_new_identity(&self, name: &str) {
        let Some(Employee { user, .. }) = self.pick(&self.shared.objects.borrow().employees) else { return };
        let command = Command::LinkUser { user, provider_id: provider_id(name) };
        self.write(Subject::Identity(user), provider_id(name), command).await;
    }

    /// By an administrator, or because the provider no longer admits the person.
    pub(super) async fn offboard(&self) {
        let Some(Employee { user, node, key }) = self.shared.objects.borrow_mut().employees.pop() else { return };
        let provider_id = self.cluster.latest().user(user).map(|user| user.provider_id.clone());
        let command = match provider_id.filter(|_| self.entropy.below(2) == 0) {
            Some(provider_id) => {
                Command::DenyUser { identity: OidcIdentity { provider_id, ..OidcIdentity::default() } }
            }
            None => Command::OffboardUsers { users: [user].into(), held_answers: false },
        };
        if self.revoke(&key.prefix, command).await {
            self.shared.history.borrow_mut().offboarded_nodes.insert(node);
            self.shared.count_feature("offboard user".into());
        }
    }
}

fn provider_id(subject: &str) -> String {
    format!("https://idp.example/{subject}")
}
