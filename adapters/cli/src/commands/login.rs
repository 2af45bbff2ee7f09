//! `login` and `logout`: the saved API key that later commands use.

use crate::args::{env_var_unless_empty, parse_endpoint, parse_http_address, path_parser};
use crate::connect::credentials::describe_dial_error;
use crate::connect::http::{SLOW_CONNECT_TIMEOUT, problem_detail};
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
    #[arg(id = "at", value_name = "ADDRESS", value_delimiter = ',', value_parser = parse_endpoint)]
    addresses: Vec<String>,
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
    let servers = LoginServers::find(&login.addresses, None)?.for_user(login.user.as_deref());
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
    let servers = LoginServers::find(&login.addresses, Some(Duration::ZERO))?;
    let providers = browser::find_providers(&servers).await;
    // Other addresses seldom have a trusted certificate, and their users expect the prompt.
    if let Err(exit) = &providers
        && servers
            .addresses()
            .iter()
            .any(|address| Options::is_https(address))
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
    let entry = EntryPoint::find(&settings, addresses, api_key).await?;
    let began = clock::now();
    let me: MeBody = read_body(&entry.fetch_json("/v1/me").await?)?;
    // Other ports are probably as slow as this one. A fixed long timeout would delay each login behind a firewall.
    let timeout = (2 * clock::now().since(began)).clamp(probe::TIMEOUT, SLOW_CONNECT_TIMEOUT);
    let ClusterBody { mut servers, .. } = read_body(&entry.fetch_json("/v1/cluster").await?)?;
    if settings.discovery() == Some(false) {
        servers.retain(|server| server.http == entry.http_address);
    }
    let authority = entry.fetch_authority().await?;
    let is_proxy = |url: &&String| entry.dialer.is_ingress(&Options::normalize_endpoint(url));
    let (mut saved, curl) = match addresses.iter().find(is_proxy) {
        Some(url) => (
            SavedLogin::for_proxies(api_key, addresses),
            CurlTarget::Proxy(url),
        ),
        None => {
            let native = entry.native_addresses_to_save(&servers, timeout).await;
            let http = entry.http_addresses_to_save(&servers, &native);
            let saved = SavedLogin::new(api_key, native, &http, authority.is_some());
            let address = &entry.http_address;
            match &authority {
                Some(authority) => (saved, CurlTarget::Tls { address, authority }),
                None => (saved, CurlTarget::Plain(address)),
            }
        }
    };
    saved.keep_settings_of(file);
    if let Some(zone) = &login.zone {
        check_zone(zone, &me).map_err(|reason| Exit::new(Code::NotPermitted, reason))?;
        saved.set_zone(zone);
    }
    let curl_file = save_login(file, &saved, api_key, &curl)
        .map_err(Exit::with_subject(Code::System, file.display()))?;
    report_settings(&me);
    print::print_line(format!(
        "Logged in as {}. For curl:  curl -K {} {}/v1/locks",
        me.user.as_deref().unwrap_or("no user"),
        curl_file.display(),
        curl.url()
    ))
}

/// How curl reaches the cluster.
enum CurlTarget<'a> {
    Proxy(&'a str),
    Plain(&'a str),
    Tls {
        address: &'a str,
        authority: &'a str,
    },
}

impl CurlTarget<'_> {
    fn url(&self) -> String {
        match self {
            Self::Proxy(url) => (*url).to_owned(),
            Self::Plain(address) => format!("http://{address}"),
            // Every server's certificate has this name, and the file for curl maps it to the address.
            Self::Tls { .. } => "https://tenure.internal".to_owned(),
        }
    }
}

/// Fails if the server says that the user cannot work in this zone.
fn check_zone(zone: &str, me: &MeBody<'_>) -> Result<(), String> {
    let advice = match me.zones.as_deref() {
        Some([]) => "ask an admin for one".to_owned(),
        Some(zones) if zones.iter().all(|name| name != zone) => {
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
    if zone != "default" || me.zones.iter().flatten().any(|name| name != zone) {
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

/// The settings with this key. The files tell whether its cluster is known to use TLS. A broken one
/// does not prevent a login, which may replace it.
fn settings_for(api_key: &str, addresses: &[String]) -> io::Result<ClientSettings> {
    let read = |sources: Sources| sources.endpoints(addresses).api_key(api_key).read();
    // `@FILE` is no key.
    if authority_in_api_key(api_key).is_none() {
        return Ok(ClientSettings::default());
    }
    let sources = saved_login::sources().ok();
    let settings = sources.and_then(|sources| read(sources.has_zone(true)).ok());
    settings.map_or_else(|| read(Sources::of_process().without_user()), Ok)
}

/// The server or load balancer through which the user logs in.
struct EntryPoint<'a> {
    dialer: Dialer,
    api_key: &'a str,
    /// The first HTTP address that has answered.
    http_address: String,
    /// Those of the user's addresses that are native ports.
    native_addresses: Vec<String>,
}

impl<'a> EntryPoint<'a> {
    /// Tries the user's HTTP addresses, and then the port below each native one.
    async fn find(
        settings: &ClientSettings,
        addresses: &[String],
        api_key: &'a str,
    ) -> Result<Self, Exit> {
        let dialer = settings.dialer().ok_or_else(|| Exit::usage(NO_API_KEY))?;
        let mut http_candidates = Vec::new();
        let mut native_addresses = Vec::new();
        for address in addresses {
            let address = Options::normalize_endpoint(address);
            match is_native_port(&dialer, &address, SLOW_CONNECT_TIMEOUT).await {
                true => native_addresses.push(address),
                false => http_candidates.push(address),
            }
        }
        let ports_below = native_addresses
            .iter()
            .filter_map(|address| Address::parse(address).ok()?.below());
        http_candidates.extend(ports_below.map(String::from));
        let mut failures = Vec::new();
        let mut code = Code::NoService;
        for http_address in http_candidates {
            let health = get_request("/healthz", None);
            let Err(error) = send_to_host(&dialer, &http_address, &health).await else {
                return Ok(Self {
                    dialer,
                    api_key,
                    http_address,
                    native_addresses,
                });
            };
            if is_other_cluster_error(&error) {
                code = Code::NotPermitted;
            }
            let reason = describe_dial_error(&error, settings);
            failures.push(format!("{http_address}: {reason}"));
        }
        if !native_addresses.is_empty() {
            let native = native_addresses.join(",");
            failures.push(format!(
                "{native} is the native port; add the HTTP address: tenure login {native},HOST:PORT"
            ));
        }
        Err(Exit::new(code, failures.join("; ")))
    }

    async fn fetch_json(&self, path: &str) -> Result<Value, Exit> {
        let address = &self.http_address;
        let request = get_request(path, Some(self.api_key));
        let response = send_to_host(&self.dialer, address, &request).await;
        let (status, answer) = response.map_err(Exit::with_subject(Code::NoService, address))?;
        let code = match status {
            200 => return Ok(answer),
            401 | 403 => Code::NotPermitted,
            429 | 503 => Code::NoService,
            _ => Code::Refused,
        };
        let detail = problem_detail(&answer);
        let reason = detail.as_deref().unwrap_or("it refuses the API key");
        Err(Exit::new(code, format!("{address}: {reason}")))
    }

    /// The certificate of the cluster's authority. A server without TLS has none.
    async fn fetch_authority(&self) -> Result<Option<String>, Exit> {
        let address = &self.http_address;
        let request = get_request("/ca.crt", Some(self.api_key));
        let response = fetch_text(&self.dialer, address, &request).await;
        let (status, pem) = response.map_err(Exit::with_subject(Code::NoService, address))?;
        Ok((status == 200).then_some(pem))
    }

    async fn native_addresses_to_save(
        &self,
        servers: &[NodeBody<'_>],
        timeout: Duration,
    ) -> LoginAddresses {
        let Some(server) = servers
            .iter()
            .find(|server| server.http == self.http_address)
        else {
            return self.native_addresses_at_balancer(servers, timeout).await;
        };
        let dialing = self
            .dialer
            .dial_beside_http(&self.http_address, &server.client, timeout);
        match dialing.await.is_ok_and(|dialed| dialed.is_tunnel()) {
            // The native ports are closed, but each HTTP port offers a tunnel.
            true => LoginAddresses {
                entry_points: server_addresses(servers, |server| server.http.to_string()),
                servers: Vec::new(),
            },
            false => LoginAddresses {
                entry_points: Vec::new(),
                servers: server_addresses(servers, |server| server.client.to_string()),
            },
        }
    }

    /// The balancer's native addresses, and the servers' own if this machine reaches any of them.
    async fn native_addresses_at_balancer(
        &self,
        servers: &[NodeBody<'_>],
        timeout: Duration,
    ) -> LoginAddresses {
        let mut servers = server_addresses(servers, |server| server.client.to_string());
        let start_probe = |address: String| {
            let dialer = self.dialer.clone();
            spawn(async move { is_native_port(&dialer, &address, timeout).await })
        };
        let server_probes = Vec::from_iter(servers.iter().cloned().map(start_probe));
        let mut entry_points = self.native_addresses.clone();
        if entry_points.is_empty() {
            entry_points.extend(self.find_usual_native_port(timeout).await);
        }
        for probe in server_probes {
            if probe.await.unwrap_or(false) {
                entry_points.retain(|address| !servers.contains(address));
                return LoginAddresses {
                    entry_points,
                    servers,
                };
            }
        }
        let http_address = &self.http_address;
        if entry_points.is_empty() && self.dialer.dial_tunnel(http_address, timeout).await.is_ok() {
            entry_points.push(http_address.clone());
        }
        if entry_points.is_empty() {
            eprintln!(
                "tenure: warning: no server's native port answers from here, so commands such as `tenure lock` will fail. Behind a load balancer, give both of its addresses: tenure login {http_address},HOST:PORT"
            );
        } else {
            servers.clear();
        }
        LoginAddresses {
            entry_points,
            servers,
        }
    }

    /// The native address that usually belongs to the HTTP address, if it answers.
    async fn find_usual_native_port(&self, timeout: Duration) -> Option<String> {
        let http_address = parse_http_address(&self.http_address).ok()?;
        let address = String::from(Options::native_beside(&http_address)?);
        let answers = is_native_port(&self.dialer, &address, timeout).await;
        answers.then_some(address)
    }

    /// This HTTP address, and the servers' own if their `native` ones are saved.
    fn http_addresses_to_save(
        &self,
        servers: &[NodeBody<'_>],
        native: &LoginAddresses,
    ) -> LoginAddresses {
        let servers = match native.servers.is_empty() {
            true => Vec::new(),
            false => server_addresses(servers, |server| server.http.to_string()),
        };
        let mut entry_points = vec![self.http_address.clone()];
        entry_points.retain(|address| !servers.contains(address));
        LoginAddresses {
            entry_points,
            servers,
        }
    }
}

/// One address of each server that takes clients.
fn server_addresses(servers: &[NodeBody], address: fn(&NodeBody) -> String) -> Vec<String> {
    let takes_clients = |server: &&NodeBody| server.role.as_deref() != Some("quorum-only");
    let addresses = servers.iter().filter(takes_clients).map(address);
    valid_addresses(&Vec::from_iter(addresses))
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
    target: &CurlTarget,
) -> io::Result<PathBuf> {
    let folder = file.parent().unwrap_or(file);
    let mut private = fs::DirBuilder::new();
    private.recursive(true).mode(0o700).create(folder)?;
    let mut curl = format!("header = \"Authorization: Bearer {api_key}\"\n");
    if let CurlTarget::Tls { address, authority } = target {
        let file = folder.join("ca.crt");
        write_private_file(&file, authority.as_bytes())?;
        curl += &format!(
            "cacert = \"{}\"\nconnect-to = \"tenure.internal:443:{address}\"\n",
            file.display()
        );
    }
    write_private_file(&folder.join("curl"), curl.as_bytes())?;
    saved.write(file)?;
    remove_if_present(&saved_login::released_path(file))?;
    Ok(folder.join("curl"))
}
