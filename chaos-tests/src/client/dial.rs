//! How clients connect when a name has several addresses, some of them dead.

use std::time::Duration;

use anyhow::{Result, anyhow};
use futures::{StreamExt, stream::FuturesUnordered};
use tokio::time::Instant;
use world::{BoxStream, Entropy, World};

/// Go starts the next attempt after this, or at once when one is refused (`net/dnscache`, `fallbackDelay`).
const FALLBACK_DELAY: Duration = Duration::from_millis(300);
/// Go keeps an answer of DNS this long, whatever the record says.
const DNS_CACHE_TTL: Duration = Duration::from_secs(600);

/// All addresses of one name. DNS hands them out in another order each time.
pub struct DnsName {
    records: Vec<String>,
    answer: Option<(Instant, Vec<String>)>,
}

impl DnsName {
    /// `records`: `host:port`, dead ones included.
    pub fn new(records: Vec<String>) -> DnsName {
        DnsName { records, answer: None }
    }

    /// A name whose answer begins with the record at `first`.
    pub fn starting_at(records: Vec<String>, first: usize) -> DnsName {
        let mut answer = records.clone();
        answer.rotate_left(first);
        DnsName { records, answer: Some((Instant::now(), answer)) }
    }

    /// Asks DNS: the records, turned round.
    pub fn ask(&self, rng: &Entropy) -> Vec<String> {
        let mut answer = self.records.clone();
        let turn = rng.below(answer.len() as u64) as usize;
        answer.rotate_left(turn);
        answer
    }

    /// What Go uses: an answer of the last ten minutes.
    pub fn cached(&mut self, rng: &Entropy) -> Vec<String> {
        if let Some((at, answer)) = &self.answer
            && at.elapsed() < DNS_CACHE_TTL
        {
            return answer.clone();
        }
        let answer = self.ask(rng);
        self.answer = Some((Instant::now(), answer.clone()));
        answer
    }
}

/// Go: one attempt after the other, 300 ms apart or as soon as one fails; the first that connects wins.
pub async fn connect_racing(world: &World, addresses: &[String]) -> Result<(String, BoxStream)> {
    let mut waiting = addresses.iter();
    let mut attempts = FuturesUnordered::new();
    loop {
        let next = waiting.next();
        let is_last = next.is_none();
        attempts.extend(next.map(|address| async move { (address, world.net.connect(address).await) }));
        if is_last && attempts.is_empty() {
            return Err(anyhow!("no address of {addresses:?} answers"));
        }
        tokio::select! { biased;
            done = attempts.next(), if !attempts.is_empty() => {
                if let Some((address, Ok(stream))) = done {
                    return Ok((address.clone(), stream));
                }
            }
            () = tokio::time::sleep(FALLBACK_DELAY), if !is_last => {}
        }
    }
}

/// Rust: one address after the other, each as long as the system tries.
pub async fn one_by_one(world: &World, addresses: &[String]) -> Result<(String, BoxStream)> {
    for address in addresses {
        if let Ok(stream) = world.net.connect(address).await {
            return Ok((address.clone(), stream));
        }
    }
    Err(anyhow!("no address of {addresses:?} answers"))
}
