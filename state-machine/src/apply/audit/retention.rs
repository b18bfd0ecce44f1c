//! Which entries the audit log keeps. Routine ones have a budget of their own, so that they never displace the others.
//!
//! Discarding them leaves gaps in the hash chain. Each entry therefore also has the hash of the last lasting entry before
//! it (`follows`), which shows that a gap contained nothing else.

use std::{ops::Bound, sync::Arc};

use imbl::ordmap::DiffItem;

use crate::{ApiRequest, Command, Feature, LogEntry, State, indexes::AuditIndex, model::*, state::Tables};

/// Beyond `audit_rows` entries. It is about 130,000 of them, or 350 a day for a year.
const LASTING_BYTES_MAX: u64 = 64 << 20;
/// In a full log, a source with more than one in so many routine entries loses its own first.
const FAIR_SHARES: u64 = 10;

/// Whether the entry is of a kind that nodes and jobs cause in any number. `before`: the tables that it was applied to.
pub(super) fn is_routine(before: &Tables, api: Option<&ApiRequest>, command: &Command) -> bool {
    let key = api.and_then(|request| before.api_keys.get(&request.credential.as_ref()?.key));
    if key.is_some_and(|key| key.role == ApiKeyRole::Personal || key.person().is_some()) {
        return false;
    }
    let is_program = api.is_none() || key.is_some_and(|key| !key.scopes.is_empty());
    // Jobs that were written for Headscale have an administrator's API key.
    let is_for_one_job = |key: &PreAuthKey| key.ephemeral && !key.reusable;
    match command {
        Command::Report { .. }
        | Command::RegisterWithKey { .. }
        | Command::BeginLogin { .. }
        | Command::Logout { .. }
        | Command::ExpireSooner { .. }
        | Command::Elapse => true,
        Command::SignNode { signature, .. } => {
            let key = tailnet_lock::NodeSignature::decode(signature).map(|signature| signature.node_key());
            // Anybody can send a known signature again. The one that admits a lasting node is what an auditor looks for.
            !before.nodes.values().any(|node| node.locked_out && !node.ephemeral && key == Ok(node.node_key))
        }
        Command::CreatePreAuthKey { key } => is_program || is_for_one_job(key),
        Command::ExpirePreAuthKey { id } | Command::DeletePreAuthKey { id } => {
            is_program || before.pre_auth_keys.get(id).is_some_and(|key| is_for_one_job(key))
        }
        Command::DeleteNode { node }
        | Command::RenameNode { node, .. }
        | Command::SetNodeExpiry { node, .. }
        | Command::SetNodeTags { node, .. }
        | Command::SetNodeAddresses { node, .. }
        | Command::SetNodeApproval { node, .. }
        | Command::ApproveRoutes { node, .. }
        | Command::SetNodeAttribute { node, .. }
        | Command::DeleteNodeAttribute { node, .. } => {
            is_program || before.nodes.get(node).is_some_and(|node| node.ephemeral)
        }
        Command::PutService { .. } | Command::DeleteService { .. } | Command::SetServiceApproval { .. } => is_program,
        _ => false,
    }
}

/// Who caused a routine entry: the caller's key, the key that added a node, or else the node that changed.
pub(super) fn source_of(before: &Tables, after: &Tables, entry: &LogEntry) -> Option<AuditSource> {
    if let Some(request) = &entry.api {
        return request.credential.as_ref().map(|credential| AuditSource::ApiKey(credential.key));
    }
    let of_key = |node: &Node| node.pre_auth_key.map(AuditSource::PreAuthKey);
    // Reports are batched, and most change nothing that is logged.
    let is_logged = |old: &Node, new: &Node| {
        !matches!(entry.command, Command::Report { .. })
            || (&old.given_name, &old.hostname, &old.approved_routes)
                != (&new.given_name, &new.hostname, &new.approved_routes)
    };
    before.nodes.diff(&after.nodes).find_map(|change| match change {
        DiffItem::Add(_, node) | DiffItem::Remove(_, node) => of_key(node),
        DiffItem::Update { old: (_, old), new: (id, new) } => is_logged(old, new).then_some(AuditSource::Node(*id)),
    })
}

impl State {
    /// Whether the audit entry of a change through the API would be a routine one, which displaces no other kind.
    pub fn is_routine_change(&self, request: &ApiRequest, command: &Command) -> bool {
        is_routine(&self.tables, Some(request), command)
    }

    /// The hash that an entry follows; none if a feature level below 8 has discarded it.
    pub fn audit_hash_before(&self, row: &AuditRow) -> Option<[u8; 32]> {
        let earlier = || self.tables.audit.range(..row.number).next_back().map(|(_, earlier)| earlier.hash);
        row.previous.or_else(earlier).or((row.number == 1).then_some([0; 32]))
    }

    /// An entry as a line of an export.
    pub fn audit_line(&self, row: &AuditRow) -> String {
        let before = self.audit_hash_before(row).map(|hash| super::hex_digits(&hash)).unwrap_or_default();
        format!("{{\"before\":\"{before}\",\"hash\":\"{}\",\"record\":{}}}\n", super::hex_digits(&row.hash), row.text)
    }

    /// Whether entries that came directly before this one were discarded.
    pub fn follows_discarded_entries(&self, row: &AuditRow) -> bool {
        row.previous.is_some() || self.audit_hash_before(row).is_none()
    }

    /// Whether people's changes will soon be discarded before their time.
    pub fn is_audit_log_nearly_full(&self) -> bool {
        self.has(Feature::LastingAudit) && self.indexes.lasting_audit.bytes > LASTING_BYTES_MAX / 10 * 9
    }

    pub(super) fn last_lasting_entry(&self) -> Option<&Arc<AuditRow>> {
        self.tables.audit.get(self.indexes.lasting_audit.numbers.get_max()?)
    }

    pub(super) fn append_audit_row(&mut self, row: AuditRow) {
        self.indexes.audit_of(&row).add(&row);
        self.tables.audit.insert(row.number, Arc::new(row));
        while let Some(row) = self.entry_to_discard().cloned() {
            self.indexes.audit_of(&row).remove(&row);
            self.tables.audit.remove(&row.number);
            let next = self.tables.audit.range((Bound::Excluded(row.number), Bound::Unbounded)).next();
            if let Some((_, next)) = next.filter(|(_, next)| next.previous.is_none() && self.has(Feature::LastingAudit))
            {
                let next = AuditRow { previous: Some(row.hash), ..AuditRow::clone(next) };
                self.tables.audit.insert(next.number, Arc::new(next));
            }
        }
    }

    /// Never the newest entry, which the next one continues.
    fn entry_to_discard(&self) -> Option<&Arc<AuditRow>> {
        let (routine, lasting) = (&self.indexes.routine_audit, &self.indexes.lasting_audit);
        let rows = self.settings().audit_rows.max(1);
        let is_large = routine.numbers.len() > 1 && routine.bytes > rows.saturating_mul(AuditIndex::BYTES_PER_ROW);
        if is_large || routine.numbers.len() as u64 > rows {
            let largest =
                routine.largest_source().filter(|(weight, own)| *weight > rows / FAIR_SHARES && own.len() > 1);
            return self.tables.audit.get(largest.map_or(&routine.numbers, |(_, own)| own).get_min()?);
        }
        let oldest =
            self.tables.audit.get(lasting.numbers.get_min().filter(|_| lasting.numbers.len() as u64 > rows)?)?;
        let is_old =
            || oldest.at().is_none_or(|at| self.now().since(at).as_secs() > self.settings().audit_retention_secs);
        (!self.has(Feature::LastingAudit) || lasting.bytes > LASTING_BYTES_MAX || is_old()).then_some(oldest)
    }
}
