//! Sends converted rows into a cluster, in batches that a member reads at once.

use std::{collections::BTreeSet, mem::take};

use api::{
    client::Client,
    policy::convert::Converted,
    problem::Problem,
    transfer::{ExportedTailnet, ImportTarget, Imported},
    types::WithWarnings,
};
use serde::Serialize;
use serde_json::{Value, json};
use state_machine::{ImportedRows as Rows, codes, counted};

use crate::{merge, plan, repair::ConvertedDatabase};

/// What one request takes with it, well below what a member reads at once.
const BATCH_BYTES: usize = 512 << 10;

/// What an import did.
#[derive(Debug, Default)]
pub struct ImportOutcome {
    /// How many rows were new.
    pub changed: u64,
    /// What became otherwise than it was.
    pub repairs: Vec<String>,
    /// About the policy, and about what the cluster had before.
    pub warnings: Vec<String>,
}

/// Sends everything that is not there yet: owners first, and the policy before the nodes that it restricts.
pub async fn import_rows(
    client: &Client,
    target: &ImportTarget,
    repaired: &ConvertedDatabase,
) -> Result<ImportOutcome, Problem> {
    let outside = |node: &&state_machine::Node| {
        let v4 = node.ipv4.is_some_and(|ip| target.prefix_v4.is_none_or(|prefix| !prefix.contains(&ip)));
        v4 || node.ipv6.is_some_and(|ip| target.prefix_v6.is_none_or(|prefix| !prefix.contains(&ip)))
    };
    if let Some(node) = repaired.rows.nodes.iter().find(outside) {
        return Err(Problem::of(
            &codes::IMPORT_OUTSIDE,
            format!(
                "node {} ({}) has an address outside the cluster's prefixes; configure the cluster with the same \
                 prefixes as Headscale first",
                node.id, node.given_name
            ),
        ));
    }
    let here: ExportedTailnet = client.post("/api/v1/cluster/export", json!({})).await?;
    let mut rows = repaired.rows.clone();
    let repairs = merge::merge(&mut rows, &here.rows).map_err(|why| Problem::of(&codes::IMPORT_OTHERS, why))?;
    merge::check_services(&rows.nodes, &target.services).map_err(|why| Problem::of(&codes::IMPORT_OTHERS, why))?;
    let mut outcome = ImportOutcome { repairs, ..ImportOutcome::default() };
    let imported: BTreeSet<_> = repaired.rows.nodes.iter().map(|node| node.id).collect();
    let others = here.rows.nodes.iter().filter(|node| !imported.contains(&node.id)).count();
    if others > 0 {
        let others = counted(others, "other node");
        outcome.warnings.push(format!("the cluster has {others}, whose access was not compared"));
    }
    send(client, target, rows, repaired.policy.as_ref(), &mut outcome).await?;
    Ok(outcome)
}

async fn send(
    client: &Client,
    target: &ImportTarget,
    mut rows: Rows,
    policy: Option<&String>,
    outcome: &mut ImportOutcome,
) -> Result<(), Problem> {
    let set_policy =
        async |text: &str| client.put::<WithWarnings<Value>>("/api/v1/policy", json!({ "policy": text })).await;
    let send_rows = async |rows: &Rows| {
        let mut changed = 0;
        for batch in batches(rows) {
            changed += client.post::<Imported>("/api/v1/cluster/import", batch).await?.changed;
        }
        Ok::<u64, Problem>(changed)
    };
    let policy = policy.filter(|policy| target.policy.as_ref() != Some(policy));
    let nodes = Rows { nodes: take(&mut rows.nodes), last_seen: take(&mut rows.last_seen), ..Rows::default() };
    outcome.changed += send_rows(&rows).await?;
    if let Some(policy) = policy
        && let Err(problem) = set_policy(policy).await
    {
        // Its tests can name the addresses of nodes, and pass only once these are there. Its rules must not wait.
        if !problem.to_string().contains(policy::TESTS_FAILED) {
            return Err(problem);
        }
        let mut rules = Converted::read(policy).map_err(plan::invalid)?;
        plan::comment_out_tests(&mut rules, "the nodes are not imported yet")?;
        set_policy(&rules.text).await?;
    }
    outcome.changed += send_rows(&nodes).await?;
    if let Some(policy) = policy {
        // Now the warnings take the nodes into account. The same text makes no new version.
        outcome.warnings.extend(set_policy(policy).await?.warnings);
        if target.policy.is_some() {
            outcome.warnings.push("the cluster's previous policy was replaced; see: hsraft policy history".to_owned());
        }
    }
    Ok(())
}

/// Splits the rows into batches, each after the rows it refers to.
fn batches(rows: &Rows) -> Vec<Rows> {
    let mut batches = vec![Rows::default()];
    let mut size = 0;
    let mut bytes_left = |batches: &mut Vec<Rows>, bytes: usize| {
        if size + bytes > BATCH_BYTES {
            batches.push(Rows::default());
            size = 0;
        }
        size += bytes;
    };
    fn bytes(row: &impl Serialize) -> usize {
        serde_json::to_vec(row).map_or(0, |text| text.len())
    }
    macro_rules! fill {
        ($field:ident) => {
            for row in &rows.$field {
                bytes_left(&mut batches, bytes(row) + 64);
                batches.last_mut().expect("there is always one").$field.push(row.clone());
            }
        };
    }
    fill!(users);
    fill!(pre_auth_keys);
    fill!(api_keys);
    fill!(nodes);
    for batch in &mut batches {
        let seen = batch.nodes.iter().filter_map(|node| Some((node.id, *rows.last_seen.get(&node.id)?)));
        batch.last_seen = seen.collect();
    }
    batches
}
