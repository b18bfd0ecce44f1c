//! The edge of each member's cloud: its public address, its firewall, and the DNS records that lead there.
//!
//! One run is one thread, so this is the thread's state, as the trace is.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    task::{Context, Poll, Waker},
};

/// Which connections a rule drops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    Inbound,
    Outbound,
}

#[derive(Default)]
struct Edges {
    /// How often each machine's address has changed, and how many of those changes DNS has.
    moves: BTreeMap<u64, u8>,
    published: BTreeMap<u64, u8>,
    closed: BTreeSet<(u64, u16, Direction)>,
    /// Firewalls pass only the connections that are already open.
    drops_new: bool,
    blocked: Vec<Waker>,
}

thread_local! {
    static EDGES: RefCell<Edges> = RefCell::default();
}

pub fn close_port(machine: u64, port: u16, direction: Direction) {
    EDGES.with_borrow_mut(|edges| edges.closed.insert((machine, port, direction)));
}

pub fn drop_new_connections() {
    EDGES.with_borrow_mut(|edges| edges.drops_new = true);
}

pub fn drops_new_connections() -> bool {
    EDGES.with_borrow(|edges| edges.drops_new)
}

pub fn open_all_ports() {
    EDGES.with_borrow_mut(|edges| (edges.closed, edges.drops_new) = Default::default());
    EDGES.with_borrow_mut(|edges| std::mem::take(&mut edges.blocked)).into_iter().for_each(Waker::wake);
}

/// Its connections to other members fall silent, and its old address leads nowhere. Devices dial names and keep theirs.
pub fn change_address(machine: u64) {
    EDGES.with_borrow_mut(|edges| *edges.moves.entry(machine).or_default() += 1);
}

pub fn update_dns() {
    EDGES.with_borrow_mut(|edges| edges.published = edges.moves.clone());
}

fn moves_of(machine: u64) -> u8 {
    EDGES.with_borrow(|edges| edges.moves.get(&machine).copied().unwrap_or_default())
}

/// The machine's address, if it is no longer turmoil's.
pub fn changed_address(machine: u64) -> Option<IpAddr> {
    address_after(machine, moves_of(machine))
}

fn address_after(machine: u64, moves: u8) -> Option<IpAddr> {
    (moves > 0).then(|| [10, moves, 0, machine as u8].into())
}

pub fn dns_record(machine: u64) -> IpAddr {
    let moves = EDGES.with_borrow(|edges| edges.published.get(&machine).copied().unwrap_or_default());
    address_after(machine, moves).unwrap_or_else(|| turmoil::lookup(format!("hs{machine}")))
}

/// The number of the machine with this name, if members run there.
pub fn machine_named(name: &str) -> Option<u64> {
    name.strip_prefix("hs")?.parse().ok()
}

/// A caller's address as others see it.
pub fn translate_source(from: SocketAddr) -> SocketAddr {
    let public = turmoil::reverse_lookup(from.ip()).and_then(|name| changed_address(machine_named(&name)?));
    SocketAddr::new(public.unwrap_or(from.ip()), from.port())
}

/// The way of one connection to a member's machine.
#[derive(Clone, Copy)]
pub struct Route {
    from: u64,
    to: u64,
    port: u16,
    /// Of both ends, if an address was dialed.
    moves: Option<[u8; 2]>,
}

impl Route {
    /// None if it leads to another kind of host.
    pub fn new(from: u64, host_port: &str) -> Option<Route> {
        let (host, port) = host_port.rsplit_once(':')?;
        let (to, moves) = match host.parse() {
            Ok(IpAddr::V4(ip)) if ip.octets()[0] == 10 => (ip.octets()[3].into(), Some(ip.octets()[1])),
            Ok(ip) => (machine_named(&turmoil::reverse_lookup(ip)?)?, Some(0)),
            Err(_) => (machine_named(host)?, None),
        };
        Some(Route { from, to, port: port.parse().ok()?, moves: moves.map(|moves| [moves_of(from), moves]) })
    }

    /// What turmoil dials.
    pub fn destination(self) -> String {
        format!("hs{}:{}", self.to, self.port)
    }

    /// Pending while its packets are dropped.
    pub fn poll_open(self, context: &Context<'_>) -> Poll<()> {
        if self.moves.is_some_and(|moves| moves != [self.from, self.to].map(moves_of)) {
            return Poll::Pending;
        }
        EDGES.with_borrow_mut(|edges| {
            let rules = [(self.from, self.port, Direction::Outbound), (self.to, self.port, Direction::Inbound)];
            if !rules.iter().any(|rule| edges.closed.contains(rule)) {
                return Poll::Ready(());
            }
            edges.blocked.push(context.waker().clone());
            Poll::Pending
        })
    }
}
