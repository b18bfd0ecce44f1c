//! DERP maps from the network (`derp.urls`): the leader fetches them and puts the regions into the log.
//!
//! All members must hand out the same map, so only what went through the log counts. A map that cannot be fetched, or
//! that is refused, changes nothing: the last good one stays in the state, over restarts and changes of leadership too.

use std::{collections::BTreeMap, time::Duration};

use raft::Cluster;
use state_machine::{Command, DerpRegion, State, findings};
use tokio::time::Instant;
use world::World;

use crate::{
    config::{self, replicated::regions_for},
    net::fetch,
    options::{DerpMapOptions, DerpRegionMap},
};

/// The public map of Tailscale has 60 kB.
const MAP_BYTES_MAX: usize = 1 << 20;
/// After a map that did not come.
const AGAIN: Duration = Duration::from_secs(60);

/// Why the regions stay as they are.
#[derive(Debug)]
struct MapFailure {
    why: String,
    again: Duration,
}

impl From<String> for MapFailure {
    fn from(why: String) -> MapFailure {
        MapFailure { why, again: AGAIN }
    }
}

/// Looks at once when this member comes to lead, and then every [`DerpMapOptions::every`].
pub async fn run(cluster: Cluster, maps: DerpMapOptions, world: World, by: String) {
    let mut status = cluster.watch_status();
    let mut due = Instant::now();
    let mut led = false;
    let mut states = cluster.watch();
    loop {
        let settings = cluster.latest().settings().clone();
        let leads = cluster.is_leader();
        if leads != led {
            cluster.report_findings(findings::derp_map_failing::CODE, None);
            due = Instant::now();
        }
        led = leads;
        if leads && Instant::now() >= due {
            let failure = take_over(&cluster, &maps, &world, &by).await.err();
            due = Instant::now() + failure.as_ref().map_or(maps.every, |failure| failure.again);
            let why = failure.map(|failure| format!("{}; the last good map is kept", failure.why));
            if let Some(why) = &why {
                tracing::warn!(why, "cannot fetch a DERP map");
            }
            cluster.report_findings(findings::derp_map_failing::CODE, why.as_deref().map(findings::derp_map_failing));
        }
        let has_other_overrides =
            |state: &std::sync::Arc<State>| state.settings().derp_overrides != settings.derp_overrides;
        tokio::select! { biased;
            true = async { states.wait_for(has_other_overrides).await.is_ok() } => due = Instant::now(),
            changed = status.changed() => if changed.is_err() { return },
            () = tokio::time::sleep_until(due), if leads => {}
        }
    }
}

/// Whether these are the cluster's external regions already.
fn has_regions(state: &State, regions: &[DerpRegion]) -> bool {
    state.derp_regions().values().map(|region| region.without_health()).eq(regions.iter().cloned())
}

/// Makes the regions what the maps say now.
async fn take_over(cluster: &Cluster, maps: &DerpMapOptions, world: &World, by: &str) -> Result<(), MapFailure> {
    let mut fetched = Vec::new();
    for url in &maps.urls {
        // One map missing would take its regions away; then nothing is changed.
        fetched.push(fetch_map(url, maps, world).await?);
    }
    let state = cluster.latest();
    let regions =
        regions_for(&state, &merged(&fetched, state.settings().derp_overrides.as_ref().unwrap_or(&maps.fixed)));
    if has_regions(&state, &regions) {
        return Ok(());
    }
    let count = regions.len();
    let applied = cluster.propose(by, Command::SetDerpRegions { regions }).await.map_err(|error| error.to_string())?;
    applied.answer.map_err(|refusal| refusal.to_string())?;
    tracing::info!(regions = count, "DERP map updated from derp.urls");
    Ok(())
}

async fn fetch_map(url: &url::Url, maps: &DerpMapOptions, world: &World) -> Result<DerpRegionMap, MapFailure> {
    // A password or a query may be a secret.
    let place = &url[url::Position::BeforeHost..url::Position::AfterPath];
    let answer = fetch::download(url, MAP_BYTES_MAX, maps.authorities.as_deref(), world).await.map_err(|error| {
        MapFailure { why: format!("{place}: {error}"), again: fetch::requested_wait(&error).max(AGAIN) }
    })?;
    let text = policy::saved_text::decode(answer.body()).map_err(|error| format!("{place}: {error}"))?;
    let (regions, warnings) = config::read_derp_map(&text, place).map_err(|error| error.to_string())?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    match regions.is_empty() {
        true => {
            Err(format!("{place}: the file contains no regions; a DERP map has the form {{\"Regions\": {{…}}}}").into())
        }
        false => Ok(regions),
    }
}

/// Later maps win, files win over URLs, and `null` takes a region away. Ordered by id, so that every leader proposes
/// the same list.
fn merged(fetched: &[DerpRegionMap], fixed: &DerpRegionMap) -> Vec<DerpRegion> {
    let mut all: BTreeMap<u32, &DerpRegion> = BTreeMap::new();
    for (id, region) in fetched.iter().chain([fixed]).flatten() {
        match region {
            Some(region) => all.insert(*id, region),
            None => all.remove(id),
        };
    }
    all.into_values().cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_maps_win_and_null_takes_away() {
        let region = |id: u32, name: &str| DerpRegion { id, name: name.to_owned(), ..DerpRegion::default() };
        let first =
            DerpRegionMap::from([(1, Some(region(1, "a"))), (2, Some(region(2, "b"))), (3, Some(region(3, "c")))]);
        let second = DerpRegionMap::from([(2, Some(region(2, "B")))]);
        let fixed = DerpRegionMap::from([(1, None), (9, Some(region(9, "ours")))]);
        let names: Vec<String> = merged(&[first, second], &fixed).into_iter().map(|region| region.name).collect();
        assert_eq!(names, ["B", "c", "ours"]);
    }

    #[test]
    fn only_ids_of_members_are_renumbered() {
        use state_machine::{ApplyContext, FEATURE_LEVEL, JoinToken, Member, MemberId, Revision, Settings, Timestamp};
        let member = |name: &str| Member {
            id: MemberId(1),
            name: name.into(),
            peer_address: format!("{name}:7443"),
            feature_level: FEATURE_LEVEL,
            ..Member::default()
        };
        let regions =
            |ids: &[u32]| ids.iter().map(|id| DerpRegion { id: *id, ..DerpRegion::default() }).collect::<Vec<_>>();
        let token = JoinToken { id: "ticket".into(), expires_at: Timestamp(60_000), ..JoinToken::default() };
        let commands = [
            Command::Found {
                cluster_id: "c".into(),
                member: member("hs1"),
                settings: Settings::default(),
                secrets: Vec::new(),
            },
            Command::SetDerpRegions { regions: regions(&[900, 902, 10_901, 10_905]) },
            Command::CreateJoinToken { token },
            Command::AdmitMember { token: "ticket".into(), member: member("hs2"), replaces: String::new() },
        ];
        let mut state = State::default();
        for (revision, command) in (1..).zip(commands) {
            state.apply(ApplyContext { at: Timestamp(1), revision: Revision(revision) }, command).unwrap();
        }
        let renumbered = regions_for(&state, &regions(&[900, 901, 902, 903, 904, 905]));
        assert_eq!(renumbered, regions(&[900, 902, 904, 10_901, 10_903, 10_905]));
        assert_eq!(regions_for(&state, &regions(&[901, 10_901])), regions(&[10_901, 20_901]));
        let context = ApplyContext { at: Timestamp(1), revision: Revision(5) };
        state.apply(context, Command::SetDerpRegions { regions: renumbered }).unwrap();
    }

    #[test]
    fn missing_and_equal_names_of_relays_are_replaced() {
        let map =
            "regions: {1: {nodes: [{name: a}, {hostname: h}, {name: 901a}]}, 2: {nodes: [{name: a}, {name: 1-1}]}}";
        let regions = regions_for(&State::default(), &merged(&[], &config::derp_map(map).unwrap()));
        let names: Vec<&str> = regions.iter().flat_map(|region| &region.nodes).map(|node| node.name.as_str()).collect();
        assert_eq!(names, ["a", "1-2", "1-3", "2-1", "1-1"]);
    }

    /// What a server answers with these bytes makes of a fetched map.
    async fn complaint(answer: String) -> String {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let world = world::real::world();
        let mut listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let url = format!("http://{}/map?x=1", listener.local_addr().unwrap()).parse().unwrap();
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 4096];
            let length = stream.read(&mut request).await.unwrap();
            assert!(request[..length].starts_with(b"GET /map?x=1 HTTP/1.1\r\n"));
            // The client hangs up when it has seen enough.
            let _ = stream.write_all(answer.as_bytes()).await;
        };
        let maps = DerpMapOptions::default();
        let (fetched, ()) = tokio::join!(fetch_map(&url, &maps, &world), server);
        let MapFailure { why, again } = fetched.expect_err("not a map");
        format!("{why}; again in {again:?}")
    }

    #[tokio::test]
    async fn what_cannot_be_used_says_why() {
        let ok = |body: &str| format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let cases = [
            (ok("{\"Regions\": {}}"), "the file contains no regions"),
            (ok("{\"Regions\": 7}"), "/map:1: regions: must be a section"),
            (ok(&" ".repeat(2 << 20)), "the file is longer than 1048576 bytes"),
            ("HTTP/1.1 302 Found\r\nLocation: ftp://b/c\r\n\r\n".to_owned(), "redirects to a URL that is not https"),
            ("HTTP/1.1 500 No\r\nContent-Length: 0\r\n\r\n".to_owned(), "the server returned 500"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nshort".to_owned(), "the response is incomplete"),
            (ok(""), "the response is empty; again in 60s"),
            (ok("\n<!doctype html>"), "200 OK with a web page"),
            ("HTTP/1.1 429 No\r\nRetry-After: 900\r\n\r\n".to_owned(), "asked to retry after 900 s; again in 900s"),
            ("nonsense\r\n\r\n".to_owned(), "HTTP failed"),
        ];
        for (answer, expected) in cases {
            let head: String = answer.chars().take(40).collect();
            let message = complaint(answer).await;
            assert!(message.contains(expected), "{head}: {message}");
        }
    }
}
