//! Three bare machines with systemd and nothing but our package: the first hour and the loss of all members, typed as
//! the manual has them. Each data folder is a mounted ext4 volume.
//!
//! Runs where root, debootstrap, systemd-nspawn, ip, dpkg-deb and loop devices are, and is skipped elsewhere. The pinned `tailscaled`
//! logs in on one of the machines, whose network leads nowhere.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output},
};

use chaos_tests::{programs, skip::skip};
use serde_json::Value;
use tokio::time::Instant;

/// Beside networks of other tests.
const NET: &str = "10.78.0";

#[test]
fn three_machines_serve_a_tailnet() {
    let Some(machines) = Machines::new() else { return };
    let package = machines.package();
    let authority = Authority::new(&["hs.example.com", "hs1.example.com", "hs2.example.com", "hs3.example.com"]);
    machines.up(&["hs1", "hs2", "hs3"]);
    for name in ["hs1", "hs2", "hs3"] {
        machines.put(name, &package, "/root/hsraft.deb");
        machines.trust(name, &authority);
        let output =
            machines.run(name, "dpkg -i hsraft.deb && systemctl start hsraft && systemctl is-active hsraft || true");
        assert!(output.contains("hsraft init"), "the package says what comes next: {output}");
        assert!(output.trim_end().ends_with("inactive"), "nothing founds a cluster by itself: {output}");
    }
    machines.write("hs1", "/root/cert.pem", &authority.certificate);
    machines.write("hs1", "/root/key.pem", &authority.key);

    let began = Instant::now();
    let output = machines.run("hs1", "hsraft init https://hs.example.com --cert cert.pem --key key.pem 2>&1");
    // One line for both.
    for name in ["hs2", "hs3"] {
        machines.run(name, line(&output, "hsraft join"));
    }
    let voters = || machines.json("hs2", "hsraft members -o json");
    let is_voter = |member: &&Value| member["role"] == "voter";
    assert_eq!(voters()["members"].as_array().unwrap().iter().filter(is_voter).count(), 3);
    println!("machines: three voters after {:.1} s", began.elapsed().as_secs_f32());

    let output = machines.run("hs3", "hsraft preauthkeys create --user alice 2>&1");
    let up = line(&output, "tailscale up");
    for name in ["hs1", "hs2", "hs3"] {
        machines.run(
            name,
            &format!("curl -fsS --resolve hs.example.com:443:{NET}.{} https://hs.example.com/health", &name[2..]),
        );
    }
    machines.up(&["hs4"]);
    machines.trust("hs4", &authority);
    machines.start_client("hs4");
    machines.run("hs4", &format!("{up} --timeout=60s"));
    println!("machines: a client is online after {:.1} s", began.elapsed().as_secs_f32());
    let nodes = machines.json("hs1", "hsraft nodes list -o json");
    assert_eq!(nodes[0]["online"], true, "{nodes}");

    // A second init changes nothing, and says what is there.
    let refused = machines.output("hs1", "hsraft init https://other.example.com");
    assert!(!refused.status.success(), "a second init is refused");

    for name in ["hs1", "hs2", "hs3"] {
        machines.run(name, "install -d -m 750 -o hsraft -g hsraft /backup/hsraft");
        machines.run(name, r"sed -i 's|^cluster:$|&\n  backup_dir: /backup/hsraft|' /etc/hsraft/config.yaml");
    }
    let recovery_key = machines.run("hs1", "hsraft recovery-key create --force");

    // An upgrade restarts nothing; members restart in turn, also when all are asked at the same moment.
    let output = machines.run("hs1", "dpkg -i hsraft.deb");
    assert!(output.contains("hsraft restart"), "{output}");
    std::thread::scope(|scope| {
        for name in ["hs1", "hs2", "hs3"] {
            let machines = &machines;
            scope.spawn(move || machines.run(name, "hsraft restart 2>&1"));
        }
    });
    assert_eq!(voters()["members"].as_array().unwrap().iter().filter(is_voter).count(), 3);

    // After a reboot the member is there again by itself.
    machines.script(&["reboot", "hs2"]);
    machines.run("hs2", "hsraft health");

    // All members are lost; new machines have the package, the backups and the recovery key.
    let users = machines.json("hs1", "hsraft users list -o json");
    let restores = "hsraft snapshot verify --restore-dry-run --recovery-key-file key.txt";
    machines.write("hs1", "/root/key.txt", &recovery_key);
    machines.wait_until("hs1", restores);
    for name in ["hs1", "hs2", "hs3"] {
        machines.script(&["destroy", name]);
    }
    machines.up(&["hs1", "hs2", "hs3"]);
    for name in ["hs1", "hs2", "hs3"] {
        machines.put(name, &package, "/root/hsraft.deb");
        machines.run(name, "mountpoint /var/lib/hsraft && dpkg -i hsraft.deb");
    }
    for (file, text) in [("cert.pem", &authority.certificate), ("key.pem", &authority.key), ("key.txt", &recovery_key)]
    {
        machines.write("hs1", &format!("/root/{file}"), text);
    }
    let began = Instant::now();
    let restore =
        "hsraft snapshot restore /backup/hsraft --data-dir /var/lib/hsraft --name hs1 --recovery-key-file key.txt";
    assert!(machines.run("hs1", restore).contains("next: hsraft init https://hs.example.com"));
    let output = machines.run("hs1", "hsraft init https://hs.example.com --cert cert.pem --key key.pem 2>&1");
    for name in ["hs2", "hs3"] {
        machines.run(name, line(&output, "hsraft join"));
    }
    assert_eq!(voters()["members"].as_array().unwrap().iter().filter(is_voter).count(), 3);
    assert_eq!(machines.json("hs1", "hsraft users list -o json"), users);

    // A new name reaches the client only through a map of the restored cluster.
    machines.run("hs2", &format!("hsraft nodes rename restored --identifier {}", nodes[0]["id"]));
    machines.wait_until("hs4", "tailscale status --json | grep -q '\"DNSName\": \"restored[.]'");
    println!("machines: the client is back {:.1} s after the restore began", began.elapsed().as_secs_f32());
    assert_eq!(machines.json("hs1", "hsraft nodes list -o json").as_array().unwrap().len(), 1);
}

/// The line of what was printed that is to be typed next.
fn line<'a>(output: &'a str, begins: &str) -> &'a str {
    let found = output.lines().map(str::trim).find(|line| line.starts_with(begins));
    found.unwrap_or_else(|| panic!("no line begins with {begins:?}:\n{output}"))
}

/// Machines in a folder of their own; gone when dropped.
struct Machines {
    folder: tempfile::TempDir,
}

impl Machines {
    /// None, and the test is skipped, where machines cannot be started.
    fn new() -> Option<Machines> {
        let is_root = Command::new("id").arg("-u").output().is_ok_and(|output| output.stdout == b"0\n");
        let tools = ["debootstrap", "systemd-nspawn", "ip", "dpkg-deb", "mkfs.ext4"];
        let missing = tools.into_iter().find(|tool| on_path(tool).is_none());
        let missing = missing.or((!Path::new("/dev/loop-control").exists()).then_some("loop devices"));
        if let Some(missing) = (!is_root).then_some("root").or(missing) {
            skip("three_machines_serve_a_tailnet", &format!("machines with systemd need {missing}"));
            return None;
        }
        Some(Machines { folder: tempfile::Builder::new().prefix("machines-").tempdir_in("/var/tmp").unwrap() })
    }

    /// Ours, of the program under test.
    fn package(&self) -> PathBuf {
        let dist = self.folder.path().join("dist");
        let pack = repository().join("deploy/package/pack.sh");
        let packed = Command::new(pack).arg(programs::hsraft().unwrap()).arg(&dist).arg("deb").output().unwrap();
        assert!(packed.status.success(), "{}", String::from_utf8_lossy(&packed.stderr));
        let mut files = dist.read_dir().unwrap().map(|entry| entry.unwrap().path());
        files.find(|file| file.extension().is_some_and(|extension| extension == "deb")).unwrap()
    }

    fn up(&self, names: &[&str]) {
        self.script(&[&["up"], names].concat());
    }

    fn put(&self, name: &str, from: &Path, to: &str) {
        self.script(&["put", name, from.to_str().unwrap(), to]);
    }

    fn write(&self, name: &str, to: &str, text: &str) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::io::Write::write_all(&mut file.as_file(), text.as_bytes()).unwrap();
        self.put(name, file.path(), to);
    }

    fn trust(&self, name: &str, authority: &Authority) {
        self.write(name, "/usr/local/share/ca-certificates/test.crt", &authority.root);
        self.run(name, "chmod 644 /usr/local/share/ca-certificates/test.crt; update-ca-certificates 2>&1");
    }

    /// What a command printed there; it must succeed.
    fn run(&self, name: &str, command: &str) -> String {
        let output = self.output(name, command);
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{name}: {command}: {}\n{printed}{complaint}", output.status);
        printed
    }

    /// Repeats a command there until it succeeds.
    fn wait_until(&self, name: &str, command: &str) {
        self.run(name, &format!("until {command}; do [ $SECONDS -lt 180 ] || exit 1; sleep 0.5; done"));
    }

    fn json(&self, name: &str, command: &str) -> Value {
        serde_json::from_str(&self.run(name, command)).unwrap()
    }

    fn output(&self, name: &str, command: &str) -> Output {
        self.command(&["sh", name, command]).output().unwrap()
    }

    fn script(&self, words: &[&str]) {
        let output = self.command(words).output().unwrap();
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(repository().join("chaos-tests/machines.sh"));
        command.args(words).env("MACHINES", self.folder.path().join("disks")).env("MACHINES_NET", NET);
        command.env("MACHINES_VOLUME", "/var/lib/hsraft").env("MACHINES_SHARED", "/backup");
        command
    }

    /// A real client as a service of the machine.
    fn start_client(&self, name: &str) {
        let programs::TailscalePrograms { daemon, cli } = programs::tailscale().unwrap();
        self.put(name, &daemon, "/usr/bin/tailscaled");
        self.put(name, &cli, "/usr/bin/tailscale");
        self.run(
            name,
            "systemd-run --quiet --unit=tailscaled -p RuntimeDirectory=tailscale -p StateDirectory=tailscale \
             tailscaled --tun=userspace-networking --no-logs-no-support --statedir=/var/lib/tailscale \
             --socket=/run/tailscale/tailscaled.sock",
        );
        self.run(name, "until tailscale status --json >/dev/null 2>&1; do sleep 0.1; done");
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        let _ = self.command(&["down"]).status();
    }
}

/// A certificate for some names, and its CA.
struct Authority {
    root: String,
    certificate: String,
    key: String,
}

impl Authority {
    fn new(names: &[&str]) -> Authority {
        use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
        let mut root = CertificateParams::new(Vec::new()).unwrap();
        root.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        root.distinguished_name.push(rcgen::DnType::CommonName, "test authority");
        let root_key = KeyPair::generate().unwrap();
        let root_pem = root.self_signed(&root_key).unwrap().pem();
        let issuer = Issuer::new(root, root_key);
        let key = KeyPair::generate().unwrap();
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &issuer).unwrap();
        Authority { root: root_pem, certificate: certificate.pem(), key: key.serialize_pem() }
    }
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

fn on_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|folder| folder.join(name)).find(|file| file.is_file())
}
