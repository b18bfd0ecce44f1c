//! Strangers and nodes that take what they can from a cluster of the network scenarios, at all its members.

mod reports;

use std::{cell::Cell, path::PathBuf, time::Duration};

use anyhow::Result;
use bytes::Bytes;
use chaos_tests::client::{CAPABILITY_VERSION, Connection, Identity, fetch_key_over, tls::ClientTls};
use futures::{StreamExt, TryStreamExt, future::join_all, stream};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde_json::{Value, json};
use tailcfg::NodeKey;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::sleep,
};
use world::{BoxStream, World};

const UNFINISHED_BYTES: usize = 1_000_000;
const AFTER_FAILURE: Duration = Duration::from_millis(50);

#[derive(clap::Args)]
pub struct Arguments {
    kind: Kind,
    /// The host of the login URL.
    #[arg(long)]
    name: String,
    /// The members' IP addresses.
    #[arg(long, value_delimiter = ',', required = true)]
    members: Vec<String>,
    /// The certificate of their CA.
    #[arg(long)]
    authority: PathBuf,
    /// A reusable pre-auth key.
    #[arg(long)]
    key: String,
    /// For `generated-reports`.
    #[arg(long, default_value_t = 0)]
    seed: u64,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Kind {
    /// Bodies that do not end, over HTTP/1.1, HTTP/2 and Noise.
    Bodies,
    /// Large registrations with wrong pre-auth keys.
    WrongKeys,
    /// Logins of one machine key, and of a new one for each login.
    Logins,
    /// A node whose large reports have a key that Go takes for another.
    OddKey,
    /// Many nodes with random reports.
    GeneratedReports,
    /// A thousand honest nodes register; then it ends.
    Crowd,
}

struct Target {
    world: World,
    members: Vec<String>,
    tls: ClientTls,
    server_key: [u8; 32],
    key: String,
    attempts: Cell<u64>,
    failures: Cell<u64>,
}

/// Prints its counts as a line of JSON every second, until it is killed.
pub async fn run(arguments: Arguments) -> Result<()> {
    let tls = ClientTls::trusting(CertificateDer::from_pem_file(&arguments.authority)?, Some(arguments.name))?;
    let (world, members) =
        (world::real::world(), Vec::from_iter(arguments.members.iter().map(|ip| format!("{ip}:443"))));
    let (server, stream) = tls.secure(world.net.connect(&members[0]).await?, &members[0]).await?;
    let (server_key, (attempts, failures)) = (fetch_key_over(stream, &server).await?, Default::default());
    let target = &Target { world, members, tls, server_key, key: arguments.key, attempts, failures };
    let print = async {
        loop {
            sleep(Duration::from_secs(1)).await;
            println!("{}", json!({ "attempts": target.attempts, "failures": target.failures }));
        }
    };
    tokio::select! { biased;
        done = target.run(arguments.kind, arguments.seed) => done,
        never = print => never,
    }
}

impl Target {
    async fn run(&self, kind: Kind, seed: u64) -> Result<()> {
        let one = &self.identity("stranger");
        match kind {
            Kind::Bodies => self.repeat(300, async |worker| self.unfinished(worker).await).await,
            Kind::WrongKeys => self.repeat(12, async |worker| self.wrong_keys(worker).await).await,
            Kind::Logins => {
                let logins = async |worker| match worker < 6 {
                    true => self.logins(worker, one, 1_000).await,
                    false => self.logins(worker, &self.identity("stranger"), 1).await,
                };
                self.repeat(24, logins).await;
            }
            Kind::OddKey => {
                let odd =
                    json!({ "Hostname": "odd", "Services": [{ "Proto": "tcp", "Port": 22, "De\u{17f}cription": 5 }] });
                self.register(&self.connect(0, one).await?, one.node_key, Some(&self.key), odd.clone()).await?;
                let large = || reports::with_padding(odd.clone(), self.world.entropy.u64());
                self.repeat(6, async |worker| self.report(worker, one, large).await).await;
            }
            Kind::GeneratedReports => {
                let nodes = self.crowd(100).await?;
                let generator = reports::Generator::new(seed);
                self.repeat(nodes.len(), async |at| self.report(at, &nodes[at], || generator.hostinfo()).await).await;
            }
            Kind::Crowd => _ = self.crowd(1_000).await?,
        }
        Ok(())
    }

    async fn repeat(&self, workers: usize, work: impl AsyncFn(usize) -> Result<()>) {
        let worker = async |number| {
            loop {
                if work(number).await.is_err() {
                    self.failures.update(|count| count + 1);
                    sleep(AFTER_FAILURE).await;
                }
            }
        };
        join_all((0..workers).map(worker)).await;
    }

    fn identity(&self, name: &str) -> Identity {
        Identity::new(&self.world.entropy, name)
    }

    async fn dial(&self, worker: usize) -> Result<(String, BoxStream)> {
        let member = &self.members[worker % self.members.len()];
        Ok(self.tls.secure(self.world.net.connect(member).await?, member).await?)
    }

    async fn connect(&self, worker: usize, identity: &Identity) -> Result<Connection> {
        let (server, stream) = self.dial(worker).await?;
        Connection::over(stream, &server, &self.server_key, identity).await
    }

    async fn crowd(&self, size: usize) -> Result<Vec<Identity>> {
        let join = async |number| {
            let identity = self.identity(&format!("crowd-{number}"));
            self.connect(number, &identity).await?.register_with(&identity, &self.key).await.map(|()| identity)
        };
        stream::iter(0..size).map(join).buffered(size).try_collect().await
    }

    async fn register(&self, connection: &Connection, node: NodeKey, key: Option<&str>, hostinfo: Value) -> Result<()> {
        let auth = key.map(|key| json!({ "AuthKey": key }));
        let request = json!({ "Version": CAPABILITY_VERSION, "NodeKey": node, "Auth": auth, "Hostinfo": hostinfo });
        self.attempts.update(|count| count + 1);
        connection.post("/machine/register", &request).await.map(drop)
    }

    async fn wrong_keys(&self, worker: usize) -> Result<()> {
        let identity = self.identity("stranger");
        let connection = self.connect(worker, &identity).await?;
        loop {
            let guess = self.world.entropy.u64();
            // Half of them have the public prefix of a real key.
            let prefix = if guess.is_multiple_of(2) { &self.key["hskey-auth-".len()..][..12] } else { "aaaaaaaaaaaa" };
            let (key, hostinfo) = (format!("hskey-auth-{prefix}-{guess:064}"), reports::with_padding(json!({}), guess));
            self.register(&connection, identity.node_key, Some(&key), hostinfo).await?;
        }
    }

    async fn logins(&self, worker: usize, identity: &Identity, count: usize) -> Result<()> {
        let connection = self.connect(worker, identity).await?;
        for _ in 0..count {
            let hostinfo = json!({ "Hostname": "stranger", "Padding": "x".repeat(7_000) });
            self.register(&connection, NodeKey(self.world.entropy.bytes()), None, hostinfo).await?;
        }
        Ok(())
    }

    async fn report(&self, worker: usize, identity: &Identity, hostinfo: impl Fn() -> Value) -> Result<()> {
        let connection = self.connect(worker, identity).await?;
        loop {
            let request = json!({
                "Version": CAPABILITY_VERSION, "NodeKey": identity.node_key, "DiscoKey": identity.disco_key,
                "OmitPeers": true, "Hostinfo": hostinfo(),
            });
            self.attempts.update(|count| count + 1);
            connection.post("/machine/map", &request).await?;
        }
    }

    async fn unfinished(&self, worker: usize) -> Result<()> {
        match worker / self.members.len() {
            0..4 => {
                let (requests, driver) = h2::client::handshake(self.dial(worker).await?.1).await?;
                tokio::select! { biased;
                    ended = driver => Ok(ended?),
                    ended = self.unfinished_streams(requests, "/api/v2/oauth/token", 200) => ended,
                }
            }
            4..8 => {
                let connection = self.connect(worker, &self.identity("stranger")).await?;
                self.unfinished_streams(connection.requests(), "/machine/register", 64).await
            }
            _ => {
                let mut stream = self.dial(worker).await?.1;
                let length = 2 * UNFINISHED_BYTES;
                let head = format!("POST /api/v2/oauth/token HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\n");
                self.attempts.update(|count| count + 1);
                // Just below the limit for strangers, so that the member keeps it until the deadline.
                stream.write_all(&[head.as_bytes(), &vec![b'x'; 80_000]].concat()).await?;
                stream.read_to_end(&mut Vec::new()).await?;
                sleep(Duration::from_secs(1)).await;
                Ok(())
            }
        }
    }

    async fn unfinished_streams(
        &self,
        requests: h2::client::SendRequest<Bytes>,
        path: &str,
        count: usize,
    ) -> Result<()> {
        let body = Bytes::from(vec![b' '; UNFINISHED_BYTES]);
        let send = async |number: usize| {
            let head = http::Request::post(format!("https://x{path}")).body(())?;
            let (response, mut stream) = requests.clone().ready().await?.send_request(head, false)?;
            self.attempts.update(|count| count + 1);
            stream.send_data(body.slice(..[UNFINISHED_BYTES, 80_000][number % 2]), false)?;
            anyhow::Ok(response.await.map(drop)?)
        };
        join_all((0..count).map(send)).await.into_iter().collect()
    }
}
