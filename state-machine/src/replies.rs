//! The object of a change through the API, as it was before and after that change.
//!
//! It is stored with the answer, so that the reply describes that write whatever has happened since, also when the
//! request is repeated at another member. The states that this file returns are for reading only.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{Command, Outcome, State, indexes::CurrentPolicy, model::*, state::Tables};

/// The object of a command at one time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Image {
    User(Arc<User>),
    /// Without its large fields.
    Node(Arc<Node>),
    PreAuthKey(Arc<PreAuthKey>),
    ApiKey(Arc<ApiKey>),
    Service(Arc<Service>),
    /// Without its text, which the history has.
    Policy(Box<PolicyVersion>),
    /// The settings at this revision. They are large, so each change stores only a [`SettingsUndo`].
    Settings(Revision),
}

impl Image {
    pub fn of(state: &State, command: &Command, outcome: &Outcome) -> Option<Image> {
        match (command, outcome) {
            // A repetition must find the duplicate again.
            (Command::MergeUsers { duplicate: user, .. }, _)
            | (_, Outcome::User(user))
            | (
                Command::RenameUser { user, .. }
                | Command::DeleteUser { user }
                | Command::SetUserRanges { user, .. }
                | Command::SetUserRole { user, .. }
                | Command::SuspendUser { user }
                | Command::RestoreUser { user },
                _,
            ) => state.user(*user).cloned().map(Image::User),
            (_, Outcome::Node(node) | Outcome::Registered(node))
            | (
                Command::RenameNode { node, .. }
                | Command::SetNodeExpiry { node, .. }
                | Command::DeleteNode { node }
                | Command::PurgeNode { node }
                | Command::SetNodeTags { node, .. }
                | Command::EditNodeTags { node, .. }
                | Command::ApproveRoutes { node, .. }
                | Command::EditRoutes { node, .. }
                | Command::MoveNode { node, .. }
                | Command::SetNodeAddresses { node, .. }
                | Command::SetNodeApproval { node, .. }
                | Command::SetNodeNote { node, .. },
                _,
            ) => state.node(*node).map(|node| Image::Node(with_large_fields(node, &Node::default()))),
            (_, Outcome::PreAuthKey(id)) | (Command::ExpirePreAuthKey { id } | Command::DeletePreAuthKey { id }, _) => {
                state.pre_auth_key(*id).cloned().map(Image::PreAuthKey)
            }
            (
                Command::CreateApiKey { key: ApiKey { prefix, .. } }
                | Command::UpdateApiKey { prefix, .. }
                | Command::ExpireApiKey { prefix }
                | Command::DeleteApiKey { prefix },
                _,
            ) => state.api_key_by_prefix(prefix).cloned().map(Image::ApiKey),
            (
                Command::PutService { service: ServiceSpec { name, .. }, .. }
                | Command::DeleteService { name }
                | Command::SetServiceApproval { name, .. }
                | Command::RebalanceService { name },
                _,
            ) => state.service(name).cloned().map(Image::Service),
            (Command::SetPolicy { .. } | Command::ReplacePolicy { .. } | Command::RollBackPolicy { .. }, _) => {
                let version = PolicyVersion::clone(state.policy()?);
                Some(Image::Policy(Box::new(PolicyVersion { text: "".into(), ..version })))
            }
            (Command::ReplaceSettings { .. } | Command::EditDnsRecords { .. }, _) => {
                Some(Image::Settings(state.revision()))
            }
            _ => None,
        }
    }
}

fn with_large_fields(node: &Node, from: &Node) -> Arc<Node> {
    let Node { endpoints, debug_flags, health, offered, attributes, hostinfo, .. } = from.clone();
    let hostinfo = Hostinfo { raw: hostinfo.raw, ..node.hostinfo.clone() };
    Arc::new(Node { endpoints, debug_flags, health, offered, attributes, hostinfo, ..node.clone() })
}

/// What leads from the settings after a change to those before it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SettingsUndo {
    /// The earlier settings without their records, if more than the records changed.
    other_fields: Option<Box<Settings>>,
    /// How many of the later records existed before. They are the first ones.
    kept: usize,
    /// The other earlier records, by position.
    removed: BTreeMap<usize, DnsRecord>,
}

impl SettingsUndo {
    pub fn between(before: &Settings, after: &Settings) -> SettingsUndo {
        let (mut kept, mut removed) = (0, BTreeMap::new());
        for (position, record) in before.extra_records.iter().enumerate() {
            match after.extra_records.get(kept) == Some(record) {
                true => kept += 1,
                false => _ = removed.insert(position, record.clone()),
            }
        }
        let [before, after] = [before, after].map(|it| Settings { extra_records: Vec::new(), ..it.clone() });
        SettingsUndo { other_fields: (before != after).then(|| Box::new(before)), kept, removed }
    }

    pub fn apply(&self, settings: &mut Settings) {
        let mut kept = std::mem::take(&mut settings.extra_records).into_iter().take(self.kept);
        if let Some(earlier) = &self.other_fields {
            settings.clone_from(earlier);
        }
        let record_at = |position| self.removed.get(&position).cloned().or_else(|| kept.next());
        settings.extra_records = (0..usize::MAX).map_while(record_at).collect();
    }
}

impl State {
    /// This state, with the object of a command as that command left it.
    pub fn after_command(&self, id: RequestId) -> State {
        self.with_images(self.tables.requests.get(&id).and_then(|stored| stored.after.as_ref()))
    }

    /// This state, with the objects of a request as they were before it. `id` is that of any of its commands.
    pub fn before_request(&self, id: RequestId) -> State {
        let mut answers = Vec::from_iter(self.tables.requests.range(id.same_request()).map(|(_, stored)| stored));
        answers.sort_by_key(|stored| Reverse(stored.revision));
        self.with_images(answers.into_iter().filter_map(|stored| stored.before.as_ref()))
    }

    /// The node of a command as that command found it.
    pub fn node_before(&self, id: RequestId) -> Option<&Arc<Node>> {
        match self.tables.requests.get(&id)?.before.as_ref()? {
            Image::Node(node) => Some(node),
            _ => None,
        }
    }

    fn with_images<'a>(&self, images: impl IntoIterator<Item = &'a Image>) -> State {
        let mut state = self.clone();
        for image in images {
            let State { tables, indexes, .. } = &mut state;
            match image {
                Image::User(row) => indexes.user(tables.users.insert(row.id, row.clone()).as_deref(), Some(row)),
                Image::Node(row) => {
                    let row = with_large_fields(row, self.node(row.id).unwrap_or(row));
                    indexes.node(tables.nodes.insert(row.id, row.clone()).as_deref(), Some(&row), self.now());
                }
                Image::PreAuthKey(row) => state.put_pre_auth_key(PreAuthKey::clone(row)),
                Image::ApiKey(row) => state.put_api_key(ApiKey::clone(row)),
                Image::Service(row) => {
                    indexes.service(tables.services.insert(row.name.clone(), row.clone()).as_deref(), Some(row));
                }
                Image::Policy(version) if version.number == tables.cluster.last_policy => {}
                Image::Policy(version) => {
                    end_history_at(tables, version);
                    indexes.policy = CurrentPolicy::read(tables);
                }
                Image::Settings(revision) => tables.settings = self.settings_at(*revision),
            }
        }
        state
    }

    fn settings_at(&self, revision: Revision) -> Arc<Settings> {
        let mut settings = self.settings().clone();
        for (_, id) in self.indexes.pinned_requests.range(Revision(revision.0.saturating_add(1))..).rev() {
            if let Some(undo) = self.tables.requests.get(id).and_then(|stored| stored.settings_undo.as_ref()) {
                undo.apply(Arc::make_mut(&mut settings));
            }
        }
        settings
    }
}

fn end_history_at(tables: &mut Tables, version: &PolicyVersion) {
    let (earlier, stored, _) = tables.policies.split_lookup(&version.number);
    tables.policies = earlier.update(version.number, stored.unwrap_or_else(|| Arc::new(version.clone())));
}
