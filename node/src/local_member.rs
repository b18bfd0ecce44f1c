//! What `init` and `join` ask of the member they have started, over its socket.

use std::{path::Path, time::Duration};

use api::{
    certificates::SetClientCertificateReply,
    client::{Client, Target},
    cluster::NewJoinToken,
    files,
    problem::{Problem, exit},
};
use cli::{Output, certificates::give, cluster::this_member, context::CommandContext, join};
use serde_json::json;
use state_machine::codes;

pub use cli::certificates::pem;

/// One answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(15);
/// A member reports the certificate of its configuration file within moments of its start.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const LOOKS: Duration = Duration::from_millis(200);

/// What a member says of itself.
pub struct LocalMemberStatus {
    pub name: String,
    pub votes: bool,
    pub has_caught_up: bool,
}

/// Asks the running member which nodes these options would cut off.
pub async fn url_warnings(options: &node::Options) -> Vec<String> {
    let Some(socket) = options.unix_socket.as_deref().filter(|socket| files::exists(socket)) else { return Vec::new() };
    cli::urls::warnings(&LocalMember::at(socket).ctx.client, &options.urls()).await
}

/// A member that began a moment ago.
pub struct LocalMember {
    ctx: CommandContext,
}

impl LocalMember {
    /// The member behind this socket, when it answers.
    pub fn at(socket: &Path) -> LocalMember {
        let client = Client::new(Target::Socket(socket.to_owned()), ANSWER_WITHIN);
        LocalMember { ctx: CommandContext { client, output: Output::default(), force: false, now: files::now() } }
    }

    /// The member's status; `None` while it does not reply or does not see itself in the cluster.
    pub async fn status(&self) -> Option<LocalMemberStatus> {
        let mine = this_member(&self.ctx).await.ok()?;
        Some(LocalMemberStatus { votes: mine.role == "voter", has_caught_up: mine.lag == Some(0), name: mine.name })
    }

    /// Gives the cluster the certificate that clients are shown; until when it is good.
    pub async fn give_certificate(&self, chain: &str, key: &str) -> Result<SetClientCertificateReply, Problem> {
        let until = tokio::time::Instant::now() + REQUEST_TIMEOUT;
        loop {
            let given = give(chain, key, &self.ctx).await;
            match given {
                Err(problem)
                    if problem.code() == &codes::CERTIFICATE_UNWANTED && tokio::time::Instant::now() < until =>
                {
                    tokio::time::sleep(LOOKS).await;
                }
                given => return given,
            }
        }
    }

    /// The line that brings so many machines in.
    pub async fn join_line(&self, uses: u32, ttl: Duration) -> Result<String, Problem> {
        let request = json!({ "ttlSecs": ttl.as_secs(), "uses": uses });
        let reply: NewJoinToken = self.ctx.client.post("/api/v1/cluster/tokens", request).await?;
        let address = reply.addresses.first().ok_or_else(|| {
            Problem::of(&codes::ANSWER_UNREADABLE, "the member does not report its address; see: hsraft member list")
                .exiting(exit::FAILED)
        })?;
        Ok(join::join_command(address, &reply.token))
    }
}
