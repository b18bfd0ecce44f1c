//! Restart, replace, recover and restore where the data folder is a mounted ext4 volume that belongs to root.
//!
//! Each test runs itself again in a mount namespace, so that no mount outlives it. That needs root and loop devices.

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};

use serde_json::Value;

use test_support::skip;

use super::{members::json, *};

const ROOT: u32 = 0;
/// The user of the container image.
const POD_USER: u32 = 10001;
/// Set inside the namespace: the program, at a path that every user can reach.
const MOUNTED_PROGRAM: &str = "HSRAFT_TEST_MOUNTED_PROGRAM";

/// Whether this process is the one that runs the test.
async fn is_in_mount_namespace(test: &str) -> bool {
    if std::env::var_os(MOUNTED_PROGRAM).is_some() {
        return true;
    }
    let scratch = tempfile::tempdir().unwrap();
    fs::set_permissions(&scratch, fs::Permissions::from_mode(0o755)).unwrap();
    let in_namespace = |script: &str| {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-ec", script, "sh"]).env("TMPDIR", scratch.path()).current_dir(&scratch);
        command.env("PATH", format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap()));
        command
    };
    let probe = "mkdir probe; truncate -s 8M probe.img; mkfs.ext4 -q probe.img; mount -o loop probe.img probe";
    if !in_namespace(probe).output().await.is_ok_and(|output| output.status.success()) {
        skip(test, "needs root, unshare, mkfs.ext4 and loop devices");
        return false;
    }
    let mut again = in_namespace(r#"touch hsraft; mount --bind "$1" hsraft; exec "$2" --exact "$3" --nocapture"#);
    again.arg(PROGRAM).arg(std::env::current_exe().unwrap()).arg(format!("volumes::{test}"));
    let output = again.env(MOUNTED_PROGRAM, scratch.path().join("hsraft")).output().await.unwrap();
    let printed = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && printed.contains(" 1 passed;"), "{printed}");
    false
}

/// A machine whose folder `data` is a volume as Kubernetes leaves it with `fsGroup`.
struct Machine {
    name: &'static str,
    user: u32,
    folder: PathBuf,
}

impl Machine {
    async fn new(name: &'static str, user: u32) -> Machine {
        let folder = std::env::temp_dir().join(name);
        fs::create_dir_all(folder.join("data")).unwrap();
        chown(&folder, Some(user), Some(user)).unwrap();
        let config = format!("{}dns: {{magic_dns: false}}\n", BASE.replace("name: hs1", &format!("name: {name}")));
        fs::write(folder.join("config.yaml"), config).unwrap();
        let machine = Machine { name, user, folder };
        // A member needs 400 MiB, and the files of a killed one keep the 68 MiB that RocksDB has allocated in advance.
        machine.shell("truncate -s 600M image; mkfs.ext4 -q -m 0 image; mount -o loop image data").await;
        machine.shell(&format!("chown 0:{user} data; chmod 2775 data")).await;
        machine
    }

    /// As root.
    async fn shell(&self, script: &str) -> String {
        let output = Command::new("sh").args(["-ec", script]).current_dir(&self.folder).output().await.unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(std::env::var_os(MOUNTED_PROGRAM).unwrap());
        command.args(["--config", "config.yaml"]).args(line.split_whitespace()).current_dir(&self.folder);
        command.uid(self.user).gid(self.user).env_remove("RUST_LOG").stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// The exit code, and everything that was printed.
    async fn output(&self, line: &str) -> (i32, String) {
        let output = tokio::time::timeout(TIMEOUT, self.command(line).output()).await.unwrap().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        (output.status.code().unwrap(), printed.into_owned())
    }

    async fn run(&self, line: &str) -> String {
        let (code, printed) = self.output(line).await;
        assert_eq!(code, 0, "{}: {line}: {printed}", self.name);
        printed
    }

    /// The command fails with this code and text, and the member's files and the folder's listing stay as they are.
    async fn refuses(&self, line: &str, code: i32, text: &str) {
        let files = "ls data | grep -v LOCK; cat data/identity data/sealing.key 2>/dev/null | cksum";
        let before = self.shell(files).await;
        let (found, printed) = self.output(line).await;
        assert!(found == code && printed.contains(text), "{line}: exit {found}: {printed}");
        assert_eq!(self.shell(files).await, before, "{line}");
    }

    async fn start(&self, line: &str, until: &str) -> Process {
        // `Process` wants a folder of its own; its socket is this machine's.
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(self.folder.join("hsraft.sock"), folder.path().join("hsraft.sock")).unwrap();
        let mut process = Process::start(folder, "", |_| self.command(line)).await;
        process.wait_for_log(&[until]).await;
        process
    }

    async fn serve(&self) -> Process {
        self.start("serve", "client_addr").await
    }

    async fn join(&self, at: &Process, more: &str) -> Process {
        let token = json(at, &["member", "token", "create", "--name", self.name]).await;
        let (address, token) = (token["addresses"][0].as_str().unwrap(), token["token"].as_str().unwrap());
        self.start(&format!("join {address} --token {token} {more}"), "is a voter").await
    }

    async fn status(&self) -> Value {
        serde_json::from_str(&self.run("member data status -o json").await).unwrap()
    }

    /// The command that `recover plan` prints.
    async fn recovery(&self) -> String {
        let plan: Value =
            serde_json::from_str(&self.run("cluster recover plan --survivor data -o json").await).unwrap();
        let last = &plan[0]["last_log"];
        format!("cluster recover --force-new-cluster --data-dir data --expect-last-log {last} --acknowledge-data-loss")
    }

    /// The member has the user of the first cluster, and takes a write.
    async fn assert_serves_the_tailnet(&self, new_user: &str) {
        let member = self.serve().await;
        self.run(&format!("users create {new_user}")).await;
        assert!(self.run("users list").await.contains("alice"));
        kill(member).await;
        let volume = fs::metadata(self.folder.join("data")).unwrap();
        assert!(volume.uid() == ROOT && self.folder.join("data/lost+found").is_dir());
    }
}

async fn kill(mut process: Process) {
    process.child.kill().await.unwrap();
}

/// Saves a backup with the user alice, which every machine can read; returns the command that restores it.
async fn back_up(machine: &Machine) -> String {
    machine.run("users create alice").await;
    let printed = machine.run("key recovery create --force").await;
    fs::write(machine.folder.join("../key.txt"), printed.lines().next().unwrap()).unwrap();
    machine.run("backup save backup.hsfull").await;
    machine.shell("install -m 644 backup.hsfull ..").await;
    "backup restore ../backup.hsfull --data-dir data --name hs2 --recovery-key-file ../key.txt".to_owned()
}

async fn restart_replace_recover_and_restore(user: u32) {
    let (hs1, hs2, hs3) =
        (Machine::new("hs1", user).await, Machine::new("hs2", user).await, Machine::new("hs3", user).await);
    assert_eq!(hs1.status().await["state"], "empty");
    let one = hs1.serve().await;
    let mut two = hs2.join(&one, "").await;
    let three = hs3.join(&one, "").await;
    let restore = back_up(&hs1).await;

    let mut restart = hs2.command("member restart");
    restart.args(["--command", &format!("kill {}", two.child.id().unwrap())]);
    let restart = restart.output();
    let service = async {
        two.child.wait().await.unwrap();
        hs2.serve().await
    };
    let restarted = async {
        let output = restart.await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    let (two, ()) = tokio::time::timeout(TIMEOUT, async { tokio::join!(service, restarted) }).await.unwrap();

    // hs3 stores the new address of hs2 in its identity file. Frozen, it keeps its lock but changes nothing itself.
    let pid = three.child.id().unwrap();
    hs3.shell(&format!("kill -STOP {pid}; while grep -q '^State:.[RSD]' /proc/{pid}/task/*/status; do :; done")).await;
    hs3.refuses("member data set-aside --force", 16, "stop it first").await;
    kill(three).await;
    hs3.refuses("member data set-aside", 2, "--force").await;
    hs3.run("member data set-aside --force").await;
    let three = hs3.join(&one, "--replace hs3").await;
    let status = hs3.status().await;
    assert_eq!((&status["state"], status["set_aside"].as_array().unwrap().len()), (&"member".into(), 1));
    assert_eq!(status["other_files"], serde_json::json!([]));

    for process in [one, two, three] {
        kill(process).await;
    }
    hs1.run(&hs1.recovery().await).await;
    hs1.assert_serves_the_tailnet("bob").await;
    assert_ne!(hs1.status().await["cluster_id"], status["cluster_id"]);

    let foreign = format!("data contains member hs2 of cluster {}", status["cluster_id"].as_str().unwrap());
    hs2.refuses(&restore, 14, &foreign).await;
    hs2.run("member data set-aside --force").await;
    hs2.run(&restore).await;
    hs2.assert_serves_the_tailnet("carol").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn root_restarts_replaces_recovers_and_restores() {
    if is_in_mount_namespace("root_restarts_replaces_recovers_and_restores").await {
        restart_replace_recover_and_restore(ROOT).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_user_of_a_pod_restarts_replaces_recovers_and_restores() {
    if is_in_mount_namespace("the_user_of_a_pod_restarts_replaces_recovers_and_restores").await {
        restart_replace_recover_and_restore(POD_USER).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_only_or_full_volume_is_named_and_stays_as_it_is() {
    if !is_in_mount_namespace("a_read_only_or_full_volume_is_named_and_stays_as_it_is").await {
        return;
    }
    let (hs1, hs2) = (Machine::new("hs1", POD_USER).await, Machine::new("hs2", POD_USER).await);
    let one = hs1.serve().await;
    let restore = back_up(&hs1).await;
    kill(one).await;
    let recover = hs1.recovery().await;

    let commands = [(&hs1, recover.as_str()), (&hs2, &restore), (&hs2, "serve")];
    for (machine, line) in commands.into_iter().chain([(&hs1, "member data set-aside --force")]) {
        machine.shell("mount -o remount,ro data").await;
        machine.refuses(line, 16, "read-only file system").await;
        machine.status().await;
        machine.shell("mount -o remount,rw data").await;
    }
    for (machine, line) in commands {
        machine.shell("fallocate -l $(($(df -k --output=avail data | tail -n 1) - 8192))K data/filler").await;
        machine.refuses(line, 16, "MiB are free").await;
        machine.shell("rm data/filler").await;
    }
    // What root writes becomes the member's, although the volume belongs to root.
    Machine { user: ROOT, folder: hs1.folder.clone(), ..hs1 }.run(&recover).await;
    hs1.assert_serves_the_tailnet("bob").await;

    // A location that may hold backups is not reported as empty.
    hs2.shell("mkdir -p backups/cluster; chmod 700 backups/cluster").await;
    hs2.refuses("backup list backups", 16, "may not read").await;

    // Root restores for a service, on a volume that belongs to the service's user.
    hs2.shell(&format!("chown {POD_USER} data")).await;
    Machine { user: ROOT, folder: hs2.folder.clone(), ..hs2 }.run(&restore).await;
    hs2.shell(&format!("chown {ROOT} data")).await;
    hs2.assert_serves_the_tailnet("carol").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newer_cluster_in_the_backup_location_is_not_restored_in_place_of_the_right_one() {
    let shared = tempfile::tempdir().unwrap();
    let path = |name: &str| shared.path().join(name).display().to_string();
    let config = format!("{BASE}  backup_dir: {}\ndns: {{magic_dns: false}}\n", path("backups"));
    fs::write(path("config.yaml"), &config).unwrap();
    let run = async |line: &str| {
        let mut command = Command::new(PROGRAM);
        let output = command.args(line.split(' ')).args(["-c", "config.yaml"]).current_dir(&shared).output();
        let output = output.await.unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stdout).unwrap(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    let (code, listed, _) = run("backup list -o json-line").await;
    assert_eq!((code, listed.trim()), (0, "[]"));

    for (cluster, taken) in [("right", 1), ("empty", 2)] {
        let config = format!("{BASE}dns: {{magic_dns: false}}\n");
        let mut member = Process::start(tempfile::tempdir().unwrap(), &config, serve).await;
        member.wait_for_log(&["serving", "client_addr"]).await;
        let key = member.word(&["key", "recovery", "create", "--force"]).await.unwrap();
        fs::write(path(&format!("{cluster}.key")), key).unwrap();
        member.word(&["backup", "save", &path("saved")]).await.unwrap();
        let facts: Value = serde_json::from_str(&run("backup inspect saved -o json").await.1).unwrap();
        let index = facts["log_index"].as_u64().unwrap();
        fs::create_dir_all(path(&format!("backups/{cluster}"))).unwrap();
        fs::rename(path("saved"), path(&format!("backups/{cluster}/full-{index:020}-{taken:015}.hsfull"))).unwrap();
        kill(member).await;
    }
    let restore = "--data-dir data --name hs1 --recovery-key-file right.key";
    let (code, _, printed) = run(&format!("backup restore {restore}")).await;
    let advice = format!("to restore that one, run: hsraft backup restore {}", path("backups/right"));
    assert!(code == 41 && printed.contains(&advice) && !shared.path().join("data").exists(), "{code}: {printed}");
    let (code, done, printed) = run(&format!("backup restore backups/right {restore}")).await;
    assert!(code == 0 && done.contains("restored from"), "{done}{printed}");
}
