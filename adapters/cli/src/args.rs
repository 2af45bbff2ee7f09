//! The options of the commands of `tenure`.

use crate::output::print::OutputFormat;
use clap::{ArgGroup, Args, Subcommand};
use parsers::{parse_endless_wait, parse_pid, parse_session_grace, parse_wait_timeout, parse_zone};
use rustix::process::Pid;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::time::Duration;
use tenure_client::settings::is_blank;
use tenure_client::{HeldBy, Key, Order, Selector, Tags};
use tenure_core::base::limits::TTL_MS_MAX;
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_server::typed_time::TypedTime;

pub(crate) use error_hints::add_hint;
#[cfg(test)]
pub(crate) use error_hints::all_hint_texts;
pub(crate) use list_parsers::{
    group_parser, pairs_parser, parse_short_name, parse_tags, selector_parser, sort_order_parser,
    tags_parser,
};
pub(crate) use lock_request::{
    ADVANCED, ClaimArgs, GrantProofArgs, ModeArgs, NewestArgs, NewestRun,
};
pub(crate) use parsers::{
    EndpointList, parse_duration, parse_endpoint, parse_endpoint_list, parse_http_address,
    parse_lock_name, parse_lock_prefix, parse_lock_with_mode, parse_number, parse_owner,
    parse_session_id, parse_token, parse_ttl, path_parser,
};
pub(crate) use serve::ServeArgs;
pub(crate) use stop_signals::StopSignal;
pub(crate) use work::WorkArgs;

mod error_hints;
pub(crate) mod holder_name;
mod list_parsers;
mod lock_request;
mod parsers;
pub(crate) mod piped_secrets;
mod serve;
mod stop_signals;
pub(crate) mod time;
mod webhook;
mod work;

pub(crate) const DEFAULT_PATIENCE: Duration = Duration::from_secs(10);

/// The options for reaching the service.
#[derive(Clone, Debug, Args)]
pub(crate) struct ServiceArgs {
    /// Addresses of the servers, to reach another cluster than the configured one. One reachable server is enough. Default: the addresses
    /// saved by `tenure login`, then those in /etc/tenure/client.toml, then those of `tenure serve --dev`.
    #[arg(
        long,
        env = env_var_unless_empty("TENURE_ENDPOINTS"),
        value_name = "HOST:PORT,…",
        value_parser = parse_endpoint_list
    )]
    pub(crate) endpoints: Vec<EndpointList>,
    /// Connect with all permissions and no API key, when you work on a server. PATH is the server's data directory or configuration file.
    /// [env: TENURE_ROOT]
    #[arg(long, value_name = "PATH")]
    pub(crate) root: Option<PathBuf>,
    /// Zone (namespace) to work in, if the cluster has several. Default: the zone of the login or of /etc/tenure/client.toml, otherwise
    /// `default`.
    #[arg(
        long,
        env = env_var_unless_empty("TENURE_ZONE"),
        value_name = "NAME",
        value_parser = parse_zone
    )]
    pub(crate) zone: Option<String>,
    /// How long to try to reach a server. Raise it for a job that should outlast a restart of the servers. Default: 10s, or 1s if all
    /// servers refuse the connection.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) patience: Option<Duration>,
}

/// The variable of an option. An empty or blank one counts as unset.
pub(crate) fn env_var_unless_empty(variable: &'static str) -> Option<&'static str> {
    let is_empty = std::env::var_os(variable).is_some_and(|value| is_blank(&value));
    (!is_empty).then_some(variable)
}

/// The path of `--root`, or else that of `TENURE_ROOT`. An API key or ID token in the environment goes before
/// that variable, so that a user's command never runs as an operator by accident.
pub(crate) fn resolve_root_path(flag: Option<PathBuf>) -> Option<PathBuf> {
    let has_user = has_credential_variable() || variable("TENURE_ID_TOKEN").is_some();
    flag.or(variable("TENURE_ROOT")
        .filter(|_| !has_user)
        .map(PathBuf::from))
}

/// Whether the environment has an API key or a client certificate.
pub(crate) fn has_credential_variable() -> bool {
    variable("TENURE_API_KEY")
        .or(variable("TENURE_CERT"))
        .is_some()
}

fn variable(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !is_blank(value))
}

/// Whether this value of the argument comes from `--zone ''`, and not from a blank variable.
pub(crate) fn is_empty_zone_option(zone: &str) -> bool {
    zone.is_empty() && std::env::var_os("TENURE_ZONE").is_none_or(|value| !is_blank(&value))
}

impl ServiceArgs {
    /// The zone of `--zone` or its variable. An empty variable counts as unset, and `--zone ''` means
    /// `default`, as scripts for version 0.3.0 expect.
    pub(crate) fn given_zone(&self) -> Option<&str> {
        match self.zone.as_deref()? {
            zone if is_empty_zone_option(zone) => Some("default"),
            "" => None,
            zone => Some(zone),
        }
    }

    /// How long to look for a server that answers.
    pub(crate) fn timeout(&self) -> Duration {
        self.patience.unwrap_or(DEFAULT_PATIENCE)
    }
}

/// The arguments of `lock`.
#[derive(Debug, Args)]
pub(crate) struct LockArgs {
    #[command(flatten)]
    pub(crate) claim: ClaimArgs,
    /// Give up after waiting this long, such as 5m. At most 30d. Use it when a job must not hang. Default: wait until the lock is free.
    #[arg(long, short, value_name = "TIME", value_parser = parse_endless_wait, conflicts_with = "try_once")]
    pub(crate) wait: Option<Duration>,
    /// Fail at once if the lock is not free. Use it to skip a run while another one is in progress.
    #[arg(long = "try")]
    pub(crate) try_once: bool,
    /// Hold the lock this long even if the command ends. Use it with --try so that a short cron job runs on only one machine. The time
    /// counts from the grant, and tenure itself exits at once. At most 24h.
    #[arg(long, value_name = "TIME", value_parser = parse_min_hold_time, conflicts_with_all = ["grace", "expires"])]
    pub(crate) at_least: Option<Duration>,
    #[command(flatten)]
    pub(crate) order: NewestArgs,
    /// Exit with this code instead of 73 if --newest skips the run. Use 0 so that a skipped run does not fail its pipeline.
    #[arg(long, value_name = "N", requires = "newest")]
    pub(crate) skip_code: Option<u8>,
    /// Free the lock this long after the servers lose their connection to this process, instead of waiting for the ttl. Use it when a
    /// standby should take over quickly. A paused process or a silent machine is noticed after 3s. At least 2s.
    #[arg(long, value_name = "TIME", value_parser = parse_session_grace, conflicts_with = "expires", help_heading = ADVANCED)]
    pub(crate) grace: Option<Duration>,
    /// Do not stop the processes that the command leaves behind. Use it when the command starts a daemon, which then runs without the lock.
    #[arg(long)]
    pub(crate) leave_running: bool,
    #[command(flatten)]
    pub(crate) run: RunArgs,
}

fn parse_min_hold_time(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        time if time <= Duration::from_millis(TTL_MS_MAX) => Ok(time),
        _ => Err("the maximum is 24h".to_owned()),
    }
}

/// The command that `lock` or `work` runs, and how.
#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// Kill the command if it is still running this long after a stop signal. Use it when the command may hang during shutdown. Default:
    /// never.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) stop_timeout: Option<Duration>,
    /// Signals that ask the command to stop. Leave out HUP if the command reloads on it: omitted signals are only forwarded.
    #[arg(
        long,
        value_name = "SIGNAL,…",
        value_enum,
        value_delimiter = ',',
        ignore_case = true,
        default_value = "TERM,INT,HUP,QUIT",
        hide_possible_values = true
    )]
    pub(crate) stop_signals: Vec<StopSignal>,
    /// Print only errors, for example to avoid mail from cron.
    #[arg(long, short)]
    pub(crate) quiet: bool,
    /// Hold the lock for a wrapper, whose socket is standard input.
    #[arg(long, hide = true)]
    pub(crate) attached: bool,
    /// The part of --wait that passed before the wrapper was continued.
    #[arg(long, hide = true, requires = "attached", default_value_t = 0)]
    pub(crate) waited_ms: u64,
    #[command(flatten)]
    pub(crate) service: ServiceArgs,
    /// Command and its arguments.
    #[arg(last = true, required = true, value_name = "CMD")]
    pub(crate) command: Vec<OsString>,
}

impl RunArgs {
    /// The first word of the command.
    pub(crate) fn program(&self) -> &OsStr {
        self.command.first().map_or(OsStr::new(""), |word| word)
    }
}

/// The arguments of `acquire`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("lifetime").args(["ttl", "expires"]).multiple(true))]
#[command(mut_arg("wait", |wait| wait.default_value_if("when_free", "true", "forever")))]
pub(crate) struct AcquireCommandArgs {
    #[command(flatten)]
    pub(crate) acquire: AcquireArgs,
    /// Fail at once if the lock is not free. This is the default.
    #[arg(long = "try", conflicts_with = "wait")]
    try_once: bool,
    /// If the lock is held, queue the booking and exit with 0. Use it to be next without a running process. The booking waits for 30d or
    /// --wait, and its ttl starts at the grant. A token is printed only if the lock was free.
    #[arg(long, requires_all = ["owner", "lifetime"],
          conflicts_with_all = ["try_once", "while_pid", "newest", "or", "and", "overlap", "limits", "key"])]
    pub(crate) when_free: bool,
    /// Print no notices or warnings, to keep the log of a script short.
    #[arg(long, short)]
    pub(crate) quiet: bool,
    /// Renew the lock in the background while process PID is running. Use it to hold a lock across the steps of a CI job, and release it
    /// with the token.
    #[arg(long = "while", value_name = "PID", value_parser = parse_pid, conflicts_with_all = ["owner", "expires"])]
    pub(crate) while_pid: Option<Pid>,
    /// Be the process that renews for --while. Standard input is a socket of its parent.
    #[arg(long, hide = true, requires = "while_pid")]
    pub(crate) attached: bool,
    #[command(flatten)]
    pub(crate) order: NewestArgs,
}

/// The arguments that `acquire` and `explain` share.
#[derive(Debug, Args)]
pub(crate) struct AcquireArgs {
    #[command(flatten)]
    pub(crate) claim: ClaimArgs,
    /// Book the lock under this name. Use it when you want to renew or release the lock from another shell or machine, without the token.
    #[arg(long, value_name = "NAME", value_parser = parse_owner, conflicts_with = "key")]
    pub(crate) owner: Option<String>,
    /// Wait up to this long if the lock is held, instead of failing at once. At most 30d.
    #[arg(long, short, value_name = "TIME", default_value = "0s", value_parser = parse_wait_timeout)]
    pub(crate) wait: Duration,
    #[command(flatten)]
    pub(crate) view: ServiceOutputArgs,
}

/// The arguments of `explain`.
#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    #[command(flatten)]
    pub(crate) acquire: AcquireArgs,
    /// Show only whether this user has permission for the claim. You need 'read *' in all zones.
    #[arg(long = "as", value_name = "USER")]
    pub(crate) user: Option<String>,
}

/// The arguments of `release`.
#[derive(Debug, Args)]
pub(crate) struct ReleaseArgs {
    #[command(flatten)]
    pub(crate) grant: GrantProofArgs,
    /// Hand the lock to this waiting client, when it should go ahead of the others. `tenure show` prints the tickets.
    #[arg(long, value_name = "TICKET", value_parser = parse_number)]
    pub(crate) to: Option<u64>,
    /// Keep the lock closed until this long after it was granted, so that no other machine repeats the job. The lock opens earlier if its
    /// ttl ends first.
    #[arg(long, value_name = "TIME", value_parser = parse_min_hold_time, conflicts_with = "to")]
    pub(crate) at_least: Option<Duration>,
    /// With --owner, exit with 74 if that owner does not hold the lock. Use it to learn that a lock was lost.
    #[arg(long, requires = "owner", hide_short_help = true)]
    pub(crate) strict: bool,
    #[command(flatten)]
    pub(crate) trial: DryRunArgs,
    #[command(flatten)]
    pub(crate) service: ServiceArgs,
}

/// The option to explain a command without executing it.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct DryRunArgs {
    /// Check the request without changing anything: print which holders would lose a lock, or why the request would be refused.
    #[arg(long)]
    pub(crate) explain: bool,
}

/// The arguments of `show`.
#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Name of the lock.
    #[arg(value_name = "NAME", value_parser = parse_lock_name)]
    pub(crate) name: Key,
    #[command(flatten)]
    pub(crate) freshness: FreshnessArgs,
    #[command(flatten)]
    pub(crate) view: ServiceOutputArgs,
}

/// Whether an outdated answer is accepted.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct FreshnessArgs {
    /// Read from a single server. Use it when the cluster has lost its majority. The answer may be outdated.
    #[arg(long)]
    pub(crate) stale: bool,
}

/// Whether JSON output has every kind of claim.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct ShowReservedArgs {
    /// With --output json, include the claims for limits and items. Tables always have them.
    #[arg(long)]
    pub(crate) reserved: bool,
}

/// The arguments of `ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    /// Only locks whose path begins with PREFIX.
    #[arg(value_name = "PREFIX", value_parser = parse_lock_prefix)]
    pub(crate) prefix: Option<String>,
    /// Only locks whose name consists of matching pairs, such as 'env="prod" and shard>=5u8'.
    #[arg(long, value_name = "CONDITION", value_parser = selector_parser(), overrides_with = "selector")]
    pub(crate) selector: Option<Selector>,
    /// Only locks with matching labels, such as kind=gpu. Use it to list a pool.
    #[arg(long, value_name = "CONDITION", value_parser = selector_parser(), overrides_with = "labels")]
    pub(crate) labels: Option<Selector>,
    #[command(flatten)]
    pub(crate) held_by: HeldByArgs,
    /// Only locks with no other taints than these, such as broken=disk; '{}' for locks without taints.
    #[arg(long, value_name = "PAIRS", value_parser = tags_parser(), overrides_with = "tolerates")]
    pub(crate) tolerates: Option<Tags>,
    /// Sort by pairs, such as 'shard,-env', by 'waiting()' (the longest queue first), by 'random(7)', or by 'round-robin(NAME)' (beginning after NAME). Default: by name.
    #[arg(long, value_name = "NAMES", value_parser = sort_order_parser(), overrides_with = "sort")]
    pub(crate) sort: Option<Order>,
    /// Print at most N rows, for a quick look at a large zone. Default: all rows.
    #[arg(long, short = 'n', value_name = "N")]
    pub(crate) limit: Option<usize>,
    #[command(flatten)]
    pub(crate) kinds: ShowReservedArgs,
    #[command(flatten)]
    pub(crate) freshness: FreshnessArgs,
    #[command(flatten)]
    pub(crate) view: ServiceOutputArgs,
}

/// Selects locks by one of their holders.
#[derive(Debug, Args)]
pub(crate) struct HeldByArgs {
    /// Only locks held under this owner, to list someone's bookings.
    #[arg(long, value_name = "NAME", value_parser = parse_owner)]
    owner: Option<String>,
    /// Only locks that this user holds.
    #[arg(long, value_name = "NAME", value_parser = |text: &str| Ok::<_, String>(trim_pasted_value(text).to_owned()))]
    user: Option<String>,
}

impl HeldByArgs {
    pub(crate) fn filter(&self) -> HeldBy {
        let mut filter = HeldBy::default();
        filter.owner.clone_from(&self.owner);
        filter.user.clone_from(&self.user);
        filter
    }
}

/// The subcommands of `config`.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print the configuration.
    Show(ServiceOutputArgs),
    /// Change settings of the cluster: members_min, leader_location, election_timeout, tunnel, rights, history_age or history_size. freeze=off ends the freeze of a restore.
    Set(ConfigEditArgs),
    /// List the last changes and their authors, the newest first.
    History {
        /// List all changes from this time on instead, such as 30d or 2026-12-01, the oldest first.
        #[arg(long, value_name = "TIME", value_parser = time::parse_period_start)]
        from: Option<TypedTime>,
        #[command(flatten)]
        view: ServiceOutputArgs,
    },
}

/// The subcommands of `member`.
#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// List the servers.
    Ls(ServiceOutputArgs),
    /// Make another server the leader.
    Transfer {
        /// Number of the new leader. Default: the best-suited server.
        #[arg(value_name = "ID", value_parser = parse_number)]
        id: Option<u64>,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Change the addresses or the location of a server: peer, client, http, location.
    Set {
        /// Number of the server.
        #[arg(value_name = "ID", value_parser = parse_number)]
        id: u64,
        #[command(flatten)]
        edit: ConfigEditArgs,
    },
    /// Add a server (peer, client, http, location, role), and print its number. Then start the server.
    Add(ConfigEditArgs),
    /// Replace a server that is down, and print the command for the new machine. Or name the new server: peer, client, http, location.
    #[command(mut_arg("settings", |settings| settings.required(false)))]
    Replace {
        /// Number of the server to remove.
        #[arg(value_name = "ID", value_parser = parse_number)]
        id: u64,
        #[command(flatten)]
        edit: ConfigEditArgs,
    },
    /// Remove a server permanently.
    Remove(MemberArgs),
    /// Make a server a voter.
    Promote {
        #[command(flatten)]
        one: MemberArgs,
        /// Let the server store the log and vote, but serve no clients. Use it for a tiebreaker at a third site.
        #[arg(long)]
        quorum_only: bool,
    },
    /// Make a server an observer, which serves clients but does not vote.
    Demote(MemberArgs),
    /// Approve a server that has joined and waits for approval.
    Approve(MemberArgs),
    /// Stop a server from serving clients and leading, before maintenance.
    Drain {
        #[command(flatten)]
        one: MemberArgs,
        /// Wait until another server is the leader. Use it in a script that stops the server next.
        #[arg(long)]
        wait: bool,
    },
    /// Let a drained server serve clients and lead again.
    Undrain(MemberArgs),
    /// Create an invitation for a new server, and print its secret.
    Invite {
        /// Settings other than the defaults: role=observer, ttl=10m, approve=true.
        #[arg(value_name = "NAME=VALUE")]
        settings: Vec<String>,
        /// Number of invitations; each admits one server.
        #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=8))]
        count: u8,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Withdraw an invitation.
    Uninvite {
        /// First digits of its hash, from `tenure member ls`.
        #[arg(value_name = "HASH")]
        hash: String,
        #[command(flatten)]
        service: ServiceArgs,
    },
}

/// The arguments of a command about one member.
#[derive(Debug, Args)]
pub(crate) struct MemberArgs {
    /// Number of the server.
    #[arg(value_name = "ID", value_parser = parse_number)]
    pub(crate) id: u64,
    /// Fail unless this is still the latest change number in `tenure config show`. Use it to avoid overwriting another operator's change.
    #[arg(long, value_name = "CHANGE", value_parser = parse_number)]
    pub(crate) expect: Option<u64>,
    #[command(flatten)]
    pub(crate) service: ServiceArgs,
}

/// The arguments of `zone`.
#[derive(Debug, Args)]
pub(crate) struct ZoneArgs {
    /// Name of the zone, which `add` or `rm` may precede; or `ls` alone, to list the zones.
    #[arg(value_name = "ZONE")]
    pub(crate) name: String,
    /// Settings to change: locks, tickets, sessions, state, rate or group.
    #[arg(value_name = "NAME=VALUE")]
    pub(crate) settings: Vec<String>,
    /// Fail unless this is still the latest change number in `tenure config show`. Use it to avoid overwriting another operator's change.
    #[arg(long, value_name = "CHANGE", value_parser = parse_number)]
    pub(crate) expect: Option<u64>,
    #[command(flatten)]
    pub(crate) view: ServiceOutputArgs,
}

/// The arguments of a change to the shared configuration.
#[derive(Debug, Args)]
pub(crate) struct ConfigEditArgs {
    /// Settings to change. The others keep their values.
    #[arg(value_name = "NAME=VALUE", required = true)]
    pub(crate) settings: Vec<String>,
    /// Fail unless this is still the latest change number in `tenure config show`. Use it to avoid overwriting another operator's change.
    #[arg(long, value_name = "CHANGE", value_parser = parse_number)]
    pub(crate) expect: Option<u64>,
    #[command(flatten)]
    pub(crate) service: ServiceArgs,
}

/// The options for reaching the service, and the format of the output.
#[derive(Debug, Args)]
pub(crate) struct ServiceOutputArgs {
    #[command(flatten)]
    pub(crate) service: ServiceArgs,
    /// Print a table for people, or one JSON value per line for scripts.
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = OutputFormat::Table)]
    pub(crate) output: OutputFormat,
}

/// The lifetime of a lock.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Ttl {
    /// Ends this long after the last renewal.
    Lease(Duration),
    /// Lasts until it is released.
    None,
}
