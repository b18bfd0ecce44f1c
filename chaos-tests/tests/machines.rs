//! Runs the commands of the manual from its pages (`machines/page.rs`), and checks each outcome independently.
//!
//! The quick start runs in a network namespace. The other pages run on machines with systemd and nothing but our package,
//! which need root, debootstrap, systemd-nspawn, ip, dpkg-deb and loop devices; elsewhere those tests are skipped.

#[path = "machines/across_clouds.rs"]
mod across_clouds;
#[path = "machines/hosts.rs"]
mod hosts;
#[path = "machines/page.rs"]
mod page;
#[path = "machines/quick_start.rs"]
mod quick_start;

use std::path::{Path, PathBuf};

use hosts::{Machines, VERSION};
use page::{CLIENT, MEMBERS, Page, Terminal};
use serde_json::Value;

#[test]
fn three_machines_serve_a_tailnet() {
    let Some(machines) = Machines::new("three_machines_serve_a_tailnet") else { return };
    machines.provide(&["hs1", "hs2", "hs3", "hs4", CLIENT]);
    create_first_cluster(&machines);
    let recovery_key = configure_backups(&machines);
    change_membership(&machines);

    let mut page = Page::open("incidents/disaster-recovery.md", &machines);
    page.set("VERSION", VERSION);
    restore_earlier_state(&machines, &mut page, &recovery_key);
    recover_from_loss_of_quorum(&machines, &mut page);
    restore_on_new_machines(&machines, &mut page, &recovery_key);
    page.finish();
}

/// Building the previous release would take too long; `make network` upgrades from it. Here the cluster has the data of
/// the first release at the level of the previous one, and the old package has the binary under test with a mark and a lower version.
#[test]
fn an_upgrade_is_rolled_back_repeated_and_finalized() {
    let Some(machines) = Machines::new("an_upgrade_is_rolled_back_repeated_and_finalized") else { return };
    machines.provide(&MEMBERS);
    create_old_cluster(&machines);
    let level = || machines.json("hs1", "hsraft status")["feature_level"].as_u64().unwrap();
    let (old_level, users) = (level(), user_names(&machines));
    assert!(old_level < state_machine::FEATURE_LEVEL.into());
    let assert_runs_old_binary = |expected: bool| {
        for name in MEMBERS {
            let end = machines.run(name, "tail -c 3 /proc/$(systemctl show --value -p MainPID hsraft)/exe");
            assert_eq!(end == "old", expected, "{name}");
        }
        assert_voters(&machines, 3);
    };
    let mut page = Page::open("cluster/upgrades.md", &machines);
    page.set("VERSION", VERSION);
    page.set("OLD_VERSION", "0.0.1");

    page.follow("Prepare the upgrade");
    // The check also works with a binary that the service's user cannot execute.
    machines.run("hs1", "cp /usr/bin/hsraft /root/new; /root/new configtest");
    let installed = page.step("Upgrade the members");
    assert!(installed.contains("hsraft member restart"), "the package names the next step: {installed}");
    assert_runs_old_binary(true);
    // All members are asked to restart at the same moment, and take turns.
    page.follow("Upgrade the members");
    assert_runs_old_binary(false);

    page.follow("Roll back");
    assert_runs_old_binary(true);
    page.rewind("Upgrade the members");
    page.follow("Upgrade the members");
    assert_runs_old_binary(false);

    // The five minutes have not passed, so the first command is refused and the page's second one applies.
    let (host, finalize) = page.take_step("Finalize the upgrade");
    let refused = machines.execute(&host, &finalize);
    assert!(!refused.succeeded && refused.printed.contains("HSR-1203"), "{}", refused.printed);
    assert_eq!(level(), old_level);
    page.follow("Finalize the upgrade");
    assert_eq!(level(), u64::from(state_machine::FEATURE_LEVEL));
    assert_eq!(user_names(&machines), users);
    page.finish();
}

fn create_first_cluster(machines: &Machines) {
    let mut page = Page::open("get-started/first-cluster.md", machines);
    page.set("VERSION", VERSION);
    let installed = page.follow("Install the package");
    assert_eq!(installed.matches("hsraft init").count(), 3, "the package names the next step: {installed}");
    for name in MEMBERS {
        let state = machines.run(name, "systemctl start hsraft; systemctl is-active hsraft || true");
        assert_eq!(state.trim(), "inactive", "the service creates no cluster by itself");
    }
    // First, while the ports are free.
    run_without_systemd(machines, &mut page);

    page.follow("Create the cluster");
    page.follow("Join the other members");
    assert_voters(machines, 3);
    for name in MEMBERS {
        let address = name.replace("hs", "10.0.0.");
        machines.run(name, &format!("curl -fsS --resolve hs.example.com:443:{address} https://hs.example.com/health"));
    }

    machines.start_client();
    page.follow("Connect the first client");
    let nodes = machines.json("hs1", "hsraft nodes list");
    assert_eq!(nodes[0]["online"], true, "{nodes}");
    page.follow("Open the console");
    machines.run(CLIENT, "curl -fsS https://hs.example.com/console/");
    page.finish();

    assert!(!machines.execute("hs1", "hsraft init https://other.example.com").succeeded, "a second init is refused");
    // After a reboot the member starts by itself.
    machines.script(&["reboot", "hs2"]);
    machines.run("hs2", "hsraft health");
}

fn run_without_systemd(machines: &Machines, page: &mut Page) {
    const SECTION: &str = "Run members without systemd";
    page.step(SECTION);
    let (first, serve) = page.take_step(SECTION);
    machines.start_in_second_terminal(&first, &serve);
    let members = "hsraft member list --socket /data/hs1/hsraft.sock -o json";
    machines.wait_for(&first, members, &|members| members.contains("\"leader\""));
    page.step(SECTION);
    let (second, join) = page.take_step(SECTION);
    machines.start_in_second_terminal(&second, &join);
    machines.wait_for(&first, members, &|members| members.matches("\"role\": \"voter\"").count() == 2);
    on_each(&[&first, &second], |name| machines.run(name, "systemctl stop terminal"));
}

/// Returns the recovery key.
fn configure_backups(machines: &Machines) -> String {
    let mut page = Page::open("cluster/backups.md", machines);
    page.follow("Create a recovery key");
    let recovery_key = page.value("RECOVERY_KEY").to_owned();
    let setting = page.yaml("Use a directory").strip_prefix("cluster:\n").unwrap().to_owned();
    for name in MEMBERS {
        machines.write(name, "/root/setting.yaml", setting.as_bytes());
        machines.run(name, "sed -i '/^cluster:$/r setting.yaml' /etc/hsraft/config.yaml");
    }
    page.follow("Use a directory");
    page.follow("Start the backups");
    assert_voters(machines, 3);

    wait_for_backup(machines);
    machines.write("hs1", "/root/key.txt", recovery_key.as_bytes());
    page.follow("Verify backups");
    page.follow("Take a backup manually");
    page.follow("Delete old backups");
    page.finish();
    recovery_key
}

fn change_membership(machines: &Machines) {
    let mut page = Page::open("cluster/membership.md", machines);
    page.follow("List the members");

    page.step("Manage join tokens");
    page.step("Manage join tokens");
    let tokens = machines.json("hs1", "hsraft member token list");
    let unused = tokens.as_array().unwrap().iter().find(|token| token["state"] == "valid").unwrap();
    page.set("TOKEN_ID", unused["id"].as_str().unwrap());
    page.follow("Manage join tokens");
    assert!(
        machines.json("hs1", "hsraft member token list").as_array().unwrap().iter().all(|it| it["state"] != "valid")
    );

    machines.install("hs4");
    page.follow("Add a member");
    assert_eq!(member(machines, "hs4")["role"], "learner");
    for role in ["voter", "learner"] {
        page.step("Promote or demote a member");
        wait_for_member(machines, "hs4", "role", role);
    }
    page.follow("Remove a running member");
    assert!(member(machines, "hs4").is_null());
    page.rewind("Add a member");
    page.follow("Add a member");
    machines.script(&["kill", "hs4"]);
    page.follow("Remove an unreachable member");
    assert!(member(machines, "hs4").is_null());

    page.follow("Transfer leadership");
    wait_for_member(machines, "hs2", "state", "leader");
    page.step("Drain a member for maintenance");
    assert_eq!(member(machines, "hs2")["draining"], true);
    page.follow("Drain a member for maintenance");
    assert_eq!(member(machines, "hs2")["draining"], false);

    let failed = member(machines, "hs3")["id"].clone();
    machines.exchange(&["hs3"]);
    machines.install("hs3");
    page.follow("Replace a failed member");
    assert_ne!(member(machines, "hs3")["id"], failed);
    assert_voters(machines, 3);
    page.finish();
}

fn restore_earlier_state(machines: &Machines, page: &mut Page, recovery_key: &str) {
    machines.run("hs1", "hsraft users create bob");
    let users = user_names(machines);
    page.set("TIME", &machines.run("hs1", "date -u +%FT%T.%3NZ"));
    machines.run("hs1", "hsraft users destroy --name bob --force");
    wait_for_backup(machines);
    machines.write("hs1", "/root/key.txt", recovery_key.as_bytes());

    page.follow("Restore an earlier state");
    assert_voters(machines, 3);
    assert_eq!(user_names(machines), users);
}

fn recover_from_loss_of_quorum(machines: &Machines, page: &mut Page) {
    wait_for_backup(machines);
    let users = machines.json("hs1", "hsraft users list");
    // One machine is lost. The other keeps a data directory, which the page sets aside.
    machines.run("hs3", "systemctl stop hsraft");
    machines.exchange(&["hs2"]);
    machines.install("hs2");
    machines.wait_for("hs1", "hsraft status || [ $? = 3 ]", &|status| status.contains("NO QUORUM"));

    page.follow("Recover from the loss of quorum");
    assert_voters(machines, 3);
    assert_eq!(machines.json("hs1", "hsraft users list"), users);
    assert_client_gets_map(machines, "recovered");
}

/// All members are lost; new machines have the package, the backups and the recovery key.
fn restore_on_new_machines(machines: &Machines, page: &mut Page, recovery_key: &str) {
    machines.run("hs1", "hsraft users create carol");
    let users = machines.json("hs1", "hsraft users list");
    wait_for_backup(machines);
    machines.exchange(&MEMBERS);
    machines.write("hs1", "/root/key.txt", recovery_key.as_bytes());

    let printed = page.follow("Restore a cluster from a backup");
    assert!(printed.contains("next: hsraft init https://hs.example.com"), "{printed}");
    page.follow("Check the recovered cluster");
    assert_voters(machines, 3);
    assert_eq!(machines.json("hs1", "hsraft users list"), users);
    assert_client_gets_map(machines, "restored");
}

/// Three members of the package `hsraft_0.0.1_amd64.deb`, restored from a backup that the first release wrote.
fn create_old_cluster(machines: &Machines) {
    let repack = format!(
        "dpkg-deb -R hsraft_{VERSION}_amd64.deb old
         sed -i 's/^Version: .*/Version: 0.0.1/' old/DEBIAN/control
         printf old >>old/usr/bin/hsraft
         dpkg-deb -Znone --build old hsraft_0.0.1_amd64.deb
         dpkg -i hsraft_0.0.1_amd64.deb"
    );
    on_each(&MEMBERS, |name| machines.run(name, &repack));
    let released = repository().join("raft/tests/old/4bdd5f8");
    machines.put("hs1", &released.join("full.hsraft"), "/root/full.hsraft");
    machines.put("hs1", &released.join("data/sealing.key"), "/root/sealing.key");
    let printed = machines.run(
        "hs1",
        "hsraft backup restore full.hsraft --data-dir /var/lib/hsraft --name hs1 --sealing-key-file sealing.key
         hsraft init https://hs.example.com --cert fullchain.pem --key privkey.pem",
    );
    let join = printed.lines().map(str::trim).find(|line| line.starts_with("hsraft join")).unwrap();
    for name in ["hs2", "hs3"] {
        machines.run(name, join);
    }
}

/// Waits until the backups contain everything that is committed now.
fn wait_for_backup(machines: &Machines) {
    let status = machines.json("hs1", "hsraft users list >/dev/null; hsraft status");
    let list = format!("hsraft backup list /backup/hsraft/{} -o json", status["cluster_id"].as_str().unwrap());
    let last_index = |file: &Value| file["entries"].as_str()?.rsplit(' ').next()?.parse::<u64>().ok();
    machines.wait_for("hs1", &list, &|files| {
        let files: Vec<Value> = serde_json::from_str(files).unwrap_or_default();
        files.iter().filter_map(last_index).max() >= status["committed"].as_u64()
    });
}

/// A new name reaches the client only through a map of the running cluster.
fn assert_client_gets_map(machines: &Machines, new_name: &str) {
    let nodes = machines.json("hs1", "hsraft nodes list");
    machines.run("hs2", &format!("hsraft nodes rename {new_name} --identifier {}", nodes[0]["id"]));
    let wanted = format!("\"DNSName\": \"{new_name}.");
    machines.wait_for(CLIENT, "tailscale status --json", &|status| status.contains(&wanted));
    assert_eq!(machines.json("hs1", "hsraft nodes list").as_array().unwrap().len(), 1, "it did not register again");
}

fn assert_voters(machines: &Machines, expected: usize) {
    let list = machines.json("hs2", "hsraft member list");
    let voters = list["members"].as_array().unwrap().iter().filter(|member| member["role"] == "voter");
    assert_eq!(voters.count(), expected, "{list}");
}

/// A row of `hsraft member list`, or null.
fn member(machines: &Machines, name: &str) -> Value {
    // Listing the users waits until hs1 has applied every acknowledged change.
    find_member(&machines.json("hs1", "hsraft users list >/dev/null; hsraft member list"), name)
}

fn wait_for_member(machines: &Machines, name: &str, field: &str, value: &str) {
    machines.wait_for("hs1", "hsraft member list -o json", &|list| {
        serde_json::from_str(list).is_ok_and(|list| find_member(&list, name)[field] == value)
    });
}

fn find_member(list: &Value, name: &str) -> Value {
    list["members"].as_array().unwrap().iter().find(|member| member["name"] == name).cloned().unwrap_or_default()
}

fn user_names(machines: &Machines) -> Vec<Value> {
    machines.json("hs1", "hsraft users list").as_array().unwrap().iter().map(|user| user["name"].clone()).collect()
}

/// Does something on several machines at the same time.
fn on_each<T: Send>(names: &[&str], action: impl Fn(&str) -> T + Sync) -> Vec<T> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = names.iter().map(|name| scope.spawn(|| action(name))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}
