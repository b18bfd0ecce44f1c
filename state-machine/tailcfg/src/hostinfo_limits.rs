//! Shortens a Hostinfo that is too large to store, and records what was left out.
//!
//! The record is the first field of the stored text. Clients and older members ignore it as an unknown field.

use std::{collections::BTreeMap, fmt};

use serde_json::{Map, Value};

/// The maximum size of a stored Hostinfo, without its NetInfo.
pub const HOSTINFO_BYTES_MAX: usize = 64 << 10;
/// The maximum number of advertised routes that are stored.
pub const ROUTES_MAX: usize = 1_024;
/// The same for requested tags.
pub const TAGS_MAX: usize = 100;
/// The maximum length of the host name, the system's name and the client's version.
pub const TEXT_BYTES_MAX: usize = 255;

const RECORD_FIELD: &str = "OmittedByServer";
/// Enough for a record that names every known field.
const RECORD_BYTES_MAX: usize = 2 << 10;
/// No field of an ordinary Hostinfo is larger.
const SMALL_FIELD_BYTES: usize = 1 << 10;
/// Stands for all unknown fields, whose names could have any length.
const OTHER_FIELDS: &str = "other fields";
const ROUTES: &str = "RoutableIPs";

/// A part of a Hostinfo that was not stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Omission {
    field: String,
    /// Entries of a list; 0 for other values.
    entries: usize,
}

impl Omission {
    pub fn field(&self) -> &str {
        &self.field
    }

    /// What was left out of a stored Hostinfo. Takes constant time if nothing was.
    pub fn all_in(raw: &str) -> Vec<Omission> {
        let record = split_record(raw).into_iter().flat_map(|(record, _)| record);
        record
            .filter(|(field, _)| field == OTHER_FIELDS || is_known(field))
            .map(|(field, entries)| Omission { field, entries })
            .collect()
    }

    /// Whether routes were left out.
    pub fn is_routes(&self) -> bool {
        self.field == ROUTES
    }

    /// How many entries of a list were left out, at least; 0 for other values.
    pub fn entries(&self) -> usize {
        self.entries
    }
}

/// Whether a reported Hostinfo differs from the stored one only by counts of omitted entries that have not doubled. An
/// app connector beyond its limit sends such a report for every address that it learns, and it is not worth a write.
pub fn only_omits_slightly_more(stored: &str, reported: &str) -> bool {
    let (Some((before, kept_before)), Some((now, kept))) = (split_record(stored), split_record(reported)) else {
        return false;
    };
    let is_close = |(before, now): (&usize, &usize)| before == now || (before < now && now / 2 < *before);
    kept_before == kept && before.keys().eq(now.keys()) && before.values().zip(now.values()).all(is_close)
}

/// The record at the start of a stored Hostinfo, and the text after it.
fn split_record(raw: &str) -> Option<(BTreeMap<String, usize>, &str)> {
    let rest = raw.strip_prefix("{\"")?.strip_prefix(RECORD_FIELD)?.strip_prefix("\":")?;
    let mut values = serde_json::Deserializer::from_str(rest).into_iter();
    let record = values.next()?.ok()?;
    Some((record, &rest[values.byte_offset()..]))
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.field.as_str(), self.entries) {
            (ROUTES, entries) => write!(
                f,
                "the server ignores at least {entries} of the advertised routes, because a node has at most \
                 {ROUTES_MAX}; advertise fewer, wider prefixes"
            ),
            (field, 0) => {
                write!(f, "the server ignores all or part of {field} in the client's report, which is too large")
            }
            (field, entries) => {
                write!(
                    f,
                    "the server ignores at least {entries} of the {field} in the client's report, which has too many"
                )
            }
        }
    }
}

/// Field → entries that were left out.
type Record = BTreeMap<&'static str, usize>;

/// The text to store, at most [`HOSTINFO_BYTES_MAX`] long.
pub(crate) fn to_bounded_text(mut object: Map<String, Value>) -> String {
    object.remove(RECORD_FIELD);
    let mut record = Record::new();
    for name in ["Hostname", "OS", "IPNVersion"] {
        if let Some(Value::String(text)) = object.get_mut(name)
            && text.len() > TEXT_BYTES_MAX
        {
            let end = (0..=TEXT_BYTES_MAX).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
            text.truncate(end);
            record.insert(name, 0);
        }
    }
    for (name, limit) in [(ROUTES, ROUTES_MAX), ("RequestTags", TAGS_MAX)] {
        if let Some(Value::Array(list)) = object.get_mut(name)
            && list.len() > limit
        {
            record.insert(name, list.len() - limit);
            put_essential_first(list);
            list.truncate(limit);
        }
    }
    let mut text = serde_json::to_string(&object).expect("JSON");
    let room = HOSTINFO_BYTES_MAX - RECORD_BYTES_MAX;
    if text.len() > if record.is_empty() { HOSTINFO_BYTES_MAX } else { room } {
        shrink(&mut object, text.len() - room, &mut record);
        text = serde_json::to_string(&object).expect("JSON");
    }
    if record.is_empty() {
        return text;
    }
    let comma = if object.is_empty() { "" } else { "," };
    format!("{{\"{RECORD_FIELD}\":{}{comma}{}", serde_json::to_string(&record).expect("JSON"), &text[1..])
}

/// Frees `excess` bytes: first from unknown fields, then from large ones, and last from routes and small ones.
fn shrink(object: &mut Map<String, Value>, mut excess: usize, record: &mut Record) {
    for floor in [SMALL_FIELD_BYTES, 0] {
        let mut fields: Vec<(String, usize)> =
            object.iter().map(|(name, value)| (name.clone(), size_of(value))).collect();
        fields.retain(|(name, size)| floor == 0 || !is_known(name) || (*size > floor && name != ROUTES));
        fields.sort_by_key(|(name, size)| (is_known(name), std::cmp::Reverse(*size)));
        for (name, size) in fields {
            if excess == 0 {
                return;
            }
            let known = known_name(&name);
            let count = record.entry(known.unwrap_or(OTHER_FIELDS)).or_default();
            let freed = match object.get_mut(&name) {
                Some(Value::Array(list)) if known.is_some() => {
                    let (before, room) = (list.len(), size.saturating_sub(excess).max(floor));
                    put_essential_first(list);
                    let mut used = "[]".len();
                    list.retain(|entry| {
                        used += size_of(entry) + ",".len();
                        used <= room
                    });
                    *count += before - list.len();
                    size - size_of(&object[&name])
                }
                _ => {
                    object.remove(&name);
                    name.len() + size + "\"\":".len()
                }
            };
            excess = excess.saturating_sub(freed);
        }
    }
}

/// Exit routes, and the services through which peers reach the client. The others keep their order: an app connector
/// appends what it learns, so routes that are in use stay.
fn put_essential_first(list: &mut [Value]) {
    let is_exit_route = |entry: &Value| entry.as_str().is_some_and(|route| route.ends_with("/0"));
    let is_peer_api = |entry: &Value| entry["Proto"].as_str().is_some_and(|name| name.starts_with("peerapi"));
    list.sort_by_key(|entry| !is_exit_route(entry) && !is_peer_api(entry));
}

fn size_of(value: &Value) -> usize {
    value.to_string().len()
}

fn known_name(name: &str) -> Option<&'static str> {
    crate::hostinfo::HOSTINFO.known.iter().map(|(known, _)| *known).find(|known| *known == name)
}

fn is_known(name: &str) -> bool {
    known_name(name).is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The stored object, and what was left out.
    fn stored(value: Value) -> (Value, Vec<(String, usize)>) {
        let Value::Object(object) = value else { panic!("no object") };
        let text = to_bounded_text(object);
        assert!(text.len() <= HOSTINFO_BYTES_MAX, "{}", text.len());
        let omitted = Omission::all_in(&text).into_iter().map(|one| (one.field, one.entries)).collect();
        (serde_json::from_str(&text).unwrap(), omitted)
    }

    fn routes(count: usize) -> Vec<String> {
        (0..count).rev().map(|number| format!("2001:db8:aaaa:bbbb:cccc:dddd:eeee:{number:x}/128")).collect()
    }

    #[test]
    fn a_hostinfo_within_the_limits_is_unchanged() {
        let hostinfo = json!({"Hostname": "a", "RoutableIPs": routes(ROUTES_MAX)});
        assert_eq!(stored(hostinfo.clone()), (hostinfo, vec![]));
        assert_eq!(
            stored(json!({"OmittedByServer": {"OS": 3}})),
            (json!({}), vec![]),
            "clients cannot write the record"
        );
    }

    #[test]
    fn exit_routes_and_the_first_other_routes_are_kept() {
        let all = [routes(5_000), vec!["0.0.0.0/0".into(), "::/0".into()]].concat();
        let (kept, omitted) = stored(json!({"RoutableIPs": all, "ShieldsUp": true}));
        assert_eq!(kept["RoutableIPs"], json!([&all[5_000..], &all[..1_022]].concat()));
        assert_eq!((&kept["ShieldsUp"], omitted), (&json!(true), vec![("RoutableIPs".into(), 3_978)]));
    }

    #[test]
    fn a_connector_that_learns_ten_thousand_routes_causes_few_writes() {
        let learned: Vec<String> = routes(10_000);
        let text = |count: usize, shields_up: bool| {
            let object = [("RoutableIPs", json!(learned[..count])), ("ShieldsUp", json!(shields_up))];
            to_bounded_text(object.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
        };
        let (mut stored, mut written) = (text(ROUTES_MAX, false), Vec::new());
        for count in (1_100..=10_000).step_by(100) {
            let reported = text(count, false);
            if !only_omits_slightly_more(&stored, &reported) {
                written.push(count);
                stored = reported;
            }
        }
        assert_eq!(written, [1_100, 1_200, 1_400, 1_800, 2_600, 4_200, 7_400]);
        assert_eq!(serde_json::from_str::<Value>(&stored).unwrap()["RoutableIPs"], json!(learned[..ROUTES_MAX]));
        assert!(!only_omits_slightly_more(&stored, &text(7_401, true)), "another field changed");
        assert!(!only_omits_slightly_more(&stored, &text(7_000, false)), "the stored count would be too high");
    }

    #[test]
    fn other_fields_are_shortened_before_routes() {
        let mut services = vec![json!({"Proto": "tcp", "Port": 1, "Description": "x".repeat(50)}); 2_000];
        services.push(json!({"Proto": "peerapi4", "Port": 7}));
        let (kept, omitted) = stored(json!({
            "RoutableIPs": routes(1_000), "Services": services, "New": "x".repeat(70_000), "Distro": "x".repeat(300_000),
            "Hostname": "名".repeat(100), "ShieldsUp": true, "RequestTags": vec!["tag:a"; 101],
        }));
        assert_eq!((&kept["RoutableIPs"], &kept["ShieldsUp"]), (&json!(routes(1_000)), &json!(true)));
        assert_eq!((&kept["Services"][0]["Port"], &kept["Hostname"]), (&json!(7), &json!("名".repeat(85))));
        let fields: Vec<&str> = omitted.iter().map(|(field, _)| field.as_str()).collect();
        assert_eq!(fields, ["Distro", "Hostname", "RequestTags", "Services", "other fields"]);
    }

    #[test]
    fn many_small_fields_fit_too() {
        let unknown = (0..20_000).map(|number| (format!("f{number}"), json!([1])));
        let (kept, _) = stored(Value::Object(unknown.chain([("OS".to_owned(), json!("linux"))]).collect()));
        assert_eq!(kept["OS"], "linux");
        let known =
            crate::hostinfo::HOSTINFO.known.iter().map(|(name, _)| ((*name).to_owned(), json!("x".repeat(1_000))));
        let (_, omitted) = stored(Value::Object(known.chain([(ROUTES.to_owned(), json!(routes(1_024)))]).collect()));
        assert!(omitted.iter().any(|(field, _)| field == ROUTES), "{omitted:?}");
    }
}
