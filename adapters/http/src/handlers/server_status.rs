//! The status of each server, as that server reports it. These are the numbers of the metrics, for
//! people and their tools.

use crate::client::{HttpRequest, is_foreign_answer, is_unknown_host, send_to_host};
use crate::context::{AppState, Context};
use crate::handlers::config::change::format_config_hash;
use crate::handlers::config::role_name;
use crate::response::json_document::{documents, json_ok_without_slot};
use crate::response::problem::{HandlerResult, Problem};
use crate::state::token_derived_keys::Keyring;
use prometheus::proto::{Metric, MetricFamily};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::to_raw_value;
use std::borrow::Cow;
use std::fmt::Display;
use std::io;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{NodeId, TraceId};
use tenure_core::config::{Config, Member, Role, SharedConfig};
use tenure_core::node::input::ClientRequest;
use tenure_core::node::output::{Failure, QueryResult, Reply, ServerList};
use tenure_rt::clock::{self, millis};
use tenure_rt::net::Dialer;
use tenure_rt::spawn;

/// How long a server may take to report its status.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Whether the cluster has shrunk to two voters.
pub(crate) fn is_voter_missing(state: &AppState, shared: &SharedConfig) -> bool {
    let voters = |config: &SharedConfig| config.membership().seats().len();
    let had_more = |genesis| match voters(&genesis) {
        // The second voter begins epoch 2. Of later epochs, only their number is stored.
        1 => shared.epoch().get() > 2 && shared.highest_node_id().get() > 2,
        founders => founders > 2,
    };
    voters(shared) == 2 && SharedConfig::parse(&state.genesis).is_ok_and(had_more)
}

documents! {
    /// The status of a server. One of another version may report fewer fields.
    pub(with_defaults) struct StatusBody of(
        state: &AppState,
        config: &Config,
        keyring: &Keyring,
        numbers: &MetricValues,
        leader: Option<NodeId>,
        refuses: Option<Problem>,
    ) {
        id: u64 = config.me().get(),
        /// The address for its peers. The configuration may still have an earlier address.
        peer: String = state.peer.clone(),
        /// The HTTP addresses of the other `hosts` in its configuration file.
        other_hosts?: Vec<String> = state.other_hosts.clone(),
        version: String = env!("CARGO_PKG_VERSION").to_owned(),
        /// The ID of its cluster.
        cluster?: Option<String> = Some(config.cluster().to_string()),
        /// With groups: the ID by which clients know all of them, if it differs.
        home?: Option<String> = Some(config.shared().home_cluster()).filter(|home| *home != config.cluster()).map(|home| home.to_string()),
        /// The level of the rules that the cluster uses. Absent until the server has applied an entry.
        level?: Option<u64> = Some(numbers.integer_value("tenure_level")).filter(|level| *level > 0),
        /// The highest level that its program knows.
        program_level?: Option<u16> = Some(Level::LATEST.get()),
        /// Its `TENURE_MAX_LEVEL`, if that keeps the cluster below `program_level`.
        max_level?: Option<u16> = Some(state.config.max_level()).filter(|level| *level < Level::LATEST).map(Level::get),
        state: String = String::from(match leader {
            Some(leader) if leader == config.me() => "leader",
            Some(_) => "follower",
            None => "candidate",
        }),
        leader: Option<u64> = leader.map(NodeId::get),
        /// Why it grants no new locks, if that is so although there is a leader.
        refuses?: Option<String> = refuses.map(|problem| problem.detail().to_owned()),
        uptime_ms: u64 = millis(state.metrics.uptime()),
        /// Its own clock, since 1970.
        clock_ms: u64 = millis(clock::since_1970()),
        change: u64 = config.shared().version().change.get(),
        hash: String = format_config_hash(config.shared().version()),
        epoch: u64 = config.shared().epoch().get(),
        /// It is the only member that votes, so it needs no other server to lead.
        sole_voter?: bool = config.quorum() == 1 && config.shared().member(config.me()).is_some_and(|own| own.role == Role::Voter),
        /// The cluster has two voters, and was built with more.
        voter_missing?: bool = is_voter_missing(state, config.shared()),
        decided: u64 = numbers.integer_value("tenure_log_decided_slot"),
        applied: u64 = numbers.integer_value("tenure_log_applied_slot"),
        elections_won: u64 = numbers.integer_value("tenure_elections_won_total"),
        locks: u64 = numbers.integer_value("tenure_locks"),
        grants: u64 = numbers.integer_value("tenure_grants"),
        tickets: u64 = numbers.integer_value("tenure_tickets"),
        sessions: u64 = numbers.integer_value("tenure_sessions"),
        /// How many events of locks there were since the server started.
        lock_changes: u64 = numbers.integer_value("tenure_lock_changes_total"),
        syncs: u64 = numbers.sync_count_and_mean().0,
        /// The average duration of a sync since the server started.
        sync_ms: f64 = numbers.sync_count_and_mean().1,
        /// The median duration of the last 15 syncs.
        recent_sync_ms: f64 = numbers.first_value("tenure_log_sync_recent_seconds") * 1000.0,
        /// The longest time for which it answered nothing, in the last one to two minutes.
        longest_round_ms?: Option<f64> = Some(numbers.first_value("tenure_round_longest_seconds") * 1000.0),
        disk: DiskBody = DiskBody::of(numbers),
        /// It can't open its history, and keeps none.
        history_failed?: bool = state.history.is_none(),
        /// The disk has little or no room for the history to grow.
        history_short_of_space?: bool = state.history.as_ref().is_some_and(|history| history.is_short_of_space()),
        /// The size of the events that its history has deleted early for lack of room, since the server started.
        history_evicted_bytes?: u64 = state.history.as_ref().map_or(0, |history| history.evicted_bytes()),
        /// When a client last confirmed a backup at this server, by its clock, since 1970.
        last_backup_ms?: Option<u64> = state.last_backup.time().map(millis),
        /// The gaps in its history that it may still copy from other servers.
        history_gaps?: u64 = numbers.labeled_value("tenure_history_gaps", "copying"),
        /// The ID of its token key. Servers with the same key have the same ID.
        token_key: String = keyring.key_ids(),
        /// Its token key file is unreadable, older than the key in use, or unrelated to it.
        token_key_file_refused?: bool = keyring.is_file_refused,
        /// The last step of a rotation of the token key. `added`: the new key is accepted. `swapped`: the
        /// new key signs. Present only during a rotation.
        rotation?: Option<String> = keyring.last_rotation_step().map(str::to_owned),
        /// The number of grants and sessions that may have tokens of the old token key. Present only
        /// during a rotation, when all servers sign with the new key.
        older_tokens?: Option<usize> = keyring.old_token_count,
        /// Up to five of the locks among them, as `LOCK in zone ZONE`.
        older_locks?: Option<Vec<String>> = keyring.old_token_count
            .map(|_| keyring.old_token_locks.to_vec()),
        /// The time until the last sign-in that may need the old token key has expired.
        older_logins_ms?: Option<u64> = keyring.old_signed_keys_time_left(config.shared().rights()).map(millis),
        /// How long the operator's certificate for this server is still valid. Present only if it is to be
        /// renewed.
        certificate_remaining_ms?: Option<u64> = state.operator_certs.time_left_if_expiring().map(millis),
        /// The maximum number of HTTP connections. For native clients it is the same.
        connections_max: u64 = state.connections_max as u64,
        faults: FaultsBody = FaultsBody::of(numbers),
    }

    /// Counts of events that should never happen, since the server started.
    pub(with_defaults) struct FaultsBody of(numbers: &MetricValues) {
        clock: u64 = numbers.labeled_value("tenure_faults_total", "clock"),
        lost_data: u64 = numbers.labeled_value("tenure_faults_total", "lost_data"),
        snapshot: u64 = numbers.labeled_value("tenure_faults_total", "snapshot"),
    }

    /// The usage of its disk.
    pub(with_defaults) struct DiskBody of(numbers: &MetricValues) {
        log_bytes: u64 = numbers.labeled_value("tenure_disk_used_bytes", "log"),
        snapshots_bytes: u64 = numbers.labeled_value("tenure_disk_used_bytes", "snapshots"),
        history_bytes: u64 = numbers.labeled_value("tenure_disk_used_bytes", "history"),
        free_bytes: u64 = numbers.integer_value("tenure_disk_free_bytes"),
        /// Absent if the file system does not limit the number of files.
        free_inodes?: Option<u64> = numbers.optional_integer("tenure_disk_free_inodes"),
        full: bool = numbers.integer_value("tenure_disk_full") == 1,
    }

    /// The status of each server.
    struct ServersBody {
        servers: Vec<ServerBody>,
    }

    /// A member and the status that it reported.
    pub struct ServerBody of(member: Member, answer: Result<StatusBody, ServerError>) {
        id: u64 = member.node.get(),
        http: String = member.http,
        location: String = member.location,
        role: Cow<'static, str> = role_name(member.role).into(),
        status?: Option<StatusBody> = answer.as_ref().ok().cloned(),
        /// Why there is no status.
        error?: Option<String> = answer.as_ref().err().map(|error| error.text.clone()),
        /// The cause of `error`. Servers before version 0.6 omit it, and later ones may add values.
        #[serde(deserialize_with = "crate::response::json_document::none_if_unreadable")]
        error_kind?: Option<ServerErrorKind> = answer.err().map(|error| error.kind),
    }
}

/// Why a server has not reported its status.
#[derive(Clone, Copy, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
#[expect(missing_docs, reason = "the schema needs no descriptions of these")]
pub enum ServerErrorKind {
    ConnectionRefused,
    TimedOut,
    Unreachable,
    UnknownHost,
    OtherCluster,
    OtherMember,
    OtherProgram,
    NotServing,
}

impl ServerErrorKind {
    /// The kind of an error of [`send_to_host`].
    #[must_use]
    pub fn of(error: &io::Error) -> Self {
        match error.kind() {
            _ if is_unknown_host(error) => Self::UnknownHost,
            _ if is_foreign_answer(error) => Self::OtherProgram,
            io::ErrorKind::ConnectionRefused => Self::ConnectionRefused,
            io::ErrorKind::TimedOut => Self::TimedOut,
            io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => Self::Unreachable,
            _ => Self::NotServing,
        }
    }

    fn with_text(self, text: impl Display) -> ServerError {
        ServerError {
            kind: self,
            text: text.to_string(),
        }
    }
}

struct ServerError {
    kind: ServerErrorKind,
    text: String,
}

pub(crate) async fn show_local(context: Context, _: Box<()>) -> HandlerResult {
    context.require_global_read_right().await?;
    Ok(json_ok_without_slot(&local_status(&context).await))
}

pub(crate) async fn show_all(context: Context, _: Box<()>) -> HandlerResult {
    context.require_global_read_right().await?;
    let cloned = context.clone();
    let fetch =
        async { to_raw_value(&fetch_all_statuses(cloned).await).expect("a status is always JSON") };
    let servers = context.state().status_cache.get_or_fetch(fetch).await;
    let servers = servers.ok_or_else(|| Problem::from_failure(&Failure::NoQuorum))?;
    Ok(json_ok_without_slot(&&*servers))
}

/// Asks all servers at the same time, so this takes as long as the slowest one.
async fn fetch_all_statuses(context: Context) -> ServersBody {
    let config = context.config();
    let members = config.members().iter().cloned();
    let tasks: Vec<_> = members
        .map(|member| spawn(fetch_member_status(context.clone(), member)))
        .collect();
    let mut servers = Vec::with_capacity(tasks.len());
    for server in tasks {
        servers.extend(server.await);
    }
    ServersBody { servers }
}

async fn fetch_member_status(context: Context, member: Member) -> ServerBody {
    let answer = if member.node == context.config().me() {
        Ok(local_status(&context).await)
    } else {
        fetch_remote_status(&context.state().dialer, &member.http, context.trace_id()).await
    };
    let own = context.config().cluster().to_string();
    let answer = answer.and_then(|status| match &status.cluster {
        Some(other) if *other != own => Err(ServerErrorKind::OtherCluster
            .with_text(format!("it belongs to another cluster, {other}"))),
        _ if status.id != member.node.get() => Err(ServerErrorKind::OtherMember
            .with_text(format!("server {} answers at its address", status.id))),
        _ => Ok(status),
    });
    ServerBody::of(member, answer)
}

async fn fetch_remote_status(
    dialer: &Dialer,
    http: &str,
    trace: TraceId,
) -> Result<StatusBody, ServerError> {
    let request = HttpRequest {
        traceparent: Some(&trace.to_traceparent()),
        ..HttpRequest::get("/v1/server")
    };
    let response = clock::timeout(TIMEOUT, send_to_host(dialer, http, &request)).await;
    match response {
        Some(Ok((200, body))) => serde_json::from_value(body)
            .map_err(|error| ServerErrorKind::NotServing.with_text(error)),
        Some(Ok((status, problem))) => {
            let detail = problem["detail"].as_str().unwrap_or_default();
            Err(ServerErrorKind::NotServing.with_text(format!("{status} {detail}")))
        }
        Some(Err(error)) => Err(ServerErrorKind::of(&error).with_text(error)),
        None => Err(ServerErrorKind::TimedOut.with_text("no answer within 1 s")),
    }
}

/// The status of this server. It is available even if the node does not answer; then it names no
/// leader.
async fn local_status(context: &Context) -> StatusBody {
    let context = &context.for_internal_query();
    let state = context.state();
    let config = context.config();
    let leader = match clock::timeout(TIMEOUT / 2, context.query_node(ClientRequest::Servers)).await
    {
        Some(Ok(Reply::Read(_, QueryResult::Servers(ServerList { leader, .. })))) => leader,
        _ => None,
    };
    let refuses = match leader {
        Some(_) if config.takes_clients() => {
            let refused = clock::timeout(TIMEOUT / 4, context.probe_acquire_refusal());
            refused.await.flatten()
        }
        _ => None,
    };
    let numbers = MetricValues(state.metrics.registry.gather());
    let keyring = state.keyring.current();
    StatusBody::of(state, &config, &keyring, &numbers, leader, refuses)
}

/// The current values of the metrics.
pub(crate) struct MetricValues(Vec<MetricFamily>);

impl MetricValues {
    fn series(&self, name: &str) -> &[Metric] {
        let family = self.0.iter().find(|family| family.name() == name);
        family.map_or(&[], MetricFamily::get_metric)
    }

    fn first_value(&self, name: &str) -> f64 {
        self.series(name).first().map_or(0.0, metric_value)
    }

    fn integer_value(&self, name: &str) -> u64 {
        self.first_value(name) as u64
    }

    fn optional_integer(&self, name: &str) -> Option<u64> {
        Some(metric_value(self.series(name).first()?) as u64)
    }

    fn labeled_value(&self, name: &str, label: &str) -> u64 {
        let is_it = |series: &&Metric| series.get_label().iter().any(|pair| pair.value() == label);
        self.series(name)
            .iter()
            .find(is_it)
            .map_or(0.0, metric_value) as u64
    }

    /// The number of syncs, and their average duration in milliseconds.
    fn sync_count_and_mean(&self) -> (u64, f64) {
        let series = self.series("tenure_log_sync_duration_seconds").first();
        series.map_or((0, 0.0), |series| {
            let times = series.get_histogram();
            let count = times.get_sample_count();
            let seconds = times.get_sample_sum();
            (count, seconds * 1000.0 / (count.max(1) as f64))
        })
    }
}

/// The value of a gauge or a counter. The other one is zero.
fn metric_value(series: &Metric) -> f64 {
    series.get_gauge().get_value() + series.get_counter().get_value()
}
