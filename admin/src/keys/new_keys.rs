//! Creating API keys and pre-auth keys, for every interface.

use api::{
    key_format::{self, API, AUTH, NewKey, PREFIX_LEN},
    types::KeyCreator,
};
use state_machine::{ApiKey, Command, Creator, Outcome, PreAuthKey, State};

use crate::{caller::Caller, context::Api, status::ApiError};

/// Stores the key with a new prefix and secret.
pub(crate) async fn create_api_key(api: &Api, caller: &Caller, key: ApiKey) -> Result<NewKey, ApiError> {
    if key.scopes.is_empty() && key.description.starts_with(ApiKey::SESSION) {
        return Err(ApiError::invalid(format!(
            "description: the prefix {:?} is reserved for console sessions",
            ApiKey::SESSION
        )));
    }
    create(api, caller, API, |prefix, secret_sha256| Command::CreateApiKey {
        key: ApiKey { prefix, secret_sha256, ..key },
    })
    .await
}

/// The same for a pre-auth key.
pub(crate) async fn create_pre_auth_key(api: &Api, caller: &Caller, key: PreAuthKey) -> Result<NewKey, ApiError> {
    let command =
        |prefix, secret_sha256| Command::CreatePreAuthKey { key: PreAuthKey { prefix, secret_sha256, ..key } };
    create(api, caller, AUTH, command).await
}

/// The secret of a repeated request follows from the prefix that its first try stored. The prefix is always random, so
/// a request that is repeated after the cluster has forgotten it does not bring a deleted secret back.
async fn create(
    api: &Api,
    caller: &Caller,
    kind: &str,
    command: impl FnOnce(String, [u8; 32]) -> Command,
) -> Result<NewKey, ApiError> {
    let with_prefix = |prefix: &str| key_format::with_prefix(kind, prefix.to_owned(), &*api.random(caller, prefix));
    let fresh = with_prefix(&key_format::letters(PREFIX_LEN, &*api.options.random));
    let outcome = api.propose(caller, command(fresh.prefix.clone(), fresh.secret_sha256)).await?;
    let state = api.written();
    let stored = match outcome {
        Outcome::ApiKey(id) => state.api_keys().get(&id).map(|key| (&key.prefix, key.secret_sha256)),
        Outcome::PreAuthKey(id) => state.pre_auth_key(id).map(|key| (&key.prefix, key.secret_sha256)),
        other => return Err(ApiError::unexpected(other)),
    };
    let (prefix, hash) = stored.ok_or_else(deleted)?;
    let key = if *prefix == fresh.prefix { fresh } else { with_prefix(prefix) };
    if key.secret_sha256 != hash {
        let why = format!(
            "the key {prefix} was created, but its secret cannot be shown again after a key rotation; delete it"
        );
        return Err(ApiError::unfit(&state_machine::codes::SECRETS_CHANGED, why));
    }
    Ok(key)
}

pub(crate) fn deleted() -> ApiError {
    ApiError::not_found("the key was deleted in the meantime")
}

/// A creator as lists show it.
pub(crate) fn creator(state: &State, creator: &Option<Creator>) -> Option<KeyCreator> {
    let creator = creator.as_ref()?;
    let user = creator.user.and_then(|id| state.user(id)).map(|user| user.name.clone());
    Some(KeyCreator { name: creator.name.clone(), user })
}
