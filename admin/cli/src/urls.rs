//! `urls`: which of the server's URLs the nodes use.

use api::{client::Client, problem::Problem, urls::UrlList};
use state_machine::counted;

use crate::{CommandContext, table::Table};

const PATH: &str = "/api/v1/cluster/urls";

pub async fn list(ctx: &CommandContext) -> Result<(), Problem> {
    let list: UrlList = ctx.client.get(PATH).await?;
    let shown = |url: &str| if url.is_empty() { "unknown".to_owned() } else { url.to_owned() };
    ctx.output.show_native(&list, || {
        let (mut urls, mut nodes) =
            (Table::new(["URL", "Nodes", "Current"]), Table::new(["ID", "Node", "Connected", "URL"]));
        for it in &list.urls {
            urls.row([
                shown(&it.url),
                it.nodes.to_string(),
                if it.url == list.server_url { "yes" } else { "no" }.into(),
            ]);
        }
        for it in &list.nodes {
            nodes.row([
                it.id.to_string(),
                it.name.clone(),
                if it.online { "online" } else { "offline" }.into(),
                shown(&it.url),
            ]);
        }
        urls.render() + &if list.nodes.is_empty() { String::new() } else { format!("\n{}", nodes.render()) }
    })
}

/// What a configuration with only these URLs would do to nodes. Empty if the member does not run, or is too old to tell.
pub async fn warnings(member: &Client, served: &[String]) -> Vec<String> {
    let list: UrlList = member.get(PATH).await.unwrap_or_default();
    let warnings = list.unserved(served).map(|it| {
        format!(
            "this configuration may cut off {} whose login server is {}; add that URL to cluster.extra_urls, or see: hsraft cluster urls",
            counted(it.nodes, "node"), it.url
        )
    });
    warnings.collect()
}
