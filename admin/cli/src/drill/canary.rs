//! The test clients of a drill. A write is named `drill-ID-WRITER-SERIAL`, and is no object of the tailnet.

use std::collections::BTreeSet;

use api::{client::Client, cluster::DrillWrites, problem::Problem};
use futures::TryFutureExt;
use resilience::{Canaries, Load, OperationKind, TestMember};
use serde_json::{Value, json};

use super::target::DrillCluster;

/// The writer of test registrations; the others count from zero.
const REGISTRATIONS: u32 = 1 << 30;

/// One test client at one member.
struct DrillClient {
    api: Client,
    drill: String,
}

impl TestMember for DrillClient {
    async fn run(&mut self, kind: OperationKind, name: &str) -> Result<bool, String> {
        let mut numbers = name.rsplit('-').map_while(|number| number.parse::<u32>().ok());
        let (serial, writer) = numbers.next().zip(numbers.next()).ok_or("not the name of a test write")?;
        let result = match kind {
            OperationKind::Write => write(&self.api, &self.drill, writer, serial).await.map(|()| true),
            OperationKind::Read => {
                let found = self.api.get::<DrillWrites>(&format!("{}?writer={writer}", path(&self.drill))).await;
                found.map(|found| found.ranges.iter().any(|it| (it.first..=it.last).contains(&serial)))
            }
            // Two writes in sequence, like a login and its approval, but without a node.
            OperationKind::Register => {
                let step = |step| write(&self.api, &self.drill, REGISTRATIONS, serial * 2 + step);
                step(0).and_then(|()| step(1)).await.map(|()| true)
            }
        };
        result.map_err(|problem| problem.to_string())
    }
}

pub fn start(cluster: &DrillCluster, load: Load) -> Canaries {
    let connect =
        |member: usize| DrillClient { api: cluster.members[member].canary.clone(), drill: cluster.id.clone() };
    Canaries::start(&prefix(&cluster.id), cluster.members.len(), load, connect)
}

pub async fn write(member: &Client, drill: &str, writer: u32, serial: u32) -> Result<(), Problem> {
    member.post::<Value>(&path(drill), json!({ "writer": writer, "serial": serial })).await.map(drop)
}

pub fn path(drill: &str) -> String {
    format!("/api/v1/cluster/drill/{drill}/writes")
}

pub fn prefix(drill: &str) -> String {
    format!("drill-{drill}-")
}

pub fn names(writes: &DrillWrites, drill: &str) -> BTreeSet<String> {
    let (tag, prefix) = (state_machine::DrillWriter::tag(drill), &prefix(drill));
    let ranges = writes.ranges.iter().filter(|it| it.drill == tag);
    ranges.flat_map(|it| (it.first..=it.last).map(move |serial| format!("{prefix}{}-{serial}", it.writer))).collect()
}
