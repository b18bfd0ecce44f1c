//! `/api/v1/cluster/import` and `/export`: rows with their ids, into the cluster and out of it.

use api::transfer::{ExportedTailnet, ImportTarget, Imported};
use axum::{Extension, Json as Reply};
use state_machine::{Command, ImportedRows, Outcome, Service, State, access::Scope::Cluster};

use crate::{
    caller::Caller,
    context::Api,
    permission::{read, write},
    request::{Json, Query, Shared, StrictJson},
    route::{Route, routes},
    status::ApiError,
};

#[cfg(test)]
mod tests;

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/cluster/import" => place, read(Cluster), "ImportStatus", "Show the existing objects that an import could conflict with";
    POST "/api/v1/cluster/import" => import, write(Cluster), "Import", "Import a batch of rows from a Headscale database";
    // Not a GET: hashes are nothing for keys that may only read.
    POST "/api/v1/cluster/export" => export, write(Cluster), "Export", "Export the tailnet as rows of a Headscale database";
};

async fn place(Shared(api): Shared<Api>, query: Query) -> Result<Reply<ImportTarget>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(ImportTarget {
        noise_key: api.options.noise_key.clone(),
        prefix_v4: state.settings().prefix_v4,
        prefix_v6: state.settings().prefix_v6,
        users: state.users().len() as u64,
        nodes: state.nodes().len() as u64,
        policy: state.policy().map(|policy| policy.text.to_string()),
        policy_from_file: api.options.policy_file,
        services: services(&state),
        feature_level: state.feature_level(),
    }))
}

async fn import(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(batch): StrictJson<ImportedRows>,
) -> Result<Reply<Imported>, ApiError> {
    // Without a quorum the batch is refused here, before it can enter the log.
    api.current().await?;
    match api.propose(&caller, Command::Import { batch }).await? {
        Outcome::Changed(changed) => Ok(Reply(Imported { changed })),
        _ => Ok(Reply(Imported::default())),
    }
}

async fn export(Shared(api): Shared<Api>) -> Result<Reply<ExportedTailnet>, ApiError> {
    Ok(Reply(ExportedTailnet::of(&*api.current().await?)))
}

fn services(state: &State) -> Vec<Service> {
    state.services().values().map(|service| (**service).clone()).collect()
}
