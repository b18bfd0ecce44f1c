//! Findings, and their history.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{
    MessageLanguage, Severity, Timestamp,
    findings::{FindingKind, Topic},
};

use crate::types::Moment;

/// Something that is wrong with the cluster or the tailnet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Finding {
    /// A stable name, such as `member_unreachable`. Later versions may add others.
    pub code: String,
    /// The member, node, service or other object that it is about. Empty for the whole cluster.
    pub subject: String,
    pub severity: Severity,
    /// The values in the text.
    pub arguments: BTreeMap<String, String>,
    pub cause: Cause,
    /// The name of the member that has failed. Absent if the finding is not about one member.
    pub member: Option<String>,
    /// What is wrong, in a few words.
    pub summary: String,
    /// The description, with the last error and the recommended action.
    pub text: String,
    /// By language: `zh`.
    pub translations: BTreeMap<String, FindingText>,
    /// The page of the manual that explains it, such as `cluster/tls.md`, perhaps with a section.
    pub manual: String,
}

/// The texts of a finding in another language.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FindingText {
    pub summary: String,
    pub text: String,
}

const CHINESE: &str = "zh";

impl Finding {
    /// For a place that already names the node.
    pub fn of_node(finding: &state_machine::Finding) -> Finding {
        Finding::with_text(finding, state_machine::Finding::text_without_node)
    }

    fn with_text(
        finding: &state_machine::Finding,
        text: fn(&state_machine::Finding, MessageLanguage) -> String,
    ) -> Finding {
        let cause = finding.kind().map(|kind| if kind.cause.is_empty() { kind.code } else { kind.cause });
        let [english, chinese] = [MessageLanguage::English, MessageLanguage::Chinese]
            .map(|language| FindingText { summary: finding.summary(language), text: text(finding, language) });
        Finding {
            code: finding.code.clone(),
            subject: finding.subject.clone(),
            severity: finding.severity,
            arguments: finding.arguments.clone(),
            cause: serde_json::from_value(cause.into()).unwrap_or_default(),
            member: finding.arguments.get("member").cloned(),
            summary: english.summary,
            text: english.text,
            translations: [(CHINESE.to_owned(), chinese)].into(),
            manual: finding.kind().map(FindingKind::section).unwrap_or_default().to_owned(),
        }
    }

    pub fn is_about(&self, topic: Topic) -> bool {
        FindingKind::of(&self.code).is_some_and(|kind| kind.topic == topic)
    }

    pub fn text_in(&self, language: MessageLanguage) -> &str {
        self.translation(language).map_or(&self.text, |it| &it.text)
    }

    pub fn summary_in(&self, language: MessageLanguage) -> &str {
        self.translation(language).map_or(&self.summary, |it| &it.summary)
    }

    fn translation(&self, language: MessageLanguage) -> Option<&FindingText> {
        self.translations.get(CHINESE).filter(|_| !language.is_english())
    }
}

impl From<&state_machine::Finding> for Finding {
    fn from(finding: &state_machine::Finding) -> Finding {
        Finding::with_text(finding, state_machine::Finding::text)
    }
}

/// The part that has failed. `code` is more precise.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    NoQuorum,
    Halted,
    SlowTransfer,
    ClusterTimeAhead,
    MissingReport,
    OldCopy,
    Disk,
    DiskFull,
    Clock,
    Dns,
    Tls,
    PeerPortInbound,
    PeerPortOutbound,
    PublicPortBlocked,
    ClientPortClosed,
    ProcessHangs,
    Unreachable,
    CutOffFromLeader,
    BrokenLink,
    DifferentState,
    Stalled,
    Stale,
    Lagging,
    Drained,
    NotConnected,
    #[default]
    #[serde(other)]
    Other,
}

/// What happened in a range of time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct History {
    /// In the order of their beginning.
    pub entries: Vec<HistoryEntry>,
    /// The number of earlier entries that exceed the limit.
    pub omitted: u64,
    /// Always true.
    pub is_recorded: bool,
}

/// A finding, a leader's time in office, a restart of a member, or an outage of a tagged node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HistoryEntry {
    /// As it was when it began.
    pub finding: Finding,
    #[serde(with = "Moment")]
    pub began: Option<Timestamp>,
    /// Absent while it lasts.
    #[serde(with = "Moment")]
    pub ended: Option<Timestamp>,
    /// How long it lasted, or has lasted so far.
    pub seconds: u64,
    /// The members that led during that time, in their order.
    pub leaders: Vec<String>,
}
