//! A restore or recovery raises data from before the previous release to the level at which this program serves.

use api::problem::Problem;
use cli::{Output, backup::AdminsArgs};
use state_machine::{Command, SERVING_LEVEL, State, codes};

/// Says who loses access by the raise, and returns the commands that appoint the chosen administrators.
pub fn prepare(
    state: &State,
    chosen: &AdminsArgs,
    is_rehearsal: bool,
    output: &Output,
) -> Result<Vec<Command>, Problem> {
    let find = |name: &String| {
        let user = state.user_by_name(name).or_else(|| state.user(state_machine::UserId(name.parse().ok()?)));
        let unknown = || format!("--admins: the data has no user {name:?}; nothing was changed");
        user.map(|user| user.id).ok_or_else(|| Problem::of(&codes::NOT_FOUND, unknown()))
    };
    let names = chosen.admins.iter().flatten().filter(|name| !name.is_empty());
    let admins = names.map(find).collect::<Result<Vec<_>, _>>()?;
    if state.feature_level() < SERVING_LEVEL {
        output.notice(&format!("the data is raised from feature level {} to {SERVING_LEVEL}", state.feature_level()));
        let losses = state.policy_in_force().map(|policy| state.describe_upgrade_losses(policy));
        output.warn(&losses.unwrap_or_default());
        match &chosen.admins {
            Some(names) if !admins.is_empty() => {
                output.notice(&format!(
                    "these users get the admin role and stay in autogroup:admin: {}",
                    names.join(", ")
                ));
            }
            None if !is_rehearsal && !state.users_losing_admin().is_empty() => {
                let text = "users would leave autogroup:admin; nothing was changed; run the same command with --admins \
                            NAME,NAME for those who stay, or with --admins= for none";
                return Err(Problem::of(&codes::ADMINS_UNCHOSEN, text));
            }
            _ => {}
        }
    }
    Ok(state.clone().raised_to_serve().commands_to_appoint(&admins))
}
