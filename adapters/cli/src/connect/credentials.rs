//! How this process connects to the cluster, and as which user. All its connections use the same
//! way.

use crate::args::{has_credential_variable, piped_secrets};
use crate::connect::sign_in::{id_token, renewal};
use crate::connect::{notes, saved_login, test_isolation};
use crate::output::exit::{Code, Exit};
use crate::output::suggested_commands;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, OnceLock};
use std::time::Duration;
use std::{fs, io};
use tenure_client::settings::{ClientSettings, Origin, Sources};
use tenure_client::{Members, Options, api_key_in, expiry_warning};
use tenure_core::base::ids::ClusterId;
use tenure_core::config::{Identity, Principal, SignedKey};
use tenure_rt::net::Dialer;
use tenure_rt::tls::{authority_in_api_key, is_key_for_tls, is_no_tls_error};
use tenure_rt::{clock, lock};
use tenure_server::client::on_key_expiry;
use tenure_server::{RootAccess, RootError};

static CREDENTIALS: OnceLock<Credentials> = OnceLock::new();
/// The key that [`api_key`] has last found, if it can change.
static LATEST_KEY: Mutex<Option<String>> = Mutex::new(None);

/// The cluster, and the identity of this process.
#[derive(Debug, Default)]
struct Credentials {
    dialer: Dialer,
    is_root: bool,
    /// The cluster of the data directory that `--root` names.
    cluster: Option<ClusterId>,
    /// The identifiers of the cluster's certificate authorities: two during a rotation of the token
    /// key.
    authorities: Vec<String>,
    /// The API key is read again from this file for each connection.
    api_key_file: Option<PathBuf>,
    settings: ClientSettings,
}

/// Chooses the identity of this process. With `root` it is an operator who can read the servers'
/// token key. Otherwise it is the user of an API key, from the environment or from a file of
/// settings, if there is one. `explicit` has the addresses that the user gave, and `has_zone` tells
/// whether they gave a zone, or the command needs none. `patience` is for the exchange of an ID token.
pub(crate) fn init(
    root: Option<&Path>,
    explicit: &[String],
    has_zone: bool,
    patience: Option<Duration>,
) -> Result<(), Exit> {
    test_isolation::check_settings_are_open()?;
    let access = match root {
        Some(root) => root_credentials(root, explicit, has_zone)?,
        None => user_credentials(read_user_settings(explicit, has_zone, patience)?),
    };
    test_isolation::check_endpoints(&access.settings.endpoints())?;
    for warning in access.settings.warnings() {
        notes::warn_once(warning);
    }
    suggested_commands::remember_default_zone(access.settings.zone().unwrap_or_default());
    on_key_expiry(|left| notes::warn_once(&expiry_warning(signed_key().is_some(), left)));
    // A process uses one cluster, so the first call counts.
    drop(CREDENTIALS.set(access));
    Ok(())
}

/// Uses the cluster to which this invitation belongs.
pub(crate) fn init_from_invitation(invitation: &str) {
    let authority = invitation.get(32..).unwrap_or_default();
    if let Some(dialer) = Dialer::trusting(authority) {
        drop(CREDENTIALS.set(Credentials {
            dialer,
            authorities: vec![authority.to_owned()],
            ..Credentials::default()
        }));
    }
}

fn root_credentials(root: &Path, explicit: &[String], has_zone: bool) -> Result<Credentials, Exit> {
    let about = Exit::with_subject(Code::Config, format!("--root {}", root.display()));
    let opened = RootAccess::open(root).and_then(|opened| {
        // The default endpoints may belong to another cluster.
        match opened.are_members_denied && explicit.is_empty() {
            true => Err(RootError::MembersDenied),
            false => Ok(opened),
        }
    });
    let opened = opened.map_err(about)?;
    let members = Vec::from_iter(opened.members.into_iter().map(|member| member.client));
    let addresses = match explicit.is_empty() {
        true => members,
        false => endpoints(explicit),
    };
    let sources = Sources::of_process().for_operator(opened.authorities.clone());
    let read = || sources.endpoints(&addresses).has_zone(has_zone).read();
    // A keeper stays in the zone of its wrapper.
    let settings = notes::settings().map_or_else(read, Ok);
    let settings = settings.map_err(Exit::config)?;
    notes::set_settings(&settings);
    Ok(Credentials {
        dialer: settings.add_routes_to(opened.dialer),
        settings,
        is_root: true,
        cluster: opened.cluster,
        authorities: opened.authorities,
        ..Credentials::default()
    })
}

/// A keeper has the settings of its wrapper, with the current content of the key's file.
fn read_user_settings(
    explicit: &[String],
    has_zone: bool,
    patience: Option<Duration>,
) -> Result<ClientSettings, Exit> {
    if let Some(mut settings) = notes::settings() {
        if rereadable_key_file(&settings).is_some() {
            settings.reload_api_key();
        }
        // The keepers of a busy worker end too soon for a renewal in the background.
        renewal::renew_if_due();
        return Ok(settings);
    }
    let sources = saved_login::sources().map_err(Exit::config)?;
    let sources = sources.endpoints(explicit).key_reader(read_api_key);
    let sources = sources.has_zone(has_zone);
    match id_token::is_set() && !has_credential_variable() {
        true => id_token::sign_in(sources, explicit, patience),
        false => sources.read().map_err(Exit::config),
    }
}

fn rereadable_key_file(settings: &ClientSettings) -> Option<&Path> {
    let file = settings.api_key_file();
    file.filter(|file| !piped_secrets::is_piped(&file.to_string_lossy()))
}

fn user_credentials(settings: ClientSettings) -> Credentials {
    notes::set_settings(&settings);
    Credentials {
        dialer: settings
            .dialer()
            .unwrap_or_else(|| settings.add_routes_to(Dialer::PLAIN)),
        authorities: settings
            .authority()
            .iter()
            .map(ToString::to_string)
            .collect(),
        api_key_file: rereadable_key_file(&settings).map(Path::to_owned),
        settings,
        ..Credentials::default()
    }
}

/// Describes the error of a connection with these settings. If the server has no TLS, it adds why
/// this client requires TLS, and the cure.
pub(crate) fn describe_dial_error(error: &io::Error, settings: &ClientSettings) -> String {
    const MARKED: &str = "a server with TLS has issued the API key";
    let is_marked = settings.api_key().is_some_and(is_key_for_tls);
    let [reason, cure] = match (is_marked, settings.is_tls_noted()) {
        _ if !is_no_tls_error(error) => {
            let advice = settings.add_routes_to(Dialer::PLAIN).advice_for(error);
            return advice.map_or_else(|| error.to_string(), |advice| format!("{error}. {advice}"));
        }
        (true, false) => [MARKED, "get a new key"],
        (true, true) => [MARKED, "run `tenure logout`, and get a new key"],
        (false, true) => [
            "the saved login or client.toml has an https:// address",
            "run `tenure logout`, or change that file",
        ],
        (false, false) if settings.requires_tls() => [
            "the address has https://, or is not in the file of the API key",
            "set TENURE_API_KEY, and write the address without https://",
        ],
        (false, false) => return error.to_string(),
    };
    format!(
        "{error}, which is required because {reason}. If TLS was switched off on purpose, {cure}"
    )
}

fn read_api_key(file: &Path) -> io::Result<String> {
    piped_secrets::read_secret(&file.to_string_lossy(), api_key_in).map_err(|error| {
        let is_pipe = fs::metadata(file).is_ok_and(|about| about.file_type().is_fifo());
        let hint = match is_pipe {
            true => ". A pipe can be read only once: under `tenure lock` or `tenure work`, use a regular file or the key itself",
            false => "",
        };
        io::Error::new(error.kind(), format!("{error}{hint}"))
    })
}

/// The settings of this process.
pub(crate) fn settings() -> &'static ClientSettings {
    static NONE: LazyLock<ClientSettings> = LazyLock::new(ClientSettings::default);
    CREDENTIALS.get().map_or(&NONE, |access| &access.settings)
}

/// Tells which zone of the settings `--zone ''` sets aside, or `--root` takes from a file, which version
/// 0.3 does not read. `given` is the value of `--zone`.
pub(crate) fn warn_of_unexpected_zone(given: Option<&str>) {
    let Some(zone) = settings().zone().filter(|zone| *zone != "default") else {
        return;
    };
    let file = settings().zone_origin().and_then(Origin::file);
    if given.is_some_and(crate::args::is_empty_zone_option) {
        notes::warn_once(&format!(
            "an empty --zone means the zone default, not {zone}: name a zone, or leave the option out"
        ));
    } else if let Some(file) = file.filter(|_| is_root_operator()) {
        notes::warn_once(&format!(
            "--root takes the zone {zone} from {}. Set --zone or TENURE_ZONE to choose the zone",
            file.display()
        ));
    }
}

/// Whether this process is an operator with the token key.
pub(crate) fn is_root_operator() -> bool {
    CREDENTIALS.get().is_some_and(|access| access.is_root)
}

/// The cluster of the data directory that `--root` names.
pub(crate) fn root_dir_cluster_id() -> Option<ClusterId> {
    CREDENTIALS.get()?.cluster
}

/// Whether this is the identifier of a certificate authority of the cluster.
pub(crate) fn is_cluster_authority_id(id: &str) -> bool {
    CREDENTIALS
        .get()
        .is_some_and(|access| access.authorities.iter().any(|known| known == id))
}

/// The API key of this process for its next connection, if it has one.
pub(crate) fn api_key() -> Option<String> {
    next_api_key(false)
}

/// If the servers refuse the last key, its trust rule may have been replaced. This then blocks, to sign in again.
fn next_api_key(is_refused: bool) -> Option<String> {
    if is_refused {
        renewal::renew_refused_key();
    }
    let access = CREDENTIALS.get()?;
    let first = access.settings.api_key()?;
    let found = match &access.api_key_file {
        Some(file) => api_key_in(file).ok(),
        None => renewal::current_key().or_else(|| key_of_later_login(first, is_refused)),
    };
    let mut latest = lock(&LATEST_KEY);
    // A file that is being replaced may be away or incomplete for a moment.
    *latest = found
        .filter(|key| authority_in_api_key(key).is_some())
        .or(latest.take());
    Some(latest.as_deref().unwrap_or(first).to_owned())
}

/// A person who signs in again also extends the commands that are running.
fn key_of_later_login(first: &str, is_refused: bool) -> Option<String> {
    // The same name may sign in as another user, or at another cluster.
    let rule_of = |key: &str| match Identity::of_api_key(key).principal {
        Principal::Signed(proof) => Some(proof.rule()),
        _ => None,
    };
    let rule = rule_of(lock(&LATEST_KEY).as_deref().unwrap_or(first))
        .filter(|_| !has_credential_variable())?;
    let saved = saved_login::api_key().filter(|key| renewal::has_same_name(key, first))?;
    let is_same_cluster = authority_in_api_key(&saved) == authority_in_api_key(first);
    (rule_of(&saved) == Some(rule) || (is_refused && is_same_cluster)).then_some(saved)
}

/// The key in use, if it is a signed one. This reads no file.
pub(crate) fn signed_key() -> Option<SignedKey> {
    SignedKey::parse(lock(&LATEST_KEY).as_deref().or(settings().api_key())?)
}

pub(crate) fn has_sign_in_expired() -> bool {
    signed_key().is_some_and(|key| key.expires() <= clock::time_of_day())
}

/// The options of a client that reaches the cluster in this way.
pub(crate) fn apply_to_options(options: Options) -> Options {
    let options = options.dialer(dialer().clone());
    let Some(access) = CREDENTIALS.get() else {
        return options;
    };
    let options = options
        .api_key(
            renewal::current_key()
                .as_deref()
                .or(access.settings.api_key())
                .unwrap_or_default(),
        )
        .or_settings(&access.settings)
        .on_members(on_members)
        .on_warning(notes::warn_once);
    match &access.api_key_file {
        _ if signed_key().is_some() => options.api_key_source(next_api_key),
        Some(file) => options.api_key_file(file),
        None => options,
    }
}

fn on_members(members: Members) {
    if notes::set_members(&members)
        && let Some(Origin::Login(file)) = settings().addresses_origin()
    {
        let authority = settings().authority();
        saved_login::start_refresh(file.clone(), authority, members);
    }
}

/// The dialer for all connections of this process.
pub(crate) fn dialer() -> &'static Dialer {
    CREDENTIALS
        .get()
        .map_or(&Dialer::PLAIN, |access| &access.dialer)
}

/// The HTTP addresses of the settings. Those of `TENURE_URLS` also count beside other native ones.
pub(crate) fn http_addresses() -> Vec<String> {
    let variables = Sources::of_process().without_user().read();
    [settings().urls(), variables.unwrap_or_default().urls()].concat()
}

/// The addresses of the servers for native clients: those that the user gave, or else the known
/// ones.
pub(crate) fn endpoints(explicit: &[String]) -> Vec<String> {
    match explicit.is_empty() {
        true => settings().endpoints(),
        false => Vec::from_iter(
            explicit
                .iter()
                .map(|endpoint| Options::normalize_endpoint(endpoint)),
        ),
    }
}
