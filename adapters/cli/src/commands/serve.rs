//! `tenure serve`: runs one server in this process.

use crate::args::ServeArgs;
use crate::commands::serve::dev_cluster::DevCluster;
use crate::connect::saved_login;
use crate::output::exit::{Code, Exit};
use crate::output::server_log;
use crate::output::text::join_with;
use crate::system;
use rustix::time::{ClockId, clock_gettime};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_client::settings::DEFAULT_ENDPOINTS;
use tenure_core::base::value_parsers::{Address, Invitation};
use tenure_core::node::output::HaltReason;
use tenure_core::wire::peer::HelloRefusal;
use tenure_rt::signal::StopSignals;
use tenure_rt::sync::{Notify, watch};
use tenure_rt::{blocking_calls, clock, lock, select, spawn};
use tenure_server::console::{shell_quote, stderr_writer, stdout_writer};
use tenure_server::notify::{Notifier, Reporter};
use tenure_server::settings::resolve_path;
use tenure_server::{
    BootstrapError, ClusterSource, CounterReader, HostError, Join, JoinCredential, JoinError,
    Restore, Server, Settings, StartError, Status, StoppedServer, TokenKeyLocation,
};

pub(crate) mod dev_cluster;
pub(crate) mod setup;

pub(crate) fn run(serve: &ServeArgs) -> Result<(), Exit> {
    server_log::init(serve.log_format, if serve.dev { "warn" } else { "info" })?;
    if !serve.dev && !system::RUNS_PRODUCTION_SERVERS {
        return Err(Exit::config(
            "a server for production runs only on Linux. To try Tenure here, run `tenure serve --dev`",
        ));
    }
    if serve.attached {
        system::set_process_name("tenure");
    }
    let ended = run_with_restarts(serve);
    stdout_writer::flush();
    stderr_writer::flush();
    ended
}

fn run_with_restarts(serve: &ServeArgs) -> Result<(), Exit> {
    let webhook = serve.notify.webhook()?;
    if serve.dev && serve.member.is_none() && serve.servers > 1 {
        return dev_cluster::run(serve);
    }
    let (mut settings, mut banner) = build_settings(serve)?;
    settings.is_dev = serve.dev;
    settings.max_level = serve.max_level.unwrap_or_default();
    settings.poll_interval = serve.look_every.unwrap_or(settings.poll_interval);
    let parent = serve.attached.then(ParentProcess::spawn_reader);
    settings.webhook = webhook.or(settings.webhook);
    let notifier = Notifier::start()?;
    let added = notifier.add_webhook(&settings);
    added.map_err(Exit::with_subject(Code::Config, "notify"))?;
    let mut bind_timeout = Duration::ZERO;
    loop {
        // Each start has its own runtime, which closes everything that the previous start had open.
        let served = run_server_once(
            serve,
            &settings,
            banner.take(),
            parent.as_deref(),
            notifier.reporter(),
            bind_timeout,
        );
        let Some(Ended {
            server,
            was_stopped,
        }) = blocking_calls::block_on(served)??
        else {
            return Ok(());
        };
        match server.close() {
            Ok(()) => return Ok(()),
            Err(HostError::Halt(HaltReason::Role { .. })) if was_stopped => return Ok(()),
            Err(HostError::Halt(HaltReason::Role { epoch })) => {
                tracing::info!(%epoch, "the role of this server has changed: it restarts itself");
                notifier.reporter().on_starting();
            }
            Err(error) => return Err(host_error_to_exit(error)),
        }
        settings = settings.for_restart();
        bind_timeout = REOPEN_TIMEOUT;
    }
}

/// How long a server that is opened again waits for its own addresses.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(5);
const REOPEN_PAUSE: Duration = Duration::from_millis(20);

/// The settings according to the arguments, and the text to print once the server runs.
fn build_settings(serve: &ServeArgs) -> Result<(Settings, Option<String>), Exit> {
    for (flag, path) in [
        ("--config", &serve.config),
        ("--data", &serve.data),
        ("--restore", &serve.restore),
        ("--token-file", &serve.token_file),
        ("--token-key", &serve.token_key),
    ] {
        let Some(path) = path else { continue };
        resolve_path(Path::new(""), path).map_err(Exit::with_subject(Code::Usage, flag))?;
    }
    if let Some(listen) = &serve.listen {
        let data = serve.data.clone().unwrap_or_default();
        let origin = cluster_source(serve)?;
        let token_key = choose_token_key(serve, &data, &origin)?;
        let mut settings =
            Settings::from_address(listen, serve.advertise.as_deref(), origin, data, token_key)
                .map_err(Exit::config)?;
        settings.names.clone_from(&serve.names);
        let is_given = serve.require_keys || serve.no_require_keys;
        settings.set_require_keys(is_given.then_some(serve.require_keys));
        settings.member.location = serve.location.clone().unwrap_or_default();
        let founds = serve.bootstrap || serve.restore.is_some();
        let founded = founds.then(|| cluster_founded_message(&settings));
        return Ok((settings, founded));
    }
    if let Some(path) = &serve.config {
        // systemd does not retry a wrong configuration.
        let mut settings =
            Settings::load(path).map_err(|error| match error.may_be_temporary() {
                true => Exit::system(error),
                false => Exit::config(error),
            })?;
        if serve.bootstrap {
            let founds = settings.set_bootstrap();
            founds.map_err(Exit::with_subject(Code::Config, path.display()))?;
        }
        let applied = match cluster_source(serve)? {
            ClusterSource::Restore(restore) => settings.set_restore(restore),
            ClusterSource::Join(join) => settings.set_join(join),
            _ => Ok(()),
        };
        applied.map_err(Exit::with_subject(Code::Config, path.display()))?;
        return Ok((settings, None));
    }
    if serve.restore.is_some() {
        let hint = "--restore needs --listen HOST:PORT and --data DIR, or --config FILE";
        return Err(Exit::usage(hint));
    }
    if !serve.dev {
        let hint = "add --dev for a development server, or --config FILE for a member of a cluster";
        return Err(Exit::usage(hint));
    }
    let dev = DevCluster::from_args(serve);
    let Some(member) = serve.member else {
        let mut settings = Settings::for_dev_server(&dev.data, serve.port);
        settings.tls = serve.tls;
        let banner = format_banner("one development server", &settings);
        return Ok((settings, Some(banner)));
    };
    let servers = serve.servers;
    if member == 0 || member > servers {
        let message = format!("--member {member}: expected a number from 1 to {servers}");
        return Err(Exit::config(message));
    }
    let settings = dev.settings(member);
    let name = format!("development server {member} of {servers}");
    let banner = format_banner(&name, &settings);
    Ok((settings, (!serve.attached).then_some(banner)))
}

/// The token key from the arguments. Without one, the key that the server made when it founded its
/// cluster.
fn choose_token_key(
    serve: &ServeArgs,
    data: &Path,
    origin: &ClusterSource,
) -> Result<TokenKeyLocation, Exit> {
    match (&serve.token_key, origin) {
        (Some(file), _) => Ok(TokenKeyLocation::Shared(file.clone())),
        (None, ClusterSource::Join(join))
            if join.needs_external_token_key(data, serve.require_keys) =>
        {
            if data.join("superblock").exists() {
                let own = TokenKeyLocation::in_data_dir(data);
                let key = own.path().display();
                return Err(Exit::config(format!(
                    "token key {key} does not exist: put it back, or copy it from another server. If it is \
                     in another place, add --token-key FILE"
                )));
            }
            let message = "--join needs --token-key FILE: copy this file from another member";
            Err(Exit::usage(message))
        }
        (None, _) => Ok(TokenKeyLocation::in_data_dir(data)),
    }
}

fn cluster_source(serve: &ServeArgs) -> Result<ClusterSource, Exit> {
    if serve.bootstrap {
        return Ok(ClusterSource::Bootstrap(None));
    }
    if let Some(backup) = &serve.restore {
        return Ok(ClusterSource::Restore(Restore {
            file: backup.clone(),
            join: serve.join.iter().map(Address::to_string).collect(),
            is_alone: serve.alone,
            forget: serve.forget.clone(),
            freeze: serve.freeze.unwrap_or_default(),
        }));
    }
    if serve.join.is_empty() {
        return Ok(ClusterSource::FromDataDir);
    }
    let file = serve.token_file.clone().map(JoinCredential::TokenFile);
    Ok(ClusterSource::Join(Join {
        addresses: serve.join.iter().map(Address::to_string).collect(),
        proof: match &serve.invite {
            Some(invite) => Some(read_invitation(invite)?),
            None => file,
        },
    }))
}

/// An invitation, or `@` and a file that contains one. With a file, the list of processes does not
/// show the secret.
fn read_invitation(argument: &str) -> Result<JoinCredential, Exit> {
    if let Some(file) = argument.strip_prefix('@') {
        return Ok(JoinCredential::TokenFile(file.into()));
    }
    parse_invitation(argument).map(JoinCredential::Invitation)
}

fn parse_invitation(argument: &str) -> Result<Invitation, Exit> {
    let message = "--invite: not an invitation: `tenure member invite` prints one, tnr_…_…";
    Invitation::parse(argument).ok_or_else(|| Exit::usage(message))
}

/// The next step for an operator who has founded a cluster.
fn cluster_founded_message(settings: &Settings) -> String {
    let version = env!("CARGO_PKG_VERSION");
    let data = shell_quote::quote(settings.data.display());
    format!(
        "Tenure {version}: new cluster, TLS on. Next: tenure member invite --count 2 --root {data}\n"
    )
}

/// The warning for an operator who has founded a cluster on loopback.
fn no_tls_warning() -> String {
    format!(
        "Tenure {}: new cluster on loopback, no TLS: every local program has full access. For TLS and API keys, \
         start with --require-keys, or with another address than loopback\n",
        env!("CARGO_PKG_VERSION")
    )
}

/// A server that has run.
struct Ended {
    server: StoppedServer,
    /// Whether a signal or the parent process has stopped it.
    was_stopped: bool,
}

/// Runs one server until it ends. `None` if it is stopped while it starts. `bind_timeout` is how long its
/// addresses may still be in use.
async fn run_server_once(
    serve: &ServeArgs,
    settings: &Settings,
    banner: Option<String>,
    parent: Option<&ParentProcess>,
    reporter: &Reporter,
    bind_timeout: Duration,
) -> Result<Option<Ended>, Exit> {
    server_log::set_server_id(settings.member.node);
    let mut stop = StopSignals::listen()?;
    let mut stop_request = std::pin::pin!(async {
        select! { biased;
            () = stop.recv() => {}
            () = ParentProcess::wait_until_gone(parent) => {}
        }
        reporter.on_stopping();
    });
    let server = select! { biased;
        started = start_server(settings, reporter, bind_timeout) => started.map_err(|error| start_error_to_exit(serve, error))?,
        () = &mut stop_request => return Ok(None),
    };
    server_log::set_server_id(server.id()); // a server that has just joined knows its number now
    match banner {
        Some(banner) if serve.dev || server.has_tls() => stdout_writer::print(&banner),
        Some(_) => stdout_writer::print(&no_tls_warning()),
        None => {}
    }
    let sender = server.node_sender();
    if let Some(parent) = parent {
        drop(spawn(report_leader_to_parent(server.leader_status())));
        *lock(&parent.counters) = Some(server.disk_counters());
    }
    let mut run = std::pin::pin!(server.run());
    Ok(Some(select! { biased;
        server = &mut run => Ended { server, was_stopped: false },
        () = &mut stop_request => {
            sender.stop().await;
            Ended { server: run.await, was_stopped: true }
        }
    }))
}

async fn start_server(
    settings: &Settings,
    reporter: &Reporter,
    bind_timeout: Duration,
) -> Result<Server, StartError> {
    let until = clock::now().plus(bind_timeout);
    loop {
        match Server::start_with_reporter(settings, reporter).await {
            Err(StartError::Listen { .. }) if clock::now() < until => {
                clock::sleep(REOPEN_PAUSE).await;
            }
            started => return started,
        }
    }
}

/// The parent process, which is at the other end of standard input.
#[derive(Default)]
struct ParentProcess {
    /// The disk counters, once the disk is open.
    counters: Mutex<Option<CounterReader>>,
    gone: Notify,
}

impl ParentProcess {
    /// Starts to read from the parent process.
    fn spawn_reader() -> Arc<Self> {
        let parent = Arc::<Self>::default();
        let shared = Arc::clone(&parent);
        std::thread::spawn(move || {
            // The thread ends with the parent process, in whatever way that ends.
            for line in std::io::stdin().lines().map_while(Result::ok) {
                let counting = lock(&shared.counters).clone();
                if let Some(counting) = counting.filter(|_| line == "counters") {
                    stdout_writer::print(&format_counters(&counting));
                }
            }
            shared.gone.notify_one();
        });
        parent
    }

    /// Waits until the parent process has ended. Without a parent this waits forever.
    async fn wait_until_gone(parent: Option<&Self>) {
        match parent {
            Some(parent) => parent.gone.notified().await,
            None => std::future::pending().await,
        }
    }
}

fn host_error_to_exit(error: HostError) -> Exit {
    let code = match &error {
        HostError::Removed(_) | HostError::Halt(HaltReason::Removed { .. }) => Code::NotPermitted,
        HostError::Superseded(_)
        | HostError::GroupSuperseded(_)
        | HostError::InvitedElsewhere(_) => Code::Config,
        HostError::Halt(_) | HostError::Failed(_) | HostError::Disk { .. } => Code::Stopped,
    };
    Exit::new(code, error)
}

/// What to do when development servers use the same ports or directories.
pub(crate) const CONFLICT_ADVICE: &str =
    "stop the other server, or give this one its own --port and --data";

fn start_error_to_exit(serve: &ServeArgs, error: StartError) -> Exit {
    let code = match &error {
        StartError::Listen { .. }
        | StartError::DataInUse { .. }
        | StartError::FileLimitTooLow { .. }
        | StartError::Certificate(_)
        | StartError::OperatorCerts(_)
        | StartError::System(_) => Code::System,
        StartError::Key(_)
        | StartError::OldKey { .. }
        | StartError::WrongData(_)
        | StartError::NotListed(_)
        | StartError::OtherHost(..)
        | StartError::HostEmpty(_)
        | StartError::Config { .. }
        | StartError::NotEmpty { .. }
        | StartError::RestoreNotEmpty(_)
        | StartError::RestoreWithoutKey(_)
        | StartError::RestoreRefused(_)
        | StartError::Backup(_)
        | StartError::SoleMemberEmpty { .. }
        | StartError::Empty { .. }
        | StartError::Founder(_)
        | StartError::MixedAddresses
        | StartError::MemberListMismatch(_)
        | StartError::OtherCluster(_)
        | StartError::Join(
            JoinError::Token { .. }
            | JoinError::NoCredential
            | JoinError::NoKey
            | JoinError::Certificate(_)
            | JoinError::OtherKey { .. },
        ) => Code::Config,
        StartError::Join(JoinError::Refused { .. }) => Code::NotPermitted,
        StartError::Join(JoinError::NoAnswer { .. }) => Code::NoService,
        StartError::Bootstrap(BootstrapError::Refused { refusal, .. }) => {
            hello_refusal_exit_code(*refusal)
        }
        StartError::Bootstrap(BootstrapError::Store(_)) => Code::System,
        StartError::Disk(_) => Code::Stopped,
    };
    match error {
        StartError::Listen { .. } | StartError::DataInUse(_) if serve.dev => {
            Exit::new(code, format!("{error}; {CONFLICT_ADVICE}"))
        }
        _ => Exit::new(code, error),
    }
}

/// The exit code if an existing cluster refuses a server that was to found it.
const fn hello_refusal_exit_code(refusal: HelloRefusal) -> Code {
    match refusal {
        HelloRefusal::Removed { .. } | HelloRefusal::NotApproved { .. } => Code::NotPermitted,
        HelloRefusal::Incarnation { .. }
        | HelloRefusal::OldBoot { .. }
        | HelloRefusal::Stands { .. } => Code::Stopped,
        HelloRefusal::Version { .. }
        | HelloRefusal::Cluster { .. }
        | HelloRefusal::UnknownMember { .. }
        | HelloRefusal::NotMe { .. }
        | HelloRefusal::Forked { .. } => Code::Config,
    }
}

async fn report_leader_to_parent(mut status: watch::Receiver<Status>) {
    loop {
        let now = *status.borrow_and_update();
        let line = match (now.leading, now.leader) {
            (Some(_), _) => "leads".to_owned(),
            (None, Some(leader)) => format!("follows {leader}"),
            (None, None) => "looks".to_owned(),
        };
        stdout_writer::print(&format!("{line}\n"));
        if status.changed().await.is_err() {
            return;
        }
    }
}

/// The disk counters and the CPU time as a line for the parent process.
fn format_counters(counting: &CounterReader) -> String {
    let counters = counting.read();
    let syncs = counters.syncs;
    let bytes = counters.bytes;
    let micros = counters.sync_time.as_micros();
    let cpu = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let cpu = cpu.unwrap_or_default().as_nanos();
    format!("counters syncs {syncs} bytes {bytes} sync_us {micros} cpu_ns {cpu}\n")
}

fn format_banner(name: &str, settings: &Settings) -> String {
    let version = env!("CARGO_PKG_VERSION");
    let data = settings.data.display();
    let native = &settings.member.client;
    let http = &settings.member.http;
    if settings.tls {
        return format!(
            "Tenure {version}, {name}. Loopback only, with TLS. Data: {data}\n  \
             https  {http}     native {native}\n{}{}",
            tls_lock_example_line(&settings.data),
            endpoints_line(&[native])
        );
    }
    format!(
        "Tenure {version}, {name}. Loopback only, no TLS. Data: {data}\n  \
         http   {http}     native {native}     dashboard http://{http}/ui\n{}{}",
        curl_example_line(http),
        endpoints_line(&[native])
    )
}

pub(crate) fn tls_lock_example_line(data: &Path) -> String {
    let data = shell_quote::quote(data.display());
    format!("Take a lock:  tenure acquire deploy/prod --root {data}\n")
}

/// The line that tells the other commands where the servers are. Empty if they find them by
/// default.
pub(crate) fn endpoints_line(native: &[&String]) -> String {
    let is_usual = |at: &&String| DEFAULT_ENDPOINTS.contains(&at.as_str());
    // With a login or a file of the machine, commands without `--endpoints` go to its cluster.
    if native.iter().any(is_usual) && !saved_login::is_cluster_in_a_file() {
        return String::new();
    }
    let all = join_with(native, ",");
    format!("For other commands:  export TENURE_ENDPOINTS={all}\n")
}

/// The line with a curl command that takes a lock.
pub(crate) fn curl_example_line(http: &str) -> String {
    let address = format!("http://{http}/v1/locks/deploy/prod?holder=alice&ttl=60s");
    format!("Take a lock:  curl -X POST '{address}'\n")
}
