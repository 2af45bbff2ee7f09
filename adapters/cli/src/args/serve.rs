//! The options of a server.

use super::parsers::{parse_duration, parse_http_address};
use super::webhook::NotifyArgs;
use crate::output::server_log::LogFormat;
use clap::{ArgGroup, Args};
use std::path::PathBuf;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::value_parsers::Address;
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_server::settings::parse_host_name;

// clap drops a `requires` if the required option conflicts with one that was given. So each option
// also names its conflicts, or it would be ignored.
/// The options that exclude those of a server with `--listen`.
const NOT_LISTEN: [&str; 2] = ["config", "dev"];
/// The options that exclude those of a development server.
const NOT_DEV: [&str; 2] = ["config", "listen"];
/// The options that exclude an invitation.
const NOT_JOIN: [&str; 3] = ["dev", "bootstrap", "restore"];

/// The arguments of `serve`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("placed").args(["config", "listen"]))]
pub(crate) struct ServeArgs {
    /// Configuration file of this server.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Run a development server, to try Tenure or to run tests. It listens on loopback and needs no configuration.
    #[arg(long, conflicts_with = "config")]
    pub(crate) dev: bool,
    /// Let the development server use TLS. With --listen on loopback, use --require-keys; at other addresses TLS is always on.
    #[arg(long, requires = "dev", conflicts_with_all = ["config", "listen", "bootstrap", "restore"])]
    pub(crate) tls: bool,
    /// Require an API key on loopback too. Use it behind a proxy, or on a shared machine. Operators use --root. The setting is saved in the
    /// data directory.
    #[arg(long, requires = "listen", conflicts_with_all = ["config", "dev"])]
    pub(crate) require_keys: bool,
    /// Undo --require-keys of an earlier start.
    #[arg(long, requires = "listen", conflicts_with_all = ["config", "dev", "require_keys"], hide_short_help = true)]
    pub(crate) no_require_keys: bool,
    /// Create a new cluster with this server as its first member, or with all `hosts` of its file.
    #[arg(long, conflicts_with_all = ["dev", "join"])]
    pub(crate) bootstrap: bool,
    /// Create a new cluster from a backup of `tenure snapshot save`, with this server as its first member. Stop the old cluster first.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["dev", "bootstrap"])]
    pub(crate) restore: Option<PathBuf>,
    /// With --restore: grant nothing for this time, while leases of the lost cluster may still run. Give the longest ttl in use.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, requires = "restore",
          conflicts_with_all = ["dev", "bootstrap", "invite", "token_file", "location"])]
    pub(crate) freeze: Option<Duration>,
    /// Restore the backup of a group as a cluster without groups. All other groups must be stopped for good.
    #[arg(long, requires = "restore", conflicts_with_all = ["dev", "bootstrap", "join", "invite", "token_file", "location"], hide_short_help = true)]
    pub(crate) alone: bool,
    /// While the group home is restored: do not wait for these groups, whose servers are stopped for good.
    #[arg(long, value_name = "GROUP,…", value_delimiter = ',', requires = "restore",
          conflicts_with_all = ["dev", "bootstrap", "alone", "invite", "token_file", "location"], hide_short_help = true)]
    pub(crate) forget: Vec<String>,
    /// Address for HTTP clients, if there is no configuration file. Native clients use the next port, other servers the one after that.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["config", "dev"], requires = "data", value_parser = parse_http_address)]
    pub(crate) listen: Option<Address>,
    /// Join a cluster: HTTP addresses of its members or of a load balancer. Once it has joined, a server that finds no
    /// other member asks here for their addresses. With --restore: servers of other groups. To restore home, all of them
    /// must answer; for another group, one is enough.
    #[arg(
        long,
        value_name = "HOST:PORT,…",
        value_delimiter = ',',
        requires = "placed",
        conflicts_with = "dev",
        value_parser = parse_http_address
    )]
    pub(crate) join: Vec<Address>,
    /// Invitation that `tenure member invite` printed, or @FILE with it.
    #[arg(
        long,
        value_name = "SECRET",
        requires = "join",
        conflicts_with = "token_file",
        conflicts_with_all = NOT_JOIN
    )]
    pub(crate) invite: Option<String>,
    /// File with the invitation that `tenure member invite` printed.
    #[arg(long, value_name = "FILE", requires = "join", conflicts_with_all = NOT_JOIN)]
    pub(crate) token_file: Option<PathBuf>,
    /// Location of a joining server, from region to room, such as au.perth.dh4. Set it if the cluster's `leader_location` should prefer a
    /// site.
    #[arg(long, value_name = "PLACE", requires = "join", conflicts_with = "config", conflicts_with_all = NOT_JOIN)]
    pub(crate) location: Option<String>,
    /// Host by which others reach this server, if it differs from --listen: a name, or the outer address of a container or router.
    #[arg(long, value_name = "HOST", requires = "listen", conflicts_with_all = NOT_LISTEN)]
    pub(crate) advertise: Option<String>,
    /// Further hosts by which clients reach this server, such as a load balancer. Its certificate names them.
    #[arg(long, value_name = "HOST,…", value_delimiter = ',', requires = "listen", conflicts_with_all = NOT_LISTEN, value_parser = parse_host_name)]
    pub(crate) names: Vec<String>,
    /// File with the token key, the same on every server. Default: the first server creates it in its data directory.
    #[arg(long, value_name = "FILE", requires = "listen", conflicts_with_all = NOT_LISTEN)]
    pub(crate) token_key: Option<PathBuf>,
    /// Number of development servers, each in its own process. Use 3 to try a failover.
    #[arg(long, value_name = "N", requires = "dev", conflicts_with_all = NOT_DEV, default_value_t = 1,
          value_parser = clap::value_parser!(u16).range(1..=9))]
    pub(crate) servers: u16,
    /// Data directory. Default with --dev: ./tenure-dev.
    #[arg(long, value_name = "DIR", conflicts_with = "config")]
    pub(crate) data: Option<PathBuf>,
    /// Port for HTTP; native clients and other servers use the next two. Each further development server uses ports ten higher.
    #[arg(long, requires = "dev", conflicts_with_all = NOT_DEV, default_value_t = tenure_server::settings::DEV_PORT,
          value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub(crate) port: u16,
    /// Run only this one of the development servers, to restart it after it was killed.
    #[arg(long, value_name = "ID", requires = "dev", conflicts_with_all = NOT_DEV)]
    pub(crate) member: Option<u16>,
    // The configuration file has no such field, since the previous version would refuse it after a rollback.
    /// Keep the cluster at this level, so that an upgrade can be rolled back. Version 0.5 has level 6.
    #[arg(long, value_name = "LEVEL", env = super::env_var_unless_empty("TENURE_MAX_LEVEL"), value_parser = parse_max_level, hide_short_help = true)]
    pub(crate) max_level: Option<Level>,
    /// How often the files of certificates and of the token key are read [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, hide = true)]
    pub(crate) look_every: Option<Duration>,
    #[command(flatten)]
    pub(crate) notify: NotifyArgs,
    /// Format of the log on standard error. `TENURE_LOG` sets the level: `warn`, `info`, `debug`.
    #[arg(
        long,
        value_name = "FORMAT",
        env = super::env_var_unless_empty("TENURE_LOG_FORMAT"),
        value_enum,
        ignore_case = true,
        default_value_t
    )]
    pub(crate) log_format: LogFormat,
    /// Stop when standard input ends, and print the leader on standard output.
    #[arg(long, requires = "member", hide = true)]
    pub(crate) attached: bool,
}

fn parse_max_level(text: &str) -> Result<Level, &'static str> {
    let level = trim_pasted_value(text).parse().ok().and_then(Level::new);
    level
        .filter(|level| *level >= Level::VERSION_0_4)
        .ok_or("expected 5, 6 or 7: the level of version 0.4, 0.5 or 0.6")
}

#[cfg(test)]
mod tests {
    use crate::commands::Cli;
    use clap::Parser as _;

    #[test]
    fn an_option_that_would_have_no_effect_is_refused() {
        let (config, listen, dev) = ("--config f", "--listen h:1 --data d", "--dev");
        for (option, ways) in [
            ("--join h:1 --invite i", &[config, listen][..]),
            ("--join h:1 --token-file f", &[config, listen]),
            ("--join h:1 --location l", &[listen]),
            ("--location l", &[]),
            ("--invite i", &[]),
            ("--restore f --freeze 30d", &[config, listen]),
            ("--freeze 1h", &[]),
            ("--bootstrap --freeze 1h", &[]),
            ("--join h:1 --invite i --freeze 1h", &[]),
            ("--token-file f", &[]),
            ("--advertise h", &[listen]),
            ("--names h", &[listen]),
            ("--token-key f", &[listen]),
            ("--require-keys", &[listen]),
            ("--no-require-keys", &[listen]),
            ("--servers 3", &[dev]),
            ("--port 7700", &[dev]),
            ("--member 1", &[dev]),
            ("--tls", &[dev]),
            ("--log-format JSON", &[config, listen, dev]),
        ] {
            for way in [config, listen, dev] {
                let line = format!("tenure serve {way} {option}");
                let parsed = Cli::try_parse_from(line.split(' '));
                assert_eq!(parsed.is_ok(), ways.contains(&way), "{line}");
            }
        }
    }
}
