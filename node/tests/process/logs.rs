//! The log as other programs read it: fail2ban with the shipped filter, and jq.

use serde_json::Value;

use super::*;

const FILTER: &str = include_str!("../../../deploy/fail2ban/filter.d/hsraft.conf");
const CLIENT: &str = "192.0.2.7";
const DNS: &str = "dns: {base_domain: example.net}\n";

/// Whether the filter takes the line for a wrong key from `address`. `grep -P` reads these expressions as Python does.
async fn bans(line: &str, address: &str) -> bool {
    let expressions = FILTER.lines().filter(|line| line.contains("<ADDR>"));
    let expressions: Vec<_> = expressions.map(|line| line.trim_start_matches("failregex =").trim()).collect();
    let pattern = expressions.join("|").replace("<ADDR>", address);
    let mut grep = Command::new("grep").args(["-qP", &pattern]).stdin(Stdio::piped()).spawn().unwrap();
    grep.stdin.take().unwrap().write_all(format!("{line}\n").as_bytes()).await.unwrap();
    let code = grep.wait().await.unwrap().code();
    assert!(matches!(code, Some(0 | 1)), "grep cannot use {pattern}");
    code == Some(0)
}

/// A request as a proxy passes it on, with headers that its client made up; returns the status.
async fn forward(address: &str, start: &str, key: Option<&str>) -> String {
    let key = key.map(|key| format!("Authorization: Bearer {key}\r\n")).unwrap_or_default();
    let request = format!(
        "{start} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 0\r\n{key}\
         True-Client-IP: 198.51.100.9\r\nX-Real-IP: 198.51.100.9\r\nX-Forwarded-For: 198.51.100.9, {CLIENT}\r\n\r\n"
    );
    let mut stream = world::real::world().net.connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    tokio::time::timeout(TIMEOUT, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    answer.split(' ').nth(1).unwrap().to_owned()
}

/// Names its standard error as the journal, as systemd does.
fn serve_as_service(config: &Path) -> Command {
    let script = r#"JOURNAL_STREAM=$(stat -L -c %d:%i /proc/$$/fd/2) exec "$0" serve --config "$1""#;
    let mut command = Command::new("sh");
    command.args(["-c", script, PROGRAM]).arg(config).env_remove("RUST_LOG");
    command
}

async fn start(more: &str, command: fn(&Path) -> Command) -> (Process, String) {
    let mut process = Process::start(tempfile::tempdir().unwrap(), &format!("{BASE}{DNS}{more}"), command).await;
    let line = process.wait_for_log(&["serving", "client_addr"]).await;
    let clients = match line.find('{').map(|at| serde_json::from_str::<Value>(&line[at..]).unwrap()) {
        Some(event) => event["fields"]["client_addr"].as_str().unwrap().to_owned(),
        None => address(&line, "client_addr"),
    };
    (process, clients)
}

/// The next refusal, as fail2ban gets it from a file or from the journal.
async fn next_refusal(process: &mut Process) -> String {
    process.wait_for_log(&[" refused", "reason"]).await.replacen("<4>", "hs1 hsraft[42]: ", 1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_filter_finds_wrong_keys_in_every_format() {
    let commands: [fn(&Path) -> Command; 2] = [serve, serve_as_service];
    for (log, command) in ["{format: text}", "{format: json}", "{format: json, json_style: headscale}"]
        .into_iter()
        .flat_map(|log| commands.map(|command| (log, command)))
    {
        let (mut process, clients) = start(&format!("trusted_proxies: [127.0.0.1/32]\nlog: {log}\n"), command).await;
        let key = process.word(&["apikeys", "create"]).await.unwrap().trim().to_owned();
        process.word(&["apikeys", "expire", "--id", "1"]).await.unwrap();

        // These two leave no line, so the next one is the expired key's.
        assert_eq!(forward(&clients, "GET /api/v1/node", None).await, "401");
        let ended = format!("{}ended", api::secrets::CONSOLE_SESSION);
        assert_eq!(forward(&clients, "GET /api/v1/node", Some(&ended)).await, "401");
        assert_eq!(forward(&clients, "GET /api/v1/node", Some(&key)).await, "401");
        let line = next_refusal(&mut process).await;
        assert!(line.contains("expired") && line.contains(CLIENT) && !bans(&line, ".*").await, "{line}");

        let guess = format!("{}guess", &key[..key.len() - 5]);
        for (request, key, what) in [
            ("GET /api/v1/node/guess", Some(guess.as_str()), "API key"),
            ("GET /api/v2/tailnet/-/devices", Some("guess"), "API key"),
            ("POST /api/v1/cluster/session", Some("guess"), "API key"),
            ("POST /headscale.v1.HeadscaleService/guess", Some("guess"), "API key"),
            ("POST /api/v2/oauth/token?client_secret=guess", None, "OAuth secret"),
        ] {
            forward(&clients, request, key).await;
            let line = next_refusal(&mut process).await;
            assert!(line.contains(what) && !line.contains("guess") && bans(&line, CLIENT).await, "{line}");
            // The server's own tests show that a registration writes the same line with this word.
            assert!(bans(&line.replace(what, "pre-auth key"), CLIENT).await, "{line}");
            assert!(!bans(&format!("hs1 hsraft[42]: node {line}"), CLIENT).await, "quoted in another line: {line}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn headers_of_an_untrusted_peer_are_ignored() {
    let (mut process, clients) = start("trusted_proxies: [10.0.0.0/8]\n", serve).await;
    forward(&clients, "GET /api/v1/node", Some("guess")).await;
    process.wait_for_log(&["127.0.0.1", "add it to trusted_proxies"]).await;
    assert!(bans(&next_refusal(&mut process).await, "127.0.0.1").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_error_that_ends_a_start_is_json_in_the_style_of_the_file() {
    let taken = world::real::world().net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let base = BASE.replacen("127.0.0.1:0", &taken.local_addr().unwrap().to_string(), 1);
    for (more, level) in
        [("database: {type: sqlite}\n", "ERROR"), ("ephemeral_node_inactivity_timeout: 30m\n", "error")]
    {
        let config = format!("{base}{DNS}log: {{format: json}}\n{more}");
        let mut process = Process::start(tempfile::tempdir().unwrap(), &config, serve).await;
        let mut events = Vec::new();
        while let Some(line) = tokio::time::timeout(TIMEOUT, process.lines.recv()).await.unwrap() {
            events.push(serde_json::from_str::<Value>(&line).unwrap_or_else(|_| panic!("not JSON: {line}")));
        }
        let error = events.iter().find(|event| event["level"] == level).unwrap_or_else(|| panic!("{events:#?}"));
        assert!(error["fields"]["message"].as_str().unwrap().contains("HSR-") && error["timestamp"].is_string());
    }
}
