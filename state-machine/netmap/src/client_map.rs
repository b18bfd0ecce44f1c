//! The netmap that a client builds from the frames it receives.
//!
//! It rejects frames that the Go or the Rust client would reject, or that the two would read differently. For tests and
//! simulated clients.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::frame_rules::{self, FrameError};

/// The netmap of a client.
#[derive(Clone, Debug, Default)]
pub struct ClientMap {
    node: Option<Value>,
    peers: BTreeMap<u64, Value>,
    profiles: BTreeMap<u64, Value>,
    filters: BTreeMap<String, Value>,
    /// Fields that are replaced as a whole, by name.
    pages: BTreeMap<String, Value>,
    /// The health messages, by id.
    messages: BTreeMap<String, String>,
    pings: Vec<Value>,
    frames: u64,
}

impl ClientMap {
    /// Applies one frame: its JSON, without length and compression. After an error the map must not be used any more.
    pub fn apply(&mut self, frame: &[u8]) -> Result<(), FrameError> {
        frame_rules::check(frame)?;
        let pages: Map<String, Value> = serde_json::from_slice(frame).map_err(|error| wrong("frame", error))?;
        if pages.contains_key("KeepAlive") {
            self.pings.extend(pages.get("PingRequest").cloned());
            return Ok(());
        }
        if self.node.is_none() && !pages.contains_key("Node") {
            return Err(wrong("Node", "is missing in the first frame"));
        }
        self.frames += 1;
        // In the order of the Go client: first the lists of peers, patches last.
        if let Some(peers) = pages.get("Peers") {
            self.peers.clear();
            self.upsert(peers);
        }
        for id in list(pages.get("PeersRemoved")) {
            let id = id.as_u64().unwrap_or_default();
            self.peers.remove(&id).ok_or_else(|| wrong("PeersRemoved", format!("{id} is no peer")))?;
        }
        pages.get("PeersChanged").into_iter().for_each(|peers| self.upsert(peers));
        for patch in list(pages.get("PeersChangedPatch")) {
            self.patch(patch)?;
        }
        for profile in list(pages.get("UserProfiles")) {
            self.profiles.insert(id_of(profile, "ID"), profile.clone());
        }
        self.replace_filters(pages.get("PacketFilters"));
        for (name, page) in pages {
            match name.as_str() {
                "Node" => self.node = Some(page),
                "PingRequest" => self.pings.push(page),
                "Peers" | "PeersRemoved" | "PeersChanged" | "PeersChangedPatch" | "UserProfiles" | "PacketFilters" => {}
                "ControlTime" | "PopBrowserURL" => {}
                "TKAInfo" if page["Disabled"] == true => _ = self.pages.remove(&name),
                "DisplayMessages" => self.patch_messages(&page),
                "Health" => {
                    let texts = list(Some(&page)).filter_map(Value::as_str);
                    self.messages = texts.map(|text| (text.to_owned(), text.to_owned())).collect();
                }
                _ => _ = self.pages.insert(name, page),
            }
        }
        self.check_whole()
    }

    /// The node that receives the frames; absent before the first frame.
    pub fn node(&self) -> Option<&Value> {
        self.node.as_ref()
    }

    /// Peers by id.
    pub fn peers(&self) -> &BTreeMap<u64, Value> {
        &self.peers
    }

    /// A peer by the first label of its name.
    pub fn peer_named(&self, label: &str) -> Option<&Value> {
        let is_it = |peer: &&Value| peer["Name"].as_str().and_then(|name| name.split('.').next()) == Some(label);
        self.peers.values().find(is_it)
    }

    /// The peer to which packets for a service's address go.
    pub fn host_of(&self, address: std::net::IpAddr) -> Option<u64> {
        let route = ipnet::IpNet::from(address).to_string();
        let has_route = |peer: &Value| list(peer.get("PrimaryRoutes")).any(|one| one.as_str() == Some(&route));
        self.peers.iter().find(|(_, peer)| has_route(peer)).map(|(id, _)| *id)
    }

    /// A field that is sent as a whole: `DERPMap`, `DNSConfig`, `Domain`, `SSHPolicy`, ….
    pub fn page(&self, name: &str) -> Option<&Value> {
        self.pages.get(name)
    }

    /// The health messages, each as title and text.
    pub fn messages(&self) -> BTreeSet<&str> {
        self.messages.values().map(String::as_str).collect()
    }

    /// Named packet filters.
    pub fn filters(&self) -> &BTreeMap<String, Value> {
        &self.filters
    }

    /// Profiles of users by id.
    pub fn profiles(&self) -> &BTreeMap<u64, Value> {
        &self.profiles
    }

    /// Returns the pings since the last call.
    pub fn take_pings(&mut self) -> Vec<Value> {
        std::mem::take(&mut self.pings)
    }

    /// How many frames changed the map; keep-alives do not count.
    pub fn frames(&self) -> u64 {
        self.frames
    }

    /// The content in a canonical form, so that two maps can be compared. Leaves out what a server cannot take back and
    /// clients do not use: `LastSeen` of an online peer, profiles without nodes, settings that are sent once (`Debug`,
    /// `DefaultAutoUpdate`), and the node's own Hostinfo.
    pub fn picture(&self) -> Value {
        let mut node = self.node.clone().unwrap_or_default();
        for own in ["Cap", "DiscoKey", "Endpoints", "HomeDERP", "Hostinfo", "LastSeen", "Online"] {
            node.as_object_mut().and_then(|node| node.remove(own));
        }
        let owners: BTreeSet<u64> = self.owners().collect();
        let mut pages = self.pages.clone();
        pages.remove("Debug");
        pages.remove("DefaultAutoUpdate");
        if pages.get("ClientVersion").is_some_and(|version| version["RunningLatest"] == true) {
            pages.remove("ClientVersion");
        }
        json!({
            "Node": node,
            "Peers": self.peers.iter().map(|(id, peer)| (id.to_string(), normal(peer))).collect::<Map<_, _>>(),
            "UserProfiles": self.profiles.iter().filter(|(id, _)| owners.contains(id)).map(|(_, it)| it).collect::<Vec<_>>(),
            "PacketFilters": self.filters,
            "Messages": self.messages(),
            "Pages": pages,
        })
    }

    fn upsert(&mut self, peers: &Value) {
        for peer in list(Some(peers)) {
            let mut stored = peer.clone();
            // As both clients do (`controlclient/map.go`, `upgradeNode`).
            if peer.get("AllowedIPs").is_none() {
                stored["AllowedIPs"] = peer["Addresses"].clone();
            }
            self.peers.insert(id_of(peer, "ID"), stored);
        }
    }

    fn patch(&mut self, patch: &Value) -> Result<(), FrameError> {
        let id = id_of(patch, "NodeID");
        let peer = self.peers.get_mut(&id).and_then(Value::as_object_mut);
        let peer = peer.ok_or_else(|| wrong("PeersChangedPatch", format!("{id} is no peer")))?;
        for (name, value) in patch.as_object().into_iter().flatten() {
            let field = match name.as_str() {
                "NodeID" => continue,
                "DERPRegion" => "HomeDERP",
                other => other,
            };
            peer.insert(field.to_owned(), value.clone());
        }
        Ok(())
    }

    fn patch_messages(&mut self, patch: &Value) {
        let fields = || patch.as_object().into_iter().flatten();
        if fields().any(|(name, message)| name == "*" && message.is_null()) {
            self.messages.clear();
        }
        for (name, message) in fields().filter(|(name, _)| *name != "*") {
            let text = |field: &str| message[field].as_str().unwrap_or_default();
            match message.is_null() {
                true => _ = self.messages.remove(name),
                false => _ = self.messages.insert(name.clone(), format!("{}. {}", text("Title"), text("Text"))),
            }
        }
    }

    fn replace_filters(&mut self, filters: Option<&Value>) {
        let Some(filters) = filters.and_then(Value::as_object) else { return };
        if filters.get("*").is_some_and(Value::is_null) {
            self.filters.clear();
        }
        for (name, rules) in filters.iter().filter(|(name, _)| *name != "*") {
            if rules.is_null() {
                self.filters.remove(name);
            } else {
                self.filters.insert(name.clone(), rules.clone());
            }
        }
    }

    /// Invariants between frames.
    fn check_whole(&self) -> Result<(), FrameError> {
        let own = self.node.as_ref().map(|node| id_of(node, "ID")).unwrap_or_default();
        if self.peers.contains_key(&own) {
            return Err(wrong("Peers", "hold the node itself"));
        }
        let mut routed = BTreeSet::new();
        let mut routes = self.peers.values().flat_map(|peer| list(peer.get("PrimaryRoutes"))).filter_map(Value::as_str);
        if let Some(route) = routes.find(|route| !routed.insert(*route)) {
            return Err(wrong("Peers", format!("have two primaries of {route}")));
        }
        match self.owners().find(|owner| !self.profiles.contains_key(owner)) {
            Some(owner) => Err(wrong("UserProfiles", format!("lack {owner}, who owns a node"))),
            None => Ok(()),
        }
    }

    fn owners(&self) -> impl Iterator<Item = u64> + '_ {
        self.node.iter().chain(self.peers.values()).map(|node| id_of(node, "User"))
    }
}

fn normal(peer: &Value) -> Value {
    let mut peer = peer.clone();
    if peer["Online"] == Value::Bool(true) {
        peer.as_object_mut().and_then(|peer| peer.remove("LastSeen"));
    }
    peer
}

fn list(value: Option<&Value>) -> impl Iterator<Item = &Value> {
    value.and_then(Value::as_array).into_iter().flatten()
}

fn id_of(value: &Value, field: &str) -> u64 {
    value[field].as_u64().unwrap_or_default()
}

fn wrong(at: &str, why: impl std::fmt::Display) -> FrameError {
    FrameError { at: at.to_owned(), why: why.to_string() }
}
