//! Two clusters show each other their notes at the peer port. Their CAs differ, so TLS authenticates neither.

use std::{io, time::Duration};

use futures::future::join_all;
use rustls_pki_types::ServerName;
use state_machine::{Member, MemberRole, State};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use world::{Stream, World};

use super::Succession;
use crate::{
    backup::{Lineage, TailnetKey},
    encoding::Blob,
    pki::{self, SUCCESSION_PROTOCOL},
    transport::hello::{frame, receive, send},
};

/// For three round trips.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(3);

/// What a peer port has shown.
pub(super) struct PeerAnswer {
    certificate: Vec<u8>,
    pub note: Vec<u8>,
}

/// None if no member of any cluster answers there.
pub(super) async fn exchange(address: &str, note: Vec<u8>, world: &World) -> Option<PeerAnswer> {
    let talk = async {
        let stream = world.net.connect(address).await.ok()?;
        let connector = TlsConnector::from(pki::unverified::client(world.clock.clone()).ok()?);
        let mut stream = connector.connect(ServerName::try_from("hsraft").ok()?, stream).await.ok()?;
        let certificate = stream.get_ref().1.peer_certificates()?.first()?.to_vec();
        if stream.get_ref().1.alpn_protocol() != Some(SUCCESSION_PROTOCOL) {
            return Some(PeerAnswer { certificate, note: Vec::new() });
        }
        send(&mut stream, frame(&Blob(note.into()))).await.ok()?;
        let note: Blob = receive(&mut stream).await.ok()?;
        Some(PeerAnswer { certificate, note: note.0.into() })
    };
    timeout(EXCHANGE_TIMEOUT, talk).await.ok()?
}

impl Lineage {
    pub async fn answer_succession(&self, mut stream: impl Stream) -> io::Result<()> {
        let theirs: Blob = receive(&mut stream).await?;
        self.take_note(&theirs.0);
        send(&mut stream, frame(&Blob(self.sealed_note().into()))).await
    }
}

/// The members of a tailnet that answer at the addresses in a backup.
#[derive(Debug, Default)]
pub struct RunningMembers {
    /// By name and address.
    pub members: Vec<String>,
    /// They answer at the addresses of a majority of the voters.
    pub have_quorum: bool,
    /// Of the clusters that they belong to.
    pub notes: Vec<Succession>,
}

/// Asks without a note of its own, so that nobody stops.
pub async fn find_running_members(state: &State, key: &TailnetKey, world: &World) -> RunningMembers {
    let ask = async |member: &Member| {
        let answer = exchange(&member.peer_address, Vec::new(), world).await?;
        let note = Succession::open(&answer.note, key, state);
        (note.is_some() || pki::member_of(&answer.certificate, state.cluster_id()).is_some()).then_some(note)
    };
    let answers = join_all(state.active_members().map(|member| ask(member))).await;
    let (mut running, mut votes, mut voters) = (RunningMembers::default(), 0, 0);
    for (member, answer) in state.active_members().zip(answers) {
        let is_voter = usize::from(member.role == MemberRole::Voter);
        voters += is_voter;
        let Some(note) = answer else { continue };
        votes += is_voter;
        running.members.push(format!("{} ({})", member.name, member.peer_address));
        running.notes.extend(note);
    }
    RunningMembers { have_quorum: votes > voters / 2, ..running }
}
