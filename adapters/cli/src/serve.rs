//! `tenure serve`: runs one server in this process.

use crate::args::{DEFAULT_ENDPOINTS, Serve};
use crate::exit::{Code, Exit};
use crate::log;
use crate::several;
use crate::way;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::node::output::Halt;
use tenure_core::values::{Address, Invitation};
use tenure_core::wire::peer::HelloRefusal;
use tenure_rt::signal::StopSignals;
use tenure_rt::sync::{Notify, watch};
use tenure_rt::{block_on, clock, select, spawn};
use tenure_server::settings::path_in;
use tenure_server::{
    Counting, FoundingError, HostError, Join, JoinError, Origin, Proof, Server, Settings,
    StartError, Status, TokenKey, key, messages,
};

pub(crate) fn run(serve: &Serve) -> Result<(), Exit> {
    log::begin(serve.log_format, if serve.dev { "warn" } else { "info" })?;
    let ended = run_logged(serve);
    messages::flush();
    ended
}

fn run_logged(serve: &Serve) -> Result<(), Exit> {
    if serve.dev && serve.member.is_none() && serve.servers > 1 {
        return several::run(serve);
    }
    let (mut settings, mut banner) = settings(serve)?;
    settings.look_every = serve.look_every.unwrap_or(settings.look_every);
    let parent = serve.attached.then(Parent::attend);
    let mut patience = Duration::ZERO;
    loop {
        // Each start has its own runtime, which closes everything that the previous start had open.
        let served = block_on(one(
            serve,
            &settings,
            banner.take(),
            parent.as_ref(),
            patience,
        ));
        match served.map_err(|error| Exit::new(Code::System, error))?? {
            Ended::Asked => return Ok(()),
            Ended::Role => {}
        }
        settings = settings.again();
        patience = AGAIN_PATIENCE;
    }
}

/// How long a server that is opened again waits for its own addresses.
const AGAIN_PATIENCE: Duration = Duration::from_secs(5);
const AGAIN_PAUSE: Duration = Duration::from_millis(20);

/// Why a server ended without an error.
enum Ended {
    /// An operator or a signal stopped it.
    Asked,
    /// Its role has changed. It is opened again at once, without an operator.
    Role,
}

/// The settings according to the arguments, and the text to print once the server runs.
fn settings(serve: &Serve) -> Result<(Settings, Option<String>), Exit> {
    let config = |error: String| Exit::new(Code::Config, error);
    for (flag, path) in [
        ("--config", &serve.config),
        ("--data", &serve.data),
        ("--token-file", &serve.token_file),
        ("--token-key", &serve.token_key),
    ] {
        let checked = path.as_deref().map(|path| path_in(Path::new(""), path));
        let checked = checked.transpose();
        checked.map_err(|error| Exit::new(Code::Usage, format!("{flag}: {error}")))?;
    }
    if let Some(listen) = &serve.listen {
        let data = serve.data.clone().unwrap_or_default();
        let origin = origin(serve)?;
        let token_key = token_key(serve, &data, &origin)?;
        let at = (listen, serve.advertise.as_deref());
        let mut settings = Settings::at(at, origin, data, token_key).map_err(config)?;
        settings.names.clone_from(&serve.names);
        let founded = serve.bootstrap.then(|| founded(&settings));
        return Ok((settings, founded));
    }
    if let Some(path) = &serve.config {
        let settings = Settings::load(path);
        let mut settings = settings.map_err(|error| config(error.to_string()))?;
        if serve.bootstrap {
            let founds = settings.bootstrap();
            founds.map_err(|error| config(format!("{}: {error}", path.display())))?;
        }
        return Ok((settings, None));
    }
    if !serve.dev {
        let what = "add --dev for a development server, or --config FILE for a member of a cluster";
        return Err(Exit::new(Code::Usage, what));
    }
    let Some(member) = serve.member else {
        let mut settings = Settings::dev(&dev_data(serve), serve.port);
        settings.tls = serve.tls;
        let banner = banner("one development server", &settings);
        return Ok((settings, Some(banner)));
    };
    let mut settings = member_of_several(serve, member)?;
    settings.tls = serve.tls;
    let name = format!("development server {member} of {}", serve.servers);
    let banner = banner(&name, &settings);
    Ok((settings, (!serve.attached).then_some(banner)))
}

/// The token key from the arguments. Without one, the key that the server made when it founded its
/// cluster.
fn token_key(serve: &Serve, data: &Path, origin: &Origin) -> Result<TokenKey, Exit> {
    match (&serve.token_key, origin) {
        (Some(file), _) => Ok(TokenKey::Shared(file.clone())),
        (None, Origin::Join(join)) if join.needs_key(data) => {
            let what = "--join needs --token-key FILE: copy this file from another member";
            Err(Exit::new(Code::Usage, what))
        }
        (None, _) => Ok(TokenKey::own(data)),
    }
}

fn origin(serve: &Serve) -> Result<Origin, Exit> {
    if serve.bootstrap {
        return Ok(Origin::Bootstrap(None));
    }
    if serve.join.is_empty() {
        return Ok(Origin::Remembered);
    }
    let file = serve.token_file.clone().map(Proof::TokenFile);
    Ok(Origin::Join(Join {
        addresses: serve.join.iter().map(Address::to_string).collect(),
        proof: match &serve.invite {
            Some(said) => Some(invitation(said)?),
            None => file,
        },
    }))
}

/// An invitation, or `@` and a file that contains one. With a file, the list of processes does not
/// show the secret.
fn invitation(said: &str) -> Result<Proof, Exit> {
    if let Some(file) = said.strip_prefix('@') {
        return Ok(Proof::TokenFile(file.into()));
    }
    Invitation::parse(said)
        .map(Proof::Invitation)
        .ok_or_else(|| {
            let what = "--invite: not an invitation: `tenure member invite` prints one, tnr_…_…";
            Exit::new(Code::Usage, what)
        })
}

/// The next step for an operator who has founded a cluster.
fn founded(settings: &Settings) -> String {
    let (version, data) = (env!("CARGO_PKG_VERSION"), settings.data.display());
    format!(
        "Tenure {version}: new cluster, TLS on. Next: tenure member invite --count 2 --root {data}\n"
    )
}

/// The data directory of development servers.
pub(crate) fn dev_data(serve: &Serve) -> PathBuf {
    let default = || PathBuf::from("./tenure-dev");
    serve.data.clone().unwrap_or_else(default)
}

/// Runs one server until it ends. `patience` is how long its addresses may still be in use.
async fn one(
    serve: &Serve,
    settings: &Settings,
    banner: Option<String>,
    parent: Option<&Parent>,
    patience: Duration,
) -> Result<Ended, Exit> {
    log::name(settings.member().node);
    let mut stop = StopSignals::listen().map_err(|error| Exit::new(Code::System, error))?;
    let mut asked = std::pin::pin!(async {
        select! { biased;
            () = stop.asked() => {}
            () = Parent::is_gone(parent) => {}
        }
    });
    let server = select! { biased;
        started = start(settings, patience) => started.map_err(|error| not_started(serve, error))?,
        () = &mut asked => return Ok(Ended::Asked),
    };
    log::name(server.id()); // a server that has just joined knows its number now
    if let Some(banner) = banner.filter(|_| serve.dev || server.has_tls()) {
        print(&banner);
    }
    let sender = server.sender();
    if let Some(parent) = parent {
        drop(spawn(report(server.status())));
        parent.count(server.counting());
    }
    let mut run = std::pin::pin!(server.run());
    let (ended, was_asked) = select! { biased;
        ended = &mut run => (ended, false),
        () = &mut asked => {
            sender.stop().await;
            (run.await, true)
        }
    };
    match ended {
        Ok(()) => Ok(Ended::Asked),
        Err(HostError::Halt(Halt::Role { .. })) if was_asked => Ok(Ended::Asked),
        Err(HostError::Halt(Halt::Role { epoch })) => {
            tracing::info!(%epoch, "the role of this server has changed: it restarts itself");
            Ok(Ended::Role)
        }
        Err(error) => Err(stopped(error)),
    }
}

async fn start(settings: &Settings, patience: Duration) -> Result<Server, StartError> {
    let until = clock::now().plus(patience);
    loop {
        match Server::start(settings).await {
            Err(StartError::Listen { .. }) if clock::now() < until => {
                clock::sleep(AGAIN_PAUSE).await;
            }
            started => return started,
        }
    }
}

/// The parent process, which is at the other end of standard input.
struct Parent {
    /// The disk counters, once the disk is open.
    counting: Arc<Mutex<Option<Counting>>>,
    gone: Arc<Notify>,
}

impl Parent {
    /// Starts to read from the parent process.
    fn attend() -> Self {
        let (counting, gone) = (
            Arc::<Mutex<Option<Counting>>>::default(),
            Arc::new(Notify::new()),
        );
        let parent = Self {
            counting: Arc::clone(&counting),
            gone: Arc::clone(&gone),
        };
        std::thread::spawn(move || {
            // The thread ends with the parent process, in whatever way that ends.
            for line in std::io::stdin().lines().map_while(Result::ok) {
                let counting = counting.lock().ok().and_then(|counting| counting.clone());
                if let Some(counting) = counting.filter(|_| line == "counters") {
                    print(&counters(&counting));
                }
            }
            gone.notify_one();
        });
        parent
    }

    /// Reports the counters of this disk to the parent process from now on.
    fn count(&self, counting: Counting) {
        if let Ok(mut known) = self.counting.lock() {
            *known = Some(counting);
        }
    }

    /// Waits until the parent process has ended. Without a parent this waits forever.
    async fn is_gone(parent: Option<&Self>) {
        match parent {
            Some(parent) => parent.gone.notified().await,
            None => std::future::pending().await,
        }
    }
}

fn stopped(error: HostError) -> Exit {
    let code = match &error {
        HostError::Removed(_) | HostError::Halt(Halt::Removed { .. }) => Code::NotAMember,
        HostError::Halt(_) | HostError::Failed(_) | HostError::Disk { .. } => Code::Stopped,
    };
    Exit::new(code, error)
}

/// What to do when development servers use the same ports or directories.
pub(crate) const IN_THE_WAY: &str =
    "stop the other server, or give this one its own --port and --data";

fn not_started(serve: &Serve, error: StartError) -> Exit {
    let code = match &error {
        StartError::Listen { .. }
        | StartError::DataInUse { .. }
        | StartError::Descriptors { .. }
        | StartError::Certificate(_)
        | StartError::Given(_)
        | StartError::System(_) => Code::System,
        StartError::Key(_)
        | StartError::OldKey { .. }
        | StartError::WrongData(_)
        | StartError::Config { .. }
        | StartError::NotEmpty { .. }
        | StartError::Alone { .. }
        | StartError::Empty { .. }
        | StartError::Founder(_)
        | StartError::Mixed
        | StartError::OtherList(_)
        | StartError::Join(
            JoinError::Token { .. }
            | JoinError::Unproved
            | JoinError::NoKey
            | JoinError::Certificate(_)
            | JoinError::OtherKey { .. },
        ) => Code::Config,
        StartError::Join(JoinError::Refused { .. }) => Code::NotAMember,
        StartError::Join(JoinError::NoAnswer { .. }) => Code::NoService,
        StartError::Founding(FoundingError::Refused { refusal, .. }) => refused(*refusal),
        StartError::Founding(FoundingError::Memory(_)) => Code::System,
        StartError::Disk(_) => Code::Stopped,
    };
    match error {
        StartError::Listen { .. } | StartError::DataInUse(_) if serve.dev => {
            Exit::new(code, format!("{error}; {IN_THE_WAY}"))
        }
        _ => Exit::new(code, error),
    }
}

/// The exit code if an existing cluster refuses a server that was to found it.
const fn refused(refusal: HelloRefusal) -> Code {
    match refusal {
        HelloRefusal::Removed { .. } | HelloRefusal::NotApproved { .. } => Code::NotAMember,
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

/// The settings of one of several development servers. The first one makes their token key.
fn member_of_several(serve: &Serve, member: u16) -> Result<Settings, Exit> {
    if member == 0 || member > serve.servers {
        let servers = serve.servers;
        let message = format!("--member {member}: expected a number from 1 to {servers}");
        return Err(Exit::new(Code::Config, message));
    }
    let folder = dev_data(serve);
    let (data, key) = (member_data(&folder, member), key_file(&folder));
    let (port, servers) = (serve.port, serve.servers);
    Ok(Settings::dev_member(
        &data,
        port,
        member,
        servers,
        Some(&key),
    ))
}

/// The data directory of one of several development servers.
pub(crate) fn member_data(data: &Path, member: u16) -> PathBuf {
    data.join(format!("server-{member}"))
}

fn key_file(data: &Path) -> PathBuf {
    data.join("token.key")
}

/// Makes the token key that several development servers share, unless it exists.
pub(crate) fn make_shared_key(data: &Path) -> Result<(), Exit> {
    let system = |error| Exit::new(Code::System, format!("{}: {error}", data.display()));
    std::fs::create_dir_all(data).map_err(system)?;
    let path = key_file(data);
    if !path.exists() {
        key::make(&path).map_err(|error| Exit::new(Code::System, error))?;
    }
    Ok(())
}

/// Prints which server leads, for the parent process.
async fn report(mut status: watch::Receiver<Status>) {
    loop {
        let now = *status.borrow_and_update();
        let line = match (now.leading, now.leader) {
            (Some(_), _) => "leads".to_owned(),
            (None, Some(leader)) => format!("follows {leader}"),
            (None, None) => "looks".to_owned(),
        };
        print(&format!("{line}\n"));
        if status.changed().await.is_err() {
            return;
        }
    }
}

/// The disk counters as a line for the parent process.
fn counters(counting: &Counting) -> String {
    let counters = counting.read();
    let (syncs, bytes) = (counters.syncs, counters.bytes);
    let micros = counters.sync_time.as_micros();
    format!("counters syncs {syncs} bytes {bytes} sync_us {micros}\n")
}

fn banner(name: &str, settings: &Settings) -> String {
    let (version, data) = (env!("CARGO_PKG_VERSION"), settings.data.display());
    let (native, http) = (&settings.member().client, &settings.member().http);
    if settings.tls {
        return format!(
            "Tenure {version}, {name}. Loopback only, with TLS. Data: {data}\n  \
             https  {http}     native {native}\n{}{}",
            with_root(&settings.data),
            endpoints(&[native])
        );
    }
    format!(
        "Tenure {version}, {name}. Loopback only, no TLS. Data: {data}\n  \
         http   {http}     native {native}     dashboard http://{http}/ui\n{}{}",
        curl(http),
        endpoints(&[native])
    )
}

/// The line with a command that takes a lock over TLS.
pub(crate) fn with_root(data: &Path) -> String {
    let data = data.display();
    format!("Take a lock:  tenure acquire deploy/prod --root {data}\n")
}

/// The line that tells the other commands where the servers are. Empty if they find them by
/// default.
pub(crate) fn endpoints(native: &[&String]) -> String {
    let is_usual = |at: &&String| DEFAULT_ENDPOINTS.split(',').any(|usual| usual == *at);
    if native.iter().any(is_usual) && !way::is_elsewhere() {
        return String::new();
    }
    let all: Vec<&str> = native.iter().map(|at| at.as_str()).collect();
    let all = all.join(",");
    format!("For other commands:  export TENURE_ENDPOINTS={all}\n")
}

/// The line with a curl command that takes a lock.
pub(crate) fn curl(http: &str) -> String {
    let address = format!("http://{http}/v1/locks/deploy/prod?holder=alice&ttl=60s");
    format!("Take a lock:  curl -X POST '{address}'\n")
}

/// Prints without buffering. The server keeps running if the reader is gone.
pub(crate) fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    if out
        .write_all(text.as_bytes())
        .and_then(|()| out.flush())
        .is_err()
    {
        tracing::debug!("standard output is closed");
    }
}
