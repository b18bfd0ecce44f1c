//! Warns about prefixes with host bits: `10.0.11.0/23` means `10.0.10.0/23`, which its author may not have meant.

use ipnet::IpNet;

use super::{
    read::PolicyReader,
    tree::{LocatedValue, TreeValue},
};

/// Looks at every name and text, so that no section can be forgotten.
pub(crate) fn warn(reader: &mut PolicyReader, value: &LocatedValue) {
    match &value.tree {
        TreeValue::Text(text) => warn_about(reader, text, value.at),
        TreeValue::List(items) => items.iter().for_each(|item| warn(reader, item)),
        TreeValue::Object(fields) => {
            // Comments, and the values of capabilities, mean nothing to this server. The latter have a `/` in their key.
            for (key, value) in fields.iter().filter(|(key, _)| !key.name.starts_with('#')) {
                match key.name.contains('/') {
                    true => warn_about(reader, &key.name, key.at),
                    false => warn(reader, value),
                }
            }
        }
        TreeValue::Null | TreeValue::Bool(_) | TreeValue::Number(_) => {}
    }
}

/// The prefix may follow `add ` or a bracket, and ports may follow it.
fn warn_about(reader: &mut PolicyReader, text: &str, at: u32) {
    let Some((before, after)) = text.split_once('/') else { return };
    let address = before.rsplit(' ').next().unwrap_or(before).trim_matches(['[', ']']);
    let length = after.split(|c: char| !c.is_ascii_digit()).next().unwrap_or(after);
    if let Ok(net) = format!("{address}/{length}").parse::<IpNet>()
        && net != net.trunc()
    {
        let (meant, first, last) = (net.trunc(), net.network(), net.broadcast());
        reader.warn(at, format!("{net} has host bits set and is treated as {meant}, which covers {first} to {last}"));
    }
}
