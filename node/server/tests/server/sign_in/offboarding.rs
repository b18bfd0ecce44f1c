//! What the provider's answers do to a user who already has a node.

use state_machine::{CheckInterval, State, UserId};

use super::*;

const ANN: UserId = UserId(1);

async fn with_ann(mock: &MockProvider, mut options: OidcOptions) -> (Vec<Member>, String) {
    options.console.owner = vec!["ann@example.com".into()];
    let members = three(&options).await;
    within(members[0].server.cluster().watch_status().wait_for(|it| it.voters.len() == 3 && !it.joint)).await.unwrap();
    until(&members[1], |state| state.settings().oidc.is_some()).await;
    there(mock, &members[1], "/oidc/console").await;
    let cookie = console(mock, &members[1], ann()).await.cookie();
    let laptop = Machine::new(1, "laptop");
    laptop.enter(&mut laptop.dial(&members[1]).await, &members[1].auth_key_of(ANN, true).await).await;
    (members, cookie)
}

async fn until(member: &Member, holds: impl Fn(&State) -> bool) {
    within(member.server.cluster().watch().wait_for(|state| holds(state))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_claim_refuses_the_sign_in_and_changes_nothing() {
    let (mock, _stop) = provider().await;
    let (members, cookie) = with_ann(&mock, OidcOptions { allowed_groups: vec!["/dev".into()], ..oidc(&mock) }).await;
    let (member, before) = (&members[1], members[1].server.cluster().latest());
    mock.behave(MockBehaviour { user_info: MockUserInfo::Fixed(200, r#"{"sub": "1"}"#), ..Default::default() });
    for claim in ["email_verified", "email", "groups"] {
        mock.twist(Some(Box::new(move |_, claims| set(claims, claim, Value::Null))));
        assert_eq!(console(&mock, member, ann()).await.status, 401);
        let state = member.server.cluster().latest();
        assert!(state.users() == before.users() && state.nodes() == before.nodes(), "{claim}");
    }
    failures_become(member, |text| text.contains("ann was refused, but keeps all nodes")).await;
    assert_eq!(role_of(member, &cookie).await.as_deref(), Some("owner"));
    end(members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refresh_tokens_stay_sealed_and_outlast_a_key_rotation_and_the_leader() {
    let (mock, _stop) = provider().await;
    let options = OidcOptions { offboarding: true, offboarding_interval: CheckInterval(1), ..oidc(&mock) };
    let (mut members, _) = with_ann(&mock, options).await;
    let cluster = members[1].server.cluster().clone();
    let key_id = |state: &State| state.user_check(ANN).unwrap().token.as_ref().unwrap().key_id;
    let first_key = key_id(&cluster.latest());
    cluster.create_recovery_key("test").await.unwrap();
    assert!(cluster.rotate_sealing_key("test").await.unwrap().is_ok());
    until(&members[1], |state| key_id(state) != first_key).await;

    until(&members[0], |state| state.user_check(ANN).unwrap().begun_at.is_some()).await;
    within(members.remove(0).server.drain()).await;
    let stopped = within(cluster.confirm()).await.unwrap().now();
    until(&members[0], |state| {
        state.user_check(ANN).is_some_and(|row| row.confirmed_at > Some(stopped) && !row.is_in_doubt)
    })
    .await;

    let cookie = console(&mock, &members[0], ann()).await.cookie();
    let body = r#"{"error": "invalid_grant", "error_description": "User disabled: TOKEN"}"#;
    mock.behave(MockBehaviour { refresh_error: Some((400, body)), ..Default::default() });
    until(&members[0], |state| state.user_check(ANN).unwrap().loss.is_some()).await;
    assert!(cluster.latest().rows().all(|(_, row)| !String::from_utf8_lossy(&row).contains("mock-refresh")));
    until(&members[0], |state| state.nodes().keys().all(|node| state.is_expired(*node))).await;
    assert_eq!(role_of(&members[1], &cookie).await, None);
    assert!(cluster.latest().pre_auth_keys().values().all(|key| !key.is_usable(cluster.latest().now())));

    mock.behave(MockBehaviour::default());
    let cookie = console(&mock, &members[1], ann()).await.cookie();
    assert_eq!(role_of(&members[0], &cookie).await.as_deref(), Some("owner"));
    end(members).await;
}
