//! `tenure snapshot`: saves a backup of the cluster, and checks one.

use crate::args::{ServiceArgs, ServiceOutputArgs, parse_duration, path_parser};
use crate::connect::http;
use crate::connect::request::Request;
use crate::output::duration::format_duration_rounded_up;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::print::{OutputFormat, print_line, print_lines};
use crate::output::text::join_with;
use crate::system::anonymous_file;
use clap::{Args, Subcommand};
use serde::de::IgnoredAny;
use serde_json::json;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, IsTerminal as _, Seek as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::wal::backup_header::BackupHeader;
use tenure_server::backup::{
    Backup, BackupError, OfflineBackupError, is_non_backup_file, save_from_data_dir,
};
use tenure_server::{StartError, TokenKeyLocation, rehearse_restore, token_key};

mod unfinished_file;

/// How many zones a message names.
const ZONES_SHOWN_MAX: usize = 10;

/// What an operator must keep beside a backup.
const KEEP_THE_KEY: &str = "\
The token key is not in the backup. Keep it separately: it is token.key in a server's data \
directory, or the `token_key` file.";

/// What an operator can do if the cluster gives no backup.
const WITHOUT_MAJORITY: &str = "\
If a majority of the servers is permanently lost, stop a remaining server, and back up its data with --data DIR";

/// The commands of `snapshot`.
#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Save a backup of the running cluster, or of the data of one stopped server.
    #[command(after_help = "\
Examples:
  tenure snapshot save tenure.backup                          # from the running cluster
  tenure snapshot save tenure.backup --data /var/lib/tenure   # after the loss of a majority
  tenure snapshot save - > tenure.backup                      # to standard output
`tenure serve --restore FILE --freeze TIME` starts a new cluster from it.")]
    Save(SaveArgs),
    /// Check a backup without a server, and show its contents and what a restore would lose.
    Status(StatusArgs),
    /// Try a restore in a temporary directory. It uses no network, so it is safe beside the running cluster.
    Rehearse(RehearseArgs),
    /// Correct the date of a backup that was made while a server's clock was ahead.
    SetAge(SetAgeArgs),
}

/// The arguments of `snapshot save`.
#[derive(Debug, Args)]
pub(crate) struct SaveArgs {
    /// File for the backup, or - for standard output. An earlier backup is replaced once the new one is checked.
    #[arg(value_parser = path_parser())]
    file: PathBuf,
    /// Read the data directory of a stopped server. Use it when the cluster has lost its majority.
    #[arg(long, value_name = "DIR", value_parser = path_parser(), conflicts_with = "root")]
    data: Option<PathBuf>,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// The arguments of `snapshot status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// File of the backup.
    #[arg(value_parser = path_parser())]
    file: PathBuf,
    /// Print text, or JSON.
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// The arguments of `snapshot rehearse`.
#[derive(Debug, Args)]
pub(crate) struct RehearseArgs {
    #[command(flatten)]
    backup: StatusArgs,
    /// Your copy of the token key, which must be that of the backup.
    #[arg(long, value_name = "FILE", value_parser = path_parser())]
    token_key: Option<PathBuf>,
}

/// The arguments of `snapshot set-age`.
#[derive(Debug, Args)]
pub(crate) struct SetAgeArgs {
    /// File of the backup.
    #[arg(value_parser = path_parser())]
    file: PathBuf,
    /// How long ago the backup was made, such as 48h. An overestimate is safe; an underestimate can make fencing tokens repeat.
    #[arg(value_name = "TIME", value_parser = parse_duration)]
    age: Duration,
}

pub(crate) async fn run(command: &SnapshotCommand) -> Result<(), Exit> {
    match command {
        SnapshotCommand::Save(args) if args.file == Path::new("-") => {
            let saved = save_to_stdout(args).await?;
            if is_stdout_stored() {
                confirm_backup(args).await;
            }
            let report = saved.describe(args.view.output);
            report.iter().for_each(|text| eprintln!("{text}"));
            Ok(())
        }
        SnapshotCommand::Save(args) => {
            let download = async |to: &mut File| download_backup(args, to).await;
            let saved = write_backup_file(&args.file, download, SavedBackup::check).await?;
            confirm_backup(args).await;
            print_lines(saved.describe(args.view.output))
        }
        SnapshotCommand::Status(args) => {
            let backup = Backup::read(&args.file).map_err(Exit::refused)?;
            print_lines(describe_backup(&backup, args.output))
        }
        SnapshotCommand::Rehearse(args) => rehearse(args),
        SnapshotCommand::SetAge(SetAgeArgs { file, age }) => {
            let old = Backup::read(file).map_err(Exit::refused)?;
            let copy = async |to: &mut File| Ok(old.copy_backdated(*age, to));
            let backup = write_backup_file(file, copy, Backup::read_from_file).await?;
            print_line(format!("taken {}", backup.created_at()))
        }
    }
}

fn rehearse(args: &RehearseArgs) -> Result<(), Exit> {
    let backup = Backup::read(&args.backup.file).map_err(Exit::refused)?;
    let mut warning = Some("the token key is not checked: add --token-key FILE".to_owned());
    if let Some(file) = &args.token_key {
        let key = token_key::load(&TokenKeyLocation::Shared(file.clone()));
        warning = backup.token_key_change_warning(&key.map_err(Exit::config)?);
        if let (Some(mismatch), Some(_)) = (&warning, backup.header().token_key) {
            return Err(Exit::refused(format!(
                "{mismatch} Use the key that the cluster had then"
            )));
        }
    }
    print_warning(warning);
    print_lines(describe_backup(&backup, args.backup.output))?;
    let no_room = |error: &dyn Display| {
        Exit::system(format!(
            "{error}: set TMPDIR to a writable directory with room"
        ))
    };
    let folder = tempfile::tempdir().map_err(|error| no_room(&error))?;
    rehearse_restore(backup, &folder.path().join("data")).map_err(|error| match error {
        StartError::Disk(error) if !error.is_damage() => no_room(&error),
        error => Exit::refused(error),
    })?;
    eprintln!("The backup can be restored. Nothing was replaced.");
    Ok(())
}

/// A backup that is worth keeping.
enum SavedBackup {
    Checked(Box<Backup>),
    /// Its checksums are right, but only a newer program can read its state.
    NewerFormat(BackupHeader),
}

impl SavedBackup {
    fn check(file: &File, name: &Path) -> Result<Self, BackupError> {
        let error = match Backup::read_from_file(file, name) {
            Ok(backup) => return Ok(Self::Checked(Box::new(backup))),
            Err(error) => error,
        };
        let Some(header) = error.intact_header() else {
            return Err(error);
        };
        print_warning(Some(format!("only the checksums were checked. {error}")));
        Ok(Self::NewerFormat(*header))
    }

    fn describe(&self, output: OutputFormat) -> Vec<String> {
        let header = match self {
            Self::Checked(backup) => return describe_backup(backup, output),
            Self::NewerFormat(header) => header,
        };
        let cluster = header.cluster.to_string();
        let index = header.id.slot.get();
        vec![match output {
            OutputFormat::Json => json!({ "cluster": cluster, "index": index }).to_string(),
            OutputFormat::Table => format!("cluster {cluster}   index {index}"),
        }]
    }
}

/// Whether standard output is a file, and is durable. The reader of a pipe may still fail.
fn is_stdout_stored() -> bool {
    // On macOS, `sync_all` also flushes the drive, which `fsync(2)` does not.
    let stdout = io::stdout().as_fd().try_clone_to_owned().map(File::from);
    stdout.is_ok_and(|stream| {
        stream.metadata().is_ok_and(|metadata| metadata.is_file()) && stream.sync_all().is_ok()
    })
}

/// Tells the cluster that its backup is stored.
async fn confirm_backup(args: &SaveArgs) {
    if args.data.is_none() {
        print_warning(send_confirmation(&args.view.service).await);
    }
}

/// Returns a warning if the request fails. Servers of earlier versions do not know it.
async fn send_confirmation(service: &ServiceArgs) -> Option<String> {
    let request = Request::harmless_post("/v1/snapshot:confirm", &[]);
    let failure = http::send::<IgnoredAny>(service, &request).await.err()?;
    (failure.code != Code::Usage).then(|| {
        let cause = terminal_safe_text(&failure.message);
        format!("the backup is saved, but the cluster was not told, and may report an old backup: {cause}")
    })
}

/// Writes a backup into the empty file `to`. The inner error is that of the file.
async fn download_backup(args: &SaveArgs, to: &mut File) -> Result<io::Result<()>, Exit> {
    let Some(data) = &args.data else {
        let saved = http::download(&args.view.service, "/v1/snapshot", to);
        return saved.await.map_err(add_recovery_advice);
    };
    match save_from_data_dir(data, to) {
        Ok(warning) => {
            print_warning(warning);
            Ok(Ok(()))
        }
        Err(OfflineBackupError::Io(error)) => Ok(Err(error)),
        Err(error @ OfflineBackupError::Empty(_)) => Err(Exit::config(error)),
        Err(error @ (OfflineBackupError::InUse(_) | OfflineBackupError::Denied(_))) => {
            Err(Exit::system(error))
        }
        Err(error @ OfflineBackupError::Data(_)) => Err(Exit::new(Code::Stopped, error)),
    }
}

/// Makes `file` the backup that `write` writes. It gets its name when it is checked and durable, so a
/// failure leaves the last backup whole. Only its owner may read it. A file that is not a backup is never replaced.
async fn write_backup_file<T>(
    file: &Path,
    write: impl AsyncFnOnce(&mut File) -> Result<io::Result<()>, Exit>,
    check: impl FnOnce(&File, &Path) -> Result<T, BackupError>,
) -> Result<T, Exit> {
    let failed = Exit::with_subject(Code::System, file.display());
    // A rename would replace a device such as /dev/null, a pipe, or a link such as /dev/stdout.
    let old = file.symlink_metadata().ok();
    if old.as_ref().is_some_and(|old| !old.is_file()) {
        let message = format!("{}: expected the name of a regular file", file.display());
        return Err(Exit::usage(message));
    }
    if old.is_some() && is_non_backup_file(file).map_err(&failed)? {
        let message = format!("{} is not a backup, and is not replaced", file.display());
        return Err(Exit::usage(message));
    }
    let folder = file.parent().filter(|folder| *folder != Path::new(""));
    let folder = folder.unwrap_or(Path::new("."));
    let mut unfinished = unfinished_file::create_in(folder).map_err(&failed)?;
    write(unfinished.as_file_mut()).await?.map_err(&failed)?;
    unfinished.as_file().sync_all().map_err(&failed)?;
    let backup = check(unfinished.as_file(), file).map_err(Exit::refused)?;
    unfinished
        .persist(file)
        .map_err(|failure| failed(failure.error))?;
    let synced = File::open(folder).and_then(|folder| folder.sync_all());
    synced.map(|()| backup).map_err(failed)
}

/// Writes a backup to standard output once it is checked. Until then it is in memory, since a
/// container may have no folder to write to.
async fn save_to_stdout(args: &SaveArgs) -> Result<SavedBackup, Exit> {
    let mut out = io::stdout();
    if out.is_terminal() {
        let message = "standard output is a terminal: redirect it to a file, and leave out -t of `kubectl exec`";
        return Err(Exit::usage(message));
    }
    let mut memory = anonymous_file()?;
    download_backup(args, &mut memory).await??;
    let backup = SavedBackup::check(&memory, &args.file).map_err(Exit::refused)?;
    memory.rewind()?;
    let written = io::copy(&mut memory, &mut out).and_then(|_| out.flush());
    written.map_err(Exit::with_subject(Code::System, "standard output"))?;
    Ok(backup)
}

fn print_warning(warning: Option<String>) {
    if let Some(warning) = warning {
        eprintln!("tenure: warning: {warning}");
    }
}

fn missing_zones_warning(zones: &[&str]) -> Option<String> {
    let shown = zones.get(..ZONES_SHOWN_MAX).unwrap_or(zones).join(", ");
    let more = zones
        .len()
        .checked_sub(ZONES_SHOWN_MAX)
        .filter(|count| *count > 0);
    let more = more
        .map(|count| format!(" and {count} more"))
        .unwrap_or_default();
    (!zones.is_empty()).then(|| {
        format!("this backup lacks the zones of other groups ({shown}{more}): save a backup at a server of each group")
    })
}

/// Adds advice to the error of servers that run, but can't serve.
fn add_recovery_advice(mut exit: Exit) -> Exit {
    if exit.code == Code::NoService && exit.has_reason {
        exit.message += &format!(". {WITHOUT_MAJORITY}");
    }
    exit
}

/// The lines that describe a backup. Warns of a date that would prevent its restore.
fn describe_backup(backup: &Backup, output: OutputFormat) -> Vec<String> {
    print_warning(backup.clock_warning());
    print_warning(missing_zones_warning(&backup.missing_zones()));
    let cluster = backup.header().cluster;
    let index = backup.header().id.slot;
    let taken = backup.created_at();
    let fence = backup.highest_fence();
    let losses = backup.restore_loss_warnings();
    if output == OutputFormat::Json {
        let mut json = json!({
            "cluster": cluster.to_string(),
            "taken": taken,
            "index": index.get(),
            "fence": fence.get(),
            "losses": losses,
            "longest_ttl_ms": backup.longest_ttl_ms(),
        });
        for (kind, count) in backup.record_counts() {
            json[kind] = count.into();
        }
        return vec![json.to_string()];
    }
    let counts = backup
        .record_counts()
        .map(|(kind, count)| format!("{kind} {count}"));
    let mut report = vec![
        format!("cluster {cluster}   taken {taken}   index {index}   fence {fence}"),
        join_with(counts, "   "),
        "After a restore:".to_owned(),
    ];
    report.extend(losses.iter().map(|loss| format!("  {loss}")));
    if let Some(ttl) = backup.longest_ttl_ms().map(format_duration_rounded_up) {
        report.push(format!(
            "The longest ttl in the backup, with its lock delay, is {ttl}. --freeze must also cover longer ones granted since."
        ));
    }
    report.push(KEEP_THE_KEY.to_owned());
    report
}
