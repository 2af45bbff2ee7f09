//! `tenure snapshot`: saves a backup of the cluster, and checks one.

use crate::args::{Output, ViewArgs, path};
use crate::exit::{Code, Exit};
use crate::print::{joined, line, lines};
use crate::web;
use clap::{Args, Subcommand};
use serde_json::json;
use std::fs::File;
use std::path::{Path, PathBuf};
use tenure_server::backup::{Backup, SurvivorError, is_foreign, save_from};

/// What an operator must keep beside a backup.
const KEEP_THE_KEY: &str = "\
The token key is not in the backup. Keep it separately: it is token.key in a server's data \
directory, or the `token_key` file.";

/// What an operator can do if the cluster gives no backup.
const WITHOUT_MAJORITY: &str = "\
If a majority is lost for good, stop a remaining server, and save what it has with --data DIR";

/// The commands of `snapshot`.
#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Save a backup of the running cluster, or of what one stopped server has.
    #[command(after_help = "\
Examples:
  tenure snapshot save tenure.backup                          # from the running cluster
  tenure snapshot save tenure.backup --data /var/lib/tenure   # after the loss of a majority
`tenure serve --restore FILE` starts a new cluster from it.")]
    Save(SaveArgs),
    /// Check a backup without a server, and show what it has and what a restore loses.
    Status(StatusArgs),
}

/// The arguments of `snapshot save`.
#[derive(Debug, Args)]
pub(crate) struct SaveArgs {
    /// File for the backup. An earlier backup is replaced once the new one is checked.
    #[arg(value_parser = path())]
    file: PathBuf,
    /// Read this data directory of a stopped server, instead of asking the cluster.
    #[arg(long, value_name = "DIR", value_parser = path(), conflicts_with = "root")]
    data: Option<PathBuf>,
    #[command(flatten)]
    view: ViewArgs,
}

/// The arguments of `snapshot status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// File of the backup.
    #[arg(value_parser = path())]
    file: PathBuf,
    /// Print text, or JSON.
    #[arg(short, long, value_enum, default_value_t = Output::Table)]
    output: Output,
}

pub(crate) async fn snapshot(command: &SnapshotCommand) -> Result<(), Exit> {
    match command {
        SnapshotCommand::Save(args) => show(&save(args).await?, args.view.output),
        SnapshotCommand::Status(args) => {
            let backup = Backup::read(&args.file).map_err(Exit::refused)?;
            show(&backup, args.output)
        }
    }
}

/// The file gets its name when it is checked and durable, so a failure leaves the last backup whole.
async fn save(args: &SaveArgs) -> Result<Backup, Exit> {
    let file = &args.file;
    let failed = Exit::about(Code::System, file.display());
    // A rename would replace a device such as /dev/null, a pipe, or a link such as /dev/stdout.
    let old = file.symlink_metadata().ok();
    if file == Path::new("-") || old.as_ref().is_some_and(|old| !old.is_file()) {
        let message = format!("{}: expected the name of a regular file", file.display());
        return Err(Exit::usage(message));
    }
    if old.is_some() && is_foreign(file).map_err(&failed)? {
        let message = format!("{} is not a backup, and is not replaced", file.display());
        return Err(Exit::usage(message));
    }
    let folder = file.parent().filter(|folder| *folder != Path::new(""));
    let folder = folder.unwrap_or(Path::new("."));
    let mut unfinished = tempfile::NamedTempFile::new_in(folder).map_err(&failed)?;
    if let Some(data) = &args.data {
        save_from(data, unfinished.as_file_mut()).map_err(|error| match error {
            SurvivorError::Io(error) => failed(error),
            SurvivorError::Empty(_) => Exit::config(error),
            SurvivorError::InUse(_) => Exit::system(error),
            SurvivorError::Data(_) => Exit::new(Code::Stopped, error),
        })?;
    } else {
        let saved = web::download(&args.view.service, "/v1/snapshot", unfinished.as_file_mut());
        saved.await.map_err(with_way_out)?.map_err(&failed)?;
    }
    unfinished.as_file().sync_all().map_err(&failed)?;
    let backup = Backup::read(unfinished.path()).map_err(Exit::refused)?;
    unfinished
        .persist(file)
        .map_err(|kept| failed(kept.error))?;
    let synced = File::open(folder).and_then(|folder| folder.sync_all());
    synced.map(|()| backup).map_err(failed)
}

/// Adds advice to the error of servers that run, but can't serve.
fn with_way_out(mut exit: Exit) -> Exit {
    if exit.code == Code::NoService && exit.has_reason {
        exit.message += &format!(". {WITHOUT_MAJORITY}");
    }
    exit
}

fn show(backup: &Backup, output: Output) -> Result<(), Exit> {
    let (cluster, index) = (backup.header().cluster, backup.header().id.slot);
    let (taken, fence, losses) = (backup.taken(), backup.highest_fence(), backup.losses());
    if output == Output::Json {
        let mut shown = json!({
            "cluster": cluster.to_string(),
            "taken": taken,
            "index": index.get(),
            "fence": fence.get(),
            "losses": losses,
        });
        for (kind, count) in backup.counts() {
            shown[kind] = count.into();
        }
        return line(shown);
    }
    let counts = backup
        .counts()
        .map(|(kind, count)| format!("{kind} {count}"));
    lines([
        format!("cluster {cluster}   taken {taken}   index {index}   fence {fence}"),
        joined(counts, "   "),
        "After a restore:".to_owned(),
    ])?;
    lines(losses.iter().map(|loss| format!("  {loss}")))?;
    line(KEEP_THE_KEY)
}
