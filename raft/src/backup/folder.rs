//! A folder as object storage, ideally on another machine's disk.

use std::{io, path::PathBuf, sync::Arc};

use world::{BoxFuture, Disk, ObjectStorage};

use crate::storage::run_blocking;

/// Maximum depth of the listing: storage contains `<cluster>/<file>`, possibly below a prefix.
const LEVELS: usize = 3;

struct FolderStorage {
    path: PathBuf,
    name: String,
    disk: Arc<dyn Disk>,
}

/// Objects as files below a folder, which is made when something is written.
pub fn folder(path: impl Into<PathBuf>, disk: &Arc<dyn Disk>) -> Arc<dyn ObjectStorage> {
    let path = path.into();
    Arc::new(FolderStorage { name: path.display().to_string(), path, disk: disk.clone() })
}

/// Which of them are files; the names are relative to `path`.
fn files(disk: &dyn Disk, path: &std::path::Path, under: &str, levels: usize) -> io::Result<Vec<String>> {
    let mut found = Vec::new();
    for name in disk.list(&path.join(under))? {
        let name = if under.is_empty() { name } else { format!("{under}/{name}") };
        // Listing a file fails or returns nothing.
        match disk.list(&path.join(&name)) {
            Ok(below) if !below.is_empty() && levels > 0 => found.extend(files(disk, path, &name, levels - 1)?),
            Ok(below) if !below.is_empty() => {}
            // A folder that cannot be read may hold backups; only root can read a volume's lost+found.
            Err(error) if error.kind() != io::ErrorKind::NotADirectory && name != "lost+found" => return Err(error),
            _ => found.push(name),
        }
    }
    Ok(found)
}

impl FolderStorage {
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let disk = self.disk.clone();
        run_blocking(&self.disk, move || work(&*disk)).await?
    }
}

impl ObjectStorage for FolderStorage {
    fn name(&self) -> &str {
        &self.name
    }

    fn list<'a>(&'a self, under: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        let (path, under) = (self.path.clone(), under.to_owned());
        Box::pin(self.on_disk(move |disk| {
            let mut found = files(disk, &path, &under, LEVELS)?;
            found.sort();
            Ok(found)
        }))
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        let path = self.path.join(name);
        Box::pin(self.on_disk(move |disk| disk.read(&path)))
    }

    fn put<'a>(&'a self, name: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        let path = self.path.join(name);
        Box::pin(self.on_disk(move |disk| {
            if let Some(folder) = path.parent() {
                disk.create_dir_all(folder)?;
            }
            disk.write(&path, &bytes)
        }))
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        let path = self.path.join(name);
        Box::pin(self.on_disk(move |disk| disk.remove(&path)))
    }
}
