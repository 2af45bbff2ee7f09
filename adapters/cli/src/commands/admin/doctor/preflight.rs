//! Checks a server before its first start.

use super::Check;
use crate::connect::http::Api;
use crate::connect::{credentials, probe};
use serde::de::IgnoredAny;
use std::fs;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, TcpListener, ToSocketAddrs as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use tenure_core::base::value_parsers::Address;
use tenure_rt::net::resolve_all;
use tenure_rt::open_file_limit;
use tenure_server::console::shell_quote;
use tenure_server::notify::check_webhook;
use tenure_server::settings::{bind_for_loopback_name, is_own_address};
use tenure_server::{
    ClusterSource, JoinCredential, Server, Settings, StartError, TokenKeyLocation, token_key,
};

mod data_dir;

/// The minimum limit for open files and connections. It is enough for a small cluster that grows.
const FILES_MIN: usize = 2_000;

pub(super) async fn run_checks(file: &Path) -> Vec<Check> {
    let settings = match Settings::load(file) {
        Ok(settings) => settings,
        Err(error) => return vec![invalid_file_error(file, error.to_string())],
    };
    let mut checks = vec![match find_start_error(&settings).await {
        Some(error) => invalid_file_error(file, error),
        None => Check::good("file", format!("{} is valid", file.display())),
    }];
    checks.push(check_token_key(&settings));
    init_server_credentials(file, &settings);
    checks.extend(check_token_key_mismatch(&settings).await);
    checks.extend(data_dir::run_checks(&settings.data));
    checks.extend(check_listen_addresses(&settings));
    checks.extend(check_open_file_limit(open_file_limit::raise()));
    // After the first start the data directory says to which cluster the server belongs.
    if let ClusterSource::Join(join) = &settings.origin
        && is_first_start(&settings.data)
    {
        checks.extend(check_invitation(join.proof.as_ref()));
        checks.push(check_members_reachable(&join.addresses).await);
    }
    checks
}

/// The directory may exist before that, for example as a mounted volume.
fn is_first_start(data: &Path) -> bool {
    !data.join("superblock").exists()
}

fn invalid_file_error(file: &Path, cause: String) -> Check {
    Check::error("file", format!("{} is invalid", file.display()))
        .with_cause(cause)
        .with_fix("correct it: docs/reference/configuration.md explains each setting")
}

/// Why a server would refuse its list of members, its addresses, or the files of its certificates or webhook.
async fn find_start_error(settings: &Settings) -> Option<String> {
    // `data_dir::run_checks` reports data that is unreadable or in use.
    if let Err(error @ (StartError::NotListed(_) | StartError::OtherHost(..))) =
        tenure_server::check_data_fits_member_list(settings)
    {
        return Some(error.to_string());
    }
    match Server::check_listener_settings(settings).await {
        // `check_listen_addresses` reports a host name that does not resolve.
        Ok(()) | Err(StartError::Listen { .. }) => {}
        Err(error) => return Some(error.to_string()),
    }
    let error = check_webhook(settings.webhook.as_ref()?).err()?;
    Some(format!("the webhook: {error}"))
}

/// Lets this process connect like that server would, with its token key or its invitation.
fn init_server_credentials(file: &Path, settings: &Settings) {
    if settings.token_key.path().exists() {
        if let Err(error) = credentials::init(Some(file), &[], true, None) {
            tracing::debug!(%error, "the servers are asked without TLS");
        }
    } else if let ClusterSource::Join(join) = &settings.origin
        && let Some(JoinCredential::TokenFile(file)) = &join.proof
        && let Ok(invitation) = tenure_server::read_invitation(file)
    {
        credentials::init_from_invitation(&invitation);
    }
}

fn check_token_key(settings: &Settings) -> Check {
    let group = "token key";
    let data = &settings.data;
    let is_shared =
        matches!(&settings.origin, ClusterSource::Hosts(config) if config.members().len() > 1);
    let path = match &settings.token_key {
        TokenKeyLocation::Own(path) if !is_shared && !path.exists() && is_first_start(data) => {
            let summary = format!("{} is created at the first start", path.display());
            return Check::good(group, summary);
        }
        TokenKeyLocation::Own(path) | TokenKeyLocation::Shared(path) => path,
    };
    let name = path.display();
    let shared = TokenKeyLocation::Shared(path.clone());
    let key = match token_key::load(&shared) {
        Ok(key) => key,
        Err(error) => {
            return Check::error(group, "there is no valid token key")
                .with_cause(error.to_string())
                .with_fix(format!("copy it from another member; for a new cluster, create one with `tenure token-key {}`", shell_quote::quote(&name)));
        }
    };
    if let Err(error) = token_key::check_not_dropped(data, &key)
        && !is_first_start(data)
    {
        return Check::error(group, format!("a server can't start with {name}"))
            .with_cause(error.to_string())
            .with_fix("copy the newest file from another member");
    }
    let is_weak = |key: [u8; 32]| key.iter().all(|byte| *byte == key[0]);
    if key.per_key().any(|one| is_weak(one.token_key())) {
        return Check::error(group, format!("{name} does not contain a random key"))
            .with_cause("all of its bytes are the same, so the tokens of all locks can be forged")
            .with_fix(format!("delete it, create a new one with `tenure token-key {}`, and copy that to all servers", shell_quote::quote(&name)));
    }
    let mode = fs::metadata(path).map_or(0, |file| file.permissions().mode() & 0o777);
    // The packages and Kubernetes give the file to root, and let the server's group read it.
    if mode & 0o037 == 0 {
        return Check::good(group, format!("{name} is closed to other users ({mode:o})"));
    }
    let summary = format!("other users than its owner may read or write {name} ({mode:o})");
    Check::error(group, summary)
        .with_cause("a user who reads it can forge the tokens of all locks")
        .with_fix(format!(
            "run `chmod g-wx,o= {}`; if another user may have read the key, create a new one for all servers",
            shell_quote::quote(&name)
        ))
}

/// The result if a running member has another token key. Each would refuse the tokens of the other.
async fn check_token_key_mismatch(settings: &Settings) -> Option<Check> {
    let own = token_key::key_id(&token_key::load(&settings.token_key).ok()?);
    for name in settings.origin.other_addresses() {
        for address in resolve_all(&name).await.unwrap_or_default() {
            let theirs =
                token_key::fetch_server_key_id(credentials::dialer(), address, &name).await;
            if theirs.is_some_and(|theirs| theirs != own) {
                let summary = format!("the server at {name} has another token key");
                let cause = "each server would refuse the tokens that the other one issued";
                let fix = "copy the newer token_key file to the other server";
                return Some(
                    Check::error("token key", summary)
                        .with_cause(cause)
                        .with_fix(fix),
                );
            }
        }
    }
    None
}

/// The result if the server would listen on loopback, although other members are on other machines.
fn check_loopback_name(settings: &Settings) -> Option<Check> {
    let own = &settings.member.peer;
    let any = bind_for_loopback_name(own).filter(|_| settings.bind.is_none())?;
    let others = settings.origin.other_addresses();
    let remote = others.iter().find(|address| !is_own_address(address))?;
    let check = Check::error(
        "addresses",
        format!("the server at {remote} can't reach this one"),
    )
    .with_cause(format!(
        "{own} resolves to a loopback address on this machine"
    ));
    Some(check.with_fix(format!("add `bind = \"{any}\"` at the top of the file")))
}

/// Checks whether the server can listen at its addresses.
fn check_listen_addresses(settings: &Settings) -> Vec<Check> {
    let member = &settings.member;
    let all = [
        ("peers", &member.peer),
        ("native clients", &member.client),
        ("HTTP", &member.http),
    ];
    let taken = all.iter().filter_map(|(whom, address)| {
        let error = try_listen(address, settings.bind).err()?;
        let summary = format!("the server can't listen for {whom} at {address}");
        let check = Check::error("addresses", summary);
        Some(
            check
                .with_cause(error.to_string())
                .with_fix(listen_error_advice(&error)),
        )
    });
    Check::good("addresses", "all three are free")
        .or_problems(taken.chain(check_loopback_name(settings)))
}

fn listen_error_advice(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::AddrInUse => {
            "stop the program that listens there (ss -ltnp), or set another address in the files of all members; \
             if this server is already running, check it with --root instead of --config"
        }
        ErrorKind::AddrNotAvailable => "set an address of this machine (`ip address` lists them)",
        ErrorKind::PermissionDenied => {
            "use port 1024 or higher: lower ports are reserved for the system"
        }
        _ => "set HOST:PORT, with a host name that this machine can resolve",
    }
}

fn try_listen(address: &str, bind: Option<IpAddr>) -> io::Result<()> {
    let port = Address::meant(address).map(|address| address.port());
    if let (Some(ip), Ok(port)) = (bind, port) {
        return TcpListener::bind((ip, port)).map(drop);
    }
    let all: Vec<_> = address.to_socket_addrs()?.take(1).collect();
    TcpListener::bind(&*all).map(drop)
}

/// The result if the limit for open files is too low. Each connection needs one.
fn check_open_file_limit(allowed: usize) -> Option<Check> {
    (allowed < FILES_MIN).then(|| {
        let summary = format!("only {allowed} files and connections may be open at once");
        Check::warning("files", summary)
            .with_cause("each client needs one, and the server itself needs a few hundred")
            .with_fix("raise the limit (systemd: LimitNOFILE=65536, shell: `ulimit -Hn`)")
    })
}

/// The result if the server has no secret for its join.
fn check_invitation(proof: Option<&JoinCredential>) -> Option<Check> {
    let cause = match proof {
        Some(JoinCredential::Id(_) | JoinCredential::Invitation(_)) => return None,
        Some(JoinCredential::TokenFile(file)) => {
            tenure_server::read_invitation(file).err()?.to_string()
        }
        None => "`token_file` is missing under [join]".to_owned(),
    };
    let check = Check::error("join", "there is no invitation");
    let fix = "run `tenure member invite` at any member, and write what it prints into that file";
    Some(check.with_cause(cause).with_fix(fix))
}

/// Checks whether a member answers that can let this server join.
async fn check_members_reachable(addresses: &[String]) -> Check {
    let mut errors = Vec::new();
    for address in addresses {
        let mut api = Api::at(std::slice::from_ref(address), probe::TIMEOUT);
        match api.get::<IgnoredAny>("/healthz").await {
            Ok(_) => return Check::good("join", format!("a member answers at {address}")),
            Err(error) => errors.push(error.message),
        }
    }
    Check::error("join", "no member of the cluster to join answers")
        .with_cause(errors.join("; "))
        .with_fix("start one, or set `addresses` to the members' HTTP addresses")
}

#[cfg(test)]
mod tests;
