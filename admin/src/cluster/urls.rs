//! `/api/v1/cluster/urls`: the server's URLs that nodes use.

use api::urls::{NodeUrl, UrlList};
use axum::Json as Reply;

use crate::{
    context::Api,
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
