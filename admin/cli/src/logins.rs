//! Logins that wait until somebody registers them, as `auth list` and `nodes waiting` show them.

use api::{problem::Problem, types::Moment};
use serde::Deserialize;
use serde_json::Value;
use state_machine::Timestamp;

use super::{
    context::CommandContext,
    output::Format,
    table::{Table, lines, moment},
};

const PATH: &str = "/api/v1/cluster/logins";

#[derive(Deserialize)]
struct LoginList<T> {
    logins: Vec<T>,
}

/// The columns of the table. Programs get every field of the reply.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LoginRow {
    id: String,
    hostname: String,
    os: String,
    source_address: Option<String>,
    tags: Vec<String>,
    #[serde(with = "Moment")]
    created_at: Option<Timestamp>,
    #[serde(with = "Moment")]
    expires_at: Option<Timestamp>,
}

/// `auth list`.
pub async fn list(ctx: &CommandContext) -> Result<(), Problem> {
    if ctx.output.format == Format::Human {
        return show(&ctx.client.get::<LoginList<LoginRow>>(PATH).await?.logins, ctx);
    }
    ctx.output.show_native(&ctx.client.get::<LoginList<Value>>(PATH).await?.logins, String::new)
}

/// Below `nodes waiting`, where people look for a new machine. It is no node yet, so it stays out of that command's data.
pub async fn mention(ctx: &CommandContext) {
    if ctx.output.format == Format::Human
        // A caller may have the right to see waiting nodes, and none to see logins.
        && let Ok(LoginList { logins }) = ctx.client.get::<LoginList<LoginRow>>(PATH).await
        && !logins.is_empty()
    {
        let table = table(&logins).render();
        ctx.output.notice(&format!("\nPending logins (hsraft auth list):\n{table}{}", next_steps(&logins)));
    }
}

fn show(logins: &[LoginRow], ctx: &CommandContext) -> Result<(), Problem> {
    ctx.output.write(&table(logins).render())?;
    ctx.output.hint(&next_steps(logins));
    Ok(())
}

fn table(logins: &[LoginRow]) -> Table {
    let mut table = Table::new(["Auth ID", "Hostname", "OS", "From", "Tags", "Started", "Expires"]);
    for login in logins {
        table.row([
            login.id.clone(),
            login.hostname.clone(),
            login.os.clone(),
            login.source_address.clone().unwrap_or_default(),
            lines(&login.tags),
            moment(login.created_at).unwrap_or_default(),
            moment(login.expires_at).unwrap_or_default(),
        ]);
    }
    table
}

fn next_steps(logins: &[LoginRow]) -> String {
    match logins.first() {
        None => "No pending logins. To list pending SSH connections, run: hsraft auth ssh list".to_owned(),
        Some(login) if login.id.starts_with("hidden-") => {
            "The ids are hidden because this key cannot register nodes.".to_owned()
        }
        // No id is filled in: anybody can start a login, under any host name.
        Some(_) => "Anyone can start a login. Check that you recognize the machine, then run one of:\n  \
                    hsraft auth register --user NAME --auth-id ID\n  hsraft auth reject --auth-id ID"
            .to_owned(),
    }
}
