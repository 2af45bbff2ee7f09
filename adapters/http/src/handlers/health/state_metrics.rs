//! Metrics that follow from the configuration and the state of this server. Each scrape makes them
//! anew, so a zone or group that is gone leaves no series behind.

use crate::context::AppState;
use crate::handlers::server_status::is_voter_missing;
use prometheus::proto::MetricFamily;
use prometheus::{Counter, GaugeVec, Opts, Registry};
use std::time::Duration;
use tenure_core::base::value_parsers::Address;
use tenure_core::config::{Access, Config, GroupStage, PlannedRole, SharedConfig};
use tenure_core::groups::Network as _;
use tenure_history::History;
use tenure_host::metrics::register;
use tenure_rt::clock;
use tenure_rt::net::is_same_address;

/// How long a scrape waits for the names of this server to resolve.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn measure(state: &AppState) -> Vec<MetricFamily> {
    let scrape = Scrape::default();
    let config = state.config.current();
    scrape.add_server(state, &config);
    scrape.add_keys(state, config.shared());
    scrape.add_storage(state, config.shared());
    scrape.add_zones(config.shared());
    scrape.add_groups(state, config.shared());
    scrape.add_members(config.shared(), has_moved(state, &config).await);
    scrape.0.gather()
}

/// Whether this server listens for its peers at another address than the configuration says.
async fn has_moved(state: &AppState, config: &Config) -> bool {
    let Some(member) = config.shared().member(config.me()) else {
        return false;
    };
    let comparing = is_same_address(&member.peer, &state.peer);
    clock::timeout(RESOLVE_TIMEOUT, comparing).await == Some(false)
}

#[derive(Default)]
struct Scrape(Registry);

impl Scrape {
    fn gauges(&self, name: &str, help: &str, labels: &[&str]) -> GaugeVec {
        register(&self.0, GaugeVec::new(Opts::new(name, help), labels))
    }

    fn gauge(&self, name: &str, help: &str, value: impl Into<f64>) {
        let gauges = self.gauges(name, help, &[]);
        gauges.with_label_values::<&str>(&[]).set(value.into());
    }

    fn add_server(&self, state: &AppState, config: &Config) {
        let help = "Unix time by this server's clock.";
        self.gauge(
            "tenure_time_seconds",
            help,
            clock::since_1970().as_secs_f64(),
        );
        let help = "Highest feature level that this program supports, or `TENURE_MAX_LEVEL`.";
        self.gauge("tenure_program_level", help, state.config.max_level().get());
        let help = "The setting `election_timeout`, as this server uses it.";
        let timeout = config.election_timeout().get().as_secs_f64();
        self.gauge("tenure_election_timeout_seconds", help, timeout);
        let help = "Whether an operator has drained this server.";
        self.gauge(
            "tenure_drained",
            help,
            config.shared().is_draining(config.me()),
        );
        let help = "Whether the cluster has two voters, and was built with more.";
        let is_missing = is_voter_missing(state, config.shared());
        self.gauge("tenure_voter_missing", help, is_missing);
        let help = "1 for a voter or an observer, and 0 for a quorum-only server.";
        self.gauge("tenure_serves_clients", help, config.takes_clients());
        let help = "Most connections of each protocol that this server accepts. Below 1,000, raise its limit on open files.";
        self.gauge("tenure_connections_max", help, state.connections_max as f64);
        let help = "Hash of this server's copy of the shared configuration. If servers differ for long, one is cut off or was started from a disk image.";
        self.gauge(
            "tenure_config_hash",
            help,
            config.shared().version().hash as u32,
        );
    }

    fn add_members(&self, shared: &SharedConfig, has_moved: bool) {
        let members = || shared.members().iter();
        let unapproved =
            members().filter(|member| matches!(member.next, Some(PlannedRole::Ask(_))));
        let help = "Servers that wait for an operator's approval.";
        self.gauge("tenure_members_unapproved", help, unapproved.count() as f64);
        let addresses = members().flat_map(|member| [&member.peer, &member.client, &member.http]);
        let invalid =
            addresses.filter(|address| !address.is_empty() && Address::parse(address).is_err());
        let wrong = invalid.count() + usize::from(has_moved);
        let help =
            "Configured addresses that are invalid, or at which this server does not listen.";
        self.gauge("tenure_wrong_addresses", help, wrong as f64);
    }

    fn add_keys(&self, state: &AppState, shared: &SharedConfig) {
        let keyring = state.keyring.current();
        let help = "Always 1. `id` identifies the token keys, and `rotation` is the last step of their rotation: `none`, `added` or `swapped`.";
        let info = self.gauges("tenure_token_key_info", help, &["id", "rotation"]);
        let step = keyring.last_rotation_step().unwrap_or("none");
        info.with_label_values(&[keyring.key_ids().as_str(), step])
            .set(1.0);
        let help = "Whether the token key file is unreadable, older than the key in use, or unrelated to it.";
        self.gauge(
            "tenure_token_key_file_refused",
            help,
            keyring.is_file_refused,
        );
        let help = "Whether this server uses TLS, and requires API keys.";
        self.gauge("tenure_requires_keys", help, keyring.cluster.is_some());
        let now = state.config.agreed_time();
        let rights = shared.rights();
        let users = rights.users_without_working_key(now, clock::time_of_day(), |key| {
            !keyring.has_revoked(key.hash)
        });
        let help = "Users whose API keys have all expired, or belong to a dropped token key.";
        self.gauge("tenure_users_without_key", help, users.len() as f64);
        let help = "Trust rules that admit other customers of a shared issuer, or whose sign-ins lack a permission because of its quota.";
        let faulty = rights.count_faulty_trust_rules();
        self.gauge("tenure_faulty_trust_rules", help, faulty as f64);
        let help = "Expired API keys that clients have sent to this server in the last eight days.";
        let usage = state.config.key_usage();
        let time_of_day = clock::time_of_day();
        let refused = rights
            .keys()
            .iter()
            .filter(|key| usage.is_sent_after_expiry(key, now, time_of_day));
        self.gauge("tenure_api_keys_refused", help, refused.count() as f64);
        let help = "Share that is used of each bound of the configuration.";
        let shares = self.gauges("tenure_config_used_ratio", help, &["bound"]);
        for bound in shared.bounds_at(state.config.stored_level()) {
            shares
                .with_label_values(&[bound.name])
                .set(bound.used as f64 / bound.max as f64);
        }
    }

    fn add_storage(&self, state: &AppState, shared: &SharedConfig) {
        let help = "Whether a user has the permission `backup`. Only then does an old backup cause an alert.";
        self.gauge(
            "tenure_backup_expected",
            help,
            shared.rights().expects_backups(),
        );
        let help = "Unix time at which a backup was last confirmed at this server; 0 if none was.";
        let last_backup = state.last_backup.time().unwrap_or_default();
        self.gauge("tenure_backup_end_seconds", help, last_backup.as_secs_f64());
        let history = state.history.as_ref();
        let help = "Whether this server could not open its history.";
        self.gauge("tenure_history_failed", help, history.is_none());
        let help = "Whether the disk has no room for the history to grow.";
        let is_short = history.is_some_and(History::is_short_of_space);
        self.gauge("tenure_history_short_of_space", help, is_short);
        let help = "Size of the events that the history deleted early for lack of room.";
        let evicted = register(
            &self.0,
            Counter::new("tenure_history_evicted_bytes_total", help),
        );
        evicted.inc_by(history.map_or(0, History::evicted_bytes) as f64);
    }

    fn add_zones(&self, shared: &SharedConfig) {
        let help = "Whether a `zone` is draining or frozen.";
        let closed = self.gauges("tenure_zone_closed", help, &["zone"]);
        for (id, zone) in shared.zones() {
            let is_closed = shared.access(*id) != Access::Open;
            closed
                .with_label_values(&[&zone.name])
                .set(is_closed.into());
        }
    }

    fn add_groups(&self, state: &AppState, shared: &SharedConfig) {
        let directory = shared.directory();
        let help = "Whether zones are being moved to another group. If it stays 1, servers of one group are down.";
        self.gauge(
            "tenure_move_running",
            help,
            directory.running_move().is_some(),
        );
        let owners = shared.zones().keys().map(|zone| directory.owner_of(*zone));
        let forgotten = owners.filter(|group| directory.stage_of(*group) == GroupStage::Forgotten);
        let help = "Zones that no server serves, because their group is forgotten.";
        self.gauge("tenure_zones_without_group", help, forgotten.count() as f64);
        let help = "Age of the oldest change of users or zones that a `group` lacks, or the time for which its link with `home` has been broken. Servers of `home` report all other groups, and other servers their own.";
        let lags = self.gauges("tenure_group_lag_seconds", help, &["group"]);
        for (id, group) in directory.groups() {
            if let Some(lag) = state.with_state(|groups| groups.lag_of(*id, state.now())) {
                lags.with_label_values(&[group.name()])
                    .set(lag.age.as_secs_f64());
            }
        }
    }
}
