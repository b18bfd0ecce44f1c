//! An S3 bucket as object storage ([`world::ObjectStorage`]) for backups.
//!
//! A separate crate because the S3 client brings its own sockets and clocks: only the real program opens a bucket
//! ([`open`]) and passes it to the member; simulations never do. Every failure of the server (down, slow, full, wrong
//! data) becomes an error in bounded time and memory.

#[cfg(feature = "s3")]
mod instance_role;
#[cfg(feature = "s3")]
mod progress;
#[cfg(feature = "s3")]
mod proxy;
#[cfg(feature = "s3")]
mod s3;
mod settings;
#[cfg(feature = "s3")]
mod tls;

use std::{collections::BTreeMap, fmt, sync::Arc};

use url::Url;
use world::ObjectStorage;
use zeroize::Zeroizing;

pub use settings::{Addressing, InstanceRole, SendChecksum};

/// Location and credentials of a bucket, as texts from a file or the environment; [`open`] checks them. The Debug form
/// omits the secrets.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct BucketConfig {
    /// `s3://bucket/prefix`.
    pub url: String,
    /// `https://s3.example.com`; empty: Amazon's for the region.
    pub endpoint: String,
    /// Empty: `us-east-1`.
    pub region: String,
    pub access_key_id: String,
    pub secret_access_key: Zeroizing<String>,
    pub session_token: Zeroizing<String>,
    /// Allows plain HTTP.
    pub allow_http: bool,
    /// [`Addressing`]; empty: `auto`.
    pub addressing: String,
    /// [`SendChecksum`]; empty: `auto`.
    pub checksum: String,
    /// [`InstanceRole`], which provides the credentials instead of fixed keys; empty: none.
    pub instance_role: String,
    /// Where the machine's cloud tells the credentials of that role; empty: the cloud's usual address.
    pub metadata_endpoint: String,
}

impl fmt::Debug for BucketConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BucketConfig { url, endpoint, region, allow_http, addressing, checksum, instance_role, .. } = self;
        f.debug_struct("BucketConfig")
            .field("url", url)
            .field("endpoint", endpoint)
            .field("region", region)
            .field("allow_http", allow_http)
            .field("addressing", addressing)
            .field("checksum", checksum)
            .field("instance_role", instance_role)
            .finish_non_exhaustive()
    }
}

impl BucketConfig {
    /// Reads the environment variables of the service (`HSRAFT_CLUSTER_BACKUP_S3_ENDPOINT`, …) and Amazon's:
    /// `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN`, `AWS_REGION`, `AWS_ENDPOINT_URL`,
    /// `AWS_ALLOW_HTTP`, `AWS_EC2_METADATA_SERVICE_ENDPOINT`.
    pub fn from_env(url: &str, env: &BTreeMap<String, String>) -> BucketConfig {
        let read = |key: &str, names: &[&str]| {
            let own = env.get(&format!("HSRAFT_CLUSTER_BACKUP_S3_{key}"));
            own.or_else(|| names.iter().find_map(|name| env.get(*name))).cloned().unwrap_or_default()
        };
        BucketConfig {
            url: url.to_owned(),
            endpoint: read("ENDPOINT", &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]),
            region: read("REGION", &["AWS_REGION", "AWS_DEFAULT_REGION"]),
            access_key_id: read("ACCESS_KEY_ID", &["AWS_ACCESS_KEY_ID"]),
            secret_access_key: Zeroizing::new(read("SECRET_ACCESS_KEY", &["AWS_SECRET_ACCESS_KEY"])),
            session_token: Zeroizing::new(read("SESSION_TOKEN", &["AWS_SESSION_TOKEN"])),
            allow_http: read("ALLOW_HTTP", &["AWS_ALLOW_HTTP"]).eq_ignore_ascii_case("true"),
            addressing: read("ADDRESSING", &[]),
            checksum: read("CHECKSUM", &[]),
            instance_role: read("INSTANCE_ROLE", &[]),
            metadata_endpoint: read("METADATA_ENDPOINT", &["AWS_EC2_METADATA_SERVICE_ENDPOINT"]),
        }
    }
}

/// Whether a text names a bucket.
pub fn is_bucket(text: &str) -> bool {
    text.starts_with("s3://")
}

/// The bucket cannot be used as described.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    #[error("{0:?} is not s3://bucket or s3://bucket/prefix")]
    Url(String),
    #[error(
        "there are no credentials for {0}: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (for the service, in \
         /etc/default/hsraft), or cluster.backup_s3.instance_role"
    )]
    NoCredentials(String),
    #[error("cluster.backup_s3.{key}: {value:?} is not one of {choices}")]
    Setting { key: &'static str, value: String, choices: &'static str },
    #[error("{endpoint} uses plain HTTP, which others can read and modify; use https, or allow HTTP explicitly")]
    PlainHttp { endpoint: String },
    #[error("{0}")]
    Client(String),
    #[error(
        "this binary was built without the s3 feature, so it cannot store backups in the bucket {0}; use a release \
         binary"
    )]
    NotBuiltIn(String),
}

/// Creates the client; sends no request yet.
pub fn open(config: &BucketConfig) -> Result<Arc<dyn ObjectStorage>, BucketError> {
    let wrong = || BucketError::Url(config.url.clone());
    let url = Url::parse(&config.url).map_err(|_| wrong())?;
    let bucket = url.host_str().filter(|host| !host.is_empty() && url.scheme() == "s3").ok_or_else(wrong)?;
    let settings = settings::BucketSettings::parse(config)?;
    let has_keys = !config.access_key_id.is_empty() && !config.secret_access_key.is_empty();
    if !has_keys && settings.instance_role.is_none() {
        return Err(BucketError::NoCredentials(config.url.clone()));
    }
    if config.endpoint.starts_with("http://") && !config.allow_http {
        return Err(BucketError::PlainHttp { endpoint: config.endpoint.clone() });
    }
    #[cfg(feature = "s3")]
    return s3::open(config, &settings, bucket, url.path());
    #[cfg(not(feature = "s3"))]
    Err(BucketError::NotBuiltIn(bucket.to_owned()))
}

#[cfg(all(test, feature = "s3"))]
mod tests;
