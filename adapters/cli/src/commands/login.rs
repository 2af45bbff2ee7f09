//! `login` and `logout`: the saved API key that later commands use.

use crate::args::{env_var_unless_empty, parse_endpoint, parse_http_address, path_parser};
use crate::connect::credentials::describe_dial_error;
use crate::connect::http::SLOW_CONNECT_TIMEOUT;
use crate::connect::probe::{self, is_native_port};
use crate::connect::saved_login::{
    self, LoginAddresses, SavedLogin, valid_addresses, write_file_with_permissions,
    write_private_file,
};
use crate::connect::sign_in::{LoginServers, browser, id_token};
use crate::output::duration::format_duration_rounded_up;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::print;
use crate::output::response_reader::read_body;
use clap::Args;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::Value;
use std::fs;
use std::io::{self, IsTerminal as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_client::Options;
use tenure_client::settings::{ClientSettings, NO_API_KEY, Sources};
use tenure_core::base::value_parsers::{Address, trim_pasted_value};
use tenure_core::config::check_zone_name;
use tenure_rt::net::Dialer;
use tenure_rt::tls::{authority_in_api_key, is_other_cluster_error};
use tenure_rt::{clock, spawn};
use tenure_server::bodies::{ClusterBody, MeBody, NodeBody};
use tenure_server::client::{HttpRequest, fetch_text, send_to_host};

/// The arguments of `login`.
#[derive(Debug, Args)]
#[command(after_help = "\
With TENURE_ID_TOKEN (a token or @FILE), this exchanges that token. Otherwise it reads an API key from a pipe.
On a terminal it opens your browser if a trust rule allows that, and else asks for an API key.")]
pub(crate) struct LoginArgs {
    /// A server or load balancer: a host, HOST:PORT with either port, or a URL. If a balancer's native port is not the one after
    /// its HTTP port, give both addresses. Default: the configured addresses.
    #[arg(value_name = "ADDRESS", value_delimiter = ',', value_parser = parse_endpoint)]
    at: Vec<String>,
    /// Zone to save for later commands. Default: that of an earlier login to this cluster.
    #[arg(long, value_name = "NAME", value_parser = parse_zone_name)]
    zone: Option<String>,
    /// User to sign in as, if the trust rules of several match. [env: TENURE_LOGIN_USER]
    #[arg(long, value_name = "USER")]
    user: Option<String>,
    /// Sign in, and save nothing but the key in this file. Repeat it to keep programs with TENURE_API_KEY=@FILE signed in.
    #[arg(long, value_name = "FILE", value_parser = path_parser(), conflicts_with = "zone")]
    key_file: Option<PathBuf>,
    /// Sign in, but only print the provider's address. Use it to choose the browser yourself.
    #[arg(long)]
    no_browser: bool,
    /// Ask for an API key, although you could sign in.
    #[arg(long, conflicts_with_all = ["user", "key_file", "no_browser"])]
    with_key: bool,
}

fn parse_zone_name(text: &str) -> Result<String, &'static str> {
    let name = trim_pasted_value(text);
    check_zone_name(name).map(|()| name.to_owned())
}

pub(crate) async fn login(login: &LoginArgs) -> Result<(), Exit> {
    let file = login
        .key_file
        .clone()
        .or_else(saved_login::path)
        .ok_or_else(|| {
            let message =
                "neither HOME nor XDG_CONFIG_HOME is an absolute path: use TENURE_API_KEY";
            Exit::config(message)
        })?;
    let servers = LoginServers::find(&login.at, None)?.for_user(login.user.as_deref());
    if let Some(api_key) = read_key_unless_signing_in(login).await? {
        return check_and_save(login, &servers.addresses(), &api_key, &file).await;
    }
    let key = match id_token::is_set() {
        true => id_token::exchange_or_reuse(&servers).await?,
        false => browser::sign_in(&servers, !login.no_browser).await?,
    };
    if login.key_file.is_some() {
        // The program that reads the file may run under another account.
        let permissions = fs::metadata(&file).map(|old| old.permissions());
        write_file_with_permissions(&file, key.api_key.as_bytes(), permissions.ok())
            .map_err(Exit::with_subject(Code::System, file.display()))?;
        print::print_line(format!("Logged in as {}.", terminal_safe_text(&key.name)))?;
    } else {
        check_and_save(login, &servers.addresses(), &key.api_key, &file).await?;
        if let Some(fingerprint) = id_token::fingerprint(&key.user, &key.api_key) {
            let file = file.with_file_name(id_token::FINGERPRINT_FILE);
            write_private_file(&file, fingerprint.as_bytes())
                .map_err(Exit::with_subject(Code::System, file.display()))?;
        }
    }
    print::print_line(format!(
        "The sign-in expires in {}.",
        format_duration_rounded_up(key.remaining_ms)
    ))
}

/// A script that pipes in a key, even an empty one, must never wait for a browser.
async fn read_key_unless_signing_in(login: &LoginArgs) -> Result<Option<String>, Exit> {
    let has_option = login.no_browser || login.user.is_some() || login.key_file.is_some();
    if !login.with_key && (has_option || id_token::is_set() || offers_browser(login).await?) {
        return Ok(None);
    }
    let line = prompt_for_api_key()?;
    let uses_browser = line.is_empty() && !login.with_key && browser::chosen_browser().is_some();
    Ok((!uses_browser).then(|| trim_pasted_value(&line).to_owned()))
}

/// Whether a person is at the terminal, and can sign in.
async fn offers_browser(login: &LoginArgs) -> Result<bool, Exit> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    let servers = LoginServers::find(&login.at, Some(Duration::ZERO))?;
    let providers = browser::find_providers(&servers).await;
    // Other addresses seldom have a trusted certificate, and their users expect the prompt.
    if let Err(exit) = &providers
        && servers.addresses().iter().any(|it| Options::is_https(it))
    {
        eprintln!("tenure: only an API key can be used: {exit}");
    }
    Ok(providers.is_ok_and(|found| found.is_some()))
}

/// Checks an API key at a server, and saves the key and the addresses of the servers.
async fn check_and_save(
    login: &LoginArgs,
    addresses: &[String],
    api_key: &str,
    file: &Path,
) -> Result<(), Exit> {
    let settings = settings_for(api_key, addresses).map_err(Exit::config)?;
    let dialer = settings.dialer().ok_or_else(|| Exit::usage(NO_API_KEY))?;
    let given = Vec::from_iter(addresses.iter().map(|it| Options::normalize_endpoint(it)));
    let (at, native) = split_http_and_native(&dialer, &settings, &given).await?;
    let began = clock::now();
    let me: MeBody = read_body(&fetch_json(&dialer, &at, api_key, "/v1/me").await?)?;
    // Other ports are probably as slow as this one. A fixed long timeout would delay each login behind a firewall.
    let timeout = (2 * clock::now().since(began)).clamp(probe::TIMEOUT, SLOW_CONNECT_TIMEOUT);
    let cluster = fetch_json(&dialer, &at, api_key, "/v1/cluster").await?;
    let authority = fetch_authority(&dialer, &at, api_key).await?;
    let has_tls = authority.is_some();
    let mut servers = read_body::<ClusterBody>(&cluster)?.servers;
    servers.retain(|it| settings.discovery() != Some(false) || it.http == at);
    let is_proxy = |url: &&String| dialer.is_ingress(&Options::normalize_endpoint(url));
    let proxy_url = addresses.iter().find(is_proxy);
    let mut saved = if proxy_url.is_some() {
        SavedLogin::for_proxies(api_key, addresses)
    } else {
        let native = endpoints_to_save(&dialer, &at, native, &servers, timeout).await;
        let http = http_addresses_to_save(&at, &servers, !native.own.is_empty());
        SavedLogin::new(api_key, native, &http, has_tls)
    };
    saved.keep_settings_of(file);
    if let Some(zone) = &login.zone {
        check_zone(zone, &me).map_err(|reason| Exit::new(Code::NotPermitted, reason))?;
        saved.set_zone(zone);
    }
    let curl = save_login(
        file,
        &saved,
        api_key,
        &at,
        authority.filter(|_| proxy_url.is_none()),
    )
    .map_err(Exit::with_subject(Code::System, file.display()))?;
    report_settings(&me);
    // Every server's certificate has this name, and the file for curl maps it to `at`.
    let url = if let Some(url) = proxy_url {
        url.clone()
    } else if has_tls {
        "https://tenure.internal".to_owned()
    } else {
        format!("http://{at}")
    };
    print::print_line(format!(
        "Logged in as {}. For curl:  curl -K {} {url}/v1/locks",
        me.user.as_deref().unwrap_or("no user"),
        curl.display()
    ))
}

/// Fails if the server says that the user cannot work in this zone.
fn check_zone(zone: &str, me: &MeBody<'_>) -> Result<(), String> {
    let advice = match me.zones.as_deref() {
        Some([]) => "ask an admin for one".to_owned(),
        Some(zones) if zones.iter().all(|it| it != zone) => {
            format!("log in with --zone {}", zones.join(" or --zone "))
        }
        Some(_) | None => return Ok(()),
    };
    let [zone, advice] = [zone, advice.as_str()].map(terminal_safe_text);
    Err(format!(
        "you have no permission in a zone named {zone}; {advice}"
    ))
}

/// Says what overrides the saved login, and names the zone of later commands unless `default` is the
/// only choice.
fn report_settings(me: &MeBody<'_>) {
    let variables = [
        "TENURE_ENDPOINTS",
        "TENURE_URLS",
        "TENURE_ZONE",
        "TENURE_CERT",
        "TENURE_PROXY",
    ];
    for name in variables.into_iter().filter_map(env_var_unless_empty) {
        if std::env::var_os(name).is_some() {
            eprintln!(
                "tenure: warning: {name} is not saved, and overrides the login until you unset it"
            );
        }
    }
    // Later commands fail on invalid settings, and say why.
    let Ok(settings) = Sources::of_process().read() else {
        return;
    };
    let zone = settings.zone().unwrap_or("default");
    if zone != "default" || me.zones.iter().flatten().any(|it| it != zone) {
        let problem = check_zone(zone, me).err();
        let advice = problem
            .as_deref()
            .unwrap_or("to choose another, log in with --zone NAME");
        eprintln!(
            "tenure: commands use the zone {}; {advice}",
            terminal_safe_text(zone)
        );
    }
}

fn get_request<'a>(path: &'a str, api_key: Option<&'a str>) -> HttpRequest<'a> {
    HttpRequest {
        api_key,
        connect_timeout: SLOW_CONNECT_TIMEOUT,
        ..HttpRequest::get(path)
    }
}

async fn fetch_json(dialer: &Dialer, at: &str, api_key: &str, path: &str) -> Result<Value, Exit> {
    let response = send_to_host(dialer, at, &get_request(path, Some(api_key))).await;
    let (status, answer) = response.map_err(Exit::with_subject(Code::NoService, at))?;
    let code = match status {
        200 => return Ok(answer),
        401 | 403 => Code::NotPermitted,
        429 | 503 => Code::NoService,
        _ => Code::Refused,
    };
    let detail = answer["detail"].as_str();
    let reason = detail.unwrap_or("it refuses the API key");
    Err(Exit::new(code, format!("{at}: {reason}")))
}

/// The certificate of the cluster's authority. A server without TLS has none.
async fn fetch_authority(dialer: &Dialer, at: &str, api_key: &str) -> Result<Option<String>, Exit> {
    let response = fetch_text(dialer, at, &get_request("/ca.crt", Some(api_key))).await;
    let (status, pem) = response.map_err(Exit::with_subject(Code::NoService, at))?;
    Ok((status == 200).then_some(pem))
}

/// The settings with this key. The files tell whether its cluster is known to use TLS. A broken one
/// does not prevent a login, which may replace it.
fn settings_for(api_key: &str, addresses: &[String]) -> io::Result<ClientSettings> {
    let read = |sources: Sources| sources.endpoints(addresses).api_key(api_key).read();
    // `@FILE` is no key.
    if authority_in_api_key(api_key).is_none() {
        return Ok(ClientSettings::default());
    }
    let sources = saved_login::sources().ok();
    let settings = sources.and_then(|it| read(it.has_zone(true)).ok());
    settings.map_or_else(|| read(Sources::of_process().without_user()), Ok)
}

/// Returns the HTTP address, and the native ones among those that the user gave.
async fn split_http_and_native(
    dialer: &Dialer,
    settings: &ClientSettings,
    addresses: &[String],
) -> Result<(String, Vec<String>), Exit> {
    let mut http = Vec::new();
    let mut native = Vec::new();
    for at in addresses {
        if is_native_port(dialer, at, SLOW_CONNECT_TIMEOUT).await {
            native.push(at.clone());
        } else {
            http.push(at.clone());
        }
    }
    let below = native
        .iter()
        .filter_map(|at| Address::parse(at).ok()?.below());
    http.extend(below.map(String::from));
    let mut failures = Vec::new();
    let mut code = Code::NoService;
    for at in http {
        match send_to_host(dialer, &at, &get_request("/healthz", None)).await {
            Ok(_) => return Ok((at, native)),
            Err(error) => {
                if is_other_cluster_error(&error) {
                    code = Code::NotPermitted;
                }
                failures.push(format!("{at}: {}", describe_dial_error(&error, settings)));
            }
        }
    }
    if !native.is_empty() {
        let native = native.join(",");
        failures.push(format!(
            "{native} is the native port; add the HTTP address: tenure login {native},HOST:PORT"
        ));
    }
    Err(Exit::new(code, failures.join("; ")))
}

/// The native addresses to save: the `given` ones or the one beside the HTTP address `at`, which may be those of a
/// load balancer, and the servers' own if this machine reaches any of them.
async fn endpoints_to_save(
    dialer: &Dialer,
    at: &str,
    mut given: Vec<String>,
    servers: &[NodeBody<'_>],
    timeout: Duration,
) -> LoginAddresses {
    let mut own = own_addresses(servers, |it| it.client.to_string());
    if let Some(server) = servers.iter().find(|server| server.http == at) {
        let dialed = dialer.dial_beside_http(at, &server.client, timeout).await;
        let needs_tunnel = dialed.is_ok_and(|it| it.is_tunnel());
        return match needs_tunnel {
            true => LoginAddresses {
                given: own_addresses(servers, |it| it.http.to_string()),
                own: Vec::new(),
            },
            false => LoginAddresses {
                given: Vec::new(),
                own,
            },
        };
    }
    let check = |at: &String| {
        let dialer = dialer.clone();
        let at = at.clone();
        spawn(async move { is_native_port(&dialer, &at, timeout).await })
    };
    let checks: Vec<_> = own.iter().map(check).collect();
    let beside = parse_http_address(at)
        .ok()
        .as_ref()
        .and_then(Options::native_beside);
    if let Some(beside) = beside.map(String::from).filter(|_| given.is_empty())
        && is_native_port(dialer, &beside, timeout).await
    {
        given.push(beside);
    }
    for check in checks {
        if check.await.unwrap_or(false) {
            given.retain(|at| !own.contains(at));
            return LoginAddresses { given, own };
        }
    }
    if given.is_empty() && dialer.dial_tunnel(at, timeout).await.is_ok() {
        given.push(at.to_owned());
    }
    if given.is_empty() {
        eprintln!(
            "tenure: warning: no server's native port answers from here, so commands such as `tenure lock` will fail. Behind a load balancer, give both of its addresses: tenure login {at},HOST:PORT"
        );
    } else {
        own.clear();
    }
    LoginAddresses { given, own }
}

/// The HTTP addresses to save: `at`, and the servers' own if their native ones are saved.
fn http_addresses_to_save(at: &str, servers: &[NodeBody<'_>], has_own: bool) -> LoginAddresses {
    let mut own = own_addresses(servers, |it| it.http.to_string());
    own.retain(|_| has_own);
    let given = Some(at.to_owned()).filter(|at| !own.contains(at));
    LoginAddresses {
        given: Vec::from_iter(given),
        own,
    }
}

/// One address of each server that takes clients.
fn own_addresses(servers: &[NodeBody], address: fn(&NodeBody) -> String) -> Vec<String> {
    let serves = |it: &&NodeBody| it.role.as_deref() != Some("quorum-only");
    valid_addresses(&Vec::from_iter(servers.iter().filter(serves).map(address)))
}

/// Removes the saved API key.
pub(crate) fn logout() -> Result<(), Exit> {
    let Some(file) = saved_login::path() else {
        return Ok(());
    };
    remove_if_present(&saved_login::released_path(&file))?;
    remove_if_present(&file.with_file_name("curl"))?;
    remove_if_present(&file.with_file_name(id_token::FINGERPRINT_FILE))?;
    Ok(remove_if_present(&file)?)
}

fn remove_if_present(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Reads the line with the API key from standard input, without echo on a terminal.
fn prompt_for_api_key() -> io::Result<String> {
    let input = io::stdin();
    let mut line = String::new();
    if !input.is_terminal() {
        input.read_line(&mut line)?;
        return Ok(line);
    }
    eprintln!("API key (it is not shown): ");
    let before = tcgetattr(&input)?;
    let mut silent = before.clone();
    // Signals are off too: if one ended the process here, the terminal would stay without echo.
    let modes = LocalModes::ECHO | LocalModes::ISIG;
    silent.local_modes.remove(modes);
    tcsetattr(&input, OptionalActions::Flush, &silent)?;
    let read = input.read_line(&mut line);
    tcsetattr(&input, OptionalActions::Flush, &before)?;
    read.map(|_| line)
}

/// Writes the files for later commands and for curl, readable by this account only. Returns the
/// file for curl.
fn save_login(
    file: &Path,
    saved: &SavedLogin,
    api_key: &str,
    at: &str,
    authority: Option<String>,
) -> io::Result<PathBuf> {
    let folder = file.parent().unwrap_or(file);
    let mut private = fs::DirBuilder::new();
    private.recursive(true).mode(0o700).create(folder)?;
    let mut curl = format!("header = \"Authorization: Bearer {api_key}\"\n");
    if let Some(authority) = authority {
        let file = folder.join("ca.crt");
        write_private_file(&file, authority.as_bytes())?;
        curl += &format!(
            "cacert = \"{}\"\nconnect-to = \"tenure.internal:443:{at}\"\n",
            file.display()
        );
    }
    write_private_file(&folder.join("curl"), curl.as_bytes())?;
    saved.write(file)?;
    remove_if_present(&saved_login::released_path(file))?;
    Ok(folder.join("curl"))
}
