//! What can be wrong with a cluster or its tailnet: every kind of finding, declared once with its texts.
//!
//! Programs select findings by their code. `apply` stores findings without reading the declarations, so a text can
//! change without a feature level.
//!
//! | module | content |
//! |---|---|
//! | [`members`], [`operation`], [`tailnet`] | the declarations |
//! | [`pages`] | their sections of the manual |
//! | [`template`] | the syntax of their texts |
//! | [`terms`] | phrases that occur as arguments |

mod members;
mod operation;
mod pages;
mod tailnet;
mod template;
mod terms;

use std::{collections::BTreeMap, fmt, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::{members::*, operation::*, tailnet::*, terms::translate_term};
use crate::{codes::ErrorCode, is_control};

/// Longer arguments are cut. They may quote a node or a service outside the cluster.
pub const ARGUMENT_CHARS_MAX: usize = 400;

/// A list has no more findings of one code; the last one counts the others.
pub const FINDINGS_PER_CODE_MAX: usize = 5;

/// How serious a finding is. `info` is an event and no fault. With `warning`, nothing has failed yet. With `outage`,
/// some clients lose traffic or logins, although the members work. `degraded` is a fault of a member or of all members.
/// With `critical`, writes are refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    Info,
    #[default]
    Warning,
    Outage,
    Degraded,
    Critical,
}

impl Severity {
    pub const ALL: [Severity; 5] =
        [Severity::Info, Severity::Warning, Severity::Outage, Severity::Degraded, Severity::Critical];

    pub fn name(self) -> &'static str {
        ["info", "warning", "outage", "degraded", "critical"][self as usize]
    }

    /// Whether a cluster with such a finding is not healthy.
    pub fn affects_verdict(self) -> bool {
        self >= Severity::Degraded
    }

    /// Whether only the members themselves can cause such a finding.
    pub fn is_of_members(self) -> bool {
        self == Severity::Info || self.affects_verdict()
    }
}

/// The language of messages for people.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MessageLanguage {
    #[default]
    #[serde(rename = "en")]
    English,
    #[serde(rename = "zh")]
    Chinese,
}

impl MessageLanguage {
    pub fn is_english(&self) -> bool {
        *self == MessageLanguage::English
    }

    pub fn pick<T>(self, english: T, chinese: T) -> T {
        if self.is_english() { english } else { chinese }
    }
}

/// The part of the product that a finding is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    Members,
    Clock,
    Certificates,
    Backups,
    Configuration,
    Clients,
    Relays,
    Policy,
    Users,
    Nodes,
    Events,
}

/// The declaration of a kind of finding.
#[derive(Debug)]
pub struct FindingKind {
    pub code: &'static str,
    pub topic: Topic,
    pub severity: Severity,
    /// The argument that identifies what it is about; empty: the whole cluster.
    pub subject: &'static str,
    /// The value of the API's older field `cause`; empty: the code.
    pub cause: &'static str,
    /// For how long it must last before it enters the history and is sent to webhooks.
    pub delay: Duration,
    pub error_code: Option<&'static ErrorCode>,
    texts: [&'static str; 2],
}

impl FindingKind {
    const DEFAULT: FindingKind = FindingKind {
        code: "",
        topic: Topic::Members,
        severity: Severity::Warning,
        subject: "",
        cause: "",
        delay: Duration::from_secs(5),
        error_code: None,
        texts: ["", ""],
    };

    pub fn all() -> impl Iterator<Item = &'static FindingKind> {
        [members::KINDS, operation::KINDS, tailnet::KINDS].into_iter().flatten()
    }

    pub fn of(code: &str) -> Option<&'static FindingKind> {
        FindingKind::all().find(|kind| kind.code == code)
    }

    /// The English text with the names of its arguments in capitals, and without its optional parts.
    pub fn pattern(&self) -> String {
        template::pattern(&self.template(MessageLanguage::English))
    }

    /// A text that begins with a colon is about a node, and follows its name.
    fn template(&self, language: MessageLanguage) -> String {
        let text = language.pick(self.texts[0], self.texts[1]);
        match text.strip_prefix(": ") {
            Some(rest) => language.pick("node {id} ({node}): ", "节点 {id}（{node}）：").to_owned() + rest,
            None => text.to_owned(),
        }
    }
}

/// Something that is wrong, or that has happened.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Finding {
    pub code: String,
    /// With the code, it identifies the finding while the arguments change.
    pub subject: String,
    pub severity: Severity,
    /// Empty ones are left out.
    pub arguments: BTreeMap<String, String>,
}

impl Finding {
    fn new(kind: &FindingKind, arguments: &[(&str, &dyn fmt::Display)]) -> Finding {
        let empty = Finding { code: kind.code.into(), severity: kind.severity, ..Finding::default() };
        let finding = arguments.iter().fold(empty, |finding, (name, value)| finding.with(name, value));
        Finding { subject: finding.argument(kind.subject).to_owned(), ..finding }
    }

    /// Sets an argument, as one line of bounded length.
    pub fn with(mut self, name: &str, value: impl fmt::Display) -> Finding {
        let value = value.to_string();
        let line = value.chars().map(|c| if is_control(c) { ' ' } else { c }).take(ARGUMENT_CHARS_MAX);
        match value.is_empty() {
            true => self.arguments.remove(name),
            false => self.arguments.insert(name.to_owned(), line.collect()),
        };
        self
    }

    pub fn argument(&self, name: &str) -> &str {
        self.arguments.get(name).map_or("", String::as_str)
    }

    /// None for a finding of a later version.
    pub fn kind(&self) -> Option<&'static FindingKind> {
        FindingKind::of(&self.code)
    }

    pub fn is_about(&self, topic: Topic) -> bool {
        self.kind().is_some_and(|kind| kind.topic == topic)
    }

    /// What is wrong, and what to do.
    pub fn text(&self, language: MessageLanguage) -> String {
        let Some(kind) = self.kind() else { return self.as_unknown() };
        let more = language.pick("{more? (and {more} more like this)}", "{more?（另有 {more} 项同类问题）}");
        let code = kind.error_code.map(|code| format!(" [{code}]")).unwrap_or_default();
        template::render(&(kind.template(language).replace('^', reporter(language)) + more), self, language) + &code
    }

    /// Only what is wrong.
    pub fn summary(&self, language: MessageLanguage) -> String {
        let Some(kind) = self.kind() else { return self.as_unknown() };
        let summary = kind.template(language).split('^').next().unwrap_or_default().to_owned();
        template::render(&(summary + reporter(language)), self, language)
    }

    /// The text for a place that already names the node.
    pub fn text_without_node(&self, language: MessageLanguage) -> String {
        match self.kind().and_then(|kind| language.pick(kind.texts[0], kind.texts[1]).strip_prefix(": ")) {
            Some(text) => template::render(&text.replace('^', ""), self, language),
            None => self.text(language),
        }
    }

    fn as_unknown(&self) -> String {
        let arguments = self.arguments.iter().map(|(name, value)| format!(" {name}={value}"));
        self.code.clone() + &arguments.collect::<String>()
    }
}

/// A member without a quorum cannot tell whether the others have one.
fn reporter(language: MessageLanguage) -> &'static str {
    language.pick("{reporter? (as seen by {reporter})}", "{reporter?（{reporter} 所见）}")
}

/// The English text.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(MessageLanguage::English))
    }
}

/// Keeps the first [`FINDINGS_PER_CODE_MAX`] of each code, in their order.
pub fn first_few(findings: impl IntoIterator<Item = Finding>) -> Vec<Finding> {
    // For each code: how many there are, and the place of the last one that is kept.
    let (mut kept, mut codes) = (Vec::new(), BTreeMap::<String, (usize, usize)>::new());
    for finding in findings {
        let (count, last) = codes.entry(finding.code.clone()).or_default();
        *count += 1;
        if *count <= FINDINGS_PER_CODE_MAX {
            *last = kept.len();
            kept.push(finding);
        }
    }
    for (count, last) in codes.into_values().filter(|(count, _)| *count > FINDINGS_PER_CODE_MAX) {
        kept[last].arguments.insert("more".into(), (count - FINDINGS_PER_CODE_MAX).to_string());
    }
    kept
}

/// Declares kinds of findings. A row is `Severity code[subject](arguments) options => English, Chinese;`, and yields
/// the constructor `code(subject, arguments)` and the constant `code::CODE`.
macro_rules! declare {
    ($($topic:ident {$(
        $severity:ident $code:ident $([$subject:ident])? ($($argument:ident),*)
        $(cause $cause:literal)? $(after $secs:literal s)? $(error $error:ident)? => $english:literal, $chinese:literal;
    )*})*) => {
        $($(
            pub mod $code {
                pub const CODE: &str = stringify!($code);
            }

            pub fn $code($($subject: impl std::fmt::Display,)? $($argument: impl std::fmt::Display),*) -> super::Finding {
                let kind = super::FindingKind::of($code::CODE).expect("declared below");
                super::Finding::new(kind, &[$((stringify!($subject), &$subject),)? $((stringify!($argument), &$argument)),*])
            }
        )*)*

        #[allow(clippy::needless_update, reason = "a row may set every option")]
        pub(super) const KINDS: &[super::FindingKind] = &[$($(super::FindingKind {
            code: stringify!($code),
            topic: super::Topic::$topic,
            severity: super::Severity::$severity,
            $(subject: stringify!($subject),)?
            $(cause: $cause,)?
            $(delay: std::time::Duration::from_secs($secs),)?
            $(error_code: Some(&crate::codes::$error),)?
            texts: [$english, $chinese],
            ..super::FindingKind::DEFAULT
        },)*)*];

        #[cfg(test)]
        pub(super) const ARGUMENTS: &[&[&str]] = &[$($(&[$(stringify!($subject),)? $(stringify!($argument)),*],)*)*];
    };
}
use declare;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{MessageLanguage::*, *};

    #[test]
    fn both_languages_use_exactly_the_declared_arguments() {
        let declared = [members::ARGUMENTS, operation::ARGUMENTS, tailnet::ARGUMENTS].concat();
        for (kind, declared) in FindingKind::all().zip(declared) {
            let [english, chinese] = [English, Chinese].map(|language| template::arguments(&kind.template(language)));
            assert_eq!(english, chinese, "{}", kind.code);
            // The members that report a finding are filled in where their reports are merged.
            let used = BTreeSet::from_iter(english.iter().map(String::as_str).filter(|name| *name != "members"));
            assert_eq!(used, BTreeSet::from_iter(declared.iter().copied()), "{}", kind.code);
            assert!(kind.texts[1].contains(|c| ('\u{4e00}'..='\u{9fff}').contains(&c)), "{}", kind.code);
            assert!(kind.texts.iter().all(|text| text.matches('^').count() <= 1), "{}", kind.code);
        }
        assert_eq!(BTreeSet::from_iter(FindingKind::all().map(|kind| kind.code)).len(), FindingKind::all().count());
    }

    #[test]
    fn arguments_stay_text() {
        let finding = webhook_failing("a^b {error}\n[c").with("members", "hs1");
        assert_eq!(finding.to_string(), "a webhook is failing on hs1: a^b {error} [c");
        assert_eq!(finding.summary(Chinese), "hs1 上的 Webhook 发送失败");
        assert_eq!(webhook_failing("x".repeat(10_000)).argument("error").len(), ARGUMENT_CHARS_MAX);
    }

    #[test]
    fn a_finding_of_a_later_version_is_still_shown() {
        let finding = Finding { code: "new_fault".into(), ..Finding::default() }.with("member", "hs2");
        assert_eq!(finding.text(Chinese), "new_fault member=hs2");
    }

    #[test]
    fn a_flood_of_one_code_hides_no_other() {
        let shown = first_few((0..8).map(service_unserved).chain([no_relay()]));
        assert_eq!(shown.len(), 6);
        assert_eq!(shown[4].to_string(), "no host serves 4; see: hsraft services show 4 (and 3 more like this)");
    }
}
