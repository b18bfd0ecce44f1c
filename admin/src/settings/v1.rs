//! `/api/v1/cluster/settings`: the settings in effect, their history, and this member's files.

use std::collections::BTreeMap;

use api::settings::*;
use axum::Json as Reply;
use serde_json::Value;
use state_machine::{Settings, State, Timestamp};

use super::values::{self, SETTINGS};
use crate::{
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
        let group = setting.key.rsplit_once('.').map_or(setting.key, |(section, _)| section).to_owned();
        Some(SettingValue { key: setting.key.into(), value, origin, changed_at, file_differs, secret: false, group })
    });
    let mut options = api.options.member_options.list(&state);
    let has_options = !state.settings().options.is_empty();
    for (version, before, after) in state.settings_history().take_while(|_| has_options) {
        let unknown = options.iter_mut().filter(|it| it.origin == "initial" && it.changed_at.is_none());
        for option in unknown.filter(|it| before.options.get(&it.key) != after.options.get(&it.key)) {
            (option.origin, option.changed_at) = (version.author.clone(), Some(version.set_at));
        }
    }
    Ok(Reply(SettingList { version: state.settings_version(), settings: settings.chain(options).collect() }))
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
    let mut versions = Vec::new();
    let mut after = values::all_entries(state.settings());
    for (version, before, _) in state.settings_history() {
        let before = values::all_entries(&before);
        let (author, changes) = (version.author.clone(), values::changes(&before, &after));
        versions.push(SettingsHistoryEntry { number: version.number, author, set_at: Some(version.set_at), changes });
        after = before;
    }
    Ok(Reply(SettingsHistory { versions }))
}

pub async fn reload(
    Shared(api): Shared<Api>,
    Json(request): StrictJson<ReloadRequest>,
) -> Result<Reply<SettingsReport>, ApiError> {
    api.options.config_files.reload(request).await.map(Reply).map_err(ApiError::invalid)
}
