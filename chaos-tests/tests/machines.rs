//! Three bare machines with systemd and nothing but our package: the first hour, typed as the README has it.
//!
//! Runs where root, debootstrap, systemd-nspawn, ip and dpkg-deb are, and is skipped elsewhere. The pinned `tailscaled`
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
    machines.start_client("hs3");
    machines.run("hs3", &format!("{up} --timeout=60s"));
    println!("machines: a client is online after {:.1} s", began.elapsed().as_secs_f32());
    let nodes = machines.json("hs1", "hsraft nodes list -o json");
    assert_eq!(nodes[0]["online"], true, "{nodes}");

    // A second init changes nothing, and says what is there.
    let refused = machines.output("hs1", "hsraft init https://other.example.com");
    assert!(!refused.status.success(), "a second init is refused");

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

    // All members are lost, and a new machine has a backup and the package: it goes on with the same users and nodes.
    let users = machines.json("hs1", "hsraft users list -o json");
    machines.run("hs1", "hsraft snapshot save /root/last.hsfull && cp /var/lib/hsraft/sealing.key /root");
    for name in ["hs1", "hs2", "hs3"] {
        machines.script(&["kill", name]);
    }
    machines.up(&["hs1"]);
    machines.run("hs1", "systemctl stop hsraft; rm -r /var/lib/hsraft/* /etc/hsraft/config.yaml");
    let restore =
        "hsraft snapshot restore last.hsfull --data-dir /var/lib/hsraft --name hs1 --sealing-key-file sealing.key";
    assert!(machines.run("hs1", restore).contains("next: hsraft init https://hs.example.com"));
    machines.run("hs1", "hsraft init https://hs.example.com --cert cert.pem --key key.pem");
    assert_eq!(machines.json("hs1", "hsraft users list -o json"), users);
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
        let missing =
            ["debootstrap", "systemd-nspawn", "ip", "dpkg-deb"].into_iter().find(|tool| on_path(tool).is_none());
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
