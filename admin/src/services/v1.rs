//! `/api/v1/service`: services with the status of their hosts.

use std::collections::BTreeMap;

use api::{
    services::{OneService, ServiceDetails, ServiceOffer, ServiceOverview},
    types::WithWarnings,
};
use axum::{Extension, Json as Reply};
use state_machine::{Command, Service, State};

use super::{
    addresses, find,
    hosts::{self, ViewerCounts},
};
use crate::{
    caller::Caller,
    context::Api,
    request::{Path, Query, Shared},
    status::ApiError,
};

/// `GET /service`.
pub(super) async fn list(
    Shared(api): Shared<Api>,
    query: Query,
) -> Result<Reply<WithWarnings<ServiceOverview>>, ApiError> {
    let state = api.read(&query).await?;
    let viewers = ViewerCounts::of(&state, None).await;
    let services = state.services().values().map(|service| view(&state, service, &viewers)).collect();
    let reply = ServiceOverview { services, offers: undefined_offers(&state) };
    Ok(Reply(WithWarnings { reply, warnings: Vec::new() }))
}

/// `GET /service/{name}`.
pub(super) async fn one(
    Shared(api): Shared<Api>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Reply<OneService>, ApiError> {
    reply(&*api.read(&query).await?, &name).await
}

/// `POST /service/{name}/rebalance`.
pub(super) async fn rebalance(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
) -> Result<Reply<OneService>, ApiError> {
    api.propose(&caller, Command::RebalanceService { name: name.clone() }).await?;
    reply(&api.written(), &name).await
}

async fn reply(state: &State, name: &str) -> Result<Reply<OneService>, ApiError> {
    let service = find(state, name)?;
    Ok(Reply(OneService { service: view(state, service, &ViewerCounts::of(state, Some(name)).await) }))
}

fn view(state: &State, service: &Service, viewers: &ViewerCounts) -> ServiceDetails {
    let domain = &state.settings().base_domain;
    ServiceDetails {
        name: service.name.clone(),
        display_name: service.display_name.clone(),
        dns_name: if domain.is_empty() { String::new() } else { format!("{}.{domain}", service.label()) },
        addresses: addresses(service),
        ports: service.ports.clone(),
        tags: service.tags.clone(),
        comment: service.comment.clone(),
        annotations: service.annotations.clone(),
        created_at: Some(service.created_at),
        hosts: hosts::details(state, service, viewers),
    }
}

/// Their nodes wait without an error, so the operator has to learn of them here.
fn undefined_offers(state: &State) -> Vec<ServiceOffer> {
    let mut offers = BTreeMap::<&str, ServiceOffer>::new();
    for node in state.nodes().values() {
        for (name, offered) in node.offered.valid().filter(|(name, _)| state.service(name).is_none()) {
            let first = || ServiceOffer { name: name.clone(), nodes: Vec::new(), ports: offered.ports.clone() };
            let offer = offers.entry(name).or_insert_with(first);
            offer.nodes.push(node.given_name.clone());
            offer.ports.retain(|port| offered.ports.contains(port));
        }
    }
    offers.into_values().collect()
}
