//! What the server passes to the API.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::settings::*;
use axum::http::StatusCode;
use bytes::Bytes;
use futures::future::BoxFuture;
use raft::ClientQuestion;
use state_machine::{NodeId, Settings, State, StoredOption, Timestamp, Webhook};
use tokio_util::sync::CancellationToken;
use url::Url;

use crate::{backend::Random, console_files::ConsoleFiles};

/// Sends a test event to a webhook on behalf of a caller; returns the receiver's status, or the error.
pub type SendTestEvent =
    Arc<dyn Fn(Arc<Webhook>, String) -> BoxFuture<'static, Result<StatusCode, String>> + Send + Sync>;

/// What the router needs besides the cluster.
#[derive(Clone)]
pub struct RouterOptions {
    /// The world's entropy.
    pub random: Random,
    /// How webhooks are tried.
    pub send_test_event: SendTestEvent,
    pub ask_client: AskClient,
    /// Shared with the other ports of the member.
    pub limits: Arc<limits::Limits>,
    /// Fetches the public keys of the issuers of federated identities.
    pub issuers: Arc<dyn IssuerClient>,
    /// The time of day: the world's clock.
    pub now: Arc<dyn Fn() -> Timestamp + Send + Sync>,
    /// `mkey:…`: the key clients know the cluster by.
    pub noise_key: String,
    /// A secret that all members have and that never changes. The ids of repeated requests are derived from it.
    pub request_id_key: [u8; 32],
    /// Cancelled when the member stops: event streams end, so that clients continue at another member.
    pub leaving: CancellationToken,
    /// No API key is required: only for the unix socket.
    pub trusted: bool,
    /// This member reads the policy from a file (`policy.mode: file`), so the API cannot set it.
    pub policy_file: bool,
    pub config_files: Arc<dyn ConfigFiles>,
    /// The pages of the web console.
    pub console: ConsoleFiles,
    pub member_options: Arc<dyn MemberOptions>,
}

/// What the API uses of the options that can change while a member runs.
#[derive(Clone, Default)]
pub struct ApiOptions {
    /// With a login provider: whether this member's file gives anybody a role in the console.
    pub console_provider: Option<bool>,
    /// No drill begins within these spans: from, until.
    pub drills_freeze: Vec<(Timestamp, Timestamp)>,
    /// Pages from these origins (`https://ui.example.com`, or `*`) may ask from a browser.
    pub allowed_origins: Vec<String>,
}

/// The options that a member reads from its file unless the cluster stores them.
pub trait MemberOptions: Send + Sync {
    fn current(&self) -> ApiOptions;
    fn list(&self, state: &State) -> Vec<SettingValue>;
    /// As the cluster stores it; none if the key is not such an option.
    fn value(&self, key: &str, text: &str) -> Option<StoredOption>;
    /// Stores the key with which `value` seals secrets. None without a quorum.
    fn store_key(&self) -> BoxFuture<'_, Option<()>>;
    /// Warnings about the change, or why it is invalid.
    fn check(&self, before: &Settings, after: &Settings) -> Result<Vec<String>, String>;
    /// The members' trials of what has changed, and warnings.
    fn try_on_members<'a>(
        &'a self,
        before: &'a Settings,
        after: &'a Settings,
    ) -> BoxFuture<'a, (Vec<SettingsTrial>, Vec<String>)>;
    fn test_sign_in<'a>(
        &'a self,
        settings: &'a Settings,
        callback: &'a str,
    ) -> BoxFuture<'a, Result<TestSignIn, String>>;
}

/// Returns the body of a client's answer, which is empty if the client does not know the question.
pub type AskClient = Arc<dyn Fn(NodeId, ClientQuestion) -> BoxFuture<'static, Option<String>> + Send + Sync>;

/// The member's way to issuers.
pub trait IssuerClient: Send + Sync {
    /// A JSON document of bounded size, or why it cannot be had. Ends within seconds.
    fn get<'a>(&'a self, url: &'a Url) -> BoxFuture<'a, Result<Bytes, String>>;
    /// Shows in `hsraft status` why an issuer fails; none: all work.
    fn report(&self, failure: Option<&str>);
}

/// The configuration files of this member, and their reader.
pub trait ConfigFiles: Send + Sync {
    /// The settings with these values, and warnings.
    fn parse(&self, current: &Settings, values: &BTreeMap<String, String>) -> Result<(Settings, Vec<String>), String>;
    /// The entries for which the files, as last read, have another value.
    fn differences(&self, state: &State) -> BTreeSet<String>;
    fn reload(&self, request: ReloadRequest) -> BoxFuture<'_, Result<SettingsReport, String>>;
}
