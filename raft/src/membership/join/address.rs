//! Before a machine joins: whether it and the members can reach each other, and at which address.
//!
//! The machine listens on its peer port and writes a random nonce to whoever connects. The member it asks has every
//! running member dial the address that the machine names, and the one its request came from, which differs behind NAT.
//! The token authorises the request and is not spent by it.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use state_machine::{Refusal, Timestamp};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{Instant, sleep, timeout},
};
use world::{Net, World};

use crate::{
    encoding::{PeerMethod, decode, encode},
    interface::error::StartError,
    membership::{
        MembershipManager,
        join::{
            JoinRefusal, TokenSecret,
            client::{self, JoinError},
            refusal_with_code,
            server::{find_token, verify},
        },
        token::JoinCredential,
    },
    transport::{self, Caller},
};

/// Frame kind of the request.
pub const ADDRESS_REQUEST: u32 = 2;

/// Enough for a SYN that is lost once.
const DIAL_WITHIN: Duration = Duration::from_secs(3);
const ASK_WITHIN: Duration = Duration::from_secs(10);
/// A failed check is repeated for this long: the DNS record of a new container takes some seconds to appear.
const REPEAT_FOR: Duration = Duration::from_secs(12);
const PAUSE: Duration = Duration::from_secs(1);
const ADDRESS_BYTES_MAX: usize = 512;

type Nonce = [u8; 16];

#[derive(Serialize, Deserialize)]
struct AddressRequest {
    token_checked_with: String,
    #[serde(flatten)]
    credential: TokenSecret,
    address: String,
    nonce: Nonce,
}

#[derive(Serialize, Deserialize)]
struct AddressResponse {
    /// The address that the machine named.
    named: DialResult,
    /// The one its request came from, with the same port.
    seen: DialResult,
    /// Names and addresses of the running members, the one that answers first.
    members: Vec<(String, String)>,
}

#[derive(Clone, Serialize, Deserialize)]
struct DialResult {
    address: String,
    /// Members that did not reach the machine there, and why.
    failures: Vec<(String, String)>,
}

/// What one member asks of another: to dial the named address and the one that was seen.
#[derive(Serialize, Deserialize)]
pub struct DialBackRequest {
    addresses: [String; 2],
    nonce: Nonce,
}

/// What a machine that wants to join checks.
pub struct AddressCheck<'a> {
    /// Members to ask.
    pub members: &'a [String],
    pub token: &'a str,
    pub listen: SocketAddr,
    /// `host:port`.
    pub advertise: &'a str,
    /// Nobody configured that address, so the one that the members see may replace it.
    pub is_guessed: bool,
    /// How long to try while no member answers.
    pub within: Duration,
}

/// The address at which all running members reach this machine.
pub async fn check_address(check: &AddressCheck<'_>, world: &World) -> Result<String, StartError> {
    let (token, nonce) = (JoinCredential::read(check.token)?, world.entropy.bytes());
    let (begun, mut failing_since) = (Instant::now(), None);
    let rounds = async {
        loop {
            let asked_at = Instant::now();
            let (error, give_up_at) = match ask_any(check, &token, nonce, world).await {
                Ok((dialled, response)) => match judge(check, dialled, &response, &*world.net).await {
                    Ok(address) => return Ok(address),
                    Err(why) => {
                        (StartError::AddressUnreachable(why), *failing_since.get_or_insert(asked_at) + REPEAT_FOR)
                    }
                },
                Err(JoinError::Final(error)) => return Err(error),
                Err(JoinError::Retry(why) | JoinError::StillAlive(why)) => {
                    (StartError::Unreachable(why), begun + check.within)
                }
            };
            if Instant::now() + PAUSE > give_up_at {
                return Err(error);
            }
            tracing::info!(%error, "address check failed; retrying");
            sleep(PAUSE).await;
        }
    };
    while_answering(check.listen, nonce, world, rounds).await?
}

/// The first of these addresses at which this machine reaches itself. Most NAT gateways allow that.
pub async fn find_own_address(listen: SocketAddr, candidates: &[IpAddr], world: &World) -> Option<SocketAddr> {
    let nonce = world.entropy.bytes();
    let dialled = candidates.iter().map(|ip| async move {
        let address = SocketAddr::new(*ip, listen.port());
        dial(&*world.net, &address.to_string(), nonce).await.ok().map(|()| address)
    });
    while_answering(listen, nonce, world, join_all(dialled)).await.ok()?.into_iter().flatten().next()
}

/// Runs `work` while every connection to `listen` receives the nonce.
async fn while_answering<T>(
    listen: SocketAddr,
    nonce: Nonce,
    world: &World,
    work: impl Future<Output = T>,
) -> Result<T, StartError> {
    let failed = |source| StartError::Listen { address: listen.to_string(), source };
    let mut listener = world.net.listen(listen).await.map_err(failed)?;
    let answer = async {
        loop {
            match listener.accept().await {
                // A caller that has gone reports its own failure.
                Ok((mut stream, _)) => _ = stream.write_all(&nonce).await.and(stream.flush().await),
                Err(error) => return error,
            }
        }
    };
    tokio::select! { biased;
        result = work => Ok(result),
        error = answer => Err(failed(error)),
    }
}

/// Sends nothing, so it is harmless to whatever else listens there.
async fn dial(net: &dyn Net, address: &str, nonce: Nonce) -> Result<(), String> {
    let begun = Instant::now();
    let mut stream = connect(net, address).await?;
    let mut received = Nonce::default();
    match timeout(DIAL_WITHIN.saturating_sub(begun.elapsed()).max(PAUSE), stream.read_exact(&mut received)).await {
        Ok(Ok(_)) if received == nonce => Ok(()),
        _ => Err("another host or process responds at that address".into()),
    }
}

async fn connect(net: &dyn Net, address: &str) -> Result<world::BoxStream, String> {
    let connected = timeout(DIAL_WITHIN, net.connect(address)).await;
    let timed_out = || io::Error::other(format!("no response within {} s", DIAL_WITHIN.as_secs()));
    connected.unwrap_or_else(|_| Err(timed_out())).map_err(|error| error.to_string())
}

/// The first answer and the address that gave it.
async fn ask_any<'a>(
    check: &AddressCheck<'a>,
    token: &JoinCredential,
    nonce: Nonce,
    world: &World,
) -> Result<(&'a str, AddressResponse), JoinError> {
    let mut why = "no member address to join".to_owned();
    for member in check.members {
        match timeout(ASK_WITHIN, ask(member, check.advertise, token, nonce, world)).await {
            Ok(Ok(response)) => return Ok((member, response)),
            Ok(Err(JoinError::Retry(error) | JoinError::StillAlive(error))) => why = format!("{member}: {error}"),
            Ok(Err(error)) => return Err(error),
            Err(_) => why = format!("{member}: no response within {} s", ASK_WITHIN.as_secs()),
        }
    }
    Err(JoinError::Retry(why))
}

async fn ask(
    member: &str,
    address: &str,
    token: &JoinCredential,
    nonce: Nonce,
    world: &World,
) -> Result<AddressResponse, JoinError> {
    let connection = client::call(member, token, world).await?;
    let request = AddressRequest {
        token_checked_with: token.id.clone(),
        credential: TokenSecret::of(token),
        address: address.into(),
        nonce,
    };
    let answer = connection.ask(ADDRESS_REQUEST, encode(&request)).await?;
    Ok(decode::<Result<AddressResponse, JoinRefusal>>(&answer).map_err(JoinError::again)??)
}

/// Both directions must work. `dialled`: where the member that answered was reached.
async fn judge(
    check: &AddressCheck<'_>,
    dialled: &str,
    response: &AddressResponse,
    net: &dyn Net,
) -> Result<String, String> {
    let address = choose(response, check.is_guessed)?;
    let connections = join_all(response.members.iter().map(|(_, address)| connect(net, address))).await;
    for (place, ((name, advertised), connection)) in response.members.iter().zip(connections).enumerate() {
        let Err(error) = connection else { continue };
        let next = match place == 0 && advertised != dialled {
            true => {
                format!(
                    "it is reachable at {dialled}: on {name}, set cluster.peer_advertise_addr: {dialled} and restart \
                     hsraft"
                )
            }
            false => format!("open that TCP port for this host, or correct cluster.peer_advertise_addr on {name}"),
        };
        return Err(format!("this host cannot reach {name} at its address {advertised} ({error}); {next}"));
    }
    Ok(address)
}

/// An address that was seen from outside is preferred to a guess: members in other networks may join later.
fn choose(AddressResponse { named, seen, .. }: &AddressResponse, is_guessed: bool) -> Result<String, String> {
    let is_loopback = seen.address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    let (member, error) = match (named.failures.first(), seen.failures.first()) {
        (failure, None) if is_guessed && (failure.is_some() || !is_loopback) => return Ok(seen.address.clone()),
        (None, _) => return Ok(named.address.clone()),
        (Some(failure), _) => failure,
    };
    let (tried, from) = (&named.address, &seen.address);
    let next = match seen.failures.first() {
        None => format!("it connects from {from} and is reachable there: use --advertise {from}"),
        Some(_) if from == tried => {
            format!("it connects from the same address, {from}: open that TCP port for the members")
        }
        Some((member, error)) => {
            format!(
                "it connects from {from}, where {member} cannot reach it either ({error}): open that TCP port for the \
                 members, or specify a reachable address with --advertise"
            )
        }
    };
    Err(format!("{member} cannot reach this host at {tried} ({error}); {next}"))
}

/// Answers a machine that wants to join. A spent token still counts: its joiner may be repeating an interrupted join.
pub async fn serve(manager: &Arc<MembershipManager>, caller: &Caller, bytes: &[u8]) -> impl Serialize + use<> {
    dial_from_all_members(manager, caller, bytes).await
}

async fn dial_from_all_members(
    manager: &Arc<MembershipManager>,
    caller: &Caller,
    bytes: &[u8],
) -> Result<AddressResponse, JoinRefusal> {
    let AddressRequest { token_checked_with, credential, address, nonce } =
        decode(bytes).map_err(|error| JoinRefusal::Member(error.to_string()))?;
    let token = find_token(manager, caller, &token_checked_with).await?;
    verify(&token, &credential)?;
    if token.expires_at <= Timestamp(manager.replica.world.clock.now_ms()) {
        return Err(JoinRefusal::Token(refusal_with_code(&Refusal::TokenExpired)));
    }
    let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    let port = port.filter(|_| address.len() <= ADDRESS_BYTES_MAX);
    let port = port.ok_or_else(|| JoinRefusal::Member("the address is not host:port".into()))?;
    let seen = SocketAddr::new(caller.from.ip().to_canonical(), port).to_string();
    let request = DialBackRequest { addresses: [address, seen], nonce };

    let (state, dialer) = (manager.replica.latest.borrow().clone(), &manager.replica.dialer);
    let fresh = dialer.fresh();
    let runs = |id| id == manager.replica.me || dialer.links.get(id, |link| link.answered_within(fresh)) == Some(true);
    let mut members: Vec<_> = state.active_members().filter(|member| runs(member.id)).collect();
    members.sort_by_key(|member| member.id != manager.replica.me);
    let request = &request;
    let results = members.iter().map(|member| async move {
        match member.id == manager.replica.me {
            true => Some(dial_back(manager, request).await),
            // One that has just stopped has no say.
            false => {
                let within = DIAL_WITHIN + PAUSE * 2;
                transport::call(dialer.control(member.id), PeerMethod::DialBack, encode(request), within).await.ok()
            }
        }
    });
    let results: Vec<Option<[Option<String>; 2]>> = join_all(results).await;
    let [named, seen] = [0, 1].map(|nth| {
        let failures = members.iter().zip(&results);
        let failures =
            failures.filter_map(|(member, result)| Some((member.name.clone(), result.as_ref()?[nth].clone()?)));
        DialResult { address: request.addresses[nth].clone(), failures: failures.collect() }
    });
    let members = members.iter().map(|member| (member.name.clone(), member.peer_address.clone())).collect();
    Ok(AddressResponse { named, seen, members })
}

/// Why this member does not reach the machine at each of the addresses; none: it does.
pub async fn dial_back(manager: &MembershipManager, request: &DialBackRequest) -> [Option<String>; 2] {
    let [named, seen] =
        request.addresses.each_ref().map(|address| dial(&*manager.replica.world.net, address, request.nonce));
    let (named, seen) = futures::join!(named, seen);
    [named.err(), seen.err()]
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIVATE: &str = "10.0.0.2:7443";
    const PUBLIC: &str = "203.0.113.2:7443";

    fn chosen(named: (&str, bool), seen: (&str, bool), is_guessed: bool) -> Result<String, String> {
        let result = |(address, works): (&str, bool)| DialResult {
            address: address.into(),
            failures: if works { vec![] } else { vec![("hs1".into(), "refused".into())] },
        };
        choose(&AddressResponse { named: result(named), seen: result(seen), members: vec![] }, is_guessed)
    }

    #[test]
    fn guess_gives_way_to_the_address_that_is_seen() {
        for (private_works, public_works, expected) in
            [(false, true, PUBLIC), (true, true, PUBLIC), (true, false, PRIVATE)]
        {
            assert_eq!(chosen((PRIVATE, private_works), (PUBLIC, public_works), true).unwrap(), expected);
        }
        assert_eq!(chosen((PRIVATE, true), ("127.0.0.1:7443", true), true).unwrap(), PRIVATE);
    }

    #[test]
    fn configured_address_is_used_or_refused() {
        assert_eq!(chosen((PRIVATE, true), (PUBLIC, true), false).unwrap(), PRIVATE);
        let refusal = chosen((PRIVATE, false), (PUBLIC, true), false).unwrap_err();
        assert!(refusal.contains(PRIVATE) && refusal.ends_with(&format!("--advertise {PUBLIC}")), "{refusal}");
        let refusal = chosen((PRIVATE, false), (PUBLIC, false), true).unwrap_err();
        assert!(refusal.contains(PRIVATE) && refusal.contains(PUBLIC) && refusal.contains("open that TCP port"));
    }

    #[tokio::test]
    async fn machine_is_recognised_by_its_nonce() {
        let world = world::real::world();
        let other = world.net.listen("127.0.0.3:0".parse().unwrap()).await.unwrap();
        let listen = SocketAddr::from(([127, 0, 0, 2], other.local_addr().unwrap().port()));
        let candidates = [[127, 0, 0, 3], [127, 0, 0, 4], [127, 0, 0, 2]].map(IpAddr::from);
        assert_eq!(find_own_address(listen, &candidates, &world).await, Some(listen));
    }
}
