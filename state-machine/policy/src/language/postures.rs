//! Parses `postures`, `defaultSrcPosture`, `srcPosture` and `srcPostureAttrs`.

use std::collections::BTreeMap;

use super::{
    conditions::{Condition, check_attribute_name, shortened, value_for},
    document::Document,
    fields::{ObjectFields, entries, list, texts},
    read::PolicyReader,
    tree::{LocatedKey, LocatedValue, TreeValue},
};
use crate::{
    compile::bit_set::BitSet,
    edition::PolicyEdition,
    error::ReadError,
    posture::{Posture, Postures},
    posture_attributes::{AttributeValue, PostureAttributes},
};

/// Every node is tested against every posture that is in use.
const POSTURES_MAX: usize = 500;
const CONDITIONS_MAX: usize = 2_000;
const NAME_BYTES_MAX: usize = 128;
/// Clients show the message in a notification.
const MESSAGE_BYTES_MAX: usize = 1_000;

const CLIENT_ALERTS: [&str; 2] = ["warn-in-client", "notify-in-client"];
const CONSOLE_ALERT: &str = "badge-in-console";

/// The sections `postures` and `defaultSrcPosture`.
pub(crate) fn sections(reader: &mut PolicyReader, fields: &mut ObjectFields) -> Result<Postures, ReadError> {
    if reader.edition < PolicyEdition::Third {
        return refuse_sections(fields).map(|()| Postures::default());
    }
    let given = fields.take("postures")?.filter(|value| !is_empty(value));
    let given = given.map_or(Ok(&[][..]), |value| entries(value, "postures"))?;
    if let Some((key, _)) = given.get(POSTURES_MAX) {
        let message = format!("postures has {} entries, at most {POSTURES_MAX} are allowed", given.len());
        return Err(ReadError::new(key.at, message));
    }
    let mut postures = Postures::default();
    let mut conditions = 0;
    for (key, value) in given {
        let posture = posture(reader, key, value)?;
        conditions += posture.conditions.len();
        if conditions > CONDITIONS_MAX {
            return Err(ReadError::new(
                key.at,
                format!("all postures together have at most {CONDITIONS_MAX} conditions"),
            )
            .hint("test several values of an attribute with IN"));
        }
        // A second definition must not replace a stricter one unnoticed.
        if postures.numbers.insert(key.name.clone(), postures.list.len()).is_some() {
            return Err(ReadError::new(key.at, format!("{:?} appears twice", key.name)));
        }
        postures.list.push(posture);
    }
    if let Some(value) = fields.take("defaultSrcPosture")?.filter(|value| !is_empty(value)) {
        postures.default = named(&postures, &texts(value, "defaultSrcPosture")?, "defaultSrcPosture")?;
    }
    Ok(postures)
}

/// Either kind of brackets was accepted for an empty section before postures existed.
fn is_empty(value: &LocatedValue) -> bool {
    entries(value, "").is_ok_and(<[_]>::is_empty) || list(value, "").is_ok_and(<[_]>::is_empty)
}

fn refuse_sections(fields: &mut ObjectFields) -> Result<(), ReadError> {
    for name in ["postures", "defaultSrcPosture"] {
        if let Some(value) = fields.take(name)?.filter(|value| !is_empty(value)) {
            return Err(ReadError::new(value.at, format!("{name}: device postures are not supported"))
                .hint("remove the section: a rule that requires a posture would never match"));
        }
    }
    Ok(())
}

/// `["condition", …]` or `{"assertions": ["condition", …], "onFailure": {…}}`.
fn posture(reader: &mut PolicyReader, key: &LocatedKey, value: &LocatedValue) -> Result<Posture, ReadError> {
    let name = key.name.as_str();
    let own = name.strip_prefix("posture:").unwrap_or_default();
    if own.is_empty() || name.len() > NAME_BYTES_MAX || own.contains(|c: char| c.is_whitespace() || c.is_control()) {
        let rule = format!("names start with \"posture:\", contain no spaces and have at most {NAME_BYTES_MAX} bytes");
        return Err(ReadError::new(key.at, format!("postures[{:?}]: {rule}", shortened(name))));
    }
    let mut posture =
        Posture { at: key.at, name: name.to_owned(), conditions: Vec::new(), message: None, warns_client: true };
    let given = match &value.tree {
        TreeValue::Object(_) => {
            let mut fields = reader.fields(value, name)?;
            let assertions = fields.take("assertions")?;
            if let Some(value) = fields.take("onFailure")? {
                on_failure(reader, value, &mut posture)?;
            }
            fields.finish()?;
            assertions.ok_or_else(|| ReadError::new(value.at, format!("postures[{name:?}] has no \"assertions\"")))?
        }
        _ => value,
    };
    // Unlike elsewhere, `null` is no empty list here: that would admit every node.
    list(given, name)?;
    for (text, at) in texts(given, name)? {
        let condition = Condition::parse(text)
            .map_err(|what| ReadError::new(at, format!("postures[{name:?}]: {:?}: {what}", shortened(text))))?;
        condition.warning().into_iter().for_each(|warning| reader.warn(at, warning));
        posture.conditions.push(condition);
    }
    Ok(posture)
}

/// `{"endUserMessage": "…", "showAlerts": ["warn-in-client"]}`.
fn on_failure(reader: &mut PolicyReader, value: &LocatedValue, posture: &mut Posture) -> Result<(), ReadError> {
    let mut fields = reader.fields(value, "onFailure")?;
    if let Some((message, at)) = fields.text("endUserMessage")? {
        if message.len() > MESSAGE_BYTES_MAX || message.contains(char::is_control) {
            let rule = format!("endUserMessage has at most {MESSAGE_BYTES_MAX} bytes, and no control characters");
            return Err(ReadError::new(at, rule));
        }
        posture.message = Some(message.trim().to_owned()).filter(|message| !message.is_empty());
    }
    if let Some(value) = fields.take("showAlerts")? {
        let alerts = texts(value, "showAlerts")?;
        if let Some((alert, at)) =
            alerts.iter().find(|(alert, _)| !CLIENT_ALERTS.contains(alert) && *alert != CONSOLE_ALERT)
        {
            return Err(ReadError::new(*at, format!("showAlerts: unknown alert {:?}", shortened(alert)))
                .hint(format!("use {} or {CONSOLE_ALERT}", CLIENT_ALERTS.join(", "))));
        }
        posture.warns_client = alerts.iter().any(|(alert, _)| CLIENT_ALERTS.contains(alert));
    }
    fields.finish()
}

/// The postures of a rule: its `srcPosture`, or else the default.
pub(crate) fn of_rule(
    reader: &mut PolicyReader,
    postures: &Postures,
    fields: &mut ObjectFields,
) -> Result<BitSet, ReadError> {
    let Some(value) = fields.take("srcPosture")? else { return Ok(postures.default.clone()) };
    let given = texts(value, "srcPosture")?;
    match given.first() {
        Some((_, at)) if reader.edition < PolicyEdition::Third => {
            Err(ReadError::new(*at, "srcPosture: device postures are not supported")
                .hint("remove it only if the rule is safe without it"))
        }
        Some(_) => named(postures, &given, "srcPosture"),
        None => {
            if !postures.default.is_empty() {
                let instead = "to exempt this rule, name a posture without conditions";
                reader.warn(value.at, format!("defaultSrcPosture applies despite an empty srcPosture: {instead}"));
            }
            Ok(postures.default.clone())
        }
    }
}

fn named(postures: &Postures, given: &[(&str, u32)], field: &str) -> Result<BitSet, ReadError> {
    let number = |&(name, at): &(&str, u32)| {
        postures.numbers.get(name.trim()).copied().ok_or_else(|| {
            ReadError::new(at, format!("{field}: posture not found: {:?}", shortened(name)))
                .hint("define it: \"postures\": { \"posture:NAME\": [\"node:os == 'linux'\"] }")
        })
    };
    given.iter().map(number).collect()
}

/// The attributes of the source of a test. It has no others, whichever nodes exist.
pub(crate) fn of_test(edition: PolicyEdition, fields: &mut ObjectFields) -> Result<PostureAttributes, ReadError> {
    let Some(value) = fields.take("srcPostureAttrs")? else { return Ok(PostureAttributes::default()) };
    if edition < PolicyEdition::Third {
        return Err(ReadError::new(value.at, "srcPostureAttrs: device postures are not supported"));
    }
    let mut attributes = BTreeMap::new();
    for (key, value) in entries(value, "srcPostureAttrs")? {
        let wrong =
            |what: String| ReadError::new(key.at, format!("srcPostureAttrs[{:?}]: {what}", shortened(&key.name)));
        check_attribute_name(&key.name).map_err(wrong)?;
        let value: AttributeValue = serde_json::from_value(value.to_json()).map_err(|why| wrong(why.to_string()))?;
        attributes.insert(key.name.clone(), value_for(&key.name, value).map_err(wrong)?);
    }
    Ok(PostureAttributes::given(attributes))
}

/// Warns about postures that restrict nothing.
pub(crate) fn warn(reader: &mut PolicyReader, document: &Document) {
    let mut used = BitSet::default();
    let of_ssh = document.ssh.iter().map(|rule| &rule.postures);
    document.rules.iter().map(|rule| &rule.postures).chain(of_ssh).for_each(|postures| used.add(postures));
    for (number, Posture { at, name, .. }) in document.names.postures.list.iter().enumerate() {
        let is_default = document.names.postures.default.contains(number);
        if is_default && !document.restricts {
            reader.warn(*at, format!("{name} restricts no connections: the policy has neither grants nor acls"));
        } else if !is_default && !used.contains(number) {
            reader.warn(*at, format!("{name} has no effect: add it to the srcPosture of a rule"));
        }
    }
}

impl Postures {
    /// Whether some node may fail all of these.
    pub(crate) fn restrict(&self, any_of: &BitSet) -> bool {
        !any_of.is_empty() && any_of.iter().all(|number| !self.list[number].conditions.is_empty())
    }
}
