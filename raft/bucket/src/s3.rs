//! The S3 client.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{StreamExt, TryStreamExt, stream};
use object_store::{
    BackoffConfig, ClientOptions, ObjectStore, ObjectStoreExt, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, Checksum},
    path::Path,
};
use world::{BoxFuture, ObjectStorage};

use crate::{
    BucketConfig, BucketError, SendChecksum,
    instance_role::RoleCredentials,
    settings::{BucketSettings, virtual_endpoint},
};

pub const CONNECT_WITHIN: Duration = Duration::from_secs(5);
/// Timeout of all attempts of one request. The backup agent itself retries every ten seconds.
pub const RETRY_WITHIN: Duration = Duration::from_secs(20);

struct Bucket {
    name: String,
    prefix: Path,
    store: AmazonS3,
    /// The same with checksums in writes.
    checksummed: AmazonS3,
    /// The same with a DELETE request for each object: some servers refuse the request that deletes many.
    deleting_singly: AmazonS3,
    checksum: SendChecksum,
    /// A write was refused for want of a checksum.
    wants_checksum: AtomicBool,
}

/// `config` has been validated; `bucket` and `path` come from its URL.
pub fn open(
    config: &BucketConfig,
    settings: &BucketSettings,
    bucket: &str,
    path: &str,
) -> Result<Arc<dyn ObjectStorage>, BucketError> {
    let prefix = Path::from_url_path(path).map_err(|_| BucketError::Url(config.url.clone()))?;
    let client = |error: object_store::Error| BucketError::Client(error.to_string());
    let builder = builder(config, settings, bucket).map_err(client)?;
    Ok(Arc::new(Bucket {
        name: config.url.trim_end_matches('/').to_owned(),
        prefix,
        checksummed: builder.clone().with_checksum_algorithm(Checksum::SHA256).build().map_err(client)?,
        deleting_singly: builder.clone().with_disable_bulk_delete(true).build().map_err(client)?,
        store: builder.build().map_err(client)?,
        checksum: settings.checksum,
        wants_checksum: AtomicBool::new(false),
    }))
}

fn builder(
    config: &BucketConfig,
    settings: &BucketSettings,
    bucket: &str,
) -> Result<AmazonS3Builder, object_store::Error> {
    let client = ClientOptions::new()
        // Requests end when they stall (progress.rs).
        .with_timeout_disabled()
        .with_connect_timeout(CONNECT_WITHIN)
        .with_allow_http(config.allow_http);
    let backoff = BackoffConfig {
        init_backoff: Duration::from_millis(100),
        max_backoff: Duration::from_secs(3),
        ..BackoffConfig::default()
    };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(if config.region.is_empty() { "us-east-1" } else { config.region.as_str() })
        .with_client_options(client)
        .with_http_connector(crate::proxy::ProxyConnector)
        .with_retry(RetryConfig { backoff, max_retries: 3, retry_timeout: RETRY_WITHIN });
    let in_china = |service| crate::settings::aws_china_endpoint(service, &config.region);
    let endpoint = in_china("s3").filter(|_| config.endpoint.is_empty()).unwrap_or_else(|| config.endpoint.clone());
    if let Some(sts) = in_china("sts") {
        builder = builder.with_config(AmazonS3ConfigKey::StsEndpoint, sts);
    }
    builder = match virtual_endpoint(&endpoint, bucket, settings.addressing) {
        Some(endpoint) => builder.with_endpoint(endpoint).with_virtual_hosted_style_request(true),
        None if endpoint.is_empty() => {
            builder.with_virtual_hosted_style_request(settings.addressing == crate::Addressing::Virtual)
        }
        None => builder.with_endpoint(endpoint),
    };
    let Some(role) = settings.instance_role else {
        let builder =
            builder.with_access_key_id(&config.access_key_id).with_secret_access_key(config.secret_access_key.as_str());
        return Ok(match config.session_token.is_empty() {
            true => builder,
            false => builder.with_token(config.session_token.as_str()),
        });
    };
    if let Some(credentials) = RoleCredentials::new(role, &config.metadata_endpoint)? {
        return Ok(builder.with_credentials(Arc::new(credentials)));
    }
    if !config.metadata_endpoint.is_empty() {
        builder = builder.with_metadata_endpoint(&config.metadata_endpoint);
    }
    // How containers are told where to ask.
    for (variable, key) in [
        ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", AmazonS3ConfigKey::ContainerCredentialsRelativeUri),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", AmazonS3ConfigKey::ContainerCredentialsFullUri),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", AmazonS3ConfigKey::ContainerAuthorizationTokenFile),
    ] {
        if let Ok(value) = std::env::var(variable) {
            builder = builder.with_config(key, value);
        }
    }
    Ok(builder)
}

impl Bucket {
    fn at(&self, name: &str) -> Path {
        name.split('/').filter(|part| !part.is_empty()).fold(self.prefix.clone(), |path, part| path.join(part))
    }
}

/// What a request needs of the access key.
#[derive(Clone, Copy)]
enum Permission {
    List,
    Get,
    Put,
    Delete,
}

impl Permission {
    fn name(self) -> &'static str {
        match self {
            Permission::List => "s3:ListBucket",
            Permission::Get => "s3:GetObject",
            Permission::Put => "s3:PutObject",
            Permission::Delete => "s3:DeleteObject",
        }
    }
}

/// The value of `<Code>` or `<Message>` in a server's error.
fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    rest.split_once('<').map(|(value, _)| value)
}

/// The cause of a failure for which the server gave no reason, without the library's account of its attempts.
fn plain_cause(text: &str, root: &str) -> String {
    if let Some((_, answer)) = text.split_once("status code: ") {
        // The body that follows may be a whole page.
        return format!(
            "the server returned {:.200}",
            answer.split(['<', '\n']).next().unwrap_or_default().trim_end_matches([' ', ':'])
        );
    }
    if text.contains("invalid list response") || text.contains("metadata from headers") {
        return "the response is empty or not from S3; check cluster.backup_s3.endpoint and the proxy".to_owned();
    }
    if text.contains("response body error") {
        return "the response is incomplete".to_owned();
    }
    format!("{:.300}", root.lines().next().unwrap_or_default())
}

/// Who was asked: the bucket's server, or the metadata service.
fn origin(text: &str) -> Option<String> {
    let url = text.split_once("Error performing")?.1.split(' ').find(|word| word.starts_with("http"))?;
    Some(url::Url::parse(url).ok()?.origin().ascii_serialization())
}

/// The server's own reason first, and what to do where that is known.
fn failed(needed: Permission) -> impl Fn(object_store::Error) -> io::Error {
    move |error| {
        let kind = match &error {
            object_store::Error::NotFound { .. } => io::ErrorKind::NotFound,
            object_store::Error::PermissionDenied { .. } | object_store::Error::Unauthenticated { .. } => {
                io::ErrorKind::PermissionDenied
            }
            _ => io::ErrorKind::Other,
        };
        let text = error.to_string();
        let code = element(&text, "Code").unwrap_or_default();
        let hint = match code {
            "PathStyleDomainForbidden" | "SecondLevelDomainForbidden" => {
                "; set cluster.backup_s3.addressing: virtual".to_owned()
            }
            "PublicEndpointForbidden" => "; bind a domain to the bucket, make it the endpoint, and set \
                                          cluster.backup_s3.addressing: domain"
                .to_owned(),
            "AccessDenied" => format!("; the access key needs {}", needed.name()),
            "" if kind == io::ErrorKind::PermissionDenied => format!("; the access key needs {}", needed.name()),
            _ => String::new(),
        };
        let mut root: &(dyn std::error::Error + 'static) = &error;
        while let Some(source) = root.source() {
            root = source;
        }
        let cause = plain_cause(&text, &root.to_string());
        let at = origin(&text).map(|origin| format!(", at {origin}")).unwrap_or_default();
        let reason = match element(&text, "Message") {
            Some(message) => format!("{code:.60}: {:.200}{hint} ({cause}{at})", message.trim_end_matches('.')),
            None => format!("{cause}{at}{hint}"),
        };
        io::Error::new(kind, reason)
    }
}

/// As servers say it: "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock
/// parameters".
fn is_for_want_of_checksum(error: &object_store::Error) -> bool {
    let text = error.to_string().to_ascii_lowercase();
    text.contains("content-md5") || text.contains("x-amz-checksum")
}

impl ObjectStorage for Bucket {
    fn name(&self) -> &str {
        &self.name
    }

    fn list<'a>(&'a self, under: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move {
            let prefix = self.at(under);
            let mut found = self.store.list(Some(&prefix));
            let mut names = Vec::new();
            while let Some(object) = found.try_next().await.map_err(failed(Permission::List))? {
                if let Some(parts) = object.location.prefix_match(&self.prefix) {
                    names.push(parts.map(|part| part.as_ref().to_owned()).collect::<Vec<_>>().join("/"));
                }
            }
            names.sort();
            Ok(names)
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            let got = match self.store.get(&self.at(name)).await {
                Ok(got) => got,
                Err(object_store::Error::NotFound { .. }) => return Ok(None),
                Err(error) => return Err(failed(Permission::Get)(error)),
            };
            Ok(Some(got.bytes().await.map_err(failed(Permission::Get))?.into()))
        })
    }

    fn put<'a>(&'a self, name: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let (path, bytes) = (self.at(name), bytes::Bytes::from(bytes));
            let with_checksum = self.checksum == SendChecksum::Always || self.wants_checksum.load(Relaxed);
            let store = if with_checksum { &self.checksummed } else { &self.store };
            let mut result = store.put(&path, bytes.clone().into()).await;
            if let Err(error) = &result
                && !with_checksum
                && self.checksum == SendChecksum::Auto
                && is_for_want_of_checksum(error)
            {
                result = self.checksummed.put(&path, bytes.into()).await;
                self.wants_checksum.store(result.is_ok(), Relaxed);
            }
            result.map(drop).map_err(failed(Permission::Put))
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            match self.deleting_singly.delete(&self.at(name)).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(failed(Permission::Delete)(error)),
            }
        })
    }

    fn remove_all<'a>(&'a self, names: &'a [String]) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let paths: Vec<_> = names.iter().map(|name| Ok(self.at(name))).collect();
            // A thousand in one request.
            let mut removed = self.store.delete_stream(stream::iter(paths).boxed());
            let mut is_complete = true;
            while let Some(result) = removed.next().await {
                is_complete &= matches!(result, Ok(_) | Err(object_store::Error::NotFound { .. }));
            }
            if !is_complete {
                // Some servers do not know that request; and this way the error says what is missing.
                for name in names {
                    self.remove(name).await?;
                }
            }
            Ok(())
        })
    }
}

#[test]
fn aws_china_has_its_own_endpoints() {
    let endpoints = |region: &str| {
        let config = BucketConfig { region: region.into(), ..BucketConfig::default() };
        let builder = builder(&config, &BucketSettings::parse(&config).unwrap(), "logs").unwrap();
        [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::StsEndpoint].map(|key| builder.get_config_value(&key))
    };
    assert_eq!(
        endpoints("cn-north-1"),
        ["s3", "sts"].map(|it| Some(format!("https://{it}.cn-north-1.amazonaws.com.cn")))
    );
    assert_eq!(endpoints("eu-west-1"), [None, None]);
}
