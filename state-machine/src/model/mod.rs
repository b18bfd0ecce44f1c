//! The types of rows in the tables of [`State`](crate::State).

mod api_key;
mod attribute;
mod audit;
mod certificate;
mod client_update;
mod deleted_node;
mod derp;
mod federation;
mod ids;
mod incident;
mod lock;
mod login;
mod member;
mod node;
mod placement;
mod policy;
mod pre_auth_key;
mod relay_host;
mod role;
mod service;
mod settings;
mod sign_in;
mod ssh_check;
mod text_record;
mod time;
mod user;
mod user_check;
mod webhook;

pub use api_key::{ApiKey, ApiKeyRole, Invitation, is_argon2id};
pub use attribute::CustomAttribute;
pub use audit::{AuditRow, AuditSource};
pub use certificate::{
    AcmeChallenge, AcmeChallengeKind, AcmeOrder, CertificateAuthority, CertificateRequest, DerBytes,
    ManagedCertificate, RecoveryKeyConfirmation,
};
pub use client_update::{ClientUpdate, ClientVersion, UpdateAnswer};
pub use deleted_node::DeletedNode;
pub use derp::{DerpNode, DerpRegion};
pub use federation::Federation;
pub use ids::{ApiKeyId, LoginId, MemberId, NodeId, PreAuthKeyId, RequestId, Revision, ServiceId, SessionId, UserId};
pub use incident::{FindingHistory, Incident, NodeOutages, OnlineCounts};
pub use lock::LockInfo;
pub(crate) use lock::{DisabledLock, PendingLock};
pub use login::{Login, LoginResult};
pub use member::{JoinToken, Member, MemberRole, MemberState, RelayInfo, SealedSecret};
pub use node::{Endpoint, Hostinfo, Node, Presence, RegisterMethod, Session};
pub(crate) use placement::Cohort;
pub use placement::{Affinity, ServicePlacement, VIEWER_SLOTS};
pub use policy::PolicyVersion;
pub use pre_auth_key::PreAuthKey;
pub use relay_host::{CertificatePin, RelayEndpoint, RelayHost, RelayReport};
pub use role::{Creator, Delegation, Origin, Role};
pub use service::{
    AddressOwner, HostApproval, HostStatus, OfferedService, OfferedServices, Service, ServiceHost, ServiceSpec,
};
pub(crate) use settings::is_default_audit_retention;
pub use settings::{
    AUDIT_ROWS_DEFAULT, AddressAllocation, DnsRecord, NodeCertificateMode, RouteSelection, Settings, StoredOption,
};
pub use sign_in::{OidcIdentity, SignIn, SignInProgress, SignInRules, SignInSubject, provider_id};
pub use ssh_check::{SshCheck, SshCheckResult};
pub use text_record::TextRecord;
pub use time::Timestamp;
pub use user::User;
pub use user_check::{CheckInterval, CheckResult, PendingLoss, ProviderAnswer, TokenUse, UserCheck};
pub(crate) use webhook::is_zero;
pub use webhook::{NodeEvent, NodeEventKind, Webhook, WebhookFormat};
