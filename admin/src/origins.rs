//! The origins of the cluster's own pages.

use std::collections::BTreeSet;

use state_machine::{MemberState, State};
use url::Url;

/// Where browsers reach the cluster: the members by themselves, and all of them by their shared name.
pub(crate) fn origins(state: &State) -> BTreeSet<String> {
    let active = state.members().values().filter(|member| member.state == MemberState::Active);
    let urls = active.map(|member| member.client_url.as_str()).chain([state.settings().server_url.as_str()]);
    let origins = urls.filter_map(|url| Some(Url::parse(url).ok()?.origin())).filter(url::Origin::is_tuple);
    // They become words of a header.
    let is_plain =
        |origin: &String| origin.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:/[]".contains(&byte));
    origins.map(|origin| origin.ascii_serialization()).filter(is_plain).collect()
}
