//! Credentials of a machine's role at Alibaba Cloud and Tencent Cloud, asked of the machine's metadata service and
//! renewed while the program runs. Amazon's come from `object_store` itself.

use std::{fmt, future::Future, pin::Pin, sync::Arc, time::Duration};

use http::Request;
use object_store::{
    ClientOptions, CredentialProvider,
    aws::AwsCredential,
    client::{HttpClient, HttpRequestBody},
};
use serde::Deserialize;
use tokio::{sync::Mutex, time::Instant};

use crate::InstanceRole;

/// The service replaces credentials long before they expire, so this is often enough.
const ASK_EVERY: Duration = Duration::from_secs(300);
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// What differs between the clouds.
struct MetadataService {
    endpoint: &'static str,
    /// Below it: the role's name, and below that its credentials.
    credentials: &'static str,
    /// Path and headers (the lifetime asked for, the token itself) of the token that protects the service.
    token: Option<(&'static str, &'static str, &'static str)>,
}

const ALIBABA: MetadataService = MetadataService {
    endpoint: "http://100.100.100.200",
    credentials: "latest/meta-data/ram/security-credentials/",
    token: Some(("latest/api/token", "X-aliyun-ecs-metadata-token-ttl-seconds", "X-aliyun-ecs-metadata-token")),
};
const TENCENT: MetadataService = MetadataService {
    endpoint: "http://metadata.tencentyun.com",
    credentials: "latest/meta-data/cam/security-credentials/",
    token: None,
};

/// Both spellings.
#[derive(Deserialize)]
struct Reply {
    #[serde(alias = "AccessKeyId", alias = "TmpSecretId")]
    key_id: String,
    #[serde(alias = "AccessKeySecret", alias = "TmpSecretKey")]
    secret_key: String,
    #[serde(alias = "SecurityToken", alias = "Token")]
    token: String,
}

/// Asks for credentials when the last ones are a few minutes old.
pub struct RoleCredentials {
    service: &'static MetadataService,
    endpoint: String,
    client: HttpClient,
    known: Mutex<Option<(Instant, Arc<AwsCredential>)>>,
}

impl fmt::Debug for RoleCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoleCredentials").field("endpoint", &self.endpoint).finish_non_exhaustive()
    }
}

impl RoleCredentials {
    /// None: the S3 client itself knows this role. `endpoint`: empty for the cloud's own.
    pub fn new(role: InstanceRole, endpoint: &str) -> object_store::Result<Option<RoleCredentials>> {
        let service = match role {
            InstanceRole::Aws => return Ok(None),
            InstanceRole::Alibaba => &ALIBABA,
            InstanceRole::Tencent => &TENCENT,
        };
        let options =
            ClientOptions::new().with_allow_http(true).with_timeout(ANSWER_WITHIN).with_connect_timeout(ANSWER_WITHIN);
        let endpoint = if endpoint.is_empty() { service.endpoint } else { endpoint }.trim_end_matches('/').to_owned();
        let client = crate::proxy::direct_client(&options)?;
        Ok(Some(RoleCredentials { service, endpoint, client, known: Mutex::new(None) }))
    }

    async fn ask(&self, method: &str, path: &str, header: Option<(&str, &str)>) -> Result<String, String> {
        let mut request = Request::builder().method(method).uri(format!("{}/{path}", self.endpoint));
        if let Some((name, value)) = header {
            request = request.header(name, value);
        }
        let request = request.body(HttpRequestBody::empty()).map_err(|error| error.to_string())?;
        let reply = self.client.execute(request).await.map_err(|error| error.to_string())?;
        let status = reply.status();
        let body = reply.into_body().bytes().await.map_err(|error| error.to_string())?;
        match status.is_success() {
            true => String::from_utf8(body.into()).map_err(|error| error.to_string()),
            false => Err(format!("the metadata service returned {status} for {path}")),
        }
    }

    async fn renew(&self) -> Result<AwsCredential, String> {
        let token = match self.service.token {
            Some((path, lifetime, name)) => Some((name, self.ask("PUT", path, Some((lifetime, "600"))).await?)),
            None => None,
        };
        let header = token.as_ref().map(|(name, token)| (*name, token.trim()));
        let role = self.ask("GET", self.service.credentials, header).await?;
        let role = role.lines().next().map(str::trim).filter(|role| !role.is_empty());
        let role = role.ok_or("this host has no instance role; attach one that has access to the bucket")?;
        let reply = self.ask("GET", &format!("{}{role}", self.service.credentials), header).await?;
        // The reply holds secrets, so an error does not quote it.
        let Reply { key_id, secret_key, token } = serde_json::from_str(&reply)
            .map_err(|_| format!("the response for the role {role} contains no credentials"))?;
        Ok(AwsCredential { key_id, secret_key, token: Some(token) })
    }

    async fn current(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut known = self.known.lock().await;
        if let Some((at, credential)) = &*known
            && at.elapsed() < ASK_EVERY
        {
            return Ok(credential.clone());
        }
        match (self.renew().await, &*known) {
            (Ok(credential), _) => {
                let credential = Arc::new(credential);
                *known = Some((Instant::now(), credential.clone()));
                Ok(credential)
            }
            // They are still valid for a while.
            (Err(_), Some((_, credential))) => Ok(credential.clone()),
            (Err(why), None) => {
                let source = format!("no credentials for this host's instance role: {why}").into();
                Err(object_store::Error::Generic { store: "S3", source })
            }
        }
    }
}

impl CredentialProvider for RoleCredentials {
    type Credential = AwsCredential;

    fn get_credential<'a, 'b>(
        &'a self,
    ) -> Pin<Box<dyn Future<Output = object_store::Result<Arc<AwsCredential>>> + Send + 'b>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(self.current())
    }
}
