//! A member that the leader has not heard from for nine seconds has lost its clients: their nodes get the long grace,
//! and its relay leaves the DERP map, so that everybody has a map without it within ten.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use raft::{Cluster, RaftStatus};
use state_machine::{Command, Member, MemberId, MemberState, State};
use tokio::time::Instant;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Longer than any election, shorter than a client's timeout; and longer than the 8 seconds for which Go's netcheck
/// takes a relay for its home after the last word from it, even when the relay is no longer in the map. When the silent
/// one led, its successor counts from its own election, which takes 0.6 s; both must fit in ten seconds.
const SILENT_TOO_LONG: Duration = Duration::from_millis(8_300);
/// A member with an unstable connection must not add and remove its relay and address in everybody's map.
const HEARD_LONG_ENOUGH: Duration = Duration::from_secs(30);

pub async fn run(cluster: Cluster, by: String) {
    let mut silence = SilenceTracker::default();
    let mut logged: Option<SilenceLog> = None;
    let mut status = cluster.watch_status();
    let (mut led, mut next) = (false, LOOK_EVERY);
    loop {
        tokio::select! { biased;
            // Whoever comes to lead begins to count at once.
            changed = status.changed(), if !led => if changed.is_err() { return },
            () = tokio::time::sleep(next) => {}
        }
        led = cluster.is_leader();
        if !led {
            (silence, logged, next) = (SilenceTracker::default(), None, LOOK_EVERY);
            continue;
        }
        let (state, seen, now) = (cluster.latest(), cluster.status(), Instant::now());
        let (news, due) = silence.look(&seen, &state, now);
        next = due.min(LOOK_EVERY);
        let logged = logged.get_or_insert_with(|| SilenceLog::by_the_leader_before(&state, now));
        for (name, silent) in logged.look(&silence, &seen, &state, now) {
            match silent {
                true if !cluster.quorum().can_commit() => {
                    tracing::warn!("member {name} does not respond, and this member has no quorum");
                }
                true => tracing::warn!("member {name} does not respond; clients and writes use the other members"),
                false => tracing::info!("member {name} responds again"),
            }
        }
        for (member, silent) in news {
            match cluster.propose(&by, Command::MemberSilence { member, silent }).await {
                Ok(_) => tracing::debug!(%member, silent, "its map streams and its relay in the DERP map are updated"),
                Err(error) => tracing::debug!(%member, silent, %error, "cannot record that a member does not respond"),
            }
        }
    }
}

/// Since when members are silent, or heard again, as this leader sees it.
#[derive(Default)]
struct SilenceTracker {
    silent: BTreeMap<MemberId, Instant>,
    heard: BTreeMap<MemberId, Instant>,
}

impl SilenceTracker {
    /// What the state does not know yet: who is silent too long, who was heard again for long enough. And how long at
    /// least until somebody else can be silent too long.
    fn look(&mut self, status: &RaftStatus, state: &State, now: Instant) -> (Vec<(MemberId, bool)>, Duration) {
        let active = || state.members().values().filter(|member| member.state == MemberState::Active);
        let news = active().filter_map(|member| self.look_at(member, status, state, now)).collect();
        let left = active().map(|member| SILENT_TOO_LONG.saturating_sub(self.silent_for(member.id, status, now)));
        let due = left.filter(|left| !left.is_zero()).min().unwrap_or(SILENT_TOO_LONG);
        (news, due)
    }

    /// Since the last word, or since this leader first looked.
    fn silent_for(&self, id: MemberId, status: &RaftStatus, now: Instant) -> Duration {
        let contact = match id == status.me {
            true => Some(Duration::ZERO),
            false => status.members.get(&id).and_then(|progress| progress.last_contact),
        };
        contact.unwrap_or_else(|| {
            self.silent.get(&id).map_or(Duration::ZERO, |first| now.saturating_duration_since(*first))
        })
    }

    fn look_at(
        &mut self,
        member: &Member,
        status: &RaftStatus,
        state: &State,
        now: Instant,
    ) -> Option<(MemberId, bool)> {
        let id = member.id;
        let contact = match id == status.me {
            true => Some(Duration::ZERO),
            false => status.members.get(&id).and_then(|progress| progress.last_contact),
        };
        if contact.is_some_and(|contact| contact < SILENT_TOO_LONG) {
            self.silent.remove(&id);
            let since = *self.heard.entry(id).or_insert(now);
            let steady = now.saturating_duration_since(since) >= HEARD_LONG_ENOUGH;
            return (member.silent && steady).then_some((id, false));
        }
        self.heard.remove(&id);
        // A new leader has heard of nobody yet; it counts from its own first look.
        let first = *self.silent.entry(id).or_insert(now);
        let silent = contact.unwrap_or_else(|| now.saturating_duration_since(first));
        let news = !member.silent || holds_streams(state, id);
        (silent >= SILENT_TOO_LONG && news).then_some((id, true))
    }
}

/// Members whose silence was logged.
struct SilenceLog {
    /// Since when this member leads.
    since: Instant,
    silent: BTreeSet<MemberId>,
    /// Silent at the last look.
    suspected: BTreeSet<MemberId>,
}

impl SilenceLog {
    /// It stands in the state.
    fn by_the_leader_before(state: &State, now: Instant) -> SilenceLog {
        let silent = state.members().values().filter(|member| member.silent).map(|member| member.id).collect();
        SilenceLog { since: now, silent, suspected: BTreeSet::new() }
    }

    /// Names of those that fell silent, or were heard again: once each, however long the state takes to follow.
    fn look(
        &mut self,
        silence: &SilenceTracker,
        status: &RaftStatus,
        state: &State,
        now: Instant,
    ) -> Vec<(String, bool)> {
        let mut news = Vec::new();
        for member in state.members().values().filter(|member| member.state == MemberState::Active) {
            let id = member.id;
            if silence.silent_for(id, status, now) >= SILENT_TOO_LONG {
                // At the second look: a leader that was frozen itself finds all others silent, and is no longer the
                // leader a moment later.
                if !self.suspected.insert(id) && self.silent.insert(id) {
                    news.push((member.name.clone(), true));
                }
                continue;
            }
            self.suspected.remove(&id);
            let contact = status.members.get(&id).and_then(|progress| progress.last_contact);
            // A member that a new leader hears from at once was never lost; the previous leader logged it.
            let is_news = now.saturating_duration_since(self.since) >= SILENT_TOO_LONG;
            if (contact.is_some() || id == status.me) && self.silent.remove(&id) && is_news {
                news.push((member.name.clone(), false));
            }
        }
        news
    }
}

fn holds_streams(state: &State, member: MemberId) -> bool {
    state.presences().values().any(|presence| presence.session.is_some_and(|session| session.member == member))
}

#[cfg(test)]
pub(crate) mod tests {
    use raft::ReplicationProgress;
    use state_machine::{
        ApplyContext, ClientRegistration, JoinToken, Member, MemberRole, NodeId, PresenceChange, Revision, SessionId,
        Settings, Timestamp,
    };
    use tailcfg::{MachineKey, NodeKey};

    use super::*;

    const NOW: Timestamp = Timestamp(1_800_000_000_000);

    /// Two members, and one node connected to the second.
    pub fn tailnet() -> State {
        let mut state = State::default();
        let named = |id: u64, name: &str| Member {
            id: MemberId(id),
            name: name.to_owned(),
            feature_level: state_machine::FEATURE_LEVEL,
            ..Member::default()
        };
        let token = JoinToken {
            id: "ticket".to_owned(),
            secret_sha256: [0; 32],
            name: String::new(),
            role: MemberRole::Voter,
            created_at: NOW,
            expires_at: NOW.after(Duration::from_secs(60)),
            used_by: None,
            ..JoinToken::default()
        };
        let client = ClientRegistration {
            machine_key: MachineKey([1; 32]),
            node_key: NodeKey([1; 32]),
            ..ClientRegistration::default()
        };
        let key = state_machine::PreAuthKey {
            prefix: "p".repeat(12),
            secret_sha256: [7; 32],
            tags: ["tag:x".to_owned()].into(),
            ..state_machine::PreAuthKey::default()
        };
        let commands = [
            Command::Found {
                cluster_id: "c".to_owned(),
                member: named(1, "hs1"),
                settings: Settings::default(),
                secrets: Vec::new(),
            },
            Command::CreateJoinToken { token },
            Command::AdmitMember { token: "ticket".to_owned(), member: named(0, "hs2"), replaces: String::new() },
            Command::CreatePreAuthKey { key: key.clone() },
            Command::RegisterWithKey { client, prefix: key.prefix, secret_sha256: key.secret_sha256 },
            Command::Presence {
                member: MemberId(3),
                changes: vec![PresenceChange { node: NodeId(1), session: SessionId(5), here: true }],
            },
        ];
        for (index, command) in commands.into_iter().enumerate() {
            state.apply(ApplyContext { at: NOW, revision: Revision(index as u64 + 1) }, command).unwrap();
        }
        state
    }

    fn status(last_contact: Option<Duration>) -> RaftStatus {
        let progress = ReplicationProgress { last_contact, ..ReplicationProgress::default() };
        RaftStatus { me: MemberId(1), members: [(MemberId(3), progress)].into(), ..RaftStatus::default() }
    }

    fn look(silence: &mut SilenceTracker, status: &RaftStatus, state: &State, now: Instant) -> Vec<(MemberId, bool)> {
        silence.look(status, state, now).0
    }

    const LOST: [(MemberId, bool); 1] = [(MemberId(3), true)];
    const BACK: [(MemberId, bool); 1] = [(MemberId(3), false)];

    #[tokio::test]
    async fn silence_is_counted_from_the_last_word_or_the_first_look() {
        let state = tailnet();
        let start = Instant::now();
        let after = |secs| start + Duration::from_secs(secs);
        let secs = Duration::from_secs;

        let mut silence = SilenceTracker::default();
        assert_eq!(look(&mut silence, &status(None), &state, start), []);
        assert_eq!(look(&mut silence, &status(None), &state, after(8)), []);
        assert_eq!(silence.look(&status(None), &state, after(8)).1, SILENT_TOO_LONG - secs(8));
        assert_eq!(look(&mut silence, &status(None), &state, after(9)), LOST);

        let mut silence = SilenceTracker::default();
        assert_eq!(look(&mut silence, &status(Some(secs(1))), &state, start), []);
        assert_eq!(look(&mut silence, &status(Some(secs(8))), &state, after(7)), []);
        assert_eq!(look(&mut silence, &status(Some(secs(9))), &state, after(8)), LOST);
        assert_eq!(look(&mut silence, &status(Some(secs(0))), &state, after(9)), []);
    }

    #[tokio::test]
    async fn a_member_is_back_once_it_was_heard_for_a_while() {
        let mut state = tailnet();
        let lost = Command::MemberSilence { member: MemberId(3), silent: true };
        state.apply(ApplyContext { at: NOW, revision: Revision(9) }, lost).unwrap();
        let start = Instant::now();
        let after = |secs| start + Duration::from_secs(secs);
        let (heard, silent) = (status(Some(Duration::ZERO)), status(Some(Duration::from_secs(60))));

        let mut silence = SilenceTracker::default();
        assert_eq!(look(&mut silence, &silent, &state, start), [], "known already, and it holds no streams");
        assert_eq!(look(&mut silence, &heard, &state, after(1)), []);
        assert_eq!(look(&mut silence, &heard, &state, after(30)), []);
        assert_eq!(look(&mut silence, &silent, &state, after(31)), []);
        assert_eq!(look(&mut silence, &heard, &state, after(32)), []);
        assert_eq!(look(&mut silence, &heard, &state, after(61)), [], "it was gone in between");
        assert_eq!(look(&mut silence, &heard, &state, after(62)), BACK);
    }

    #[tokio::test]
    async fn who_goes_and_who_comes_is_told_once() {
        let (mut state, start) = (tailnet(), Instant::now());
        let mut silence = SilenceTracker::default();
        let mut logged = SilenceLog::by_the_leader_before(&state, start);
        let mut log = |logged: &mut SilenceLog, state: &State, last_contact: Option<u64>, at: u64| {
            let (status, now) = (status(last_contact.map(Duration::from_secs)), start + Duration::from_secs(at));
            silence.look(&status, state, now);
            logged.look(&silence, &status, state, now)
        };
        assert_eq!(log(&mut logged, &state, None, 0), [], "a new leader has heard of nobody yet");
        assert_eq!(log(&mut logged, &state, None, 9), [], "did it stand still itself?");
        assert_eq!(log(&mut logged, &state, None, 10), [("hs2".to_owned(), true)]);
        assert_eq!(log(&mut logged, &state, None, 11), []);
        assert_eq!(log(&mut logged, &state, Some(0), 12), [("hs2".to_owned(), false)]);
        assert_eq!(log(&mut logged, &state, Some(1), 13), []);

        let lost = Command::MemberSilence { member: MemberId(3), silent: true };
        state.apply(ApplyContext { at: NOW, revision: Revision(9) }, lost).unwrap();
        let mut next = SilenceLog::by_the_leader_before(&state, start + Duration::from_secs(14));
        assert_eq!(log(&mut next, &state, Some(0), 15), [], "it came back under the leader before");
    }

    #[tokio::test]
    async fn a_leader_hears_itself() {
        let mut state = tailnet();
        let lost = Command::MemberSilence { member: MemberId(3), silent: true };
        state.apply(ApplyContext { at: NOW, revision: Revision(9) }, lost).unwrap();
        let mut silence = SilenceTracker::default();
        let other = ReplicationProgress { last_contact: Some(Duration::ZERO), ..ReplicationProgress::default() };
        let me = RaftStatus { me: MemberId(3), members: [(MemberId(1), other)].into(), ..RaftStatus::default() };
        let start = Instant::now();
        assert_eq!(look(&mut silence, &me, &state, start), []);
        assert_eq!(look(&mut silence, &me, &state, start + HEARD_LONG_ENOUGH), BACK);
    }
}
