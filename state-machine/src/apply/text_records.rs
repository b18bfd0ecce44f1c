//! TXT records with which nodes get certificates for their names (ACME, DNS-01).
//!
//! A node may set `_acme-challenge.` followed by its own name, or by that of a service that it hosts. Names below those
//! are refused, because no map offers a client a certificate for them; and a certificate for `*.NODE` is verified at the
//! same name as one for NODE.

use std::{sync::Arc, time::Duration};

use tailcfg::{MachineKey, NodeKey};

use super::invalid;
use crate::{
    Reason,
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// An ACME server checks the record within seconds and may retry for a minute or two; a DNS server with secondaries may
/// need as long. A record that is left behind must not stay valid.
const TEXT_RECORD_LIFETIME: Duration = Duration::from_secs(10 * 60);
/// One for the name, one for a wildcard, by two ACME servers, and all of it once more. A host has as many for each
/// of its services.
const RECORDS_MAX: usize = 8;
/// How long removing a record from the external DNS server is retried.
pub(crate) const TEXT_RECORD_REMOVAL_RETENTION: Duration = Duration::from_secs(3_600);
/// The maximum length of a DNS name (RFC 1035, 2.3.4), as text.
const NAME_BYTES_MAX: usize = 254;
/// SHA-256 in base64url without padding (RFC 8555, 8.4).
const VALUE_BYTES: usize = 43;

impl State {
    pub(super) fn set_text_record(
        &mut self,
        machine_key: &MachineKey,
        node_key: &NodeKey,
        name: &str,
        value: &str,
    ) -> CommandResult {
        match self.text_record(machine_key, node_key, name, value)? {
            Some(record) => {
                self.put_text_record(record);
                Ok(Outcome::Done)
            }
            None => Ok(Outcome::Unchanged),
        }
    }

    /// The row that a node's request leads to; `None` if it exists and is valid for long enough. Refuses what apply
    /// would refuse.
    pub fn text_record(
        &self,
        machine_key: &MachineKey,
        node_key: &NodeKey,
        name: &str,
        value: &str,
    ) -> Result<Option<TextRecord>, Refusal> {
        let refuse = |why: Reason| Err(invalid(ObjectKind::TextRecord, why));
        let elsewhere = match self.settings().node_certificates {
            NodeCertificateMode::Off => return refuse(reason::node_certificates_off()),
            NodeCertificateMode::Answered => false,
            NodeCertificateMode::Updated => true,
        };
        let node = self.node_with_keys(machine_key, node_key)?;
        if self.is_expired(node.id) {
            return refuse(reason::node_expired());
        }
        self.check_not_suspended(node.user.filter(|_| node.suspended))?;
        if node.unapproved {
            return refuse(reason::node_unapproved());
        }
        if name.len() > NAME_BYTES_MAX {
            return refuse(reason::record_name_too_long());
        }
        let (name, own) = (name.trim_end_matches('.').to_ascii_lowercase(), self.challenge_name(&node.given_name));
        let service = self.service_of_challenge(&name).filter(|service| self.is_host_of(node.id, service));
        let service = service.map(|service| service.id);
        if name != own && service.is_none() {
            return Err(Refusal::NameNotOwn { own });
        }
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        if value.len() != VALUE_BYTES || !value.bytes().all(fits) {
            return refuse(reason::challenge_syntax());
        }
        let now = self.now();
        let known = self.text_records().get(&TextRecord::key(&name, value)).cloned();
        // Records that have ended, or belonged to another node or another mode, are set again.
        let known = known.filter(|known| {
            known.ends_at > now && (known.node, known.service, known.elsewhere) == (node.id, service, elsewhere)
        });
        if known.as_ref().is_some_and(|known| known.ends_at.since(now) > TEXT_RECORD_LIFETIME / 2) {
            return Ok(None);
        }
        let key = TextRecord::key(&name, value);
        let others = self
            .text_records_of_node(node.id)
            .filter(|(other, row)| **other != key && row.ends_at > now && row.service == service);
        if others.count() >= RECORDS_MAX {
            return Err(Refusal::TooManyRecords { most: RECORDS_MAX as u64 });
        }
        let (set_at, acknowledged) = known.map_or((now, false), |known| (known.set_at, known.acknowledged));
        let (node, ends_at) = (node.id, now.after(TEXT_RECORD_LIFETIME));
        let value = value.to_owned();
        Ok(Some(TextRecord { name, value, node, service, set_at, ends_at, elsewhere, acknowledged }))
    }

    /// The external DNS server has the record.
    pub(super) fn acknowledge_text_record(&mut self, name: &str, value: &str) -> CommandResult {
        let known = self.text_records().get(&TextRecord::key(name, value)).cloned();
        match known.filter(|known| known.elsewhere && !known.acknowledged && known.ends_at > self.now()) {
            Some(known) => {
                self.put_text_record(TextRecord { acknowledged: true, ..(*known).clone() });
                Ok(Outcome::Done)
            }
            None => Ok(Outcome::Unchanged),
        }
    }

    /// The external DNS server has removed the record. One that was set again meanwhile stays and is sent again.
    pub(super) fn forget_text_record(&mut self, name: &str, value: &str) -> CommandResult {
        let key = TextRecord::key(name, value);
        let Some(known) = self.text_records().get(&key).cloned() else { return Ok(Outcome::Unchanged) };
        if known.ends_at <= self.now() {
            self.drop_text_record(&key);
            return Ok(Outcome::Done);
        }
        if !known.acknowledged {
            return Ok(Outcome::Unchanged);
        }
        self.put_text_record(TextRecord { acknowledged: false, ..(*known).clone() });
        Ok(Outcome::Done)
    }

    /// A node is deleted: its records end at once. They are kept until the external DNS server has removed them.
    pub(crate) fn end_text_records(&mut self, node: NodeId) {
        let now = self.now();
        let rows: Vec<_> = self.text_records_of_node(node).map(|(_, row)| row.clone()).collect();
        for row in rows {
            match row.elsewhere {
                true if row.ends_at > now => self.put_text_record(TextRecord { ends_at: now, ..(*row).clone() }),
                true => {}
                false => self.drop_text_record(&TextRecord::key(&row.name, &row.value)),
            }
        }
    }

    /// The name at which a node proves that it may use the name with this label.
    fn challenge_name(&self, label: &str) -> String {
        format!("{}{label}.{}", TextRecord::PREFIX, self.settings().base_domain).to_ascii_lowercase()
    }

    /// The reverse of [`State::challenge_name`].
    fn label_of_challenge<'a>(&self, name: &'a str) -> Option<&'a str> {
        name.strip_prefix(TextRecord::PREFIX)?.split('.').next().filter(|label| self.challenge_name(label) == name)
    }

    fn service_of_challenge(&self, name: &str) -> Option<&Arc<Service>> {
        self.service_by_label(self.label_of_challenge(name)?)
    }

    fn is_host_of(&self, node: NodeId, service: &Service) -> bool {
        self.hosts().contains_key(&(node, service.name.clone()))
    }

    /// All records of a node by name; includes earlier names and records that have ended.
    fn text_records_of_node(&self, node: NodeId) -> impl Iterator<Item = (&String, &Arc<TextRecord>)> {
        let rows = self.indexes.text_records_by_node.range((node, String::new())..);
        let own = rows.take_while(move |((owner, _), ())| *owner == node);
        own.filter_map(|((_, key), ())| Some((key, self.text_records().get(key)?)))
    }

    /// The valid records of a name, of any node.
    fn text_records_of(&self, name: &str) -> impl Iterator<Item = &Arc<TextRecord>> {
        let from = TextRecord::key(name, "");
        let (now, end) = (self.now(), from.clone());
        let rows = self.text_records().range(from..).take_while(move |(key, _)| key.starts_with(&end));
        rows.map(|(_, row)| row).filter(move |row| row.ends_at > now)
    }

    /// The answer to DNS queries for a name (lower case, no trailing dot): the values that were set by the node that
    /// has the name now, or by the current hosts of the service that has it. Records of a renamed node do not count for
    /// its old name, and those of an expired node never.
    pub fn text_values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let owner = self.label_of_challenge(name).and_then(|label| self.node_by_name(label)).map(|node| node.id);
        let service = self.service_of_challenge(name);
        let may_answer = move |row: &TextRecord| match service {
            Some(service) => row.service == Some(service.id) && self.is_host_of(row.node, service),
            None => Some(row.node) == owner,
        };
        let rows = self.text_records_of(name).filter(move |row| may_answer(row) && !self.is_expired(row.node));
        rows.map(|row| row.value.as_str())
    }
}
