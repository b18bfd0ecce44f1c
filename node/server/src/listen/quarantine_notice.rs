//! Tells Prometheus that this member is quarantined, before the process ends.
//!
//! Prometheus only learns what it fetches, and a quarantined member is not started again. So once everything else has
//! stopped, the metrics port opens for one more scrape. A member that Prometheus never scraped exits at once.

use std::{convert::Infallible, net::SocketAddr, path::Path, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use http::{Request, StatusCode};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use state_machine::codes;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use world::{BoxStream, World};

use crate::{
    control::body::{error_response, with_type},
    listen::monitoring::METRICS_TYPE,
};

/// In the data folder, so that a member that finds the damage at its start knows of Prometheus too.
const SCRAPED_FILE: &str = "metrics.scraped";
/// Prometheus and the agents that stand in for it send this with every scrape; people and probes do not.
const SCRAPE_HEADER: &str = "x-prometheus-scrape-timeout-seconds";
/// Prometheus' default interval is a minute.
const WAIT_MAX: Duration = Duration::from_secs(65);
const RETRY_AFTER: Duration = Duration::from_millis(100);
const CONNECTIONS_MAX: usize = 64;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
const PAGE: &str = "# TYPE hsraft_quarantined gauge\nhsraft_quarantined 1\n";

/// Serves `hsraft_quarantined 1` at `address` until Prometheus has fetched it, or has not come for a minute.
pub async fn serve(address: SocketAddr, data_dir: &Path, world: &World) {
    if !was_scraped(data_dir, world) {
        return;
    }
    let within_secs = WAIT_MAX.as_secs();
    tracing::info!(%address, within_secs, "the process will exit after Prometheus has scraped hsraft_quarantined");
    if timeout(WAIT_MAX, serve_until_scraped(address, world)).await.is_err() {
        tracing::warn!(%address, "Prometheus has not scraped hsraft_quarantined; it will only see that this member is \
                                  down");
    }
}

/// Called for each request of `/metrics` at a running member.
pub(crate) fn remember_scrape<B>(request: &Request<B>, data_dir: &Path, world: &World) {
    if request.headers().contains_key(SCRAPE_HEADER)
        && !was_scraped(data_dir, world)
        && let Err(error) = world.disk.note(&data_dir.join(SCRAPED_FILE), b"Prometheus scrapes this member.\n")
    {
        tracing::debug!(%error, "cannot write {SCRAPED_FILE}");
    }
}

fn was_scraped(data_dir: &Path, world: &World) -> bool {
    matches!(world.disk.size(&data_dir.join(SCRAPED_FILE)), Ok(Some(_)))
}

async fn serve_until_scraped(address: SocketAddr, world: &World) {
    // The member's own listener closes in the background.
    let mut listener = loop {
        match world.net.listen(address).await {
            Ok(listener) => break listener,
            Err(_) => sleep(RETRY_AFTER).await,
        }
    };
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! { biased;
            Some(scraped) = connections.next() => if scraped == Ok(true) { return },
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => connections.push(timeout(CONNECTION_TIMEOUT, answer(stream))),
                Err(_) => sleep(RETRY_AFTER).await,
            },
        }
    }
}

/// Answers one request; true if that was Prometheus fetching the metric.
async fn answer(stream: BoxStream) -> bool {
    let scraped = CancellationToken::new();
    let service = service_fn(|request: Request<Incoming>| {
        let response = match request.uri().path() {
            "/metrics" => {
                if request.headers().contains_key(SCRAPE_HEADER) {
                    scraped.cancel();
                }
                with_type(StatusCode::OK, METRICS_TYPE, PAGE.into())
            }
            _ => error_response(
                StatusCode::SERVICE_UNAVAILABLE,
                &codes::START_INTEGRITY,
                "this member is quarantined; see quarantine.txt",
            ),
        };
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let mut builder = http1::Builder::new();
    let served =
        builder.auto_date_header(false).keep_alive(false).serve_connection(TokioIo::new(stream), service).await;
    served.is_ok() && scraped.is_cancelled()
}
