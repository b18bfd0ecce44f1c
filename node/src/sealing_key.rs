//! `key unlock`, and where this machine's member has its sealing key.

use std::path::{Path, PathBuf};

use api::problem::Problem;
use cli::{GlobalOptions, Output, context};
use raft::World;
use state_machine::codes;

/// `cluster.sealing_key_path`: where this machine's member looks for its sealing key when that is not its folder.
pub fn path(global: &GlobalOptions) -> Result<Option<PathBuf>, Problem> {
    let (config, beside) = context::config(global.config.as_deref())?;
    let configured =
        config.get("cluster").and_then(|cluster| cluster.get("sealing_key_path")?.as_str().map(str::to_owned));
    Ok(configured.map(|configured| beside.join(configured)))
}

/// `key unlock`: needs no member; none can run without the key.
pub fn unlock(
    file: &Path,
    to: Option<PathBuf>,
    global: &GlobalOptions,
    output: &Output,
    world: &World,
) -> Result<(), Problem> {
    let to = match to {
        Some(to) => to,
        None => path(global)?.ok_or_else(|| {
            Problem::of(
                &codes::FLAG_MISSING,
                "the configuration has no cluster.sealing_key_path, so members read the key from their data directory; \
                 set it first, or pass --to FILE",
            )
        })?,
    };
    let unreadable = |why: String| Problem::of(&codes::FILE_UNREADABLE, format!("{}: {why}", file.display()));
    let bytes = world.disk.read(file).map_err(|error| unreadable(error.to_string()))?;
    let bytes = bytes.ok_or_else(|| Problem::of(&codes::FILE_MISSING, format!("{} does not exist", file.display())))?;
    let key = raft::backup::SealingKey::from_bytes(&bytes).ok_or_else(|| {
        Problem::of(
            &codes::RECOVERY_KEY_FILE,
            format!("{} is not a sealing key: it has {} bytes instead of 32", file.display(), bytes.len()),
        )
    })?;
    let unwritable = |error| Problem::of(&codes::FILE_UNWRITABLE, format!("{}: {error}", to.display()));
    if let Some(folder) = to.parent() {
        world.disk.create_dir_all(folder).map_err(unwritable)?;
    }
    world.disk.write(&to, key.bytes()).map_err(unwritable)?;
    // Root unlocks a member that runs as somebody else.
    let data = crate::data::folder(None, global).unwrap_or_else(|_| node::config::DATA_DIR.into());
    if api::files::exists(&data) {
        api::files::give_to_owner_of(&data, &to).map_err(unwritable)?;
    }
    output.done(&format!("Copied the key to {}; now start the member", to.display()))
}
