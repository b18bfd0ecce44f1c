//! Of a long list, an entry holds only the elements that were removed and added. `partial` names such fields.

use std::collections::BTreeSet;

use super::json::Json;

/// Shorter lists are easier to read whole.
const WHOLE_MAX: usize = 16;

pub fn keep_differences(change: &mut Json) {
    let Json::Object(parts) = change else { return };
    let [.., ("before", Json::Object(before)), ("after", Json::Object(after))] = &mut parts[..] else { return };
    let mut partial = Vec::new();
    for (name, old) in before {
        if let (Json::List(old), Some((_, Json::List(new)))) = (old, after.iter_mut().find(|(other, _)| other == name))
            && old.len().max(new.len()) > WHOLE_MAX
        {
            (*old, *new) = (without(old, new), without(new, old));
            partial.push(Json::Text((*name).to_owned()));
        }
    }
    parts.extend((!partial.is_empty()).then_some(("partial", Json::List(partial))));
}

fn without(all: &[Json], others: &[Json]) -> Vec<Json> {
    let others = BTreeSet::from_iter(others);
    all.iter().filter(|element| !others.contains(element)).cloned().collect()
}
