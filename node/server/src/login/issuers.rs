//! How the API reaches the issuers of federated identities.

use std::path::PathBuf;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, StatusCode, header};
use raft::Cluster;
use state_machine::findings;
use url::Url;
use world::World;

use crate::net::fetch::{self, FetchError};

/// The keys of Microsoft Entra, with their certificates, have about 20 KiB.
const DOCUMENT_BYTES_MAX: usize = 256 << 10;

/// Kubernetes serves its keys only as the second type.
const ACCEPTED_TYPES: &str = "application/json, application/jwk-set+json";

pub struct IssuerHttp {
    pub cluster: Cluster,
    pub world: World,
    /// A PEM file to trust instead of the system's.
    pub authorities: Option<PathBuf>,
}

impl IssuerHttp {
    async fn fetch(&self, url: &Url) -> Result<Bytes, FetchError> {
        let request = Request::get(url.as_str()).header(header::ACCEPT, ACCEPTED_TYPES).body(Bytes::new());
        let request = request.map_err(|_| FetchError::NoHost)?;
        let answer = fetch::call_api(request, DOCUMENT_BYTES_MAX, self.authorities.as_deref(), &self.world).await?;
        match answer.status() {
            StatusCode::OK => Ok(answer.into_body()),
            status => Err(FetchError::Status(status)),
        }
    }
}

impl admin::IssuerClient for IssuerHttp {
    fn get<'a>(&'a self, url: &'a Url) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(async move { self.fetch(url).await.map_err(|error| error.to_string()) })
    }

    fn report(&self, failure: Option<&str>) {
        self.cluster.report_findings(findings::token_issuer_failing::CODE, failure.map(findings::token_issuer_failing));
    }
}
