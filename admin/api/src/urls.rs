//! The URLs of the server that nodes use.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::State;

use crate::types::Id;

/// The server's URL, and the others that nodes use.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UrlList {
    pub server_url: String,
    pub urls: Vec<UrlUse>,
    /// The nodes that are not known to use `serverUrl`.
    pub nodes: Vec<NodeUrl>,
}

/// The number of nodes that use a URL.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct UrlUse {
    /// Empty for nodes that have not connected yet, or only to a URL that is not configured.
    pub url: String,
    pub nodes: u64,
}

/// The URL that a node last connected to.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeUrl {
    #[serde(with = "Id")]
    pub id: u64,
    pub name: String,
    pub online: bool,
    pub url: String,
}

impl UrlList {
    /// Without the list of nodes.
    pub fn counts(state: &State) -> UrlList {
        let server_url = state.settings().server_url.clone();
        let mut counts = BTreeMap::from([(&server_url, 0)]);
        state.nodes().values().for_each(|node| *counts.entry(&node.login_url).or_default() += 1);
        let urls = counts.into_iter().map(|(url, nodes)| UrlUse { url: url.clone(), nodes }).collect();
        UrlList { server_url, urls, nodes: Vec::new() }
    }

    /// The URLs in use that are not among these. Nodes with an unknown one count for the server's URL.
    pub fn unserved(&self, served: &[String]) -> impl Iterator<Item = UrlUse> {
        let origin = |url: &str| url::Url::parse(url).ok().map(|url| url.origin());
        let mut counts = BTreeMap::<&String, u64>::new();
        for it in self.urls.iter().filter(|it| it.nodes > 0) {
            *counts.entry(if it.url.is_empty() { &self.server_url } else { &it.url }).or_default() += it.nodes;
        }
        counts.retain(|url, _| served.iter().all(|served| origin(served) != origin(url)));
        counts.into_iter().map(|(url, nodes)| UrlUse { url: url.clone(), nodes })
    }
}
