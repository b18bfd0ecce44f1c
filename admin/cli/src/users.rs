//! `users`: who owns nodes.

mod identities;
mod invitations;

use api::{
    Empty,
    client::escape,
    cluster::{UserRanges, UserRangesList},
    problem::Problem,
    types::{OneUser, SuspendedUser, User, Users as UserList, WithWarnings},
};
use clap::{Args, Subcommand};
use serde_json::json;

use state_machine::{Role, codes, counted};

use super::{
    context::CommandContext,
    table::{Table, moment},
};

/// What can be done with users.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user
    #[command(aliases = ["c", "new"], after_help = "Example:\n  hsraft users create alice --email alice@example.com")]
    Create {
        /// Name of the new user
        name: String,
        /// Display name
        #[arg(short, long, default_value = "", hide_default_value = true)]
        display_name: String,
        /// Email address
        #[arg(short, long, default_value = "", hide_default_value = true)]
        email: String,
        /// URL of the profile picture
        #[arg(short, long, default_value = "", hide_default_value = true, value_name = "URL")]
        picture_url: String,
    },
    /// List users
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft users list -o json | jq -r '.[].name'")]
    List {
        #[command(flatten)]
        which: UserSelector,
        /// Show only users with this email address
        #[arg(short, long)]
        email: Option<String>,
    },
    /// Delete a user that has no nodes
    #[command(alias = "delete", after_help = "Example:\n  hsraft users destroy --name alice")]
    Destroy {
        #[command(flatten)]
        which: UserSelector,
        /// Name or id (syntax of Headscale before 0.25)
        #[arg(hide = true)]
        user: Option<String>,
    },
    /// Set the role of a user
    #[command(
        after_help = "Example:\n  hsraft users set-role alice admin\n  hsraft users set-role bob delegated-admin --users ci-staging --tags tag:staging"
    )]
    SetRole {
        /// Name or id
        user: String,
        /// New role of the user
        #[arg(value_parser = Role::ALL.map(Role::name))]
        role: String,
        /// Users whom a delegated administrator manages
        #[arg(long, value_delimiter = ',')]
        users: Vec<String>,
        /// Tags that a delegated administrator manages
        #[arg(long, value_delimiter = ',')]
        tags: Vec<String>,
        /// Further tags that the managed nodes may have beside one of --tags
        #[arg(long, value_delimiter = ',', requires = "tags")]
        role_tags: Vec<String>,
    },
    /// Suspend a user: block the user's nodes, sessions, keys and sign-in without deleting anything
    #[command(after_help = "Example:\n  hsraft users suspend alice")]
    Suspend {
        #[command(flatten)]
        which: UserSelector,
        /// Name or id
        user: Option<String>,
        /// Also expire the keys that the user created for automation; restore does not undo this
        #[arg(long)]
        expire_keys: bool,
    },
    /// Restore the access of a suspended user
    #[command(after_help = "Example:\n  hsraft users restore alice")]
    Restore {
        #[command(flatten)]
        which: UserSelector,
        /// Name or id
        user: Option<String>,
    },
    /// Set the address ranges for a user's new nodes; without ranges, addresses come from the whole tailnet prefixes
    #[command(after_help = "Example:\n  hsraft users set-ranges alice 100.64.8.0/24")]
    SetRanges {
        /// Name or id
        user: String,
        /// Ranges in CIDR notation, within prefixes.v4 and prefixes.v6 of the configuration
        ranges: Vec<String>,
    },
    /// List users with address ranges
    #[command(after_help = "Example:\n  hsraft users ranges")]
    Ranges,
    /// Rename a user
    #[command(alias = "mv", after_help = "Example:\n  hsraft users rename --name alice --new-name bob")]
    Rename {
        #[command(flatten)]
        which: UserSelector,
        /// New name of the user
        #[arg(short = 'r', long)]
        new_name: Option<String>,
        /// Old and new name (syntax of Headscale before 0.25)
        #[arg(hide = true, num_args = 0..=2)]
        names: Vec<String>,
    },
    #[command(flatten)]
    Identity(identities::IdentityCommand),
    #[command(flatten)]
    Invitation(invitations::InvitationCommand),
}

/// Which user.
#[derive(Args, Debug)]
pub struct UserSelector {
    /// Id of the user
    #[arg(short, long, allow_negative_numbers = true)]
    identifier: Option<i64>,
    /// Name of the user
    #[arg(short, long)]
    name: Option<String>,
}

pub async fn run(word: UserCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        UserCommand::Identity(command) => identities::run(command, ctx).await,
        UserCommand::Invitation(command) => invitations::run(command, ctx).await,
        UserCommand::Create { name, display_name, email, picture_url } => {
            let request =
                json!({ "name": name, "displayName": display_name, "email": email, "pictureUrl": picture_url });
            let WithWarnings { reply, warnings }: WithWarnings<OneUser> =
                ctx.client.post("/api/v1/user", request).await?;
            ctx.output.warn(&warnings);
            ctx.output.show(&reply.user, || "User created\n".into())
        }
        UserCommand::List { which, email } => {
            let filter = match (which.id(), which.name, email) {
                (Some(id), _, _) => format!("?id={id}"),
                (_, Some(name), _) => format!("?name={}", escape(&name)),
                (_, _, Some(email)) => format!("?email={}", escape(&email)),
                _ => String::new(),
            };
            let reply: UserList = ctx.client.get(&format!("/api/v1/user{filter}")).await?;
            ctx.output.show(&reply.users, || table(&reply.users).render())
        }
        UserCommand::Destroy { which, user } => {
            let user = one(ctx, which, user).await?;
            if !ctx.is_confirmed(&format!("Do you want to remove the user {:?} ({})?", user.name, user.id)) {
                return declined(ctx, "User not destroyed");
            }
            let response: WithWarnings<Empty> = ctx.client.delete(&format!("/api/v1/user/{}", user.id)).await?;
            ctx.output.warn(&response.warnings);
            ctx.output.done("User destroyed")
        }
        UserCommand::SetRole { user, role, users, tags, role_tags } => {
            let path = format!("/api/v1/cluster/users/{}/role", escape(&user));
            let request = json!({ "role": role, "users": users, "tags": tags, "roleTags": role_tags });
            let WithWarnings { reply, warnings }: WithWarnings<OneUser> = ctx.client.post(&path, request).await?;
            ctx.output.warn(&warnings);
            ctx.output.show(&reply.user, || format!("{} has the role {}\n", reply.user.name, reply.user.role))
        }
        UserCommand::Suspend { which, user, expire_keys } => {
            let path = format!("/api/v1/cluster/users/{}/suspend", which.in_path(user)?);
            let request = json!({ "expireKeys": expire_keys });
            let WithWarnings { reply, warnings }: WithWarnings<SuspendedUser> = ctx.client.post(&path, request).await?;
            ctx.output.warn(&warnings);
            ctx.output.show_native(&reply, || suspension(&reply))
        }
        UserCommand::Restore { which, user } => {
            let path = format!("/api/v1/cluster/users/{}/restore", which.in_path(user)?);
            let reply: OneUser = ctx.client.post(&path, json!({})).await?;
            ctx.output.show(&reply.user, || "User restored\n".into())
        }
        UserCommand::SetRanges { user, ranges } => {
            let path = format!("/api/v1/cluster/users/{}/ranges", escape(&user));
            let reply: UserRanges = ctx.client.post(&path, json!({ "ranges": ranges })).await?;
            ctx.output.show_native(&reply, || "User updated\n".into())
        }
        UserCommand::Ranges => {
            let reply: UserRangesList = ctx.client.get("/api/v1/cluster/users/ranges").await?;
            ctx.output.show_native(&reply.users, || {
                let mut table = Table::new(["Username", "Ranges"]);
                reply.users.iter().for_each(|row| table.row([row.user.clone(), row.ranges.join(", ")]));
                table.render()
            })
        }
        UserCommand::Rename { which, new_name, names } => {
            let mut names = names.into_iter();
            let old = if which.is_empty() { names.next() } else { None };
            let new = new_name.or_else(|| names.next());
            let new =
                new.ok_or_else(|| Problem::of(&codes::WHICH, "no new name was specified: pass --new-name NAME"))?;
            let user = one(ctx, which, old).await?;
            let path = format!("/api/v1/user/{}/rename/{}", user.id, escape(&new));
            let WithWarnings { reply, warnings }: WithWarnings<OneUser> = ctx.client.post(&path, json!({})).await?;
            ctx.output.warn(&warnings);
            ctx.output.show(&reply.user, || "User renamed\n".into())
        }
    }
}

/// The user declined: nothing changed, and that is not an error.
pub fn declined(ctx: &CommandContext, text: &str) -> Result<(), Problem> {
    declined_by(&ctx.output, text)
}

/// The same without a member.
pub fn declined_by(output: &super::Output, text: &str) -> Result<(), Problem> {
    match output.format {
        super::Format::Human => output.line(text),
        _ => output.show_native(&json!({ "Result": text }), String::new),
    }
}

impl UserSelector {
    fn id(&self) -> Option<i64> {
        self.identifier.filter(|id| *id >= 0)
    }

    fn in_path(self, positional: Option<String>) -> Result<String, Problem> {
        let given: Vec<String> =
            self.id().map(|id| id.to_string()).into_iter().chain(self.name).chain(positional).collect();
        match given.as_slice() {
            [user] => Ok(escape(user)),
            _ => Err(Problem::of(&codes::WHICH, "specify exactly one user by name or id; see: hsraft users list")),
        }
    }

    fn is_empty(&self) -> bool {
        self.id().is_none() && self.name.is_none()
    }
}

async fn one(ctx: &CommandContext, which: UserSelector, positional: Option<String>) -> Result<User, Problem> {
    let filter = match (which.id(), which.name.or(positional)) {
        (Some(id), _) => format!("?id={id}"),
        (None, Some(name)) => format!("?name={}", escape(&name)),
        (None, None) => return Err(Problem::of(&codes::WHICH, "--name or --identifier flag is required")),
    };
    let reply: UserList = ctx.client.get(&format!("/api/v1/user{filter}")).await?;
    match <[User; 1]>::try_from(reply.users) {
        Ok([user]) => Ok(user),
        Err(users) if users.is_empty() => {
            Err(Problem::of(&codes::NOT_FOUND, "no user matches; see: hsraft users list"))
        }
        Err(_) => Err(Problem::of(&codes::AMBIGUOUS, "multiple users match query, specify an ID")),
    }
}

fn suspension(reply: &SuspendedUser) -> String {
    let name = state_machine::shell_word(&reply.user.name);
    let mut text =
        format!("User suspended; {} lost access. To undo: hsraft users restore {name}\n", counted(reply.nodes, "node"));
    if !reply.program_keys.is_empty() {
        let mut table = Table::new(["Kind", "ID", "Prefix", "Description", "State"]);
        for key in &reply.program_keys {
            let state = if key.expired { "expired" } else { "valid" };
            table.row([
                key.kind.clone(),
                key.id.to_string(),
                key.prefix.clone(),
                key.description.clone(),
                state.into(),
            ]);
        }
        text += &format!("\nKeys that {name} created for automation:\n{}", table.render());
    }
    if reply.program_keys.iter().any(|key| !key.expired) {
        text += &format!("Replace these keys, then run: hsraft users suspend {name} --expire-keys\n");
    }
    if !reply.tagged_nodes.is_empty() {
        text += &format!("\nTagged nodes that {name} added keep their access: {}\n", reply.tagged_nodes.join(", "));
    }
    text
}

fn table(users: &[User]) -> Table {
    let of_checks = ["Confirmed", "Check"].into_iter().filter(|_| users.iter().any(|it| it.provider_check.is_some()));
    let mut table = Table::new(["ID", "Name", "Username", "Email", "Created", "Role"].into_iter().chain(of_checks))
        .optional(&["Created", "Name"]);
    for user in users {
        let created = moment(user.created_at).unwrap_or_default();
        let name_of =
            |id: &String| users.iter().find(|it| it.id.to_string() == *id).map_or(id.clone(), |it| it.name.clone());
        let managed = user.manages.iter().flat_map(|it| {
            it.users.iter().map(name_of).chain(it.tags.clone()).chain(it.role_tags.iter().map(|tag| format!("+{tag}")))
        });
        let notes: Vec<String> = managed.chain(user.suspended.then(|| "suspended".into())).collect();
        let role =
            if notes.is_empty() { user.role.to_string() } else { format!("{} ({})", user.role, notes.join(", ")) };
        let check = user.provider_check.iter().flat_map(|check| {
            let separator = if check.detail.is_empty() { "" } else { ": " };
            [moment(check.confirmed_at).unwrap_or_default(), [check.state.name(), separator, &check.detail].concat()]
        });
        let cells =
            [user.id.to_string(), user.display_name.clone(), user.name.clone(), user.email.clone(), created, role];
        table.row(cells.into_iter().chain(check));
    }
    table
}
