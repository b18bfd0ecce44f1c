//! `data`: what the data folder of this machine holds, and setting it aside.

use std::path::{Path, PathBuf};

use api::{files, problem::Problem};
use cli::{GlobalOptions, Output, context, program::DataCommand};
use raft::{
    StartError, World,
    data_dir::{self, Contents, SET_ASIDE},
};
use serde::Serialize;
use state_machine::codes;

/// The data folder: the flag, the environment, the configuration file, the default. The file need not be valid.
pub fn folder(named: Option<PathBuf>, global: &GlobalOptions) -> Result<PathBuf, Problem> {
    if let Some(folder) = named {
        return Ok(folder);
    }
    let (file, beside) = context::config(global.config.as_deref())?;
    let variable = |prefix| std::env::var(format!("{prefix}_CLUSTER_DATA_DIR")).ok().filter(|text| !text.is_empty());
    let configured = variable("HSRAFT").or_else(|| variable("HEADSCALE"));
    let configured = configured.or_else(|| Some(file.get("cluster")?.get("data_dir")?.as_str()?.to_owned()));
    Ok(beside.join(configured.as_deref().unwrap_or(node::config::DATA_DIR)))
}

pub fn problem(error: StartError) -> Problem {
    Problem::of(error.code(), error.to_string()).exiting(error.exit_code())
}

fn unusable(folder: &Path, source: std::io::Error) -> Problem {
    problem(StartError::Disk { path: folder.display().to_string(), source })
}

/// `data`.
pub fn run(command: DataCommand, global: &GlobalOptions, output: &Output, world: &World) -> Result<(), Problem> {
    match command {
        DataCommand::Status(args) => status(&folder(args.data_dir, global)?, output, world),
        DataCommand::SetAside(args) => set_aside(&folder(args.data_dir, global)?, global.force, output, world),
    }
}

/// What `data status` reports.
#[derive(Serialize)]
struct FolderStatus<'a> {
    folder: &'a Path,
    state: &'static str,
    member: Option<&'a str>,
    member_id: Option<u64>,
    cluster_id: Option<&'a str>,
    set_aside: Vec<PathBuf>,
    other_files: Vec<String>,
}

fn status(folder: &Path, output: &Output, world: &World) -> Result<(), Problem> {
    let disk = &*world.disk;
    let contents = data_dir::contents(disk, folder).map_err(problem)?;
    let (member, aside) = (contents.member(), folder.join(SET_ASIDE));
    let copies = disk.list(&aside).map_err(|error| unusable(&aside, error))?;
    let status = FolderStatus {
        folder,
        state: match contents {
            // A join is simply started again.
            Contents::Empty | Contents::Joining => "empty",
            Contents::Left => "left",
            Contents::Member(_) => "member",
            Contents::Quarantined(_) => "quarantined",
            Contents::Unidentified(_) => "foreign",
            Contents::Interrupted => "incomplete",
        },
        member: member.map(|member| member.name.as_str()),
        member_id: member.map(|member| member.member.0),
        cluster_id: member.map(|member| member.cluster_id.as_str()),
        set_aside: copies.iter().map(|name| aside.join(name)).collect(),
        other_files: data_dir::other_files(disk, folder).map_err(|error| unusable(folder, error))?,
    };
    output.show_native(&status, || {
        let mut text = match files::exists(folder) {
            true => format!("{} contains {contents}\n", folder.display()),
            false => format!("{} does not exist\n", folder.display()),
        };
        for copy in &status.set_aside {
            let contents = data_dir::contents(disk, copy).map_or_else(|error| error.to_string(), |it| it.to_string());
            text += &format!("set aside: {}: {contents}\n", copy.display());
        }
        if !status.other_files.is_empty() {
            text += &format!("other files, which hsraft does not touch: {:?}\n", status.other_files);
        }
        text
    })
}

fn set_aside(folder: &Path, force: bool, output: &Output, world: &World) -> Result<(), Problem> {
    let (disk, shown) = (&*world.disk, folder.display());
    if !files::exists(folder) {
        let text = format!("{shown} does not exist; specify the data directory with --data-dir or --config");
        return Err(Problem::of(&codes::FILE_MISSING, text));
    }
    let mut aside = None;
    if data_dir::contents(disk, folder).map_err(problem)? == Contents::Interrupted {
        aside = data_dir::resume(disk, folder).map_err(problem)?;
        give_to_owner(folder, world)?;
        output.notice(&format!("completed an interrupted restore, recovery or set-aside in {shown}"));
    }
    if !data_dir::is_untouched(disk, folder).map_err(|error| unusable(folder, error))? {
        // Before the question: a running member and a read-only volume are refused whatever the answer.
        drop(disk.lock(folder).map_err(|error| unusable(folder, error))?);
        let contents = data_dir::contents(disk, folder).map_err(problem)?;
        let question =
            format!("{shown} contains {contents}, which will no longer be able to start. Set its data aside?");
        if matches!(contents, Contents::Member(_)) && !force && output.answer(&question) != Some(true) {
            let text = "nothing was changed: the operation was not confirmed; pass --force to skip the confirmation";
            return Err(Problem::of(&codes::FLAG_MISSING, text));
        }
        aside = data_dir::set_aside(folder, world).map_err(problem)?;
        give_to_owner(folder, world)?;
    }
    output.done(&match aside {
        Some(aside) => format!(
            "the old data is now in {}; it contains keys, so delete it when it is no longer needed\nnext: hsraft join \
             or hsraft backup restore",
            aside.display()
        ),
        None => format!("{shown} contains no member; nothing was changed"),
    })
}

/// What root wrote into the folder of another user becomes that user's, so that the member can start.
pub fn give_to_owner(folder: &Path, world: &World) -> Result<(), Problem> {
    let names = data_dir::member_files(&*world.disk, folder).map_err(|error| unusable(folder, error))?;
    let paths = names.into_iter().chain(["LOCK.hsraft", SET_ASIDE]).map(|name| folder.join(name));
    for path in paths.filter(|path| files::exists(path)) {
        files::give_to_owner_of(folder, &path).map_err(|error| unusable(&path, error))?;
    }
    Ok(())
}

/// Completes a restore or recovery that was interrupted in this folder, and says so. Returns whether there was one: the
/// command has nothing more to do then.
pub fn resume_restore(folder: &Path, output: &Output, world: &World) -> Result<bool, Problem> {
    let contents = || data_dir::contents(&*world.disk, folder).map_err(problem);
    if contents()? != Contents::Interrupted {
        return Ok(false);
    }
    let aside = data_dir::resume(&*world.disk, folder).map_err(problem)?;
    give_to_owner(folder, world)?;
    let (contents, shown) = (contents()?, folder.display());
    let aside = aside.map(|aside| format!("; the old data is in {}", aside.display())).unwrap_or_default();
    if contents.has_no_member() {
        output.notice(&format!("completed an interrupted hsraft member data set-aside in {shown}{aside}"));
        return Ok(false);
    }
    output.done(&format!(
        "completed an interrupted restore or recovery, and did nothing else: {shown} contains {contents}{aside}\nnext: \
         {}",
        api::systemd::start_command()
    ))?;
    Ok(true)
}
