//! Scripts: words in, output out. `tests/scripts/*.txt` of this crate; `UPDATE=1` rewrites them.
//!
//! `> words` runs a command line against a cluster of one State, `GET /path` and its siblings ask the API, `+ verb …`
//! makes something happen in the tailnet. What follows up to an empty line is what came out; a non-zero exit code is
//! its last line.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use api::files;
use axum::body::Body;
use clap::Parser;
use cli::{Cli, CommandContext, Output, call_member, cobra_syntax::accept_cobra_syntax, duration};
use http_body_util::BodyExt;
use serde_json::Value;
use state_machine::{
    ApiKey, ClientRegistration, Command, Hostinfo, LoginId, Member, MemberId, NodeId, NodeReport, PreAuthKey,
    PresenceChange, SealedSecret, SessionId, Timestamp, UserId,
};
use tailcfg::{MachineKey, NodeKey};
use tower::ServiceExt;

use crate::fake_cluster::FakeCluster;

#[tokio::test]
async fn scripts() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut scripts: Vec<PathBuf> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    scripts.sort();
    assert!(!scripts.is_empty());
    let mut wrong = Vec::new();
    for script in scripts {
        let written = files::read(&script).unwrap().unwrap();
        let found = play(&written).await;
        if found == written {
            continue;
        }
        if std::env::var_os("UPDATE").is_some() {
            files::write(&script, &found).unwrap();
        } else {
            let line = written.lines().zip(found.lines()).position(|(old, new)| old != new).map_or(0, |line| line + 1);
            wrong.push(format!("{}:{line} differs; this came out:\n{found}", script.display()));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

async fn play(script: &str) -> String {
    let cluster = FakeCluster::new();
    let mut out = String::new();
    let mut in_answer = false;
    for line in script.lines() {
        let answer = match line.split_once(' ') {
            _ if line.is_empty() => {
                in_answer = false;
                out.push('\n');
                continue;
            }
            Some((">", words)) => execute(&cluster, words).await,
            // An added line of a diff also begins with `+`, and is indented.
            Some(("+", deed)) if !deed.starts_with(' ') => happen(&cluster, deed),
            Some((method @ ("GET" | "POST" | "PUT" | "DELETE"), rest)) => ask(&cluster, method, rest).await,
            _ if in_answer => continue,
            _ => {
                out.push_str(&format!("{line}\n"));
                continue;
            }
        };
        in_answer = true;
        // An empty line would end the answer; scripts show it as a dot.
        let answer: String =
            answer.lines().map(|line| if line.is_empty() { ".\n".into() } else { format!("{line}\n") }).collect();
        out.push_str(&format!("{line}\n{answer}"));
    }
    out
}

/// A command line.
async fn execute(cluster: &Arc<FakeCluster>, words: &str) -> String {
    let words =
        ["hsraft".to_owned()].into_iter().chain(words.split(' ').map(|word| word.replace("''", "").replace('~', " ")));
    let words = accept_cobra_syntax(words.map(std::ffi::OsString::from).collect());
    let cli = match Cli::try_parse_from(words) {
        Ok(cli) => cli,
        Err(error) => {
            return format!("{}\nexit {}\n", error.to_string().lines().next().unwrap_or_default(), error.exit_code());
        }
    };
    let (output, text) = Output::captured(cli.global.output);
    let ctx = CommandContext {
        client: cluster.client(),
        output: output.clone(),
        force: cli.global.force,
        now: cluster.now(),
    };
    let code = match call_member(cli.word, &ctx).await {
        Ok(code) => code,
        Err(problem) => {
            output.problem(&problem);
            problem.exit
        }
    };
    let text = text.lock().unwrap().clone();
    if code == 0 { text } else { format!("{text}exit {code}\n") }
}

/// A request: path, perhaps a key, perhaps a body.
async fn ask(cluster: &Arc<FakeCluster>, method: &str, rest: &str) -> String {
    let (path, rest) = rest.split_once(' ').unwrap_or((rest, ""));
    let (key, body) = match rest.strip_prefix("key=") {
        Some(rest) => rest.split_once(' ').unwrap_or((rest, "")),
        None => ("", rest),
    };
    let mut request = axum::http::Request::builder().method(method).uri(path);
    if !key.is_empty() {
        request = request.header("authorization", format!("Bearer {key}"));
    }
    // No Content-Type: the consoles send none either.
    let request = request.body(Body::from(body.to_owned())).unwrap();
    let response = cluster.router(key.is_empty()).oneshot(request).await.unwrap();
    let status = response.status();
    let bytes = response.into_body().collect().await.unwrap().to_bytes();
    match serde_json::from_slice::<Value>(&bytes) {
        Ok(value) => format!("{}\n{}\n", status.as_u16(), serde_json::to_string_pretty(&value).unwrap()),
        Err(_) => format!("{}\n{}\n", status.as_u16(), String::from_utf8_lossy(&bytes)),
    }
}

/// Something in the tailnet.
fn happen(cluster: &Arc<FakeCluster>, deed: &str) -> String {
    let words: Vec<&str> = deed.split(' ').collect();
    let byte = |text: &str| text.parse::<u8>().unwrap();
    let answer = match words[..] {
        ["login", name, number] => {
            let n = byte(number);
            let client = ClientRegistration {
                machine_key: MachineKey([n; 32]),
                node_key: NodeKey([n + 100; 32]),
                hostname: name.into(),
                capability_version: 113,
                ..ClientRegistration::default()
            };
            cluster.apply(Command::BeginLogin { client, id: LoginId(format!("login{number:0>19}")) })
        }
        ["offers", node, routes] => cluster.apply(Command::Report {
            reports: vec![NodeReport {
                node: NodeId(node.parse().unwrap()),
                node_key: NodeKey([byte(node) + 100; 32]),
                hostinfo: Some(Hostinfo {
                    routable_ips: routes.split(',').map(|route| route.parse().unwrap()).collect(),
                    ..Hostinfo::default()
                }),
                ..NodeReport::default()
            }],
        }),
        ["serves", node, ref services @ ..] => cluster.offer(NodeId(node.parse().unwrap()), services),
        ["policy", ..] => {
            cluster.apply(Command::SetPolicy { text: words[1..].join(" ").into(), author: "test".into() })
        }
        ["elapse"] => cluster.apply(Command::Elapse),
        ["online", node] => {
            let node = NodeId(node.parse().unwrap());
            let change = PresenceChange { node, session: SessionId(node.0), here: true };
            cluster.apply(Command::Presence { member: MemberId(1), changes: vec![change] })
        }
        ["asks", from, to, user, id] => cluster.apply(Command::BeginSshCheck {
            id: id.into(),
            source: NodeId(from.parse().unwrap()),
            target: NodeId(to.parse().unwrap()),
            local_user: user.into(),
        }),
        ["pass", span] => {
            cluster.advance(duration::parse(span).unwrap());
            return String::new();
        }
        ["quorum", on] => {
            cluster.quorum.store(on == "on", Ordering::Relaxed);
            return String::new();
        }
        ["member", name, token, silence] => {
            let silent_ms = duration::parse(silence).unwrap().as_millis() as u64;
            let link = raft::LinkHealth { round_trip_us: Some(70_400), bits_per_second: Some(9_500_000), silent_ms };
            let report = raft::HealthReport {
                term: 3,
                certificate_ends_ms: cluster.now().after(Duration::from_secs(27 * 86_400 + 3600)).0,
                links: [(1, link)].into(),
                ..raft::HealthReport::default()
            };
            let contact = raft::MemberHealth {
                lag: 2,
                report: (silent_ms < 5_000).then_some(report),
                last_contact: Some(duration::parse(silence).unwrap()),
                clock_ahead_ms: Some(-1),
                ..raft::MemberHealth::default()
            };
            let member = Member {
                name: name.into(),
                peer_address: format!("{name}:7443"),
                version: "0.1.0".into(),
                feature_level: state_machine::FEATURE_LEVEL,
                ..Member::default()
            };
            let answer = cluster.apply(Command::AdmitMember { token: token.into(), member, replaces: String::new() });
            if let Ok(state_machine::Outcome::Member(id)) = answer {
                cluster.contacts.lock().unwrap().push((id, contact));
            }
            answer
        }
        _ => panic!("no such deed: {deed}"),
    };
    match answer {
        Ok(_) => String::new(),
        Err(refusal) => format!("refused: {refusal}\n"),
    }
}

/// Whoever is refused finds a line of the table that is about this refusal, not about refusals as such.
#[tokio::test]
async fn every_refusal_has_a_code_of_its_own() {
    use state_machine::codes;
    let cluster = FakeCluster::new();
    let walk = [
        ("users create alice", None),
        ("users create alice", Some(&codes::TAKEN)),
        ("users create a~b/c", Some(&codes::INVALID)),
        ("users destroy -n nobody --force", Some(&codes::NOT_FOUND)),
        ("users destroy --force", Some(&codes::WHICH)),
        ("users rename -i 1", Some(&codes::WHICH)),
        ("preauthkeys expire", Some(&codes::WHICH)),
        ("preauthkeys create -u 99", Some(&codes::NOT_FOUND)),
        ("apikeys expire --prefix nobody", Some(&codes::NOT_FOUND)),
        ("nodes delete -i 99 --force", Some(&codes::NOT_FOUND)),
        ("policy set -f /nowhere/policy.hujson", Some(&codes::FILE_MISSING)),
        ("policy diff", Some(&codes::POLICY_NONE)),
        ("auth ssh approve a/b/..", Some(&codes::NOT_A_CHECK_ID)),
        ("member token create --from-cidr nonsense", Some(&codes::INVALID)),
        ("member token create --uses 2 --name hs2", Some(&codes::INVALID)),
        ("member token revoke nothing", Some(&codes::NOT_FOUND)),
        ("member remove hs9 --force", Some(&codes::NOT_FOUND)),
        ("member remove hs1 --force", Some(&codes::INVALID)),
        ("member transfer-leader --to hs9", Some(&codes::NOT_FOUND)),
        ("member drain hs9", Some(&codes::NOT_FOUND)),
        ("cluster upgrade check 99.0.0", Some(&codes::UPGRADE_OTHER_PROGRAM)),
    ];
    for (words, code) in walk {
        let output = execute(&cluster, words).await;
        let found = output.rsplit_once("[HSR-").and_then(|(_, rest)| codes::ErrorCode::find(rest.split(']').next()?));
        assert_eq!(found, code, "{words}: {output}");
        assert!(found.is_none_or(|code| ![codes::NOT_DONE.number, codes::USAGE.number].contains(&code.number)));
    }
    cluster.quorum.store(false, Ordering::Relaxed);
    let output = execute(&cluster, "users create bob").await;
    assert!(output.contains("[HSR-2001]") && output.ends_with("exit 3\n"), "{output}");
}

impl FakeCluster {
    fn now(&self) -> Timestamp {
        use crate::backend::Backend;
        self.latest().now()
    }
}

/// Secrets are placed wherever a cluster and its operator store some: the bundle contains none of them.
#[tokio::test]
async fn planted_secrets_do_not_leave() {
    let cluster = FakeCluster::new();
    let user = Command::CreateUser {
        name: "ann".into(),
        display_name: String::new(),
        email: String::new(),
        profile_pic_url: String::new(),
    };
    cluster.apply(user).unwrap();
    let canary = *b"canarycanarycanarycanarycanaryca";
    let bcrypt = Some("$2b$10$canary".to_owned());
    let key = ApiKey { prefix: "a".repeat(12), secret_sha256: canary, bcrypt: bcrypt.clone(), ..ApiKey::default() };
    cluster.apply(Command::CreateApiKey { key }).unwrap();
    let user = Some(UserId(1));
    let key = PreAuthKey { prefix: "b".repeat(12), secret_sha256: canary, bcrypt, user, ..PreAuthKey::default() };
    cluster.apply(Command::CreatePreAuthKey { key }).unwrap();
    let secret = SealedSecret { key_id: 1, nonce: canary.to_vec(), ciphertext: canary.repeat(2) };
    cluster.apply(Command::PutSecret { name: "noise".into(), secret }).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("config.yaml");
    files::write(&config, "oidc:\n  client_secret: canary\ncli:\n  api_key: hskey-api-cccccccccccc-canary\n").unwrap();

    let bundle = folder.path().join("bundle.txt");
    let words = format!("debug bundle {} --with {}", bundle.display(), config.display());
    assert!(execute(&cluster, &words).await.starts_with("Wrote "));
    let text = files::read(&bundle).unwrap().unwrap();
    let digits: String = canary.iter().map(|byte| format!("{byte:02x}")).collect();
    for planted in ["canary", &digits[..24], "99,97,110,97,114,121"] {
        assert!(!text.contains(planted), "{planted}: {text}");
    }
    for kept in ["\"ann\"", "aaaaaaaaaaaa", "client_secret: (removed)", "=== GET /api/v1/cluster/status"] {
        assert!(text.contains(kept), "{kept}: {text}");
    }
}
