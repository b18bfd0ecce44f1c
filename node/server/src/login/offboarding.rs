//! The leader's task for automatic offboarding: it asks the provider about each user in turn. The state decides whose
//! turn it is, and what an answer changes.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use raft::Cluster;
use state_machine::{
    CHECK_LEASE, CHECK_SPACING, CheckResult, Command, Outcome, ProviderAnswer, State, Timestamp, TokenUse, User, UserId,
};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use world::World;

use super::{
    provider::{Claims, Credentials, Provider, RefreshFailure, rate_limited},
    rules::{self, SignInDenied},
    sealed_tokens::{self, TokenKey},
};

/// In the audit log.
const AUTHOR: &str = "automatic offboarding";
/// Each is a token that the leader's death can lose.
const RUNNING_MAX: usize = 8;
/// Of the provider's `Retry-After`.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// After `stop` it finishes the checks that have begun, because their tokens would be lost.
pub async fn run(cluster: Cluster, world: World, name: String, provider: Arc<Provider>, stop: CancellationToken) {
    rate_limited(check_users(&Checker { cluster, world, name, provider }, stop)).await;
}

async fn check_users(checker: &Checker, stop: CancellationToken) {
    let (mut checks, mut running, mut next) = (FuturesUnordered::new(), BTreeSet::new(), Instant::now());
    loop {
        tokio::select! { biased;
            () = stop.cancelled() => break,
            Some((user, pause)) = checks.next() => {
                running.remove(&user);
                next = next.max(Instant::now() + PAUSE_MAX.min(pause));
            }
            () = sleep_until(next), if running.len() < RUNNING_MAX => {
                next = Instant::now() + CHECK_SPACING;
                if let Some(user) = checker.next_user(&running) {
                    running.insert(user);
                    checks.push(async move { (user, checker.check(user).await.unwrap_or_default()) });
                }
            }
        }
    }
    checks.count().await;
}

struct Checker {
    cluster: Cluster,
    world: World,
    /// Of this member.
    name: String,
    provider: Arc<Provider>,
}

impl Checker {
    fn next_user(&self, running: &BTreeSet<UserId>) -> Option<UserId> {
        let (cluster, now) = (&self.cluster, Timestamp(self.world.clock.now_ms()));
        cluster.is_leader().then(|| cluster.latest().next_user_check(now, running))?
    }

    /// Returns the pause that the provider has asked for.
    async fn check(&self, user: UserId) -> Option<Duration> {
        let (cluster, began) = (&self.cluster, Instant::now());
        let begin = Command::BeginUserCheck { user, version: cluster.latest().user_check(user)?.version };
        let key = sealed_tokens::current_key(&self.cluster, &self.name).await?;
        let Ok(Outcome::Changed(version)) = cluster.propose(AUTHOR, begin).await.ok()?.answer else { return None };
        let state = cluster.latest();
        let (row, person) = (state.user_check(user).filter(|row| row.version == version)?, state.user(user)?);
        let failed = |why: &str| (CheckResult { detail: why.into(), ..CheckResult::default() }, Duration::ZERO);
        let (result, pause) =
            match sealed_tokens::open(cluster, row.token.as_ref()?, &self.provider, &person.provider_id) {
                None => failed("the token is for another oidc.issuer or oidc.client_id than the leader's"),
                Some(credentials) => {
                    if row.lacks_only_a_result()
                        && let Some(claims) = self.provider.ask_with_access_token(&credentials).await
                    {
                        (result_of(&state, person, &credentials, &claims), Duration::ZERO)
                    } else if began.elapsed() > CHECK_LEASE / 2 {
                        // Another leader may use the token before this request arrives.
                        failed("the cluster or the provider was too slow")
                    } else {
                        self.refresh(&credentials, person, &key).await
                    }
                }
            };
        let detail: String = api::terminal::clean_line(&result.detail).chars().take(400).collect();
        if !detail.is_empty() && detail != row.detail {
            tracing::info!(%user, why = detail, "the identity provider has not confirmed a user");
        }
        // Only this member has the new token, so it keeps trying. A repetition changes nothing.
        let finish = Command::FinishUserCheck { user, version, result: CheckResult { detail, ..result } };
        while cluster.propose(AUTHOR, finish.clone()).await.is_err() {
            sleep(Duration::from_secs(1)).await;
        }
        Some(pause)
    }

    async fn refresh(&self, credentials: &Credentials, person: &User, key: &TokenKey) -> (CheckResult, Duration) {
        let result = match self.provider.refresh(credentials).await {
            Ok(refreshed) => {
                let next = key.seal(&refreshed.next, &self.provider, &person.provider_id, &self.world.entropy);
                let token = next
                    .map_or(TokenUse::Unknown, |next| TokenUse::Redeemed { next, is_same: refreshed.is_same_token });
                match refreshed.claims {
                    Ok(claims) => {
                        CheckResult { token, ..result_of(&self.cluster.latest(), person, credentials, &claims) }
                    }
                    Err(detail) => CheckResult { answer: None, detail, token, provider_failed: true },
                }
            }
            Err(RefreshFailure::Refused { why, answer }) => {
                CheckResult { answer: Some(answer), detail: why, ..CheckResult::default() }
            }
            Err(RefreshFailure::Failed { why, may_have_acted, wait }) => {
                let token = if may_have_acted { TokenUse::Unknown } else { TokenUse::NotRedeemed };
                return (CheckResult { answer: None, detail: why, token, provider_failed: true }, wait);
            }
        };
        (result, Duration::ZERO)
    }
}

fn result_of(state: &State, user: &User, credentials: &Credentials, claims: &Claims) -> CheckResult {
    if credentials.has_lost_claims(user, claims) {
        let detail = "the provider no longer sends the user's name, email address or groups".into();
        return CheckResult { answer: Some(ProviderAnswer::ClaimsLost), detail, ..CheckResult::default() };
    }
    let Some(in_force) = &state.settings().oidc else { return CheckResult::default() };
    let rules::Decision { denied, identity, .. } = rules::decide(state, in_force, claims);
    // Unlike at a sign-in, the answers for other users will show whether the provider still sends groups.
    let qualifies = !denied.is_some_and(|why| why.is_certain() || why == SignInDenied::NoGroups);
    let answer = ProviderAnswer::Claims { groups: identity.groups, role: identity.role, qualifies };
    let knows_groups = !matches!(denied, Some(SignInDenied::TooManyGroups | SignInDenied::GroupSpelling));
    CheckResult {
        answer: knows_groups.then_some(answer),
        detail: denied.filter(|_| !qualifies || !knows_groups).map_or("", SignInDenied::text).into(),
        ..CheckResult::default()
    }
}
