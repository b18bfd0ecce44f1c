//! Where the other members may be.
//!
//! A changed address needs a commit, and a commit may need the changed address. So a member also tries addresses that
//! are not in State. That is safe, because the certificate proves who answers.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex},
    time::Duration,
};

use state_machine::{MemberId, State, mutants};
use tokio::{sync::watch, time::Instant};

/// Most guesses lead to another member, which costs both a handshake.
const GUESS_EVERY: Duration = Duration::from_secs(2);

/// Why a member may be at an address; the most reliable reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hint {
    /// The last connection to it was made there.
    Worked,
    /// It said so when it connected.
    Stated,
    /// It connected from that host.
    Seen,
    /// Another member reaches it there.
    Reported,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct AddressBook {
    latest: watch::Receiver<Arc<State>>,
    entries: Arc<Mutex<BTreeMap<MemberId, Entry>>>,
}

#[derive(Default)]
struct Entry {
    /// From Raft's membership or the identity file, for a member that is not in State yet.
    initial: Option<String>,
    hints: BTreeMap<Hint, String>,
    guesses: Vec<IpAddr>,
    guessed_at: Option<Instant>,
}

impl AddressBook {
    /// `stored`: the addresses in the identity file.
    pub fn new(latest: watch::Receiver<Arc<State>>, stored: &[(u64, String)]) -> AddressBook {
        let book = AddressBook { latest, entries: Arc::default() };
        for (member, address) in stored {
            book.set_initial(MemberId(*member), address);
            book.add_hint(MemberId(*member), Hint::Worked, address);
        }
        book
    }

    fn with<T>(&self, member: MemberId, change: impl FnOnce(&mut Entry) -> T) -> T {
        change(self.entries.lock().expect("no panic while locked").entry(member).or_default())
    }

    pub fn set_initial(&self, member: MemberId, address: &str) {
        self.with(member, |entry| entry.initial = Some(address.into()));
    }

    pub fn add_hint(&self, member: MemberId, hint: Hint, address: &str) {
        self.with(member, |entry| entry.hints.insert(hint, address.into()));
    }

    /// Hosts at which to look for a member, with the port that it had.
    pub fn set_guesses(&self, member: MemberId, hosts: Vec<IpAddr>) {
        self.with(member, |entry| entry.guesses = hosts);
    }

    /// The `host:port` that the cluster has for a member.
    pub fn advertised(&self, member: MemberId) -> Option<String> {
        let known = self.latest.borrow().member(member).map(|member| member.peer_address.clone());
        known.filter(|address| !address.is_empty()).or_else(|| self.with(member, |entry| entry.initial.clone()))
    }

    pub fn last_working(&self, member: MemberId) -> Option<String> {
        self.with(member, |entry| entry.hints.get(&Hint::Worked).cloned())
    }

    /// What to dial now, the advertised address first.
    pub fn candidates(&self, member: MemberId) -> Vec<String> {
        let mut candidates = Vec::from_iter(self.advertised(member));
        if mutants::is_active("only-advertised-address") {
            return candidates;
        }
        self.with(member, |entry| {
            let is_due = entry.guessed_at.is_none_or(|at| at.elapsed() >= GUESS_EVERY);
            if is_due {
                entry.guessed_at = Some(Instant::now());
            }
            let port = candidates.first().and_then(|address| Some(split_address(address)?.1)).filter(|_| is_due);
            let guesses = entry.guesses.iter().filter_map(|host| Some(SocketAddr::new(*host, port?).to_string()));
            for address in entry.hints.values().cloned().chain(guesses) {
                if !candidates.contains(&address) {
                    candidates.push(address);
                }
            }
        });
        candidates
    }
}

/// Host and port. An IPv6 address keeps its brackets.
pub fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':').filter(|(host, _)| !host.is_empty())?;
    Some((host, port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn hints_follow_the_advertised_address_and_guesses_are_rationed() {
        let (member, (_sender, latest)) = (MemberId(2), watch::channel(Arc::default()));
        let book = AddressBook::new(latest, &[(2, "192.0.2.1:7000".into())]);
        book.add_hint(member, Hint::Seen, "192.0.2.2:7000");
        book.set_guesses(member, ["192.0.2.2", "2001:db8::1"].map(|host| host.parse().unwrap()).into());
        let all = ["192.0.2.1:7000", "192.0.2.2:7000", "[2001:db8::1]:7000"];
        assert_eq!(book.candidates(member), all);
        assert_eq!(book.candidates(member), all[..2]);
        tokio::time::advance(GUESS_EVERY).await;
        assert_eq!(book.candidates(member), all);
    }
}
