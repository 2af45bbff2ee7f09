//! The commands of `tenure`, and the function that runs each. Commands that differ in risk differ in
//! name, not by a flag.

use crate::args::{
    AcquireArgs, ConfigCommand, Explain, LockArgs, Ls, MemberCommand, ReleaseArgs, Serve, Show,
    WorkArgs, ZoneSet,
};
use crate::exit::Exit;
use crate::{
    bench, change, config, doctor, force, history, items, limit, lists, lock, lock_commands, login,
    manual, member, push, serve, snapshot, token_key, top, user, verify, write,
};
use clap::{Parser, Subcommand};
use std::process::ExitCode;
use std::sync::LazyLock;
use tenure_core::machine::level::Level;

/// The commands that `--help` describes. It only names the others, so that it fits a screen.
const DESCRIBED: [&str; 8] = [
    "serve", "lock", "acquire", "release", "show", "ls", "top", "doctor",
];

/// The version, and the highest level that this program knows.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let level = Level::LATEST.get();
    format!("{} (level {level})", env!("CARGO_PKG_VERSION"))
});

/// A distributed lock service.
#[derive(Debug, Parser)]
#[command(
    name = "tenure",
    version = VERSION.as_str(),
    disable_help_subcommand = true,
    mut_subcommands = |command| {
        let is_described = DESCRIBED.contains(&command.get_name());
        command.hide(!is_described)
    },
    after_help = "\
More commands, each with its own --help:
  Locks      renew resize cancel explain write observe queue history watch
  Work       limit push work items
  Storage    verify gate
  Operators  revoke force-unlock kill sessions member user config zone snapshot
  Shell      login logout completion man"
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Run a server.
    Serve(Serve),
    /// Run a command under a lock, and stop it if the lock is lost.
    Lock(LockArgs),
    /// Take a lock, and print the token that releases it.
    #[command(after_help = "\
Example:  T=$(tenure acquire deploy); …; tenure release deploy --token \"$T\"")]
    Acquire(AcquireArgs),
    /// Release a lock.
    Release(ReleaseArgs),
    /// Renew a lock, or change its mode while it is held.
    Renew(change::RenewArgs),
    /// Change the number of permits of a lock while it is in use.
    Resize(change::ResizeArgs),
    /// Remove a waiting claim from the queue.
    Cancel(change::CancelArgs),
    /// Revoke a lock, and give its holder time to finish.
    Revoke(force::RevokeArgs),
    /// Take a lock from its holder at once. The holder may still rely on it: only a storage that checks fences refuses its writes.
    ForceUnlock(force::Taking),
    /// End a session, with all its locks and waiting claims.
    Kill(force::KillArgs),
    /// Show the holders and the queue of a lock.
    Show(Show),
    /// Show whether a claim would get the lock, wait or be refused, without making it.
    Explain(Explain),
    /// Write a value, labels or taints on a lock.
    Write(write::WriteArgs),
    /// Check a fence before a write: it passes if no higher one has passed before.
    Gate(verify::GateArgs),
    /// Check whether a grant still holds, and exit with 1 if not.
    Verify(verify::VerifyArgs),
    /// Print the leader of an election, and each new one.
    Observe(write::Observe),
    /// List the locks with holders or waiting clients.
    Ls(Ls),
    /// Watch the servers, and the locks with the longest queues
    Top(top::Top),
    /// Check the servers or a configuration file, and suggest fixes
    Doctor(doctor::Doctor),
    /// Manage limits: how many claims may hold at once for each combination of values.
    #[command(subcommand)]
    Limit(limit::LimitCommand),
    /// Add an item to a work queue.
    Push(push::PushArgs),
    /// Run a command for one item of a work queue after another.
    Work(WorkArgs),
    /// List work queues or their items; retry or drop an item.
    Items(items::ItemsArgs),
    /// List client sessions and their locks.
    Sessions(lists::Sessions),
    /// List waiting clients, the longest wait first.
    Queue(lists::QueueArgs),
    /// Show past events of locks: grants, waits, releases, and operators' reasons.
    History(history::HistoryArgs),
    /// Print events of locks as they happen.
    Watch(history::WatchArgs),
    /// Show and change the configuration that all servers share.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// List, add, change and remove the servers of the cluster.
    #[command(subcommand)]
    Member(MemberCommand),
    /// Save an API key and the cluster's addresses, for later commands and for curl.
    Login(login::LogIn),
    /// Delete the saved API key.
    Logout,
    /// Manage users, their API keys and their rights.
    #[command(subcommand)]
    User(user::UserCommand),
    /// Create a zone, or change its quotas (locks, tickets, sessions), its state or its rate limit.
    #[command(after_help = "\
Examples:
  tenure zone prod locks=100000 sessions=none   # create the zone, or change its quotas
  tenure zone prod state=draining               # refuse new locks; open ends that
  tenure zone prod rate=500                     # new locks and sessions a second, at each server")]
    Zone(ZoneSet),
    /// Save a backup of the cluster, or check one.
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotCommand),
    /// Measure lock cycles per second, on temporary servers or on yours.
    Bench(bench::Bench),
    /// Make the token key that the servers of a cluster share, or replace it while they run.
    TokenKey(token_key::TokenKeyArgs),
    /// Print a completion script for a shell.
    Completion(manual::Completion),
    /// Write the manual pages.
    Man(manual::Man),
}

pub(crate) fn run(command: CliCommand) -> Result<ExitCode, Exit> {
    match command {
        CliCommand::Serve(serve) => serve::run(&serve)?,
        CliCommand::Bench(bench) => bench::run(&bench)?,
        CliCommand::TokenKey(words) => wait(token_key::token_key(&words))?,
        CliCommand::Lock(words) => return wait(lock::run(&words)).map(ExitCode::from),
        CliCommand::Work(words) => return wait(lock::work(&words)).map(ExitCode::from),
        CliCommand::Limit(words) => wait(limit::limit(&words))?,
        CliCommand::Push(words) => wait(push::push(&words))?,
        CliCommand::Items(words) => wait(items::items(&words))?,
        CliCommand::Acquire(words) => wait(lock_commands::acquire(&words))?,
        CliCommand::Explain(words) => wait(lock_commands::explain(&words))?,
        CliCommand::Release(words) => wait(lock_commands::release(&words))?,
        CliCommand::Renew(words) => wait(change::renew(&words))?,
        CliCommand::Resize(words) => wait(change::resize(&words))?,
        CliCommand::Cancel(words) => wait(change::cancel(&words))?,
        CliCommand::Revoke(words) => wait(force::revoke(&words))?,
        CliCommand::ForceUnlock(words) => wait(force::take(&words, None))?,
        CliCommand::Kill(words) => wait(force::kill(&words))?,
        CliCommand::Sessions(words) => wait(lists::sessions(&words))?,
        CliCommand::Queue(words) => wait(lists::queue(&words))?,
        CliCommand::Show(words) => wait(lock_commands::show(&words))?,
        CliCommand::Ls(words) => wait(lock_commands::ls(&words))?,
        CliCommand::Write(words) => wait(write::write(&words))?,
        CliCommand::Gate(words) => wait(verify::gate(&words))?,
        CliCommand::Verify(words) => wait(verify::verify(&words))?,
        CliCommand::Observe(words) => wait(write::observe(&words))?,
        CliCommand::History(words) => wait(history::history(&words))?,
        CliCommand::Watch(words) => wait(history::watch(&words))?,
        CliCommand::Top(words) => wait(top::top(&words))?,
        CliCommand::Doctor(words) => wait(doctor::doctor(&words))?,
        CliCommand::Completion(words) => manual::completion(&words)?,
        CliCommand::Man(words) => manual::man(&words)?,
        CliCommand::Config(words) => wait(config::config(&words))?,
        CliCommand::Member(words) => wait(member::member(&words))?,
        CliCommand::Login(words) => wait(login::login(&words))?,
        CliCommand::Logout => login::logout()?,
        CliCommand::User(words) => wait(user::user(&words))?,
        CliCommand::Snapshot(words) => wait(snapshot::snapshot(&words))?,
        CliCommand::Zone(words) => wait(config::zone(&words))?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs a command that uses the service.
fn wait<T>(command: impl Future<Output = Result<T, Exit>>) -> Result<T, Exit> {
    tenure_rt::block_on(command)?
}

#[cfg(test)]
mod tests {
    use super::Cli;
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
    fn the_commands_and_flags_in_the_sentences_of_the_manual_exist() {
        let docs = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs"));
        let pages = docs.expect("it is there").flatten();
        let text = pages.filter_map(|page| std::fs::read_to_string(page.path()).ok());
        let text: String = text.collect();
        let quoted = text.split("`tenure ").skip(1);
        let lines: Vec<&str> = quoted.filter_map(|rest| rest.split('`').next()).collect();
        assert!(lines.len() > 50);
        for line in lines {
            let mut command = Cli::command();
            command.build();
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

    #[test]
    fn help_fits_a_screen() {
        let help = Cli::command().render_help().to_string();
        let lines = help.lines().count();
        assert!(lines <= 24, "{lines} lines");
        for line in help.lines() {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }
}
