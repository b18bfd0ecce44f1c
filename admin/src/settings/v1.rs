//! `/api/v1/cluster/settings`: the settings in effect, their history, and this member's files.

use std::collections::BTreeMap;

use api::settings::*;
use axum::{Extension, Json as Reply};
use serde_json::Value;
use state_machine::{Command, Feature, Refusal, Settings, State, Timestamp};

use super::{
    effects,
    values::{self, SETTINGS},
};
use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Query, Shared, StrictJson},
    status::ApiError,
};

pub async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<SettingList>, ApiError> {
    let state = api.read(&query).await?;
    let (origins, differences) = (origins(&state), api.options.config_files.differences(&state));
    let settings = SETTINGS.iter().filter_map(|setting| {
        let value = setting.value(state.settings())?;
        let unchanged =
            if setting.value(&Settings::default()).as_ref() == Some(&value) { "default" } else { "initial" };
        let (origin, changed_at) = origins.get(setting.field).cloned().unwrap_or((unchanged.into(), None));
        let file_differs = differences.iter().any(|name| values::key_of(name) == values::key_of(setting.key));
        Some(SettingValue { key: setting.key.into(), value, origin, changed_at, file_differs })
    });
    Ok(Reply(SettingList { version: state.settings_version(), settings: settings.collect() }))
}

/// From the audit log, which reaches further back than the history.
fn origins(state: &State) -> BTreeMap<String, (String, Option<Timestamp>)> {
    let mut origins = BTreeMap::new();
    for row in state.audit_log().values().filter(|row| row.text.contains(r#""object":"settings""#)) {
        let record: Value = serde_json::from_str(&row.text).unwrap_or_default();
        let changes = record["changes"].as_array().into_iter().flatten().filter(|it| it["object"] == "settings");
        let fields = changes.filter_map(|it| it["before"].as_object().and(it["after"].as_object())).flatten();
        let by = record["by"].as_str().unwrap_or_default();
        origins.extend(fields.map(|(field, _)| (field.clone(), (by.to_owned(), row.at()))));
    }
    origins
}

pub async fn history(Shared(api): Shared<Api>, query: Query) -> Result<Reply<SettingsHistory>, ApiError> {
    let state = api.read(&query).await?;
    require_history(&state)?;
    let mut versions = Vec::new();
    let mut after = values::entries(state.settings());
    for (version, before, _) in state.settings_history() {
        let before = values::entries(&before);
        let (author, changes) = (version.author.clone(), values::changes(&before, &after));
        versions.push(SettingsHistoryEntry { number: version.number, author, set_at: Some(version.set_at), changes });
        after = before;
    }
    Ok(Reply(SettingsHistory { versions }))
}

fn require_history(state: &State) -> Result<(), Refusal> {
    let (needs, at) = (Feature::SettingsHistory.level(), state.feature_level());
    if at < needs { Err(Refusal::LevelTooLow { needs, at }) } else { Ok(()) }
}

pub async fn set(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<SetSettingsRequest>,
) -> Result<Reply<SettingsReport>, ApiError> {
    let wanted =
        |state: &State| api.options.config_files.parse(state.settings(), &request.values).map_err(ApiError::invalid);
    replace(&api, &caller, request.dry_run, wanted).await.map(Reply)
}

pub async fn roll_back(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<RollBackSettingsRequest>,
) -> Result<Reply<SettingsReport>, ApiError> {
    let state = api.current().await?;
    require_history(&state)?;
    let to = request.to.unwrap_or(state.settings_version() - 1);
    let earlier = state.settings_history().find(|(version, ..)| version.number - 1 == to).map(|(_, before, _)| before);
    let earlier = earlier.ok_or_else(|| {
        ApiError::not_found(format!("the settings have no earlier version {to}; see: hsraft settings history"))
    })?;
    // Sign-in rules that the earlier version lacks stay: without them, each member would follow its own file.
    let wanted = |state: &State| Ok((values::merged(state.settings(), &earlier, &|_| true), Vec::new()));
    replace(&api, &caller, request.dry_run, wanted).await.map(Reply)
}

async fn replace(
    api: &Api,
    caller: &Caller,
    is_dry_run: bool,
    wanted: impl Fn(&State) -> Result<(Settings, Vec<String>), ApiError>,
) -> Result<SettingsReport, ApiError> {
    let command = |state: &State| {
        let (seen, settings) = (Box::new(Settings::clone(state.settings())), Box::new(wanted(state)?.0));
        Ok((Command::ReplaceSettings { seen, settings }, None))
    };
    let before = api.current().await?;
    let warnings = wanted(&before)?.1;
    let after: std::sync::Arc<State> = match is_dry_run {
        true => before.preview(command(&before)?.0)?.into(),
        false => api.propose_computed(caller, &command).await.map(|_| api.written())?,
    };
    let mut report = effects::of(&before, after.settings());
    report.warnings.extend(warnings);
    Ok(report)
}

pub async fn reload(
    Shared(api): Shared<Api>,
    Json(request): StrictJson<ReloadRequest>,
) -> Result<Reply<SettingsReport>, ApiError> {
    api.options.config_files.reload(request).await.map(Reply).map_err(ApiError::invalid)
}
