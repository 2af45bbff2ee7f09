//! The sign-in of a job, with the ID token in `TENURE_ID_TOKEN`.

use super::job_key_file::{JobKey, JobKeyFile};
use super::renewal::Renewal;
use super::{LoginServers, only_key, variable};
use crate::args::piped_secrets;
use crate::connect::{notes, saved_login};
use crate::output::duration::format_duration;
use crate::output::exit::{Code, Exit};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use std::path::Path;
use std::time::Duration;
use std::{fs, io};
use tenure_client::settings::{ClientSettings, Sources};
use tenure_core::base::hex::to_hex;
use tenure_core::base::value_parsers::{decode_text, trim_pasted_value};
use tenure_rt::{block_on, clock};
use tenure_server::bodies::SignedKeyBody;

const VARIABLE: &str = "TENURE_ID_TOKEN";
/// The file beside the saved login that tells from which ID token its key is.
pub(crate) const FINGERPRINT_FILE: &str = "id-token.hash";

pub(crate) fn is_set() -> bool {
    variable(VARIABLE).is_some()
}

/// Reads the token anew, since Kubernetes replaces its file.
fn read() -> Result<String, Exit> {
    let mut token = variable(VARIABLE).unwrap_or_default();
    if let Some(file) = token.strip_prefix('@') {
        // The name is not shown, because it may be the token itself.
        let subject = format!("the file in {VARIABLE} can't be read");
        token = piped_secrets::read_secret(file, read_text)
            .map_err(Exit::with_subject(Code::Config, subject))?;
    }
    let is_encoded = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.=".contains(&byte);
    match token.split('.').count() == 3 && token.bytes().all(is_encoded) {
        true => Ok(token),
        false => Err(Exit::config(format!(
            "{VARIABLE} has no ID token: give the token, which has three parts between dots, or @FILE"
        ))),
    }
}

fn read_text(file: &Path) -> io::Result<String> {
    let bytes = fs::read(file)?;
    let text = decode_text(&bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(trim_pasted_value(text).to_owned())
}

/// How long ago a token has expired by this machine's clock, if it has.
fn time_since_expiry(token: &str) -> Option<Duration> {
    #[derive(Deserialize)]
    struct Times {
        exp: u64,
    }
    let claims = BASE64_URL_SAFE_NO_PAD
        .decode(token.split('.').nth(1)?.trim_end_matches('='))
        .ok()?;
    let times: Times = serde_json::from_slice(&claims).ok()?;
    clock::since_1970().checked_sub(Duration::from_secs(times.exp))
}

pub(super) async fn exchange(servers: &LoginServers) -> Result<SignedKeyBody, Exit> {
    let token = read()?;
    let keys = servers.exchange(&[("id_token", &token)]).await;
    let keys = keys.map_err(|mut exit| {
        if let Some(ago) = time_since_expiry(&token).filter(|_| exit.code == Code::NotPermitted) {
            exit.message = format!(
                "cannot sign in: the token in {VARIABLE} expired {} ago. Run a first command earlier in the job, such as `tenure whoami`",
                format_duration(clock::millis(ago))
            );
        }
        exit
    });
    servers.warn_of_plain_text(keys.and_then(only_key))
}

/// A new key while the token is valid, so that changes of the rules count. After that, the key of an earlier command.
pub(crate) async fn exchange_or_reuse(servers: &LoginServers) -> Result<SignedKeyBody, Exit> {
    let token = read()?;
    match time_since_expiry(&token).and_then(|_| JobKeyFile::find_key(&token, servers)) {
        Some(earlier) => Ok(earlier.into_body()),
        None => exchange(servers).await,
    }
}

/// If the sign-in fails, the key of an earlier command may still work.
fn obtain_key(servers: &mut LoginServers) -> Result<Renewal, Exit> {
    let token = read()?;
    let file = JobKeyFile::new(&token, servers);
    let earlier = JobKeyFile::find_key(&token, servers);
    if earlier.is_some() {
        servers.patience = Some(Duration::ZERO);
    }
    let key = block_on(exchange_or_reuse(servers))?.inspect(|key| file.write(&JobKey::of(key)));
    let key = key.or_else(|exit| {
        let earlier = earlier.filter(|_| exit.code != Code::Usage);
        let earlier = earlier.or_else(|| saved_key(servers));
        earlier.map(JobKey::into_body).ok_or(exit)
    })?;
    Ok(Renewal::new(&key.user, &key.api_key, key.remaining_ms))
}

/// Signs in for one command, and returns the settings of `sources` with the new key.
pub(in crate::connect) fn sign_in(
    sources: Sources,
    explicit: &[String],
    patience: Option<Duration>,
) -> Result<ClientSettings, Exit> {
    let mut servers = LoginServers::find(explicit, patience)?;
    let renewal = obtain_key(&mut servers)?;
    let sources = sources.api_key(renewal.api_key());
    notes::set_renewal(renewal);
    let settings = sources.read().map_err(Exit::config)?;
    // After a rotation of the token key, the file with the addresses seems to be of another cluster.
    match settings.addresses_origin() == servers.settings.addresses_origin() {
        true => Ok(settings),
        false => sources
            .endpoints(&servers.addresses())
            .read()
            .map_err(Exit::config),
    }
}

/// The content of [`FINGERPRINT_FILE`] for a key from the present ID token.
pub(crate) fn fingerprint(user: &str, api_key: &str) -> Option<String> {
    let hash = Sha256::digest(format!("{} {api_key}", read().ok()?));
    Some(format!("{} {user}", to_hex(&hash)))
}

/// The key that `tenure login` has saved for this very token, which may have expired since. Any other
/// login may be that of an earlier job on this machine.
fn saved_key(servers: &LoginServers) -> Option<JobKey> {
    let api_key = servers.settings.api_key()?;
    let saved = fs::read_to_string(saved_login::path()?.with_file_name(FINGERPRINT_FILE)).ok()?;
    let user = servers.user.as_deref().unwrap_or(saved.split_once(' ')?.1);
    (fingerprint(user, api_key)? == saved).then(|| JobKey {
        user: user.to_owned(),
        name: user.to_owned(),
        api_key: api_key.to_owned(),
    })
}
