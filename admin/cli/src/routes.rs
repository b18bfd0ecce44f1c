//! `routes`, as Headscale had it until 0.25: one row per node and prefix. Replaced by `nodes list-routes` and `nodes
//! approve-routes`; the old commands still work and print a hint.

use api::{client::escape, problem::Problem, types};
use clap::Subcommand;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{context::CommandContext, output::Output, table::Table};

/// What could be done with routes.
#[derive(Debug, Subcommand)]
pub enum RouteCommand {
    /// List routes
    #[command(aliases = ["ls", "show"])]
    List {
        /// Show only routes of this node: id or name
        #[arg(short, long)]
        identifier: Option<String>,
    },
    /// Approve a route
    Enable(RouteSelector),
    /// Withdraw the approval of a route
    Disable(RouteSelector),
    /// Same as disable; a route that its node still advertises cannot be deleted
    Delete(RouteSelector),
}

/// Which route.
#[derive(clap::Args, Debug)]
pub struct RouteSelector {
    /// Id of the route, as shown by `routes list`
    #[arg(short, long)]
    route: u64,
}

#[derive(Deserialize)]
struct List {
    routes: Vec<Route>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Route {
    #[serde(with = "types::Id")]
    id: u64,
    node: types::Node,
    prefix: String,
    advertised: bool,
    enabled: bool,
    is_primary: bool,
}

pub async fn run(word: RouteCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        RouteCommand::List { identifier } => {
            hint(&ctx.output, "nodes list-routes");
            let path = match identifier {
                Some(node) => format!("/api/v1/node/{}/routes", escape(&node)),
                None => "/api/v1/routes".into(),
            };
            let reply: List = ctx.client.get(&path).await?;
            ctx.output.show_native(&reply.routes, || table(&reply.routes).render())
        }
        RouteCommand::Enable(which) => change(ctx, &which, "enable", "Route enabled").await,
        RouteCommand::Disable(which) => change(ctx, &which, "disable", "Route disabled").await,
        RouteCommand::Delete(which) => change(ctx, &which, "disable", "Route deleted").await,
    }
}

async fn change(ctx: &CommandContext, which: &RouteSelector, verb: &str, message: &str) -> Result<(), Problem> {
    hint(&ctx.output, "nodes approve-routes --identifier NODE --routes 10.0.0.0/24,…");
    let path = format!("/api/v1/routes/{}/{verb}", which.route);
    ctx.client.post::<Value>(&path, json!({})).await?;
    ctx.output.done(message)
}

fn hint(output: &Output, today: &str) {
    output.hint(&format!("hint: Headscale removed `routes` in 0.26; use: hsraft {today}"));
}

fn table(routes: &[Route]) -> Table {
    let mut table = Table::new(["ID", "Node", "Prefix", "Advertised", "Enabled", "Primary"]);
    for route in routes {
        let primary = match route.prefix.as_str() {
            "0.0.0.0/0" | "::/0" => "-".to_owned(),
            _ => route.is_primary.to_string(),
        };
        table.row([
            route.id.to_string(),
            route.node.given_name.clone(),
            route.prefix.clone(),
            route.advertised.to_string(),
            route.enabled.to_string(),
            primary,
        ]);
    }
    table
}
