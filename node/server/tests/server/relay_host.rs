//! A relay host beside a member, and the pinned certificates of both.

use std::{net::SocketAddr, path::Path, sync::Arc};

use api::{problem::Problem, relays::RelayToken};
use derp::client::DerpClient;
use node::relay_host::{JoinOptions, Ports, RelayHostServer};
use sha2::{Digest, Sha256};
use state_machine::{CertificatePin, Command, NodeId, State, Timestamp, UserId, codes};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use world::{Clock, World};

use crate::common::{Machine, Member, within};

fn token(member: &Member, secret: u8) -> RelayToken {
    RelayToken { cluster_key: member.server.noise_key().0, secret: [secret; 32] }
}

async fn with_token() -> Member {
    let member = Member::start_with(|options| options.drills = true).await;
    let (token_sha256, token_expires_at) =
        (token(&member, 1).sha256(), Timestamp(member.world.clock.now_ms() + 600_000));
    member.done(Command::CreateRelayHost { name: "relay".into(), token_sha256, token_expires_at }).await;
    member
}

/// The host listens on 127.0.0.47, where no other test takes its ports while it restarts.
async fn join(member: &Member, token: RelayToken, advertised: u8, folder: &Path) -> Result<SocketAddr, Problem> {
    let (listen, advertise) = (([127, 0, 0, 47], 0).into(), Some([127, 0, 0, advertised].into()));
    let (url, ports) =
        (format!("http://{}", member.server.client_addr()), Ports { derp: listen, stun: listen, metrics: None });
    Ok(node::relay_host::join(JoinOptions { url, token, advertise, ports, folder: folder.into() }, &member.world)
        .await?
        .address)
}

async fn serve(folder: &Path, world: &World) -> (CancellationToken, JoinHandle<Result<(), Problem>>) {
    let stop = CancellationToken::new();
    (stop.clone(), tokio::spawn(RelayHostServer::start(folder, world).await.unwrap().run(stop)))
}

async fn dial(address: SocketAddr) -> (CertificatePin, world::BoxStream) {
    let stream = world::real::world().net.connect(&address.to_string()).await.unwrap();
    let stream = api::client::unverified_tls("127.0.0.1", stream).await.unwrap();
    (CertificatePin(Sha256::digest(&stream.get_ref().1.peer_certificates().unwrap()[0]).into()), Box::new(stream))
}

async fn connect(address: SocketAddr, key: &derp::PrivateKey) -> Option<DerpClient> {
    DerpClient::connect(dial(address).await.1, key, &Default::default(), &world::real::entropy()).await.ok()
}

async fn admitted(address: SocketAddr, key: &derp::PrivateKey) -> DerpClient {
    within(async {
        loop {
            if let Some(client) = connect(address, key).await {
                return client;
            }
        }
    })
    .await
}

fn published_pin(state: &State) -> CertificatePin {
    state.relay_hosts()["relay"].joined.as_ref().unwrap().report.pin
}

/// When the certificate is due for renewal.
fn two_years_later() -> World {
    struct Later(Arc<dyn Clock>);
    impl Clock for Later {
        fn now_ms(&self) -> u64 {
            self.0.now_ms() + 730 * 86_400_000
        }
    }
    let world = world::real::world();
    World { clock: Arc::new(Later(world.clock.clone())), ..world }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_admits_one_reachable_host_which_renews_its_certificate_until_it_is_deleted() {
    let (member, [folder, other]) = (with_token().await, [(); 2].map(|()| tempfile::tempdir().unwrap()));
    for (token, advertised, code) in [
        (token(&member, 2), 47, &codes::START_TOKEN),
        (RelayToken { cluster_key: [9; 32], ..token(&member, 1) }, 47, &codes::START_UNREACHABLE),
        (token(&member, 1), 48, &codes::START_ADDRESS_UNREACHABLE),
    ] {
        assert_eq!(join(&member, token, advertised, folder.path()).await.unwrap_err().code(), code);
    }
    let address = join(&member, token(&member, 1), 47, folder.path()).await.unwrap();
    assert_eq!(join(&member, token(&member, 1), 47, other.path()).await.unwrap_err().code(), &codes::START_TOKEN);

    let mut states = member.server.cluster().watch();
    let first = published_pin(&states.borrow());
    let (_stop, served) = serve(folder.path(), &two_years_later()).await;
    let renewed = published_pin(&within(states.wait_for(|state| published_pin(state) != first)).await.unwrap());
    within(async { while dial(address).await.0 != renewed {} }).await;
    member.done(Command::DeleteRelayHost { name: "relay".into() }).await;
    assert_eq!(within(served).await.unwrap().unwrap_err().exit, 14);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relay_host_admits_only_valid_nodes_also_without_the_cluster() {
    let (member, folder) = (with_token().await, tempfile::tempdir().unwrap());
    let address = join(&member, token(&member, 1), 47, folder.path()).await.unwrap();
    let (stop, served) = serve(folder.path(), &member.world).await;
    let [key, stranger] = [(); 2].map(|()| derp::PrivateKey::generate(&member.world.entropy));
    let laptop = Machine { node_key: key.public(), ..Machine::new(1, "laptop") };
    laptop.enter(&mut laptop.dial(&member).await, &member.auth_key().await).await;
    let (node, user) = (NodeId(1), UserId(1));
    for (take, give) in [
        (Command::SuspendUser { user }, Command::RestoreUser { user }),
        (Command::SetNodeExpiry { node, expiry: Some(Timestamp(0)) }, Command::SetNodeExpiry { node, expiry: None }),
    ] {
        let mut client = admitted(address, &key).await;
        member.done(take).await;
        within(async { while client.next().await.is_ok() {} }).await;
        member.done(give).await;
    }
    admitted(address, &key).await;
    let report = serde_json::to_value(state_machine::RelayReport::default()).unwrap();
    assert_eq!(laptop.dial(&member).await.post("/machine/relay/follow", &report).await.0, 410, "a node gets no list");

    let pin = published_pin(&member.server.cluster().latest());
    member.die().await;
    stop.cancel();
    within(served).await.unwrap().unwrap();
    let _running = serve(folder.path(), &two_years_later()).await;
    assert!(connect(address, &key).await.is_some() && connect(address, &stranger).await.is_none());
    assert_eq!(dial(address).await.0, pin, "a certificate that is not published is not served");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_serves_plain_http_and_its_pinned_relay_on_one_port() {
    let member = Member::start_with(|options| {
        crate::relay::with_relay(options);
        (options.self_signed, options.relay.as_mut().unwrap().listen) = (true, None);
    })
    .await;
    assert!(member.get("/key?v=130").await.starts_with("HTTP/1.1 200 "));
    let pin = Some(dial(member.server.client_addr()).await.0);
    let is_published =
        |state: &Arc<State>| state.active_members().any(|it| it.relay.as_ref().is_some_and(|it| it.pin == pin));
    within(member.server.cluster().watch().wait_for(is_published)).await.unwrap();
}
