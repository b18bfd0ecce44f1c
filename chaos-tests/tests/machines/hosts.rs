//! Bare Debian machines with systemd (machines.sh), and what an operator brings to them: a package and a certificate.
//!
//! Each data directory is a mounted ext4 volume, and `/backup` is shared like an NFS export. The network is isolated.

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Output},
    sync::OnceLock,
};

use chaos_tests::programs;
use serde_json::Value;
use test_support::skip;

use crate::{
    on_each,
    page::{CLIENT, Outcome, Terminal},
    repository,
};

/// The file name of the package on each machine is `hsraft_VERSION_amd64.deb`, as in the manual.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Machines with the addresses of the manual's examples; removed when dropped.
pub struct Machines {
    directory: tempfile::TempDir,
    certificates: Certificates,
}

impl Machines {
    /// None, and `test` is skipped, where machines cannot be started.
    pub fn new(test: &str) -> Option<Machines> {
        if !can_start(test, &[]) {
            return None;
        }
        let directory = tempfile::Builder::new().prefix("machines-").tempdir_in("/var/tmp").unwrap();
        Some(Machines { directory, certificates: Certificates::new() })
    }

    /// Starts new machines that trust the test's CA. Root's home has the package and the server certificate.
    pub fn provide(&self, names: &[&str]) {
        // The network first, which machines that start together would each create.
        self.script(&["up"]);
        on_each(names, |name| {
            self.script(&["up", name]);
            self.write(name, &format!("/root/hsraft_{VERSION}_amd64.deb"), package());
            self.write(name, "/root/fullchain.pem", self.certificates.chain.as_bytes());
            self.write(name, "/root/privkey.pem", self.certificates.key.as_bytes());
            self.write(name, "/root/ca.pem", self.certificates.ca.as_bytes());
            self.run(name, "cat ca.pem >>/etc/ssl/certs/ca-certificates.crt");
        });
    }

    /// Destroys machines with their disks, and provides new ones with the same names and addresses.
    pub fn exchange(&self, names: &[&str]) {
        on_each(names, |name| self.script(&["destroy", name]));
        self.provide(names);
    }

    /// Installs the package where a page lists that as a precondition.
    pub fn install(&self, name: &str) {
        self.run(name, &format!("mountpoint /var/lib/hsraft; dpkg -i hsraft_{VERSION}_amd64.deb"));
    }

    /// Starts the pinned `tailscaled` as a service of the client's machine.
    pub fn start_client(&self) {
        let programs::TailscalePrograms { daemon, cli } = programs::tailscale().unwrap();
        self.put(CLIENT, &daemon, "/usr/bin/tailscaled");
        self.put(CLIENT, &cli, "/usr/bin/tailscale");
        self.run(
            CLIENT,
            "hostname laptop
             systemd-run --quiet --unit=tailscaled -p RuntimeDirectory=tailscale -p StateDirectory=tailscale \
             tailscaled --tun=userspace-networking --no-logs-no-support --statedir=/var/lib/tailscale \
             --socket=/run/tailscale/tailscaled.sock",
        );
        self.wait_for(CLIENT, "tailscale status --json", &|_| true);
    }

    /// Runs a command that does not end, as in a terminal of its own. `systemctl stop terminal` ends it.
    pub fn start_in_second_terminal(&self, name: &str, script: &str) {
        self.write(name, "/root/terminal.sh", script.as_bytes());
        self.run(name, "systemd-run --quiet --unit=terminal --same-dir env -u INVOCATION_ID bash -e terminal.sh");
    }

    /// The JSON that a command prints on standard output.
    pub fn json(&self, name: &str, command: &str) -> Value {
        let output = self.script(&["sh", name, &format!("{command} -o json")]);
        serde_json::from_slice(&output.stdout).unwrap()
    }

    pub fn put(&self, name: &str, from: &Path, to: &str) {
        self.script(&["put", name, from.to_str().unwrap(), to]);
    }

    pub fn write(&self, name: &str, to: &str, content: &[u8]) {
        let mut file = tempfile::NamedTempFile::new_in(self.directory.path()).unwrap();
        file.write_all(content).unwrap();
        self.put(name, file.path(), to);
    }

    /// Runs machines.sh, which must succeed.
    pub fn script(&self, arguments: &[&str]) -> Output {
        let output = self.command(arguments).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        output
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(repository().join("chaos-tests/machines.sh"));
        command.args(arguments).env("MACHINES", self.directory.path().join("disks"));
        command.env("MACHINES_NET", "10.0.0").env("MACHINES_NAME", self.directory.path().file_name().unwrap());
        command.env("MACHINES_VOLUME", "/var/lib/hsraft").env("MACHINES_SHARED", "/backup");
        command
    }
}

impl Terminal for Machines {
    fn execute(&self, host: &str, script: &str) -> Outcome {
        let quoted = script.replace('\'', r"'\''");
        let command = format!("yes | timeout 600 bash -ec '{quoted}' 2>&1");
        let output = self.command(&["sh", host, &command]).output().unwrap();
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Outcome { succeeded: output.status.success(), printed }
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        let _ = self.command(&["down"]).status();
    }
}

/// Whether machines can be started here, and `more_tools` are installed. If not, `test` is skipped.
pub fn can_start(test: &str, more_tools: &[&str]) -> bool {
    let is_root = Command::new("id").arg("-u").output().is_ok_and(|output| output.stdout == b"0\n");
    let tools = ["debootstrap", "systemd-nspawn", "ip", "dpkg-deb", "mkfs.ext4"];
    let missing = tools.iter().chain(more_tools).copied().find(|tool| on_path(tool).is_none());
    let missing = missing.or((!Path::new("/dev/loop-control").exists()).then_some("loop devices"));
    if let Some(missing) = (!is_root).then_some("root").or(missing) {
        skip(test, &format!("machines with systemd need {missing}"));
        return false;
    }
    true
}

/// The .deb of the binary under test, packed once for all tests.
#[expect(clippy::disallowed_methods, reason = "pack.sh writes a real file")]
pub fn package() -> &'static [u8] {
    static PACKAGE: OnceLock<Vec<u8>> = OnceLock::new();
    PACKAGE.get_or_init(|| {
        let dist = tempfile::tempdir_in("/var/tmp").unwrap();
        let mut pack = Command::new(repository().join("deploy/package/pack.sh"));
        // The usual level takes a minute.
        pack.env("DPKG_DEB_COMPRESSOR_LEVEL", "0");
        let packed = pack.arg(programs::hsraft().unwrap()).arg(dist.path()).arg("deb").output().unwrap();
        assert!(packed.status.success(), "{}", String::from_utf8_lossy(&packed.stderr));
        let mut files = dist.path().read_dir().unwrap().map(|entry| entry.unwrap().path());
        std::fs::read(files.find(|file| file.extension().is_some_and(|extension| extension == "deb")).unwrap()).unwrap()
    })
}

/// A server certificate for the manual's names, and its CA, in PEM.
struct Certificates {
    ca: String,
    chain: String,
    key: String,
}

impl Certificates {
    fn new() -> Certificates {
        use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
        let mut ca = CertificateParams::new(Vec::new()).unwrap();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.distinguished_name.push(rcgen::DnType::CommonName, "test CA");
        let ca_key = KeyPair::generate().unwrap();
        let ca_pem = ca.self_signed(&ca_key).unwrap().pem();
        let issuer = Issuer::new(ca, ca_key);
        let key = KeyPair::generate().unwrap();
        let names = ["hs", "hs1", "hs2", "hs3"].map(|host| format!("{host}.example.com"));
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &issuer).unwrap();
        Certificates { ca: ca_pem, chain: certificate.pem(), key: key.serialize_pem() }
    }
}

fn on_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|directory| directory.join(name)).find(|file| file.is_file())
}
