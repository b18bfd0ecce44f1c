//! Permission errors that name the user of the process and the command that fixes them.
//!
//! All errors of files, folders and unix sockets go through [`explain`], which explains a bare "Permission denied".
#![allow(clippy::disallowed_methods, reason = "it looks at what the system refused")]

use std::{
    fmt, fs, io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};

/// What was tried at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    /// A file or socket is written, made or removed there.
    Write,
    /// A folder is made there.
    MakeFolder,
    /// Connects to a unix socket.
    Call,
}

/// The same error; for missing permissions with the path, the user and the fix. The kind is unchanged.
pub fn explain(error: io::Error, path: &Path, access: Access) -> io::Error {
    let text = match error.kind() {
        io::ErrorKind::PermissionDenied => denied(path, access, &User::of_this_process()),
        io::ErrorKind::ReadOnlyFilesystem => read_only(path, std::env::var_os("INVOCATION_ID").is_some()),
        _ => return error,
    };
    io::Error::new(error.kind(), text)
}

/// Ports below 1024 require root or a capability of the service.
pub fn explain_port(error: io::Error, port: u16) -> io::Error {
    if error.kind() != io::ErrorKind::PermissionDenied || port >= 1024 {
        return error;
    }
    let text = format!(
        "user {} may not open port {port}, which is below 1024; start the service instead (systemctl start hsraft), or \
         run as root",
        User::of_this_process()
    );
    io::Error::new(error.kind(), text)
}

/// User ids from this number on are people; below are services, which get the permissions they need.
const FIRST_PERSON: u32 = 1000;

/// User of the process; names, or numbers without names.
struct User {
    id: u32,
    name: String,
    group: String,
}

impl User {
    fn of_this_process() -> User {
        let (id, group) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
        User { id, name: name_of(id, "/etc/passwd"), group: name_of(group, "/etc/group") }
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// Both tables begin with `name:password:number`.
fn name_of(id: u32, table: &str) -> String {
    let (rows, number) = (fs::read_to_string(table).unwrap_or_default(), id.to_string());
    let row = rows.lines().find(|row| row.split(':').nth(2) == Some(&number));
    row.and_then(|row| row.split(':').next()).map_or(number.clone(), str::to_owned)
}

fn denied(path: &Path, access: Access, user: &User) -> String {
    let (verb, mend) = match access {
        Access::Read => ("read", group_access_hint(path, 0o040, user)),
        Access::Call => ("connect to", group_access_hint(path, 0o020, user)),
        Access::Write => ("write", ownership_hint(path.parent().unwrap_or(path), user)),
        Access::MakeFolder => ("create the directory", ownership_hint(path, user)),
    };
    let mend = match user.id {
        0 => "a network file system may deny access to root: check its export and mount options".to_owned(),
        id if id >= FIRST_PERSON && access != Access::Call => "run it as root".to_owned(),
        _ => mend,
    };
    format!("user {user} may not {verb} {}; {mend}", path.display())
}

/// Suggests group access to the obstacle: a folder that cannot be entered, or the path itself. `bit` is the permission
/// the group needs there. If another group already has it, the user joins that group.
fn group_access_hint(path: &Path, bit: u32, user: &User) -> String {
    let obstacle = obstacle(path);
    let Ok(facts) = fs::metadata(&obstacle) else { return "run it as root".to_owned() };
    let (bit, mode) = if facts.is_dir() { (0o010, 750) } else { (bit, 640) };
    let (shown, group) = (obstacle.display(), name_of(facts.gid(), "/etc/group"));
    match facts.permissions().mode() & bit != 0 && facts.gid() != 0 && group != user.group {
        true => {
            format!("as root: usermod -aG {group} {user}, then restart the service or log in again")
        }
        false if bit == 0o020 => "run it as root".to_owned(),
        false => format!("as root: chgrp {} {shown} && chmod {mode} {shown}", user.group),
    }
}

/// The innermost part of a path that is accessible; follows symbolic links.
fn obstacle(path: &Path) -> PathBuf {
    let parts: Vec<&Path> = path.ancestors().collect();
    for pair in parts.windows(2).rev() {
        let (part, folder) = (pair[0], pair[1]);
        if fs::metadata(part).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            return match fs::read_link(part) {
                Ok(target) => obstacle(&folder.join(target)),
                Err(_) => folder.to_path_buf(),
            };
        }
    }
    path.to_path_buf()
}

/// Suggests ownership of a folder, unless it is shared.
fn ownership_hint(folder: &Path, user: &User) -> String {
    let shown = folder.display();
    match fs::metadata(folder) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => group_access_hint(folder, 0, user),
        Err(_) => {
            // The outermost missing folder: the ones below it will belong to the user.
            let missing =
                folder.ancestors().take_while(|folder| fs::metadata(folder).is_err()).last().unwrap_or(folder);
            format!("as root: install -d -m 750 -o {user} -g {} {}", user.group, missing.display())
        }
        Ok(facts) if !is_shared(folder) && (facts.uid() == 0 || facts.uid() == user.id) => {
            format!("as root: chown -R {user}: {shown}")
        }
        Ok(facts) => {
            format!("{shown} belongs to {}: choose a separate directory", name_of(facts.uid(), "/etc/passwd"))
        }
    }
}

/// System folders that no service may own.
fn is_shared(folder: &Path) -> bool {
    const SHARED: [&str; 14] = [
        "/", "/home", "/media", "/mnt", "/opt", "/run", "/srv", "/tmp", "/var", "/var/lib", "/var/log", "/var/run",
        "/var/tmp", "/root",
    ];
    let system = ["/bin", "/boot", "/dev", "/etc", "/lib", "/proc", "/sbin", "/sys", "/usr"];
    SHARED.iter().any(|shared| folder == Path::new(shared)) || system.iter().any(|system| folder.starts_with(system))
}

/// Services may only write to the paths in their unit.
fn read_only(path: &Path, is_service: bool) -> String {
    if !is_service {
        return format!("{} is on a read-only file system", path.display());
    }
    // The outermost folder that is not shared.
    let folder = path.ancestors().filter(|folder| !is_shared(folder) && !folder.as_os_str().is_empty()).last();
    if let Some(missing) = folder.filter(|folder| !folder.exists()) {
        let missing = missing.display();
        return format!(
            "{missing} does not exist on this host; create or mount it as on the other members, then run: hsraft \
             member restart"
        );
    }
    format!(
        "the service may not write to {}; run systemctl edit hsraft, add [Service] ReadWritePaths=-{}, and restart the \
         service",
        path.display(),
        folder.unwrap_or(path).display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service() -> User {
        User { id: 998, name: "hsraft".to_owned(), group: "hsraft".to_owned() }
    }

    #[test]
    fn missing_permission_names_path_user_and_command() {
        let folder = std::env::temp_dir().join(format!("denied-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let key = folder.join("key.pem");
        fs::write(&key, "x").unwrap();
        fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
        let shown = key.display();
        assert_eq!(
            denied(&key, Access::Read, &service()),
            format!("user hsraft may not read {shown}; as root: chgrp hsraft {shown} && chmod 640 {shown}")
        );
        let missing = folder.join("hsraft");
        assert_eq!(
            denied(&missing.join("cluster/shelf"), Access::MakeFolder, &service()),
            format!(
                "user hsraft may not create the directory {0}/cluster/shelf; as root: install -d -m 750 -o hsraft -g \
                 hsraft {0}",
                missing.display()
            )
        );
        fs::remove_dir_all(&folder).unwrap();
        // Whatever is wrong in a folder of the machine, nobody is told to take it over.
        for path in ["/run/hsraft.sock", "/etc/passwd", "/x"] {
            let message = denied(Path::new(path), Access::Write, &service());
            assert!(message.contains("choose a separate directory") && !message.contains("chown"), "{message}");
        }
    }

    #[test]
    fn interactive_user_gets_other_advice_than_the_service() {
        let person = User { id: 1000, name: "ann".to_owned(), group: "ann".to_owned() };
        let message = denied(Path::new("/var/lib/hsraft/identity"), Access::Read, &person);
        assert_eq!(message, "user ann may not read /var/lib/hsraft/identity; run it as root");
    }

    #[test]
    fn service_advice_names_the_systemd_unit() {
        // Directly below a system directory, which TMPDIR need not be.
        let nas = Path::new("/tmp").join(format!("nas-{}", std::process::id()));
        let file = nas.join("hsraft/full");
        let message = read_only(&file, true);
        assert!(message.contains(&format!("{} does not exist on this host", nas.display())), "{message}");
        fs::create_dir(&nas).unwrap();
        let message = read_only(&file, true);
        fs::remove_dir(&nas).unwrap();
        assert!(message.contains(&format!("ReadWritePaths=-{},", nas.display())), "{message}");
        assert!(read_only(Path::new("/x/y"), false).contains("read-only file system"));
    }

    #[test]
    fn other_errors_are_unchanged() {
        let path = Path::new("/nowhere/file");
        assert_eq!(explain(io::Error::from_raw_os_error(28), path, Access::Write).raw_os_error(), Some(28));
        let denied = explain(io::ErrorKind::PermissionDenied.into(), path, Access::Read);
        assert_eq!(denied.kind(), io::ErrorKind::PermissionDenied);
        assert!(denied.to_string().contains("/nowhere/file"), "{denied}");
        assert_eq!(explain_port(io::ErrorKind::AddrInUse.into(), 443).kind(), io::ErrorKind::AddrInUse);
    }
}
