//! Clients that follow a tailnet, for tests of single changes.

use std::collections::BTreeMap;

use netmap::{Atlas, ClientMap, Delta, delta, full_map};
use serde_json::Value;
use state_machine::NodeId;

use super::{Tailnet, difference};

/// The maps of all nodes of a tailnet.
pub struct Streams {
    pub atlas: Atlas,
    pub maps: BTreeMap<NodeId, ClientMap>,
}

impl Streams {
    pub fn open(tailnet: &Tailnet) -> Streams {
        let atlas = Atlas::draw(&tailnet.latest());
        let maps = tailnet.state.nodes().keys().map(|node| (*node, first_map(&atlas, *node, tailnet))).collect();
        Streams { atlas, maps }
    }

    /// Sends the deltas, checks that they lead to the full maps, and returns those that were sent.
    pub fn update(&mut self, tailnet: &Tailnet) -> BTreeMap<NodeId, Value> {
        let (latest, mut frames) = (self.atlas.redraw(&tailnet.latest()), BTreeMap::new());
        for (node, map) in &mut self.maps {
            if let Delta::Frame(frame) = delta(&self.atlas, &latest, *node, &tailnet.moment()) {
                map.apply(&frame.to_json()).unwrap();
                let mut frame: Value = serde_json::from_slice(&frame.to_json()).unwrap();
                frame.as_object_mut().unwrap().remove("ControlTime");
                frames.insert(*node, frame);
            }
            assert_eq!(difference(&map.picture(), &first_map(&latest, *node, tailnet).picture()), None, "node {node}");
        }
        self.atlas = latest;
        frames
    }

    /// The health messages of a node, as one text.
    pub fn messages(&self, node: NodeId) -> String {
        Vec::from_iter(self.maps[&node].messages()).join("\n")
    }
}

/// The names of a frame's fields.
pub fn fields(frame: &Value) -> Vec<&str> {
    frame.as_object().unwrap().keys().map(String::as_str).collect()
}

fn first_map(atlas: &Atlas, node: NodeId, tailnet: &Tailnet) -> ClientMap {
    let mut map = ClientMap::default();
    map.apply(&full_map(atlas, node, &tailnet.moment()).unwrap()).unwrap();
    map
}
