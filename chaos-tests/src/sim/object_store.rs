//! The object store for backups, which all members reach: slow, unavailable at times, and it does not keep everything.

use std::{collections::BTreeMap, io, sync::Mutex, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use world::{BoxFuture, ObjectStorage};

/// An answer takes so long, in milliseconds.
const LATENCY_MS: std::ops::Range<u64> = 2..40;
/// Time until a client gives up on an unavailable store.
const AWAY: Duration = Duration::from_secs(2);

/// An object store that outlives all machines.
pub struct SimObjectStore {
    inner: Mutex<Inner>,
}

struct Inner {
    objects: BTreeMap<String, Vec<u8>>,
    /// Objects that were stored incompletely.
    torn: std::collections::BTreeSet<String>,
    rng: SmallRng,
    /// From here on everything is kept.
    calm: bool,
    /// No request is answered.
    away: bool,
}

/// What happens to a written object.
enum PutOutcome {
    Kept,
    /// Half of it, and success is answered.
    Torn,
    /// All of it, but an error is answered.
    Doubtful,
    /// Nothing, and an error is answered.
    Lost,
}

impl SimObjectStore {
    pub fn new(seed: u64) -> SimObjectStore {
        let rng = SmallRng::seed_from_u64(seed);
        let inner = Inner { objects: BTreeMap::new(), torn: Default::default(), rng, calm: false, away: false };
        SimObjectStore { inner: Mutex::new(inner) }
    }

    fn inner(&self) -> std::sync::MutexGuard<'_, Inner> {
        self.inner.lock().expect("no panic while locked")
    }

    /// Makes the store unavailable, or available again.
    pub fn set_unavailable(&self, away: bool) {
        self.inner().away = away;
    }

    /// From now on nothing is lost or torn, and the store is available.
    pub fn make_reliable(&self) {
        let mut inner = self.inner();
        (inner.calm, inner.away) = (true, false);
    }

    /// As somebody does who has the credentials of the bucket; none deletes the object.
    pub fn tamper(&self, name: &str, bytes: Option<Vec<u8>>) {
        let objects = &mut self.inner().objects;
        match bytes {
            Some(bytes) => objects.insert(name.into(), bytes),
            None => objects.remove(name),
        };
    }

    /// Torn objects that are still there: their writer died before it could read them back.
    pub fn torn(&self) -> usize {
        self.inner().torn.iter().filter(|name| !name.ends_with("/head")).count()
    }

    /// A copy of all objects that answers at once, to look at from outside.
    pub fn image(&self) -> ObjectSnapshot {
        ObjectSnapshot(self.inner().objects.clone())
    }

    async fn wait(&self) -> io::Result<()> {
        let (away, latency) = {
            let mut inner = self.inner();
            (inner.away, inner.rng.random_range(LATENCY_MS))
        };
        if away {
            tokio::time::sleep(AWAY).await;
            return Err(io::Error::from(io::ErrorKind::TimedOut));
        }
        tokio::time::sleep(Duration::from_millis(latency)).await;
        Ok(())
    }

    fn keep(&self, name: &str, bytes: Vec<u8>) -> io::Result<()> {
        let mut inner = self.inner();
        let fate = match inner.rng.random_range(0..100) {
            _ if inner.calm => PutOutcome::Kept,
            0..4 => PutOutcome::Torn,
            4..7 => PutOutcome::Doubtful,
            7..12 => PutOutcome::Lost,
            _ => PutOutcome::Kept,
        };
        inner.torn.remove(name);
        let half = bytes.len() / 2;
        match fate {
            PutOutcome::Kept => _ = inner.objects.insert(name.into(), bytes),
            PutOutcome::Torn => {
                inner.objects.insert(name.into(), bytes[..half].to_vec());
                inner.torn.insert(name.into());
            }
            PutOutcome::Doubtful => {
                inner.objects.insert(name.into(), bytes);
                return Err(io::Error::other("the object store did not confirm the write"));
            }
            PutOutcome::Lost => return Err(io::Error::other("the object store refused the write")),
        }
        Ok(())
    }
}

impl ObjectStorage for SimObjectStore {
    fn name(&self) -> &str {
        "share"
    }

    fn list<'a>(&'a self, under: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move {
            self.wait().await?;
            self.image().list(under).await
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            self.wait().await?;
            Ok(self.inner().objects.get(name).cloned())
        })
    }

    fn put<'a>(&'a self, name: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.wait().await?;
            self.keep(name, bytes)
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.wait().await?;
            let mut inner = self.inner();
            inner.objects.remove(name);
            inner.torn.remove(name);
            Ok(())
        })
    }
}

/// The objects at some moment; read-only, and answers at once.
pub struct ObjectSnapshot(BTreeMap<String, Vec<u8>>);

impl ObjectStorage for ObjectSnapshot {
    fn name(&self) -> &str {
        "share"
    }

    fn list<'a>(&'a self, under: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        let within = move |name: &&String| {
            under.is_empty() || name.strip_prefix(under).is_some_and(|rest| rest.starts_with('/'))
        };
        Box::pin(async move { Ok(self.0.keys().filter(within).cloned().collect()) })
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move { Ok(self.0.get(name).cloned()) })
    }

    fn put<'a>(&'a self, _name: &'a str, _bytes: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async { Err(io::ErrorKind::ReadOnlyFilesystem.into()) })
    }

    fn remove<'a>(&'a self, _name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async { Err(io::ErrorKind::ReadOnlyFilesystem.into()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_share_loses_things_until_it_is_calm_and_answers_nobody_while_it_is_away() {
        let share = SimObjectStore::new(1);
        let (mut refused, mut torn) = (0, 0);
        for number in 0..200 {
            let name = format!("a/{number}");
            refused += usize::from(share.put(&name, vec![7; 10]).await.is_err());
            torn += usize::from(share.get(&name).await.unwrap().is_some_and(|bytes| bytes.len() == 5));
        }
        assert!(refused > 0 && torn > 0, "{refused} refused, {torn} torn");
        assert_eq!(share.torn(), torn);
        share.set_unavailable(true);
        assert!(share.list("").await.is_err());
        share.make_reliable();
        for number in 0..200 {
            share.put(&format!("b/{number}"), vec![7; 10]).await.unwrap();
        }
        assert_eq!(share.list("b").await.unwrap().len(), 200);
        share.remove("b/0").await.unwrap();
        assert_eq!(share.get("b/0").await.unwrap(), None);
        assert_eq!(share.image().list("b").await.unwrap().len(), 199);
    }
}
