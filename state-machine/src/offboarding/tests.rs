//! The leader's loop against a provider that is a function, with the clock of the log.

use super::{CheckState::*, *};
use crate::{Command, FEATURE_LEVEL, LogEntry, Outcome};

struct Tailnet {
    state: State,
    now: Timestamp,
    checks: u64,
}

fn token() -> SealedSecret {
    SealedSecret { key_id: 0, nonce: vec![], ciphertext: vec![1] }
}

fn member() -> Member {
    Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() }
}

fn in_groups(groups: &[&str]) -> Option<ProviderAnswer> {
    let groups = groups.iter().map(|name| (*name).to_owned()).collect();
    Some(ProviderAnswer::Claims { groups, role: Role::Member, qualifies: true })
}

fn unchanged() -> Option<ProviderAnswer> {
    in_groups(&["dev", "unused"])
}

impl Tailnet {
    /// The users' checks are spread over the interval.
    fn new(users: u32, offboarding_interval: CheckInterval) -> Tailnet {
        let mut tailnet = Tailnet { state: State::default(), now: Timestamp(1 << 40), checks: 0 };
        let oidc = Some(SignInRules { offboarding: true, offboarding_interval, ..SignInRules::default() });
        let settings = Settings { oidc, ..Settings::default() };
        tailnet.apply(Command::Found { cluster_id: "c".into(), member: member(), settings, secrets: vec![] });
        tailnet
            .apply(Command::SetPolicy { text: r#"{"groups": {"group:dev": ["oidc:dev"]}}"#.into(), author: "".into() });
        for user in 1..=users {
            tailnet.sign_in(user);
            tailnet.now = tailnet.now.after(offboarding_interval.duration() / users);
        }
        tailnet
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let entry = LogEntry { request: None, at: self.now, by: "test".into(), command, api: None };
        self.state.apply_entry(Revision(self.state.revision().0 + 1), &entry).unwrap()
    }

    fn sign_in(&mut self, user: u32) {
        let (provider_id, name, groups) =
            (format!("idp/{user}"), format!("u{user}"), ["dev".into(), "unused".into()].into());
        let identity =
            OidcIdentity { provider_id, name, groups, refresh_token: Some(token()), ..OidcIdentity::default() };
        self.apply(Command::RefreshUser { identity });
    }

    fn begin(&mut self, user: UserId) -> u64 {
        self.checks += 1;
        self.apply(Command::BeginUserCheck { user, version: self.state.user_check(user).unwrap().version });
        self.state.revision().0
    }

    fn run(&mut self, secs: u64, provider: impl Fn(u64) -> Option<ProviderAnswer>) {
        let end = self.now.after(Duration::from_secs(secs));
        while self.now < end {
            self.now = self.now.after(CHECK_SPACING);
            let Some(user) = self.state.next_user_check(self.now, &BTreeSet::new()) else { continue };
            let (version, answer) = (self.begin(user), provider(user.0));
            let token = match &answer {
                None => TokenUse::Unknown,
                Some(answer) if answer.is_refusal() && *answer != ProviderAnswer::ClaimsLost => TokenUse::NotRedeemed,
                Some(_) => TokenUse::Redeemed { next: token(), is_same: false },
            };
            self.apply(Command::FinishUserCheck {
                user,
                version,
                result: CheckResult { provider_failed: answer.is_none(), answer, token, detail: "".into() },
            });
        }
    }

    fn users_in(&self, state: CheckState) -> Vec<u64> {
        self.state.users_in_check_state(state, self.now).map(|user| user.id.0).collect()
    }

    fn without_access(&self) -> Vec<u64> {
        let users = self.state.users().values().filter(|user| !user.groups.contains("dev"));
        self.users_in(Offboarded).into_iter().chain(users.map(|user| user.id.0)).collect()
    }
}

const MINUTE: CheckInterval = CheckInterval(60);

#[test]
fn single_departures_take_effect_soon_after_the_interval() {
    for size in [2, 3, 150] {
        let (mut tailnet, last) = (Tailnet::new(size, MINUTE), u64::from(size));
        tailnet.run(75, |user| match user {
            _ if user == last => Some(ProviderAnswer::Rejected),
            _ if user == last - 1 => in_groups(&[]),
            _ => in_groups(&["dev"]),
        });
        assert_eq!((tailnet.without_access(), tailnet.users_in(Held)), (vec![last, last - 1], vec![]));
        tailnet.sign_in(size);
        assert_eq!(tailnet.users_in(Confirmed).len(), size as usize);
    }
}

#[test]
fn a_fault_of_the_provider_takes_nothing_away_whenever_it_ends() {
    let refusals = [ProviderAnswer::Rejected, ProviderAnswer::Disabled, ProviderAnswer::ClaimsLost].map(Some);
    let faults = [&refusals[..], &[None, in_groups(&[])]].concat();
    for (size, secs) in [2, 3, 5, 40].into_iter().flat_map(|size| (1..30).chain([3_600]).map(move |secs| (size, secs)))
    {
        for fault in &faults {
            let mut tailnet = Tailnet::new(size, MINUTE);
            tailnet.run(secs, |_| fault.clone());
            assert_eq!(tailnet.without_access(), [0; 0], "{size} {secs} {fault:?}");
            assert!(secs < 60 || tailnet.users_in(if fault.is_some() { Held } else { Failing }).len() == size as usize);
            tailnet.run(75, |_| unchanged());
            assert_eq!(tailnet.users_in(Confirmed).len(), size as usize, "{size} {secs} {fault:?}");
        }
    }
}

#[test]
fn many_refusals_wait_for_an_administrator() {
    for (one_in, offboarded) in [(3, 0), (25, 10)] {
        let mut tailnet = Tailnet::new(500, CheckInterval::default());
        tailnet.run(4_000, |user| if user % one_in == 0 { Some(ProviderAnswer::Disabled) } else { unchanged() });
        assert_eq!(tailnet.without_access().len(), offboarded);
        tailnet.apply(Command::OffboardUsers { users: (1..=500).map(UserId).collect(), held_answers: true });
        assert_eq!(tailnet.without_access(), Vec::from_iter((1..=500).filter(|user| user % one_in == 0)));
    }
}

#[test]
fn revoked_tokens_stay_held_while_others_sign_in_again() {
    let mut tailnet = Tailnet::new(3, MINUTE);
    tailnet.run(90, |_| Some(ProviderAnswer::Rejected));
    (1..=2).for_each(|user| tailnet.sign_in(user));
    tailnet.run(300, |user| if user == 3 { Some(ProviderAnswer::Rejected) } else { unchanged() });
    assert_eq!((tailnet.without_access(), tailnet.users_in(Held)), (vec![], vec![3]));
}

#[test]
fn a_token_lost_by_a_leader_or_a_restore_offboards_only_a_disabled_account() {
    for is_restored in [false, true] {
        let mut tailnet = Tailnet::new(4, MINUTE);
        if is_restored {
            let member = Member { id: MemberId(99), ..member() };
            tailnet.apply(Command::Refound { cluster_id: "d".into(), member, secrets: vec![] });
        } else {
            (1..=2).for_each(|user| _ = tailnet.begin(UserId(user)));
        }
        tailnet.run(600, |user| match user {
            1 => Some(ProviderAnswer::Rejected),
            2 => Some(ProviderAnswer::Disabled),
            _ => unchanged(),
        });
        assert_eq!((tailnet.users_in(TokenLost), tailnet.without_access()), (vec![1], vec![2]));
    }
}

#[test]
fn the_access_token_stands_in_for_a_lost_result_but_not_for_an_error() {
    let (mut tailnet, user) = (Tailnet::new(2, MINUTE), UserId(1));
    for expected in [false, true] {
        tailnet.begin(user);
        assert_eq!(tailnet.state.user_check(user).unwrap().lacks_only_a_result(), expected);
    }
    tailnet.run(20, |_| None);
    assert!(!tailnet.state.user_check(user).unwrap().lacks_only_a_result());
}

#[test]
fn a_result_does_not_outlast_a_sign_in() {
    let (mut tailnet, user) = (Tailnet::new(2, MINUTE), UserId(1));
    let version = tailnet.begin(user);
    tailnet.sign_in(1);
    let result = CheckResult { answer: Some(ProviderAnswer::Disabled), ..CheckResult::default() };
    assert_eq!(tailnet.apply(Command::FinishUserCheck { user, version, result }), Outcome::Unchanged);
    tailnet.now = tailnet.now.after(Duration::from_secs(600));
    assert_eq!(tailnet.users_in(Overdue), [1, 2]);
}

#[test]
fn five_thousand_users_are_checked_once_an_hour_without_audit_entries() {
    let mut tailnet = Tailnet::new(5_000, CheckInterval::default());
    let before = tailnet.state.clone();
    tailnet.run(3_600, |_| unchanged());
    assert_eq!((tailnet.checks, tailnet.users_in(Confirmed).len()), (5_000, 5_000));
    assert!(tailnet.state.audit_log() == before.audit_log() && tailnet.state.users().ptr_eq(before.users()));
}

#[test]
fn a_user_whose_claims_are_gone_is_offboarded_unless_nobody_else_is_confirmed() {
    for (size, offboarded, held) in [(3, vec![1], vec![]), (1, vec![], vec![1])] {
        let mut tailnet = Tailnet::new(size, MINUTE);
        tailnet.run(90, |user| if user == 1 { Some(ProviderAnswer::ClaimsLost) } else { unchanged() });
        assert_eq!((tailnet.without_access(), tailnet.users_in(Held)), (offboarded, held));
    }
}

#[test]
fn a_user_for_whom_alone_the_provider_fails_is_held_until_confirmed() {
    let mut tailnet = Tailnet::new(3, MINUTE);
    tailnet.run(240, |user| if user == 2 { None } else { unchanged() });
    assert_eq!((tailnet.without_access(), tailnet.users_in(Held)), (vec![], vec![2]));
    let mut decided = Tailnet { state: tailnet.state.clone(), ..tailnet };
    decided.apply(Command::OffboardUsers { users: [UserId(2)].into(), held_answers: true });
    assert_eq!(decided.without_access(), [2]);
    tailnet.run(75, |_| unchanged());
    assert_eq!(tailnet.users_in(Confirmed), [1, 2, 3]);
}

#[test]
fn an_aged_token_takes_nothing_away_also_after_the_provider_has_forgotten_it() {
    let mut tailnet = Tailnet::new(3, MINUTE);
    for answer in [ProviderAnswer::TokenAged, ProviderAnswer::Rejected] {
        tailnet.run(300, |user| if user == 2 { Some(answer.clone()) } else { unchanged() });
        assert_eq!((tailnet.without_access(), tailnet.users_in(TokenLost)), (vec![], vec![2]));
    }
    tailnet.run(90, |user| if user == 2 { Some(ProviderAnswer::Disabled) } else { unchanged() });
    assert_eq!(tailnet.without_access(), [2]);
}

#[test]
fn a_refusal_without_a_reason_counts_only_if_an_older_session_is_still_valid() {
    let mut tailnet = Tailnet::new(4, CheckInterval::default());
    tailnet.run(3_600, |_| unchanged());
    for (refused, offboarded, held) in
        [(&[1][..], vec![], vec![1]), (&[1, 2], vec![], vec![1, 2]), (&[1, 2, 4], vec![4], vec![1, 2])]
    {
        tailnet.run(3_700, |user| if refused.contains(&user) { Some(ProviderAnswer::Rejected) } else { unchanged() });
        assert_eq!((tailnet.without_access(), tailnet.users_in(Held)), (offboarded, held));
    }
}
