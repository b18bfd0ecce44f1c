//! File access of the command line, which is a short-lived process and does not use `World`.
#![expect(clippy::disallowed_methods, reason = "the command line is a process of its own: it has no world")]

use std::{
    fs,
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, lchown},
    path::Path,
    time::{SystemTime, UNIX_EPOCH},
};

use state_machine::Timestamp;

/// The longest file that is read whole: 16 MiB.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The time of day.
pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(since.as_millis() as u64)
}

/// The whole file as text; `None` when there is none.
pub fn read(path: &Path) -> io::Result<Option<String>> {
    let file = match fs::File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    read_bounded(file).map(Some)
}

/// Everything that comes in by standard input.
pub fn read_stdin() -> io::Result<String> {
    read_bounded(io::stdin().lock())
}

fn read_bounded(from: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    from.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "larger than 16 MiB"));
    }
    policy::saved_text::decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Replaces the file as a whole; its owner alone may read it.
pub fn write(path: &Path, text: &str) -> io::Result<()> {
    let mut name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_os_string();
    name.push(".tmp");
    let temporary = path.with_file_name(name);
    let mut file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(temporary, path)
}

/// Writes a file its owner alone may read.
pub fn write_bytes(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Names in a folder, sorted; empty when there is no such folder.
pub fn list(folder: &Path) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names: Vec<String> =
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect::<io::Result<_>>()?;
    names.sort();
    Ok(names)
}

/// Opens a log for appending.
pub fn append(path: &Path) -> io::Result<fs::File> {
    fs::OpenOptions::new().append(true).create(true).mode(0o600).open(path)
}

/// The last lines of a file, for telling why a process ended.
pub fn tail(path: &Path, lines: usize) -> String {
    let Ok(mut file) = fs::File::open(path) else { return String::new() };
    let end = file.seek(SeekFrom::End(0)).unwrap_or(0);
    let mut bytes = Vec::new();
    if file.seek(SeekFrom::Start(end.saturating_sub(16 << 10))).is_err() || file.read_to_end(&mut bytes).is_err() {
        return String::new();
    }
    let text = String::from_utf8_lossy(&bytes);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

/// Makes a folder and its parents, for its owner alone.
pub fn create_dir_all(folder: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Gives a file, or a folder with everything in it, to the owner of the data folder `like`: root creates them for a
/// service. Does nothing for other users, who cannot give files away.
pub fn give_to_owner_of(like: &Path, made: &Path) -> io::Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let folder = fs::metadata(like)?;
    // A volume belongs to root whoever runs the member; the member's lock stays, also when its data is set aside.
    let member =
        fs::symlink_metadata(like.join("LOCK.hsraft")).ok().filter(|lock| folder.uid() == 0 && lock.uid() != 0);
    give(&member.unwrap_or(folder), made)
}

/// Follows no symbolic link: the owner of the folder could point one at a file of root.
fn give(wanted: &fs::Metadata, path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path)?.is_dir() {
        for entry in fs::read_dir(path)? {
            give(wanted, &entry?.path())?;
        }
    }
    lchown(path, Some(wanted.uid()), Some(wanted.gid()))
}

/// Whether there is anything under that name.
pub fn exists(path: &Path) -> bool {
    path.exists()
}

/// Whether a member is on its way to open this socket: its service runs, which gives it the folder, or its process has
/// its data folder.
pub fn is_starting(socket: &Path) -> bool {
    let Some(folder) = socket.parent() else { return false };
    folder == Path::new("/run/hsraft") && folder.exists() || is_locked(&folder.join("LOCK.hsraft"))
}

/// Whether a process holds a lock on this file, by the kernel's table: to try the lock could keep a member from starting.
/// `1: FLOCK  ADVISORY  WRITE 4711 08:01:131077 0 EOF`
fn is_locked(file: &Path) -> bool {
    let Ok(inode) = fs::metadata(file).map(|facts| format!(":{}", facts.ino())) else { return false };
    let table = fs::read_to_string("/proc/locks").unwrap_or_default();
    table.lines().any(|row| row.split_whitespace().any(|column| column.ends_with(&inode)))
}

/// Removes a file; no error when there is none.
pub fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Removes a scratch folder with everything in it.
pub fn remove_all(folder: &Path) -> io::Result<()> {
    fs::remove_dir_all(folder)
}
