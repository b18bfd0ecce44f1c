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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sign_in_goes_on_without_the_scope_that_the_provider_refuses() {
    let (mock, _stop) = provider().await;
    let mut options = OidcOptions { offboarding: true, ..oidc(&mock) };
    options.console.owner = vec!["ann@example.com".into()];
    let members = three(&options).await;
    until(&members[1], |state| state.settings().oidc.is_some()).await;
    mock.behave(MockBehaviour { refuses_offline_access: true, ..Default::default() });
    let (_, login) = knock(&Machine::new(1, "laptop"), &members[0]).await;
    for (path, status) in [("/oidc/console", 302), (&login, 200)] {
        let (refused, cookie) = there(&mock, &members[0], path).await;
        let again = get(&members[1], &refused, &cookie).await;
        assert!(again.status == 302 && !again.header("location").contains("offline_access"), "{again:?}");
        let cookies = format!("{cookie}; {}", again.cookie());
        assert_eq!(get(&members[2], &refused, &cookies).await.status, 403, "it is repeated only once");
        let done = get(&members[2], &visit(&mock, again.header("location")).await, &cookies).await;
        assert!(done.status == status && !done.cookie().is_empty(), "{done:?}");
    }
    let state = within(members[2].server.cluster().confirm()).await.unwrap();
    assert_eq!(state.check_state(state.user(ANN).unwrap(), state.now()), Some(state_machine::CheckState::NoToken));
    warnings_become(&members[2], |text| text.contains("refuses the scope offline_access")).await;
    end(members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_from_a_directory_have_names_that_work_or_a_warning_that_says_why_not() {
    let (mock, _stop) = provider().await;
    let mut options = OidcOptions { allowed_domains: vec![], ..oidc(&mock) };
    options.console.admin = vec!["*".into()];
    let member = Member::start_with(|own| own.oidc = Some(options)).await;
    until(&member, |state| state.settings().oidc.is_some()).await;
    let text = r#"{"grants": [{"src": ["Ann.Lee@corp.test", "li-si@"], "dst": ["*"], "ip": ["*"]}]}"#;
    member.done(Command::SetPolicy { text: text.into(), author: "test".into() }).await;
    // Takes the mock's first user out of its queue.
    there(&mock, &member, "/oidc/console").await;
    for (number, name) in ["Ann.Lee@corp.test", "张三", "章三", "李四", "张三"].into_iter().enumerate() {
        let email = if number == 0 { name.into() } else { String::new() };
        let subject = [10, 11, 12, 13, 11][number].to_string();
        let user = MockUser { subject, email, preferred_username: name.into(), ..MockUser::default() };
        assert_eq!(console(&mock, &member, user).await.status, 302);
    }
    let state = member.server.cluster().latest();
    let names = Vec::from_iter(state.users().values().map(|user| format!("{} {}", user.name, user.display_name)));
    assert_eq!(names, ["Ann.Lee@corp.test ", "zhang-san 张三", "zhang-san-2 章三", "li-si-2 李四"]);
    let unmatched = state.policy_in_force().unwrap().absent(&state.inventory());
    assert!(unmatched[0].to_string().contains("has not verified it") && unmatched.len() == 2, "{unmatched:?}");
    warnings_become(&member, |text| text.contains("the policy names Ann.Lee@corp.test, but")).await;
    end(vec![member]).await;
}
