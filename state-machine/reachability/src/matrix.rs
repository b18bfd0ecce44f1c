//! The access between all groups and tags.

use std::collections::BTreeMap;

use api::policy::review::{AccessMatrix, MatrixCell};
use state_machine::State;

use super::{
    flows::Flows,
    labels::{Labels, TOO_LARGE, group_members},
    network::Network,
    rules::Lines,
    subject::Subject,
};

/// Bound memory: cells, and the accesses in all of them.
const CELLS_MAX: usize = 300_000;
const ENTRIES_MAX: usize = 5_000_000;

pub fn of(state: &State) -> Result<AccessMatrix, String> {
    let network = &Network::of(state);
    let nodes =
        Subject { services: Default::default(), is_without_routes: true, ..Subject::everything(state, network) };
    let mut flows = Flows::new(state, network, [&nodes; 2]);
    let (labels, lines) = (Labels::new(state, network, group_members(state, network)), Lines::of(state));
    // The first label is `*`.
    let (names, counts) = labels.labels.iter().skip(1).map(|label| (label.name.clone(), label.total)).unzip();
    let mut matrix = AccessMatrix { names, counts, ..AccessMatrix::default() };
    let (mut cells, mut numbers, mut entries) = (BTreeMap::new(), BTreeMap::new(), 0);
    for flow in flows.between(&nodes, &nodes)? {
        let line = lines.of_rule(&network.compiled.describe(flow.rule).0);
        let access = Vec::from_iter(flow.access.into_iter().map(|access| {
            *numbers.entry(access).or_insert_with_key(|access| {
                matrix.access.push(access.clone());
                matrix.access.len() - 1
            })
        }));
        let [sources, destinations] = [flow.senders, flow.receivers].map(|groups| {
            let by_owner = labels.by_owner(groups.iter().flat_map(|group| &flows.groups[*group as usize].nodes));
            Vec::from_iter(labels.shares(&by_owner).into_iter().skip(1).map(|(label, share)| (label - 1, share)))
        });
        for &(source, from) in &sources {
            entries += destinations.len() * access.len();
            if entries > ENTRIES_MAX || cells.len() > CELLS_MAX {
                return Err(TOO_LARGE.into());
            }
            // One node does not connect to itself.
            for &(destination, to) in destinations.iter().filter(|(_, to)| from.0 > 1 || from != *to) {
                let cell = cells.entry((source, destination)).or_insert(MatrixCell {
                    source,
                    destination,
                    ..MatrixCell::default()
                });
                let is_all = (from.0, to.0) == (matrix.counts[source], matrix.counts[destination]);
                if is_all { &mut cell.all } else { &mut cell.some }.extend(&access);
                cell.lines.extend((line > 0).then_some(line));
            }
        }
    }
    for mut cell in cells.into_values() {
        for list in [&mut cell.all, &mut cell.some, &mut cell.lines] {
            list.sort_unstable();
            list.dedup();
        }
        cell.some.retain(|access| cell.all.binary_search(access).is_err());
        matrix.cells.push(cell);
    }
    matrix.what = matrix.access.iter().map(ToString::to_string).collect();
    Ok(matrix)
}
