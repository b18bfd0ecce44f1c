//! Earlier versions of the settings. The settings are large, so a version stores only the way back to the one before.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    Feature,
    model::{Settings, Timestamp},
    replies::SettingsUndo,
    state::State,
};

const VERSIONS_MAX: usize = 100;

/// One change of the settings. Version 1 is what the cluster had before the first recorded change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsVersion {
    pub number: u64,
    pub author: String,
    pub set_at: Timestamp,
    undo: SettingsUndo,
}

impl State {
    pub fn settings_version(&self) -> u64 {
        self.tables.settings_history.get_max().map_or(1, |(number, _)| *number)
    }

    /// Newest first, each with the settings before and after it.
    pub fn settings_history(&self) -> impl Iterator<Item = (&SettingsVersion, Arc<Settings>, Arc<Settings>)> {
        self.tables.settings_history.values().rev().scan(self.settings().clone(), |settings, version| {
            let after = settings.clone();
            version.undo.apply(Arc::make_mut(settings));
            Some((&**version, settings.clone(), after))
        })
    }

    pub(crate) fn record_settings(&mut self, before: &State, author: &str) {
        if !before.is_founded() || !self.has(Feature::SettingsHistory) || before.settings() == self.settings() {
            return;
        }
        let (number, undo) = (self.settings_version() + 1, SettingsUndo::between(before.settings(), self.settings()));
        let version = SettingsVersion { number, author: author.to_owned(), set_at: self.now(), undo };
        self.tables.settings_history.insert(number, Arc::new(version));
        self.tables.settings_history.remove(&number.saturating_sub(VERSIONS_MAX as u64));
    }
}
