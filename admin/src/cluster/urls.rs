//! `/api/v1/cluster/urls`: the server's URLs that nodes use, and what depends on an address in them.

use std::net::{IpAddr, SocketAddr};

use api::urls::{NodeUrl, UrlList};
use axum::Json as Reply;
use state_machine::{Member, State, counted};

use crate::{
    Api,
    request::{Query, Shared},
    status::ApiError,
};

pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<UrlList>, ApiError> {
    let state = api.read(&query).await?;
    let others = state.nodes().values().filter(|node| node.login_url != state.settings().server_url);
    let nodes = others.map(|it| NodeUrl {
        id: it.id.0,
        name: it.given_name.to_string(),
        online: state.is_online(it.id),
        url: it.login_url.clone(),
    });
    Ok(Reply(UrlList { nodes: nodes.collect(), ..UrlList::counts(&state) }))
}

pub(super) fn warnings(state: &State) -> Vec<String> {
    let (mut warnings, settings) = (Vec::new(), state.settings());
    for used in UrlList::counts(state).urls.iter().filter(|_| state.active_members().count() > 1) {
        let Some(ip) = address_in(&used.url) else { continue };
        let has_it = |it: &Member| {
            it.addresses.contains(&ip) || it.peer_address.parse().is_ok_and(|it: SocketAddr| it.ip() == ip)
        };
        let host = match state.active_members().find(|it| has_it(it)) {
            Some(member) => format!("{} ({ip})", member.name),
            None => ip.to_string(),
        };
        let cannot = if settings.dial_plan { "cannot reconnect after tailscaled restarts" } else { "cannot reconnect" };
        if used.url != settings.server_url {
            warnings.push(format!(
                "while {host} is down, {} with the old URL {cannot}; see: hsraft urls",
                counted(used.nodes, "node")
            ));
            continue;
        }
        let row = state.certificates().get(&ip.to_string());
        let renews = row.is_some_and(|row| row.request.directory != api::certificates::MANUAL_CERTIFICATE);
        warnings.push(format!(
            "server_url is one address: while {host} is down, no node can log in, {}and nodes {cannot}; use a domain, \
             or an address that can move (see docs/get-started/without-a-domain.md)",
            if renews { "the certificate is not renewed, " } else { "" }
        ));
        let without = state.active_members().filter(|it| settings.dial_plan && it.addresses.is_empty());
        warnings.extend(
            without
                .map(|it| format!("clients do not know the address of {}; set its cluster.client_addresses", it.name)),
        );
    }
    warnings
}

fn address_in(url: &str) -> Option<IpAddr> {
    let ip: IpAddr = url::Url::parse(url).ok()?.host_str()?.trim_matches(['[', ']']).parse().ok()?;
    (!ip.is_loopback()).then_some(ip)
}
