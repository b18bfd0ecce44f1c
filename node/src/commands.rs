//! Subcommands that need more than a member's API: a disk, the service of this machine, a database.

use api::problem::{Problem, exit};
use cli::{
    Cli, CliCommand, Output, backup::SnapshotCommand, certificates::DataKeyCommand, context, context::CommandContext,
};
use raft::World;

use crate::{backup, data, import_export, leave, restart, sealing_key};

/// Runs every subcommand except those that start a member; returns the exit code.
pub async fn run(cli: Cli, world: &World) -> i32 {
    let output = Output::new(cli.global.output, context::shape());
    let code = match carry_out(cli, &output, world).await {
        Ok(code) => code,
        Err(problem) => {
            output.problem(&problem);
            problem.exit
        }
    };
    cli::exit_code(code)
}

async fn carry_out(cli: Cli, output: &Output, world: &World) -> Result<i32, Problem> {
    cli::check_format(&cli)?;
    let global = &cli.global;
    let ctx = || CommandContext::open(global, output.clone());
    let done = match cli.word {
        CliCommand::Snapshot(SnapshotCommand::Save { file }) => backup::save(&file, &ctx()?, world).await,
        CliCommand::Snapshot(command) if !matches!(command, SnapshotCommand::Agent(_)) => {
            return backup::snapshot(command, global, output, world).await;
        }
        CliCommand::Data(command) => data::run(command, global, output, world),
        CliCommand::Recover(args) if !matches!(args.word, Some(cli::backup::RecoverCommand::SkipEntry { .. })) => {
            return backup::recover(args, global, output, world).await;
        }
        CliCommand::Verify(args) if args.is_offline() => {
            backup::verify_data_dir(&args.data_dir.unwrap_or_default(), output, world).await
        }
        CliCommand::Key(DataKeyCommand::Unlock { file, to }) => sealing_key::unlock(&file, to, global, output, world),
        CliCommand::Leave(args) => leave::leave(args, global, &ctx()?, world).await,
        CliCommand::Restart(args) => restart::restart(args, global, &ctx()?, world).await,
        CliCommand::Import(args) => import_export::import(args, global, output.clone()).await,
        CliCommand::Export(args) => import_export::export(args, &ctx()?).await,
        command => return cli::run(command, global, output.clone()).await,
    };
    done.map(|()| exit::OK)
}
