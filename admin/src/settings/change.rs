//! Changes of the settings by their configuration keys. What depends on the outside is tried before it is stored.

use std::collections::BTreeMap;

use api::settings::*;
use axum::{Extension, Json as Reply};
use ring::hmac;
use state_machine::{Command, Role, Settings, State, StoredOption};

use super::{effects, values};
use crate::{
    backend::BackendError,
    caller::Caller,
    context::Api,
    request::{Json, Shared, StrictJson},
    status::ApiError,
};

/// The options among the values of a request, with their secrets sealed. None removes one.
type NewOptions = BTreeMap<String, Option<StoredOption>>;

fn new_options(api: &Api, values: &BTreeMap<String, String>) -> NewOptions {
    let option = |(key, text): (&String, &String)| {
        let (key, text) = (key.to_ascii_lowercase(), text.trim());
        let value = api.options.member_options.value(&key, text)?;
        Some((key, Some(value).filter(|_| !text.is_empty())))
    };
    values.iter().filter_map(option).collect()
}

/// The settings with these values, and warnings.
fn with_values(
    api: &Api,
    current: &Settings,
    values: &BTreeMap<String, String>,
    options: &NewOptions,
) -> Result<(Settings, Vec<String>), ApiError> {
    let (mut settings, warnings) = api.options.config_files.parse(current, values).map_err(ApiError::invalid)?;
    for (key, value) in options {
        settings.options.remove(key);
        settings.options.extend(value.clone().map(|value| (key.clone(), value)));
    }
    // Removing what a group is about removes the group.
    for (main, group) in [(StoredOption::ISSUER, "oidc."), ("cluster.backup_url", "cluster.backup_")] {
        if options.get(main) == Some(&None) {
            settings.options.retain(|key, _| !key.starts_with(group) || options.contains_key(key));
        }
    }
    // Otherwise, whoever may change the settings could read the secret by sending it to a provider of their own.
    let secret = api::secrets::OIDC_CLIENT_SECRET;
    let [old, new] = [current, &settings].map(|it| it.options.get(StoredOption::ISSUER));
    if old != new && settings.options.contains_key(secret) && !options.contains_key(secret) {
        return Err(ApiError::invalid(format!("a new oidc.issuer needs {secret} in the same change")));
    }
    Ok((settings, warnings))
}

pub async fn set(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<SetSettingsRequest>,
) -> Result<Reply<SettingsReport>, ApiError> {
    let options = new_options(&api, &request.values);
    let is_proved = proof(&api.signing_key(), &caller, &request.values) == request.proof;
    let how = How { is_dry_run: request.dry_run, is_forced: request.force, is_proved };
    replace(&api, &caller, how, |state| with_values(&api, state.settings(), &request.values, &options)).await.map(Reply)
}

pub async fn roll_back(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<RollBackSettingsRequest>,
) -> Result<Reply<SettingsReport>, ApiError> {
    let state = api.current().await?;
    let to = request.to.unwrap_or(state.settings_version() - 1);
    let earlier = state.settings_history().find(|(version, ..)| version.number - 1 == to).map(|(_, before, _)| before);
    let earlier = earlier.ok_or_else(|| {
        ApiError::not_found(format!("the settings have no earlier version {to}; see: hsraft settings history"))
    })?;
    let wanted = |state: &State| {
        // Sign-in rules that the earlier version lacks stay: without them, each member would follow its own file.
        let settings = values::merged(state.settings(), &earlier, &|_| true);
        Ok((Settings { options: earlier.options.clone(), ..settings }, Vec::new()))
    };
    let how = How { is_dry_run: request.dry_run, is_forced: request.force, is_proved: false };
    replace(&api, &caller, how, wanted).await.map(Reply)
}

#[derive(Clone, Copy)]
struct How {
    is_dry_run: bool,
    is_forced: bool,
    /// A test sign-in with the new settings has led to an administrator.
    is_proved: bool,
}

async fn replace(
    api: &Api,
    caller: &Caller,
    how: How,
    wanted: impl Fn(&State) -> Result<(Settings, Vec<String>), ApiError>,
) -> Result<SettingsReport, ApiError> {
    let command = |state: &State| {
        let (seen, settings) = (Box::new(Settings::clone(state.settings())), Box::new(wanted(state)?.0));
        Ok((Command::ReplaceSettings { seen, settings }, None))
    };
    let (before, members) = (api.current().await?, &api.options.member_options);
    let (old, (new, mut warnings)) = (&**before.settings(), wanted(&before)?);
    let changes_sign_in = old.oidc != new.oidc || old.provider_options() != new.provider_options();
    if changes_sign_in && !how.is_dry_run && !how.is_proved && is_of_provider(&before, caller) {
        return Err(ApiError::invalid(
            "you are signed in through the identity provider, and this change could lock you out; test the sign-in as an \
             administrator first, or use an API key",
        ));
    }
    let mut trials = Vec::new();
    if old.options != new.options {
        // Before the members contact anything.
        state_machine::access::authorize(&before, &caller.rights, api.now(), &command(&before)?.0)?;
        before.preview(command(&before)?.0)?;
        warnings.extend(members.check(old, &new).map_err(ApiError::invalid)?);
        let silent;
        (trials, silent) = members.try_on_members(old, &new).await;
        warnings.extend(silent);
        if !how.is_dry_run && !how.is_forced {
            check_trials(&trials)?;
        }
        if !how.is_dry_run && new.options.values().any(|value| matches!(value, StoredOption::Sealed(_))) {
            members.store_key().await.ok_or_else(|| BackendError::NoQuorum("the secret was not stored".into()))?;
        }
    }
    let after: std::sync::Arc<State> = match how.is_dry_run {
        true => before.preview(command(&before)?.0)?.into(),
        false => api.propose_computed(caller, &command).await.map(|_| api.written())?,
    };
    let mut report = SettingsReport { trials, ..effects::of(&before, after.settings()) };
    report.warnings.extend(warnings);
    Ok(report)
}

fn check_trials(trials: &[SettingsTrial]) -> Result<(), ApiError> {
    let Some(first) = trials.iter().find(|trial| !trial.error.is_empty()) else { return Ok(()) };
    let same = trials.iter().filter(|trial| trial.subject == first.subject && !trial.error.is_empty());
    let members = Vec::from_iter(same.map(|trial| trial.member.as_str())).join(", ");
    Err(ApiError::invalid(format!(
        "nothing was changed, because the {} settings fail on {members}: {}; correct them, or pass --force",
        first.subject, first.error
    )))
}

fn is_of_provider(state: &State, caller: &Caller) -> bool {
    let key = caller.credential.as_ref().and_then(|credential| state.api_keys().get(&credential.key));
    key.is_some_and(|key| key.person().is_some())
}

/// It guards against a mistake of the caller, not against the caller.
fn proof(key: &[u8; 32], caller: &Caller, values: &BTreeMap<String, String>) -> String {
    let text = format!("hsraft tested sign-in 1 {:?} {values:?}", caller.name());
    hex::encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()))
}

pub async fn test_sign_in(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<TestSignInRequest>,
) -> Result<Reply<TestSignIn>, ApiError> {
    let (state, members) = (api.current().await?, &api.options.member_options);
    let (settings, _) = with_values(&api, state.settings(), &request.values, &new_options(&api, &request.values))?;
    members.check(state.settings(), &settings).map_err(ApiError::invalid)?;
    let mut test = members.test_sign_in(&settings, &request.callback).await.map_err(ApiError::invalid)?;
    if matches!(test.role, Some(Role::Owner | Role::Admin)) {
        test.proof = proof(&api.signing_key(), &caller, &request.values);
    }
    Ok(Reply(test))
}
