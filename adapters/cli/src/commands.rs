//! The commands of `tenure`, and the function that runs each. Commands that differ in risk differ in
//! name, not by a flag.

use crate::args::{
    AcquireCommandArgs, ConfigCommand, ExplainArgs, LockArgs, LsArgs, MemberCommand, ReleaseArgs,
    ServeArgs, ServiceArgs, ServiceOutputArgs, ShowArgs, WorkArgs, ZoneArgs,
};
use crate::commands::admin::{
    config, doctor, force_unlock, group, kill, member, snapshot, token_key, top, user, zone,
};
use crate::commands::claim::{acquire, cancel, explain, release, renew};
use crate::commands::inspect::{history, lock_events, ls, observe, queue, sessions, show};
use crate::commands::write_metadata::edit_tags;
use crate::output::exit::Exit;
use clap::{Parser, Subcommand};
use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::sync::LazyLock;
use tenure_client::TagEdit;
use tenure_core::base::feature_level::Level;

pub(crate) mod admin;
pub(crate) mod bench;
pub(crate) mod claim;
pub(crate) mod command_line_parser;
pub(crate) mod gate;
pub(crate) mod inspect;
pub(crate) mod limit;
pub(crate) mod lock;
pub(crate) mod login;
pub(crate) mod man_and_completion;
pub(crate) mod paged_list;
pub(crate) mod push_item;
pub(crate) mod queue_items;
pub(crate) mod resize;
pub(crate) mod serve;
pub(crate) mod tainted_prefixes;
pub(crate) mod verify;
pub(crate) mod write_metadata;

/// The version, and the highest level that this program knows.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let level = Level::LATEST.get();
    format!("{} (level {level})", env!("CARGO_PKG_VERSION"))
});

/// A distributed lock service.
#[derive(Debug, Parser)]
#[command(name = "tenure", version = VERSION.as_str())]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Run a server.
    Serve(ServeArgs),
    /// Make the Debian package's server a member of a cluster.
    Setup(serve::setup::SetupArgs),
    /// Run a command under a lock, and stop it if the lock is lost.
    #[command(after_help = "\
Examples:
  tenure lock deploy/prod -- ./deploy.sh
  tenure lock cron/report --try --at-least 10m -- ./report.sh")]
    #[command(after_long_help = "\
The command gets LOCK_NAME, LOCK_FENCE (the fencing token) and LOCK_TOKEN in its environment,
and in LOCK_NAMES the names of all its locks, one on each line.
Exit status: that of the command; 73 if the lock is not available, 74 if it was lost, 124 if --wait passed.

Examples:
  tenure lock deploy/prod -- ./deploy.sh                      # wait for the lock, then run
  tenure lock cron/report --try --at-least 10m -- report.sh   # run on one machine only")]
    Lock(LockArgs),
    /// Take a lock, and print the token that releases it.
    #[command(after_help = "\
Examples:
  T=$(tenure acquire deploy); …; tenure release deploy --token \"$T\"
  tenure acquire staging/1 --ttl 8h --owner ann --reason 'load test'   # book it
  tenure acquire staging/1 --ttl 1d --owner bob --when-free            # be next
  tenure release staging/1 --owner ann")]
    Acquire(AcquireCommandArgs),
    /// Release a lock.
    Release(ReleaseArgs),
    /// Renew a lock, change its mode, or adopt it from another process.
    Renew(renew::RenewArgs),
    /// Change the number of permits of a lock while it is in use.
    Resize(resize::ResizeArgs),
    /// Remove a waiting client or booking from its queue.
    Cancel(cancel::CancelArgs),
    /// Revoke a lock, and give its holder time to finish.
    Revoke(force_unlock::RevokeArgs),
    /// Take a lock from its holder at once.
    #[command(after_help = "\
The holder may go on working. Only a system that checks fencing tokens refuses its writes.
If the lock has a ttl, `tenure revoke` is safer.")]
    ForceUnlock(force_unlock::ForceArgs),
    /// End a session, with all its locks and waiting claims.
    Kill(kill::KillArgs),
    /// Show the holders and the queue of a lock.
    Show(ShowArgs),
    /// Show whether `acquire` would succeed, wait or be refused.
    Explain(ExplainArgs),
    /// Replace the value, all labels or all taints of a lock.
    Write(write_metadata::WriteArgs),
    /// Set or remove labels, which put a lock into pools.
    #[command(after_help = "Example:  tenure label dev/1 kind=android os=14 loaner-")]
    Label(write_metadata::EditTagsArgs),
    /// Set or remove taints, which take a lock out of service.
    #[command(after_help = "\
New and waiting claims for the lock are refused, unless they tolerate the taint.
Pools skip the lock. Current holders keep it.

Examples:
  tenure taint dev/1 broken=screen
  tenure taint 'deploy/*' freeze='release week'   # all paths that begin with deploy/
  tenure taint 'deploy/*' freeze-                 # remove that taint")]
    Taint(write_metadata::EditTagsArgs),
    /// Accept a fencing token unless a higher one was accepted before.
    Gate(gate::GateArgs),
    /// Check whether a client still holds a lock; exit with 1 if not.
    Verify(verify::VerifyArgs),
    /// Print the leader of an election, and each new one.
    Observe(observe::ObserveArgs),
    /// List the locks with holders or waiting clients.
    Ls(LsArgs),
    /// Watch the servers, and the locks with the longest queues.
    Top(top::TopArgs),
    /// Check the servers or a configuration file, and suggest fixes.
    Doctor(doctor::DoctorArgs),
    /// Limit how many jobs run at once, such as 3 for each repository.
    #[command(subcommand)]
    Limit(limit::LimitCommand),
    /// Add an item to a work queue.
    Push(push_item::PushArgs),
    /// Run a command for each item in a work queue.
    Work(WorkArgs),
    /// List work queues or their items; retry or drop items.
    Items(queue_items::ItemsArgs),
    /// List client sessions and their locks.
    Sessions(sessions::SessionsArgs),
    /// List waiting clients (for work queues, see `items`).
    Queue(queue::QueueArgs),
    /// Show who held locks and when, past events and statistics.
    History(Box<history::HistoryArgs>),
    /// Print events of locks as they happen.
    Watch(lock_events::WatchArgs),
    /// Show and change the configuration that all servers share.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// List, add, change and remove the servers of the cluster.
    #[command(subcommand)]
    Member(MemberCommand),
    /// Sign in or enter an API key, and save it for later commands.
    Login(login::LoginArgs),
    /// Delete the saved API key.
    Logout,
    /// Show your user and permissions, the addresses and the zone.
    Whoami(ServiceOutputArgs),
    /// Manage users, their API keys and their permissions.
    #[command(subcommand)]
    User(user::UserCommand),
    /// Manage zones: separate namespaces for locks.
    #[command(after_help = "\
Examples:
  tenure zone ls                                # list the zones, with their quotas
  tenure zone add shop                          # create a zone without quotas
  tenure zone prod locks=100000 sessions=none   # create a zone, or change its quotas: locks, tickets, sessions
  tenure zone prod state=draining               # refuse new locks, until state=open
  tenure zone rm prod                           # remove a zone that is draining and empty
  tenure zone prod rate=500                     # allow 500 new locks and sessions a second at each server")]
    Zone(ZoneArgs),
    /// Make zones, settings, users, limits and labels match a file.
    Apply(admin::apply::ApplyArgs),
    /// Print the cluster's configuration as a file for `apply`.
    Export(ServiceArgs),
    /// Create an API key offline, and print its entry for `apply`.
    ApiKey(admin::apply::api_key::ApiKeyArgs),
    /// Move zones to their own servers.
    #[command(subcommand)]
    Group(group::GroupCommand),
    /// Save a backup of the cluster, or check one.
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotCommand),
    /// Measure lock cycles per second, on temporary servers or on yours.
    Bench(bench::BenchArgs),
    /// Create or rotate the secret key that the servers share.
    TokenKey(token_key::TokenKeyArgs),
    /// Print a completion script for a shell.
    Completion(man_and_completion::CompletionArgs),
    /// Write the manual pages.
    Man(man_and_completion::ManArgs),
}

impl CliCommand {
    /// Whether the command has something to finish at SIGTERM and SIGINT, and so handles them.
    pub(crate) fn handles_stop_signals(&self) -> bool {
        match self {
            Self::Serve(_) | Self::Lock(_) | Self::Work(_) | Self::Bench(_) => true,
            Self::Acquire(args) => !args.attached && !args.when_free,
            Self::Top(_) => std::io::stdout().is_terminal(),
            _ => false,
        }
    }
}

pub(crate) fn run(command: CliCommand) -> Result<ExitCode, Exit> {
    match command {
        CliCommand::Serve(serve) => serve::run(&serve)?,
        CliCommand::Setup(words) => block_on_command(serve::setup::run(&words))?,
        CliCommand::Bench(bench) => bench::run(&bench)?,
        CliCommand::TokenKey(words) => block_on_command(token_key::run(&words))?,
        CliCommand::Lock(words) => return block_on_command(lock::run(&words)).map(ExitCode::from),
        CliCommand::Work(words) => {
            return block_on_command(lock::run_worker(&words)).map(ExitCode::from);
        }
        CliCommand::Limit(words) => block_on_command(limit::run(&words))?,
        CliCommand::Push(words) => block_on_command(push_item::push(&words))?,
        CliCommand::Items(words) => block_on_command(queue_items::run(&words))?,
        CliCommand::Acquire(words) => block_on_command(acquire::acquire(&words))?,
        CliCommand::Explain(words) => block_on_command(explain::explain_acquire(&words))?,
        CliCommand::Release(words) => block_on_command(release::release(&words))?,
        CliCommand::Renew(words) => block_on_command(renew::renew(&words))?,
        CliCommand::Resize(words) => block_on_command(resize::resize_capacity(&words))?,
        CliCommand::Cancel(words) => block_on_command(cancel::cancel_waiting_claim(&words))?,
        CliCommand::Revoke(words) => block_on_command(force_unlock::revoke(&words))?,
        CliCommand::ForceUnlock(words) => {
            block_on_command(force_unlock::force_unlock(&words, None))?
        }
        CliCommand::Kill(words) => block_on_command(kill::kill_session(&words))?,
        CliCommand::Sessions(words) => block_on_command(sessions::list_sessions(&words))?,
        CliCommand::Queue(words) => block_on_command(queue::list_waiting_claims(&words))?,
        CliCommand::Show(words) => block_on_command(show::show_lock(&words))?,
        CliCommand::Ls(words) => block_on_command(ls::list_locks(&words))?,
        CliCommand::Write(words) => block_on_command(write_metadata::write_metadata(&words))?,
        CliCommand::Label(words) => block_on_command(edit_tags(&words, TagEdit::labels))?,
        CliCommand::Taint(words) => block_on_command(edit_tags(&words, TagEdit::taints))?,
        CliCommand::Gate(words) => block_on_command(gate::check_fence_at_gate(&words))?,
        CliCommand::Verify(words) => block_on_command(verify::verify(&words))?,
        CliCommand::Observe(words) => block_on_command(observe::observe_leader(&words))?,
        CliCommand::History(words) => block_on_command(history::print_history(&words))?,
        CliCommand::Watch(words) => block_on_command(lock_events::watch_events(&words))?,
        CliCommand::Top(words) => block_on_command(top::run(&words))?,
        CliCommand::Doctor(words) => block_on_command(doctor::run(&words))?,
        CliCommand::Completion(words) => man_and_completion::print_completion(&words)?,
        CliCommand::Man(words) => man_and_completion::write_man_pages(&words)?,
        CliCommand::Config(words) => block_on_command(config::run(&words))?,
        CliCommand::Member(words) => block_on_command(member::run(&words))?,
        CliCommand::Login(words) => block_on_command(login::login(&words))?,
        CliCommand::Logout => login::logout()?,
        CliCommand::Whoami(view) => block_on_command(user::whoami(&view))?,
        CliCommand::User(words) => block_on_command(user::run(&words))?,
        CliCommand::Apply(words) => return block_on_command(admin::apply::run(&words)),
        CliCommand::Export(service) => block_on_command(admin::apply::export::run(&service))?,
        CliCommand::ApiKey(words) => admin::apply::api_key::run(&words)?,
        CliCommand::Snapshot(words) => block_on_command(snapshot::run(&words))?,
        CliCommand::Group(words) => block_on_command(group::run(&words))?,
        CliCommand::Zone(words) => block_on_command(zone::run_zone_command(&words))?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs a command that uses the service.
fn block_on_command<T>(command: impl Future<Output = Result<T, Exit>>) -> Result<T, Exit> {
    tenure_rt::block_on(command)?
}

#[cfg(test)]
mod tests {
    use super::Cli;
    use crate::args;
    use crate::commands::command_line_parser;
    use clap::{CommandFactory as _, Parser as _};

    #[test]
    fn the_arguments_are_consistent() {
        Cli::command().debug_assert();
        let cli = Cli::try_parse_from(["tenure", "lock", "a", "--", "sh", "-c", "true"]);
        assert!(cli.is_ok());
        assert!(Cli::try_parse_from(["tenure", "lock", "a"]).is_err());
        assert!(Cli::try_parse_from(["tenure", "lock", "--", "true"]).is_err());
    }

    /// The examples in code blocks run in `tests/cluster/manual.rs`. Those in sentences are often
    /// incomplete, and have placeholders.
    #[test]
    fn the_commands_and_flags_in_the_sentences_of_the_manual_and_the_tips_exist() {
        let docs = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
        let list = |folder| std::fs::read_dir(folder).expect("it is there").flatten();
        let folders = list(docs).map(|it| it.path()).filter(|it| it.is_dir());
        let pages = folders.flat_map(list);
        let text = pages.filter_map(|page| std::fs::read_to_string(page.path()).ok());
        let text: String = text.chain(args::all_hint_texts()).collect();
        let quoted = text.split("`tenure ").skip(1);
        let lines: Vec<&str> = quoted.filter_map(|rest| rest.split('`').next()).collect();
        assert!(lines.len() > 50);
        let mut parser = command_line_parser::build_parser();
        parser.build();
        for line in lines {
            let mut command = parser.clone();
            for word in line.split(' ').take_while(|word| *word != "--") {
                if let Some(flag) = word.strip_prefix("--") {
                    let mut known = command.get_arguments();
                    assert!(known.any(|it| it.get_long() == Some(flag)), "{line}");
                } else if command.has_subcommands() {
                    command = command.find_subcommand(word).expect(line).clone();
                }
            }
        }
    }
}
