//! The sign-in of a person: an authorization code with PKCE (RFC 7636), from the system's browser (RFC 8252).

use super::callback::Callback;
use super::{LOGIN_PATH, LoginServers, only_key, variable};
use crate::connect::http::HttpRequest;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::response_reader::read_body;
use crate::output::text::join_with;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use sha2::{Digest as _, Sha256};
use std::io::{self, IsTerminal as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use tenure_server::bodies::{ProviderBody, ProvidersBody, SignedKeyBody};
use tenure_server::client::percent_encode;

/// The hosts of the redirect address. RFC 8252 prefers the first, but the portal of Entra ID takes only the second.
const REDIRECT_HOSTS: [&str; 2] = ["127.0.0.1", "localhost"];
const SYSTEM_OPENER: &str = if cfg!(target_os = "macos") {
    "open"
} else {
    "xdg-open"
};

/// The program that the user has chosen.
pub(crate) fn chosen_browser() -> Option<String> {
    variable("BROWSER")
}

/// The providers whose rules allow `tenure login`, with the host of their redirect address.
pub(crate) struct Providers {
    host: &'static str,
    list: Vec<ProviderBody>,
}

pub(crate) async fn find_providers(servers: &LoginServers) -> Result<Option<Providers>, Exit> {
    for host in REDIRECT_HOSTS {
        let uri = percent_encode(&format!("http://{host}/callback"));
        let answer = servers
            .send(&HttpRequest::get(&format!(
                "{LOGIN_PATH}?redirect_uri={uri}"
            )))
            .await?;
        let list = read_body::<ProvidersBody>(&answer)?.providers;
        if !list.is_empty() {
            return Ok(Some(Providers { host, list }));
        }
    }
    Ok(None)
}

pub(crate) async fn sign_in(
    servers: &LoginServers,
    opens_browser: bool,
) -> Result<SignedKeyBody, Exit> {
    let providers = find_providers(servers).await?.ok_or_else(|| {
        Exit::usage(
            "no trust rule allows this sign-in: log in with an API key, set TENURE_ID_TOKEN, or ask an admin for a rule with --redirect http://127.0.0.1:8250/callback",
        )
    })?;
    let provider = choose(providers.list, |provider| {
        format!("at {} ({})", provider.issuer, provider.client_id)
    })?;
    let verifier = random_text()?;
    let nonce = random_text()?;
    let state = random_text()?;
    let callback = Callback::listen(providers.host, &provider.redirect_uris).await?;
    let redirect_uri = callback.uri()?;
    let common = [
        ("client_id", &*provider.client_id),
        ("redirect_uri", &redirect_uri),
        ("nonce", &nonce),
    ];
    let challenge = BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(&verifier));
    let query = [
        ("response_type", "code"),
        ("scope", &provider.scope),
        ("state", &state),
        ("code_challenge", &challenge),
        ("code_challenge_method", "S256"),
    ];
    let url = with_query(
        &provider.authorization_endpoint,
        &[&common[..], &query].concat(),
    )?;
    eprintln!(
        "Sign in with a browser on this machine, or stop and add --with-key to use an API key:\n{url}"
    );
    if opens_browser && let Err(error) = open_browser(&url) {
        eprintln!("tenure: no browser can be started ({error}): open the address yourself");
    }
    let code = callback.receive_code(&state, &provider.issuer).await?;
    let proof = [
        ("code", &*code),
        ("code_verifier", &verifier),
        ("issuer", &provider.issuer),
    ];
    let keys = servers.exchange(&[common, proof].concat()).await;
    servers.warn_of_plain_text(keys.and_then(|keys| match io::stdin().is_terminal() {
        true => choose(keys, |key| format!("as {}", key.name)),
        false => only_key(keys),
    }))
}

/// 256 random bits, as RFC 7636 recommends in section 4.1.
fn random_text() -> Result<String, Exit> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(Exit::system)?;
    Ok(BASE64_URL_SAFE_NO_PAD.encode(bytes))
}

/// The endpoint keeps its own query. With another scheme, the system would open files or start programs.
fn with_query(endpoint: &str, query: &[(&str, &str)]) -> Result<String, Exit> {
    if !endpoint.starts_with("https://")
        || !endpoint
            .bytes()
            .all(|character| character.is_ascii_graphic())
    {
        return Err(Exit::config(
            "the provider's authorization endpoint is no https:// URL: tell an admin",
        ));
    }
    let pairs = query
        .iter()
        .map(|(name, value)| format!("{name}={}", percent_encode(value)));
    let separator = if endpoint.contains('?') { '&' } else { '?' };
    Ok(format!("{endpoint}{separator}{}", join_with(pairs, "&")))
}

fn open_browser(url: &str) -> io::Result<()> {
    let browser = chosen_browser().unwrap_or(SYSTEM_OPENER.into());
    let has_arguments = !Path::new(&browser).exists();
    let mut words = browser
        .split(|character| character == ' ' && has_arguments)
        .filter(|word| !word.is_empty());
    let mut command = Command::new(words.next().unwrap_or_default());
    // The browser outlives this command, and must not get its Ctrl-C or hold its output open.
    command.args(words).arg(url).process_group(0);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command.spawn().map(drop)
}

/// Asks the user, if there are several choices.
fn choose<T>(mut choices: Vec<T>, describe: impl Fn(&T) -> String) -> Result<T, Exit> {
    if choices.len() == 1 {
        return Ok(choices.remove(0));
    }
    for (index, choice) in choices.iter().enumerate() {
        eprintln!(
            "{}. Sign in {}",
            index + 1,
            terminal_safe_text(describe(choice))
        );
    }
    eprintln!("Enter a number:");
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let number = line.trim().trim_end_matches('.').parse::<usize>().ok();
    let chosen = number.and_then(|number| choices.into_iter().nth(number.checked_sub(1)?));
    chosen.ok_or_else(|| Exit::usage("expected one of the listed numbers"))
}
