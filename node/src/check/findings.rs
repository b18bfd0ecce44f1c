//! Evaluates the measurements: each result has a text, the reason why it matters, and the next step.

use std::{collections::BTreeSet, io, net::IpAddr, path::Path, time::Duration};

use api::{
    cluster::{BACKUP_OLD, CLOCK_SKEW_WARNING_MS, ClusterStatus, ClusterVerdict, Finding, MemberInfo, bit_rate},
    problem::Problem,
};
use raft::{
    Timing,
    timing_profile::{FAST_SYNC, LatencyStats, ROUND_TRIP_MAX, SYNC_MAX},
};
use serde::Serialize;
use state_machine::{MessageLanguage, Timestamp, counted, findings::Topic};

/// The result of one check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckVerdict {
    Ok,
    /// It works, but needs attention.
    Warn,
    /// A member should not run here as things are.
    Fail,
    /// It could not be looked at.
    Skipped,
}

/// One thing that was looked at.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CheckResult {
    pub check: &'static str,
    pub verdict: CheckVerdict,
    pub what: String,
    pub why: String,
    pub next: String,
    /// Of the finding that it shows.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub code: String,
    #[serde(skip)]
    chinese: Option<String>,
}

pub fn line(
    check: &'static str,
    verdict: CheckVerdict,
    what: impl Into<String>,
    why: &str,
    next: impl Into<String>,
) -> CheckResult {
    CheckResult {
        check,
        verdict,
        what: what.into(),
        why: why.to_owned(),
        next: next.into(),
        code: String::new(),
        chinese: None,
    }
}

pub fn of_finding(check: &'static str, finding: &Finding) -> CheckResult {
    let why = format!("this is the finding {}, of severity {}", finding.code, finding.severity.name());
    let chinese = Some(finding.text_in(MessageLanguage::Chinese).to_owned());
    CheckResult { code: finding.code.clone(), chinese, ..line(check, CheckVerdict::Warn, &finding.text, &why, "") }
}

/// The cluster's findings of one topic.
pub fn about(
    check: &'static str,
    topic: Topic,
    status: &Result<ClusterStatus, Problem>,
) -> impl Iterator<Item = CheckResult> {
    let all = status.iter().flat_map(|status| &status.summary.findings);
    all.filter(move |finding| finding.is_about(topic)).map(move |finding| of_finding(check, finding))
}

/// For people. On a terminal, problems come first, and what has passed needs no explanation.
pub fn page(lines: &[CheckResult], is_terminal: bool, language: MessageLanguage) -> String {
    let (mut page, mut lines) = (String::new(), Vec::from_iter(lines));
    if is_terminal {
        lines.sort_by_key(|line| {
            [CheckVerdict::Fail, CheckVerdict::Warn, CheckVerdict::Skipped].map(|it| line.verdict != it)
        });
    }
    for CheckResult { check, verdict, what, why, next, chinese, .. } in lines {
        let what = chinese.as_ref().filter(|_| !language.is_english()).unwrap_or(what);
        let word = match verdict {
            CheckVerdict::Ok => "ok",
            CheckVerdict::Warn => "WARN",
            CheckVerdict::Fail => "FAIL",
            CheckVerdict::Skipped => "-",
        };
        page += &format!("{word:<5} {check:<7} {what}\n");
        if !is_terminal || *verdict != CheckVerdict::Ok {
            page += &format!("      {:<7} why:  {why}\n", "");
        }
        if !next.is_empty() {
            page += &format!("      {:<7} next: {next}\n", "");
        }
    }
    page
}

fn millis(span: Duration) -> String {
    format!("{:.1} ms", span.as_secs_f64() * 1e3)
}

/// The verdict of `hsraft status`.
pub fn cluster(status: &ClusterStatus) -> CheckResult {
    let why = "writes require a majority of voters that can reach each other and store entries";
    let spare = status
        .summary
        .can_lose
        .map(|spare| format!(", tolerates {}", counted(spare, "more failure")))
        .unwrap_or_default();
    let (verdict, what) = match status.verdict {
        ClusterVerdict::Healthy => (CheckVerdict::Ok, format!("healthy{spare}")),
        ClusterVerdict::Degraded => (CheckVerdict::Warn, format!("degraded{spare}")),
        ClusterVerdict::NoQuorum => (CheckVerdict::Fail, "no quorum".to_owned()),
    };
    line("cluster", verdict, what, why, status.reasons.join("; "))
}

/// `live`: what the running member measures for its own appends.
pub fn perf(folder: &Path, measured: io::Result<Option<LatencyStats>>, live: Option<Duration>) -> CheckResult {
    let why = format!(
        "every write waits for a sync; above {} failover takes longer, and above {} elections may not finish",
        millis(FAST_SYNC),
        millis(SYNC_MAX)
    );
    let spans = match measured {
        Ok(Some(spans)) => spans,
        Ok(None) => return line("perf", CheckVerdict::Skipped, "the disk cannot be measured here", &why, ""),
        Err(error) => {
            let what = format!("{} cannot be written: {error}", folder.display());
            return line(
                "perf",
                CheckVerdict::Fail,
                what,
                &why,
                "create the directory, and run this check as the user that hsraft runs as",
            );
        }
    };
    let LatencyStats { count, p50, p99, max } = spans;
    let mut what = format!(
        "an append is synced within {} (p99; median {}, maximum {}; {count} samples)",
        millis(p99),
        millis(p50),
        millis(max)
    );
    if let Some(live) = live {
        what += &format!("; the running member measures {}", millis(live));
    }
    let next = format!("use a faster disk for {}", folder.display());
    match () {
        () if p99 <= FAST_SYNC => line("perf", CheckVerdict::Ok, what, &why, ""),
        () if p99 <= SYNC_MAX => line("perf", CheckVerdict::Warn, what, &why, next),
        () => line("perf", CheckVerdict::Fail, what, &why, next),
    }
}

/// The way to one member; `bits_per_second` as the running member has measured it.
pub fn net(name: &str, address: &str, trips: io::Result<LatencyStats>, bits_per_second: Option<u64>) -> CheckResult {
    let why = format!("writes and failover take longer with distance; tested up to {}", millis(ROUND_TRIP_MAX));
    match trips {
        Err(error) => {
            let next = format!(
                "open TCP to {address} (cluster.peer_listen_addr of {name}) and check that the member \
                                runs"
            );
            line("net", CheckVerdict::Fail, format!("{name} at {address} cannot be reached: {error}"), &why, next)
        }
        Ok(LatencyStats { p50, max, count, .. }) => {
            let throughput = bits_per_second.map(|rate| format!(", {}", bit_rate(rate))).unwrap_or_default();
            let what = format!(
                "{name} at {address}: round trip {} (maximum of {count}: {}){throughput}; failover within {:.1} s",
                millis(p50),
                millis(max),
                Timing::needed(p50, Duration::ZERO).failover(p50).as_secs_f64()
            );
            match p50 <= ROUND_TRIP_MAX {
                true => line("net", CheckVerdict::Ok, what, &why, ""),
                false => line(
                    "net",
                    CheckVerdict::Warn,
                    what,
                    &why,
                    format!("use a closer member, or run: hsraft member demote {name}"),
                ),
            }
        }
    }
}

/// Whether a member lets clients in; nothing where it does not say.
pub fn client_port(member: &MemberInfo) -> Option<CheckResult> {
    let closed = member.client_port_closed.as_ref()?;
    let why = "a member that cannot serve refuses clients immediately, so that they try the next address";
    let name = &member.name;
    Some(match closed.as_str() {
        "" => line("net", CheckVerdict::Ok, format!("{name} accepts clients"), why, ""),
        closed => {
            let next = if member.draining {
                format!("hsraft member undrain {name}")
            } else {
                format!("see the log of {name}")
            };
            line("net", CheckVerdict::Warn, format!("the client port of {name} is closed: {closed}"), why, next)
        }
    })
}

/// No other member is known.
pub fn nobody_to_measure(status: &Result<ClusterStatus, Problem>) -> CheckResult {
    let why = "elections and writes depend on the network latency";
    match status {
        Ok(_) => line("net", CheckVerdict::Ok, "there is no other member", why, ""),
        Err(problem) => {
            let next = "specify the members: hsraft member check net --members HOST:PORT,HOST:PORT";
            line("net", CheckVerdict::Skipped, format!("the local member does not respond ({problem})"), why, next)
        }
    }
}

/// Compaction and a second snapshot need space.
const FREE_BYTES_MIN: u64 = 256 << 20;
const FREE_BYTES_GOOD: u64 = 2 << 30;

pub fn disk(folder: &Path, free: io::Result<Option<u64>>) -> CheckResult {
    let why = "the log, compaction and new snapshots need space; a member with a full disk accepts no writes";
    let place = folder.display();
    match free {
        Err(error) => {
            let next = "create the directory, and run this check as the user that hsraft runs as";
            line("disk", CheckVerdict::Fail, format!("cannot read the free space of {place}: {error}"), why, next)
        }
        Ok(None) => line("disk", CheckVerdict::Skipped, "free space is not measured on this disk", why, ""),
        Ok(Some(free)) => {
            let what = format!("{} MiB free in {place}", free >> 20);
            let next = format!("free at least {} MiB, preferably {} GiB", FREE_BYTES_MIN >> 20, FREE_BYTES_GOOD >> 30);
            match free {
                0..FREE_BYTES_MIN => line("disk", CheckVerdict::Fail, what, why, next),
                FREE_BYTES_MIN..FREE_BYTES_GOOD => line("disk", CheckVerdict::Warn, what, why, next),
                _ => line("disk", CheckVerdict::Ok, what, why, ""),
            }
        }
    }
}

/// The URL has no host.
pub fn no_name(server_url: &str) -> CheckResult {
    let what = format!("server_url {server_url:?} contains no host name");
    line("dns", CheckVerdict::Fail, what, "clients need a name to connect to", "set server_url: https://hs.example.com")
}

/// `members`: by name, where clients reach them; empty: not known.
pub fn dns(
    host: &str,
    found: Result<BTreeSet<IpAddr>, String>,
    members: &[(String, BTreeSet<IpAddr>)],
) -> Vec<CheckResult> {
    let why = "new clients find the members by this name; they try each address, and each unreachable address adds 0.3 \
               s";
    if host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| !ip.is_loopback()) && members.len() > 1 {
        let why = "a client that starts connects only to the host in its URL";
        let next = "use a domain, or an address that can move (see docs/get-started/without-a-domain.md)";
        return vec![line("dns", CheckVerdict::Warn, format!("server_url has the single address {host}"), why, next)];
    }
    let found = match found {
        Ok(found) if !found.is_empty() => found,
        other => {
            let reason = other.err().unwrap_or_else(|| "it has no addresses".to_owned());
            let next =
                format!("add A or AAAA records for {host}, one for each member (see docs/cluster/load-balancers.md)");
            return vec![line("dns", CheckVerdict::Fail, format!("{host} cannot be resolved: {reason}"), why, next)];
        }
    };
    let list = |addresses: &BTreeSet<IpAddr>| addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(" ");
    let mut lines = Vec::new();
    for (name, addresses) in members.iter().filter(|(_, addresses)| !addresses.is_empty()) {
        if addresses.is_disjoint(&found) {
            let what = format!("{host} does not resolve to {name} ({})", list(addresses));
            let next =
                format!("add {} to the records of {host}; ignore this if the name points to a proxy", list(addresses));
            lines.push(line("dns", CheckVerdict::Warn, what, why, next));
        }
    }
    let known: BTreeSet<IpAddr> = members.iter().flat_map(|(_, addresses)| addresses.iter().copied()).collect();
    let unauthenticated: BTreeSet<IpAddr> = found.difference(&known).copied().collect();
    if !known.is_empty() && !unauthenticated.is_empty() && known.intersection(&found).next().is_some() {
        let what = format!("{host} resolves to {}, where no member runs", list(&unauthenticated));
        let next = "remove the record, or start the member at that address";
        lines.push(line("dns", CheckVerdict::Warn, what, why, next));
    }
    if lines.is_empty() {
        lines.push(line("dns", CheckVerdict::Ok, format!("{host} resolves to {}", list(&found)), why, ""));
    }
    lines
}

/// Renewed at two thirds of their life, so this few days mean that renewal failed.
const DAYS_WARN: u64 = 7;

pub fn certs(
    client: Option<&Result<Timestamp, String>>,
    has_cluster_certificate: bool,
    status: &Result<ClusterStatus, Problem>,
    now: Timestamp,
) -> Vec<CheckResult> {
    let why = "clients and members reject expired certificates";
    let judged = |whose: String, ends: Timestamp, next: &str| {
        let days = ends.0.saturating_sub(now.0) / 86_400_000;
        let what = format!("the certificate of {whose} expires in {}, at {ends}", counted(days, "day"));
        match () {
            () if ends <= now => {
                line("certs", CheckVerdict::Fail, format!("the certificate of {whose} expired at {ends}"), why, next)
            }
            () if days < DAYS_WARN => line("certs", CheckVerdict::Warn, what, why, next),
            () => line("certs", CheckVerdict::Ok, what, why, ""),
        }
    };
    let mut lines = Vec::new();
    match client {
        Some(Ok(ends)) => {
            lines.push(judged(
                "the client port".to_owned(),
                *ends,
                "renew the certificate in tls_cert_path and send SIGHUP",
            ));
        }
        Some(Err(error)) => {
            let what = format!("the certificate in tls_cert_path cannot be used: {error}");
            lines.push(line("certs", CheckVerdict::Fail, what, why, "provide a certificate chain and its key as PEM"));
        }
        None if has_cluster_certificate => lines.push(line(
            "certs",
            CheckVerdict::Ok,
            "the client port serves TLS with the cluster's certificate; hsraft cluster cert status shows it",
            why,
            "",
        )),
        None => lines.push(line(
            "certs",
            CheckVerdict::Ok,
            "the client port serves plain HTTP",
            "a proxy in front of it must terminate TLS",
            "",
        )),
    }
    match status {
        Err(problem) => lines.push(unasked("certs", "members authenticate each other with certificates", problem)),
        Ok(status) => {
            let known = status.members.iter().filter_map(|member| Some((&member.name, member.certificate_ends?)));
            lines.extend(known.filter(|(_, ends)| ends.0 > 0).map(|(name, ends)| {
                judged(
                    format!("member {name}"),
                    ends,
                    "members renew their certificates automatically; check its log to see why renewal failed, then \
                     restart it",
                )
            }));
        }
    }
    lines
}

pub fn clock(status: &Result<ClusterStatus, Problem>) -> Vec<CheckResult> {
    let why = "expiry times and certificates depend on the clock, and members use the majority's time";
    let status = match status {
        Ok(status) => status,
        Err(problem) => return vec![unasked("clock", why, problem)],
    };
    let mut lines = Vec::new();
    for member in &status.members {
        let Some(ahead) = member.clock_ahead_ms else { continue };
        let what = format!("the clock of {} differs from the leader's by {ahead:+} ms", member.name);
        let verdict = match ahead.unsigned_abs() {
            0..CLOCK_SKEW_WARNING_MS => CheckVerdict::Ok,
            CLOCK_SKEW_WARNING_MS..raft::CLOCK_SKEW_LIMIT_MS => CheckVerdict::Warn,
            _ => CheckVerdict::Fail,
        };
        let next = if verdict == CheckVerdict::Ok { String::new() } else { format!("start NTP on {}", member.name) };
        lines.push(line("clock", verdict, what, why, next));
    }
    if lines.is_empty() {
        lines.push(line(
            "clock",
            CheckVerdict::Skipped,
            "there is no leader to compare clocks with",
            why,
            "see: hsraft status",
        ));
    }
    lines
}

pub fn backup(keeps: bool, status: &Result<ClusterStatus, Problem>, now: Timestamp) -> Vec<CheckResult> {
    let why = "if every member is lost, the cluster can be restored only from a backup";
    let set = "set cluster.backup_dir or cluster.backup_url, preferably to storage on another host";
    let status = match status {
        Ok(status) => status,
        Err(_) if keeps => {
            return vec![line("backup", CheckVerdict::Ok, "this member is configured to write backups", why, "")];
        }
        Err(_) => {
            return vec![line(
                "backup",
                CheckVerdict::Warn,
                "this member is not configured to write backups",
                why,
                set,
            )];
        }
    };
    let Some(at) = status.summary.backup_at else {
        return vec![line("backup", CheckVerdict::Warn, "no member writes backups", why, set)];
    };
    let mut lines = Vec::new();
    if at.0 == 0 {
        let what = "no backup has been written since the members started";
        return vec![line("backup", CheckVerdict::Warn, what, why, "wait a minute, then run: hsraft backup status")];
    }
    let age = Duration::from_millis(now.0.saturating_sub(at.0));
    let what = format!("the backup contains everything up to {} s ago", age.as_secs());
    match age > BACKUP_OLD {
        false => lines.push(line("backup", CheckVerdict::Ok, what, why, "")),
        true => {
            lines.push(line("backup", CheckVerdict::Warn, what, why, "see the log of the members that write backups"))
        }
    }
    let about = status.summary.findings.iter().filter(|finding| finding.is_about(Topic::Backups));
    lines.extend(about.map(|finding| of_finding("backup", finding)));
    lines
}

fn unasked(check: &'static str, why: &str, problem: &Problem) -> CheckResult {
    let next = "start the member, or select one with --socket or --address";
    line(check, CheckVerdict::Skipped, format!("the local member does not respond ({problem})"), why, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_shows_problems_first() {
        let lines = [CheckVerdict::Ok, CheckVerdict::Warn, CheckVerdict::Fail]
            .map(|verdict| line("net", verdict, "a", "b", ""));
        let first_words =
            |text: String| Vec::from_iter(text.lines().filter_map(|it| it.split_whitespace().next())).join(" ");
        assert_eq!(first_words(page(&lines, true, MessageLanguage::English)), "FAIL why: WARN why: ok");
        assert_eq!(first_words(page(&lines, false, MessageLanguage::English)), "ok why: WARN why: FAIL why:");
    }
    use api::cluster::{ClusterSummary, MemberInfo};

    fn spans(p99_ms: u64) -> LatencyStats {
        let p99 = Duration::from_millis(p99_ms);
        LatencyStats { count: 200, p50: p99 / 2, p99, max: p99 * 2 }
    }

    #[test]
    fn disk_and_distance_are_judged_by_what_the_timing_can_follow() {
        let folder = Path::new("/data");
        let verdicts = [15, 16, 1000, 1001].map(|p99| perf(folder, Ok(Some(spans(p99))), None).verdict);
        assert_eq!(verdicts, [CheckVerdict::Ok, CheckVerdict::Warn, CheckVerdict::Warn, CheckVerdict::Fail]);
        let refused = perf(folder, Err(io::ErrorKind::PermissionDenied.into()), None);
        assert!(
            refused.verdict == CheckVerdict::Fail && refused.what.starts_with("/data cannot be written"),
            "{refused:?}"
        );

        let far = net("hs2", "10.0.0.2:7443", Ok(spans(140)), Some(9_500_000));
        assert!(far.verdict == CheckVerdict::Ok && far.what.ends_with("9.5 Mbit/s; failover within 1.5 s"), "{far:?}");
        assert_eq!(net("hs2", "10.0.0.2:7443", Ok(spans(600)), None).verdict, CheckVerdict::Warn);
    }

    #[test]
    fn names_and_members_are_compared_both_ways() {
        let set = |list: &[&str]| list.iter().map(|text| text.parse().unwrap()).collect::<BTreeSet<IpAddr>>();
        let member = |name: &str, address: &str| (name.to_owned(), set(&[address]));
        let two = [member("hs1", "192.0.2.1"), member("hs2", "192.0.2.2")];
        let message = |found: &[&str]| dns("hs.example.com", Ok(set(found)), &two);
        assert_eq!(message(&["192.0.2.1", "192.0.2.2"])[0].verdict, CheckVerdict::Ok);
        let lines = message(&["192.0.2.1", "192.0.2.9"]);
        assert_eq!(lines.iter().map(|line| line.verdict).collect::<Vec<_>>(), [CheckVerdict::Warn, CheckVerdict::Warn]);
        assert!(
            lines[0].what.contains("does not resolve to hs2")
                && lines[1].what.contains("192.0.2.9, where no member runs")
        );
        assert_eq!(dns("hs.example.com", Ok(set(&[])), &two)[0].verdict, CheckVerdict::Fail);
        assert_eq!(dns("hs.example.com", Err("gone".into()), &two)[0].verdict, CheckVerdict::Fail);
    }

    #[test]
    fn what_the_member_says_is_judged() {
        let now = Timestamp(1_800_000_000_000);
        let member = |name: &str, clock: i64, days: u64| MemberInfo {
            name: name.into(),
            clock_ahead_ms: Some(clock),
            certificate_ends: Some(Timestamp(now.0 + days * 86_400_000)),
            ..MemberInfo::default()
        };
        let members = vec![member("hs1", 0, 30), member("hs2", -300, 6), member("hs3", 2_000, 0)];
        let status = Ok(ClusterStatus { members, ..ClusterStatus::default() });
        let verdicts = |lines: &[CheckResult]| lines.iter().map(|line| line.verdict).collect::<Vec<_>>();
        assert_eq!(verdicts(&clock(&status)), [CheckVerdict::Ok, CheckVerdict::Warn, CheckVerdict::Fail]);
        assert_eq!(
            verdicts(&certs(None, false, &status, now))[1..],
            [CheckVerdict::Ok, CheckVerdict::Warn, CheckVerdict::Fail]
        );
        assert_eq!(verdicts(&backup(true, &status, now)), [CheckVerdict::Warn], "nobody keeps one");
        let summary = ClusterSummary { backup_at: Some(Timestamp(now.0 - 8_000)), ..ClusterSummary::default() };
        let kept = Ok(ClusterStatus { summary, ..ClusterStatus::default() });
        assert_eq!(verdicts(&backup(false, &kept, now)), [CheckVerdict::Ok]);
        let summary = ClusterSummary { backup_at: Some(Timestamp(0)), ..ClusterSummary::default() };
        let fresh = backup(true, &Ok(ClusterStatus { summary, ..ClusterStatus::default() }), now);
        assert!(fresh[0].what.starts_with("no backup has been written"), "{fresh:?}");
        let nobody = Err(Problem::of(&state_machine::codes::CALL_UNREACHABLE, "no socket"));
        assert_eq!(verdicts(&clock(&nobody)), [CheckVerdict::Skipped]);
        assert!(page(&clock(&nobody), false, MessageLanguage::English).contains("next: start the member"));
    }

    #[test]
    fn findings_are_selected_by_their_code_and_not_by_their_words() {
        use state_machine::findings::{dns_alias_unresolved, no_recovery_key};
        let findings =
            [dns_alias_unresolved("backup.example.org", "x"), no_recovery_key()].iter().map(Into::into).collect();
        let summary = ClusterSummary { backup_at: Some(Timestamp(9)), findings, ..ClusterSummary::default() };
        let lines = backup(true, &Ok(ClusterStatus { summary, ..ClusterStatus::default() }), Timestamp(9));
        assert_eq!(Vec::from_iter(lines.iter().map(|line| &line.code)), ["", "no_recovery_key"]);
        assert!(page(&lines, false, MessageLanguage::Chinese).contains("没有恢复密钥"));
    }

    #[test]
    fn a_disk_that_fills_is_told_before_it_is_full() {
        let judged = |free: u64| disk(Path::new("/data"), Ok(Some(free))).verdict;
        assert_eq!(
            [judged(100 << 20), judged(1 << 30), judged(9 << 30)],
            [CheckVerdict::Fail, CheckVerdict::Warn, CheckVerdict::Ok]
        );
    }
}
