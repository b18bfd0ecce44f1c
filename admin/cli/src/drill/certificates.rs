//! cert-rotate and ca-rotate: members replace their certificates under load.

use std::time::Duration;

use api::certificates::{CertificateStatus, RenewReply};
use resilience::Through;
use serde_json::json;
use tokio::time::Instant;

use super::{criteria::Abort, run::Run};

/// Between two looks at what the members show.
const LOOK: Duration = Duration::from_millis(200);
/// A member reports its certificate to the others within a second.
const SHOWN_WITHIN: Duration = Duration::from_secs(30);
/// Connections of the old certificate end by themselves within half a minute; what is under way must not suffer.
const LINGER: Duration = Duration::from_secs(35);

/// Every member renews, one after the other.
pub async fn renew(run: &mut Run<'_>, repeat: u32) -> Result<(), Abort> {
    let since = run.log.now();
    for target in 0..run.names.len() {
        let name = run.names[target].clone();
        let asked = run.log.now();
        run.injected(target, repeat, "renew the certificate");
        let request = json!({ "member": name });
        let renewed: RenewReply = run.stage.api.post("/api/v1/cluster/certificates/renew", request).await?;
        let shows = |all: &CertificateStatus| {
            all.members.iter().any(|member| member.name == name && member.serial == renewed.serial)
        };
        if !until(run, SHOWN_WITHIN, shows).await? {
            return Err(Abort::Failed(format!("{name} does not use its new certificate {}", renewed.serial)));
        }
        let took = (run.log.now() - asked) / 1000;
        run.watch.note("recovered", format!("{name} uses {} after {took} ms", renewed.serial));
        run.value("renewal", "ms", took);
    }
    settle(run, since).await
}

/// Replaces the certificate authority; finished when no member trusts the old one.
pub async fn rotate(run: &mut Run<'_>, repeat: u32) -> Result<(), Abort> {
    let before: CertificateStatus = run.stage.api.get("/api/v1/cluster/certificates").await?;
    if before.rotation.is_some() {
        return Err(Abort::Failed("a CA rotation is already in progress; see: hsraft cluster cert status".into()));
    }
    let old: Vec<String> = before.authorities.iter().map(|one| one.fingerprint.clone()).collect();
    let since = run.log.now();
    run.announce(format!("#{repeat} rotating the cluster CA"));
    (0..run.names.len()).for_each(|target| run.target(target));
    run.stage.api.post::<CertificateStatus>("/api/v1/cluster/certificates/rotate", json!({})).await?;
    let members = run.names.len();
    let over = move |all: &CertificateStatus| {
        let moved = |issuer: &str| !issuer.is_empty() && !old.iter().any(|old| old == issuer);
        all.rotation.is_none() && all.members.iter().filter(|member| moved(&member.issuer)).count() == members
    };
    if !until(run, run.settings.time_limit, over).await? {
        let now: CertificateStatus = run.stage.api.get("/api/v1/cluster/certificates").await?;
        let waiting = now.rotation.map(|rotation| rotation.waiting_for.join(", ")).unwrap_or_default();
        return Err(Abort::Failed(format!("the new CA has not reached every member; still waiting for: {waiting}")));
    }
    let took = (run.log.now() - since) / 1000;
    run.output.notice(&format!("  every member uses a certificate from the new CA after {took} ms"));
    run.watch.note("recovered", format!("every member uses a certificate from the new CA after {took} ms"));
    run.value("rotation", "ms", took);
    settle(run, since).await
}

/// Polls until the condition holds, while the cluster is observed; false on timeout.
async fn until(run: &Run<'_>, within: Duration, so: impl Fn(&CertificateStatus) -> bool) -> Result<bool, Abort> {
    let end = Instant::now() + within;
    while Instant::now() < end {
        if so(&run.stage.api.get("/api/v1/cluster/certificates").await?) {
            return Ok(true);
        }
        run.rest(LOOK, Through::Any).await?;
    }
    Ok(false)
}

/// Waits until the old connections are closed as well, and evaluates the whole time.
async fn settle(run: &mut Run<'_>, since: u64) -> Result<(), Abort> {
    run.rest(LINGER, Through::Any).await?;
    let to = run.log.now();
    run.outcome(since, to, Through::Any);
    Ok(())
}
