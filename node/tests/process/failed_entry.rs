//! A log entry that ends every member that applies it.

use super::{held_port::HeldPort, members::json, *};

/// A member that aborts at every entry that creates a user. It keeps its peer port across restarts.
struct Member {
    process: Process,
    port: HeldPort,
    config: String,
}

fn armed(mut command: Command, port: &HeldPort) -> Command {
    command.env("HSRAFT_FAILPOINTS", "apply.create_user=abort");
    command.env("HSRAFT_CLUSTER_PEER_LISTEN_ADDR", port.address().to_string());
    command
}

impl Member {
    async fn start(name: &str, at: Option<&Member>) -> Member {
        let config = format!("{}dns: {{magic_dns: false}}\n", BASE.replace("hs1", name));
        let (port, mut token) = (HeldPort::taken(), None);
        if let Some(at) = at {
            token = Some(json(&at.process, &["member", "token", "create"]).await);
        }
        let command = |path: &Path| match &token {
            Some(token) => armed(members::join(token)(path), &port),
            None => armed(serve(path), &port),
        };
        let mut process = Process::start(tempfile::tempdir().unwrap(), &config, command).await;
        process.wait_for_log(&["serving", "client_addr"]).await;
        Member { process, port, config }
    }

    /// As a service manager does, until the member serves and waits at the entry. Returns how often it has ended.
    async fn restart_until_waiting(mut self) -> (Member, usize) {
        for ends in 0.. {
            loop {
                match tokio::time::timeout(TIMEOUT, self.process.lines.recv()).await.unwrap() {
                    // It also logs the refusals of others that wait.
                    Some(line) if line.contains("this member ended twice") => return (self, ends),
                    Some(_) => {}
                    None => break,
                }
            }
            self.process.child.wait().await.unwrap();
            self.process =
                Process::start(self.process.folder, &self.config, |path| armed(serve(path), &self.port)).await;
        }
        unreachable!()
    }

    /// Repeats a command until its output or error has this text.
    async fn until(&self, words: &[&str], wanted: &str) -> String {
        let mut text = String::new();
        let repeated = async {
            while !text.contains(wanted) {
                tokio::time::sleep(Duration::from_millis(100)).await;
                let mut command = Command::new(PROGRAM);
                let output = command.args(words).arg("--socket").arg(self.process.file("hsraft.sock")).output();
                let output = output.await.unwrap();
                text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            }
        };
        assert!(tokio::time::timeout(TIMEOUT, repeated).await.is_ok(), "{words:?} does not say {wanted:?}: {text}");
        text
    }

    async fn failed_index(&self, members: &str) -> String {
        let status = self.until(&["status"], &format!("{members} ended twice")).await;
        assert!(status.contains("create_user by") && status.contains("HSR-2026"), "{status}");
        status.split("cluster recover skip-entry ").nth(1).unwrap().chars().take_while(char::is_ascii_digit).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_members_wait_at_the_entry_and_one_command_restores_writes() {
    let one = Member::start("hs1", None).await;
    let (two, three) = (Member::start("hs2", Some(&one)).await, Member::start("hs3", Some(&one)).await);
    one.until(&["status"], "quorum 2 of 3").await;
    let refusal = one.process.word(&["cluster", "recover", "skip-entry", "5"]).await.unwrap_err();
    assert!(refusal.contains("does not wait"), "{refusal}");
    let before = json(&one.process, &["apikeys", "create"]).await;

    one.process.word(&["users", "create", "ann"]).await.unwrap_err();
    let members = tokio::join!(one.restart_until_waiting(), two.restart_until_waiting(), three.restart_until_waiting());
    let ((one, ends_1), (two, ends_2), (three, ends_3)) = members;
    // A majority has stored the entry before anybody applies it. The third member may end before it has, and get it anew.
    let mut ends = [ends_1, ends_2, ends_3];
    ends.sort_unstable();
    assert!(matches!(ends, [2, 2, _]), "the members have ended {ends:?} times");
    let index = two.failed_index("hs1, hs2, hs3").await;
    let prefix = &before.as_str().unwrap()["hskey-api-".len()..][..12];
    three.until(&["apikeys", "list"], prefix).await;
    three.until(&["apikeys", "create"], "HSR-2026").await;

    two.until(&["cluster", "recover", "skip-entry", &index], "Skipped log entry").await;
    for member in [&one, &two, &three] {
        member.until(&["apikeys", "create"], "hskey-api-").await;
        member.until(&["apikeys", "list"], prefix).await;
    }
    // A new member gets the log without the entry.
    let four = Member::start("hs4", Some(&three)).await;
    four.until(&["apikeys", "list"], prefix).await;
    assert_eq!(json(&four.process, &["cluster", "verify", "--cluster"]).await["same"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recover_stops_before_the_entry() {
    let member = Member::start("hs1", None).await;
    member.process.word(&["users", "create", "ann"]).await.unwrap_err();
    let (mut member, _) = member.restart_until_waiting().await;
    let index = member.failed_index("hs1").await;
    member.process.signal("TERM").await;
    assert!(tokio::time::timeout(TIMEOUT, member.process.child.wait()).await.unwrap().unwrap().success());

    let data = member.process.file("data");
    let plan = ["cluster", "recover", "plan", "--survivor", data.to_str().unwrap()];
    member.until(&plan, &format!("add --before {index}")).await;
    let last = (index.parse::<u64>().unwrap() - 1).to_string();
    let recover = ["cluster", "recover", "--force-new-cluster", "--data-dir", plan[4], "--acknowledge-data-loss"];
    member.process.word(&[&recover[..], &["--before", &index, "--expect-last-log", &last]].concat()).await.unwrap();
    member.process =
        Process::start(member.process.folder, &member.config, |path| armed(serve(path), &member.port)).await;
    member.until(&["apikeys", "create"], "hskey-api-").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_tries_the_entry_again() {
    let member = Member::start("hs1", None).await;
    member.process.word(&["users", "create", "ann"]).await.unwrap_err();
    let (mut member, _) = member.restart_until_waiting().await;
    member.process.child.kill().await.unwrap();
    // As after an upgrade that mends the fault.
    member.process = Process::start(member.process.folder, &member.config, serve).await;
    member.until(&["users", "list"], "ann").await;
}
