//! How this process connects to the cluster, and as which user. All its connections use the same
//! way.

use crate::args::{DEFAULT_ENDPOINTS, piped_secrets};
use crate::connect::saved_login::{NO_API_KEY, SavedLogin, dialer_for_api_key};
use crate::output::exit::{Code, Exit};
use std::fs;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use tenure_client::{Options, api_key_in};
use tenure_core::base::ids::ClusterId;
use tenure_core::base::value_parsers::{Address, trim_pasted_value};
use tenure_rt::net::Dialer;
use tenure_rt::tls::authority_in_api_key;
use tenure_server::{RootAccess, RootError};

/// The variable with the API key, or with `@` and the name of a file that contains it.
const API_KEY: &str = "TENURE_API_KEY";

static CREDENTIALS: OnceLock<Credentials> = OnceLock::new();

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
    api_key: Option<String>,
    /// It is read again from this file for each connection.
    api_key_file: Option<PathBuf>,
    /// The addresses of the servers for native clients, if the user gives none.
    endpoints: Vec<String>,
}

/// Chooses the identity of this process. With `root` it is an operator who can read the servers'
/// token key. Otherwise it is the user of an API key, from the environment or from `tenure login`,
/// if there is one. `explicit` has the addresses that the user gave.
pub(crate) fn init(root: Option<&Path>, explicit: &[String]) -> Result<(), Exit> {
    let access = match root {
        Some(root) => root_credentials(root, explicit)?,
        None => user_credentials(explicit)?,
    };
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

fn root_credentials(root: &Path, explicit: &[String]) -> Result<Credentials, Exit> {
    let about = Exit::with_subject(Code::Config, format!("--root {}", root.display()));
    let opened = RootAccess::open(root).and_then(|opened| {
        // The default endpoints may belong to another cluster.
        match opened.are_members_denied && explicit.is_empty() {
            true => Err(RootError::MembersDenied),
            false => Ok(opened),
        }
    });
    let opened = opened.map_err(about)?;
    let members = opened.members.into_iter();
    Ok(Credentials {
        endpoints: members.map(|member| member.client).collect(),
        dialer: opened.dialer,
        is_root: true,
        cluster: opened.cluster,
        authorities: opened.authorities,
        ..Credentials::default()
    })
}

fn user_credentials(explicit: &[String]) -> Result<Credentials, Exit> {
    // A value that is not text counts as a wrong key, and not as none.
    let env_key = std::env::var_os(API_KEY).map(|key| key.to_string_lossy().into_owned());
    let env_key = env_key
        .as_deref()
        .map(trim_pasted_value)
        .filter(|key| !key.is_empty());
    let file = env_key.and_then(|key| key.strip_prefix('@'));
    let saved = SavedLogin::load().map_err(Exit::config)?;
    let login = match env_key {
        Some(key) => {
            let api_key = file.map_or_else(|| Ok(key.to_owned()), read_api_key)?;
            let same = saved.filter(|login| login.is_for_cluster_of(&api_key));
            let endpoints = same.map_or_else(Vec::new, |login| login.endpoints);
            SavedLogin { api_key, endpoints }
        }
        // A server on this machine is probably one of `tenure serve --dev`, which needs no login.
        None => {
            let is_here = |at: &str| Address::parse(at).is_ok_and(|at| at.is_loopback());
            let is_for =
                |login: &SavedLogin, at: &String| !is_here(at) || login.endpoints.contains(at);
            match saved.filter(|login| explicit.iter().all(|at| is_for(login, at))) {
                Some(login) => login,
                None => return Ok(Credentials::default()),
            }
        }
    };
    let authority = authority_in_api_key(&login.api_key);
    let dialer = dialer_for_api_key(&login.api_key);
    let dialer = dialer.ok_or_else(|| Exit::config(format!("{API_KEY}: {NO_API_KEY}")))?;
    Ok(Credentials {
        dialer,
        is_root: false,
        cluster: None,
        authorities: authority.iter().map(ToString::to_string).collect(),
        api_key: Some(login.api_key),
        api_key_file: file
            .filter(|file| !piped_secrets::is_piped(file))
            .map(PathBuf::from),
        endpoints: login.endpoints,
    })
}

fn read_api_key(file: &str) -> Result<String, Exit> {
    piped_secrets::read_secret(file, api_key_in).map_err(|error| {
        let is_pipe = fs::metadata(file).is_ok_and(|about| about.file_type().is_fifo());
        let hint = match is_pipe {
            true => ". A pipe can be read only once: under `tenure lock` or `tenure work`, use a regular file or the key itself",
            false => "",
        };
        Exit::config(format!("{API_KEY}: {error}{hint}"))
    })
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
    let access = CREDENTIALS.get()?;
    let read = access.api_key_file.as_deref().map(api_key_in);
    // A file that is being replaced may be away for a moment.
    read.and_then(Result::ok).or_else(|| access.api_key.clone())
}

/// The options of a client that reaches the cluster in this way.
pub(crate) fn apply_to_options(options: Options) -> Options {
    let options = options.dialer(dialer().clone());
    let Some(access) = CREDENTIALS.get() else {
        return options;
    };
    let options = options.api_key(access.api_key.clone().unwrap_or_default());
    match &access.api_key_file {
        Some(file) => options.api_key_file(file),
        None => options,
    }
}

/// The dialer for all connections of this process.
pub(crate) fn dialer() -> &'static Dialer {
    CREDENTIALS
        .get()
        .map_or(&Dialer::PLAIN, |access| &access.dialer)
}

/// The addresses of the servers for native clients: those that the user gave, or else the known
/// ones.
pub(crate) fn endpoints(explicit: &[String]) -> Vec<String> {
    if !explicit.is_empty() {
        return explicit.to_vec();
    }
    match CREDENTIALS.get().map(|access| &access.endpoints) {
        Some(known) if !known.is_empty() => known.clone(),
        _ if !crate::connect::probe::urls_from_env().is_empty() => {
            crate::connect::probe::urls_from_env()
        }
        Some(_) | None => DEFAULT_ENDPOINTS.split(',').map(str::to_owned).collect(),
    }
}
