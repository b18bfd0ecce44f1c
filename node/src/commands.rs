//! Subcommands that need more than a member's API: a disk, the service of this machine, a database.

use api::problem::{Problem, exit};
use cli::{
    Cli, CliCommand, ClusterCommand, KeyCommand, MemberCommand, MigrateCommand, Output,
    backup::{BackupCommand, RecoverCommand},
    certificates::DataKeyCommand,
    context::{self, CommandContext},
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
        CliCommand::Backup(BackupCommand::Save { file }) => backup::save(&file, global, &ctx()?, world).await,
        CliCommand::Backup(command) if !command.is_status() => {
            return backup::snapshot(command, global, output, world).await;
        }
        CliCommand::Member(MemberCommand::Data(command)) => data::run(command, global, output, world),
        CliCommand::Cluster(ClusterCommand::Recover(args))
            if !matches!(args.word, Some(RecoverCommand::SkipEntry { .. })) =>
        {
            return backup::recover(args, global, output, world).await;
        }
        CliCommand::Cluster(ClusterCommand::Verify(args)) if args.is_offline() => {
            backup::verify_data_dir(&args.data_dir.unwrap_or_default(), output, world).await
        }
        CliCommand::Key(KeyCommand::Data(DataKeyCommand::Unlock { file, to })) => {
            sealing_key::unlock(&file, to, global, output, world)
        }
        CliCommand::Member(MemberCommand::Leave(args)) => leave::leave(args, global, &ctx()?, world).await,
        CliCommand::Member(MemberCommand::Restart(args)) => restart::restart(args, global, &ctx()?, world).await,
        CliCommand::Migrate(MigrateCommand::Import(args)) => import_export::import(args, global, output.clone()).await,
        CliCommand::Migrate(MigrateCommand::Export(args)) => import_export::export(args, &ctx()?).await,
        command => return cli::run(command, global, output.clone()).await,
    };
    done.map(|()| exit::OK)
}
