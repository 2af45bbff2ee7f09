//! The sign-in of a job, with the ID token in `TENURE_ID_TOKEN`.

use super::renewal::Renewal;
use super::{LoginServers, only_key, variable};
use crate::args::piped_secrets;
use crate::connect::{notes, saved_login};
use crate::output::exit::{Code, Exit};
use sha2::{Digest as _, Sha256};
use std::path::Path;
use std::time::Duration;
use std::{fs, io};
use tenure_client::settings::{ClientSettings, Sources};
use tenure_core::base::hex::to_hex;
use tenure_core::base::value_parsers::{decode_text, trim_pasted_value};
use tenure_core::config::SignedKey;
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
    let text = decode_text(&bytes).map_err(|it| io::Error::other(it.to_string()))?;
    Ok(trim_pasted_value(text).to_owned())
}

pub(crate) async fn exchange(servers: &LoginServers) -> Result<SignedKeyBody, Exit> {
    only_key(servers.exchange(&[("id_token", &read()?)]).await?)
}

/// Signs in for one command, and returns the settings of `sources` with the new key.
pub(in crate::connect) fn sign_in(
    sources: Sources,
    explicit: &[String],
    patience: Option<Duration>,
) -> Result<ClientSettings, Exit> {
    let servers = LoginServers::find(explicit, patience)?;
    let renewal = match block_on(exchange(&servers))? {
        Ok(key) => Renewal::new(&key.user, &key.api_key, key.remaining_ms),
        Err(exit) => saved_key(&servers).ok_or(exit)?,
    };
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
fn saved_key(servers: &LoginServers) -> Option<Renewal> {
    let api_key = servers.settings.api_key()?;
    let saved = fs::read_to_string(saved_login::path()?.with_file_name(FINGERPRINT_FILE)).ok()?;
    let user = servers.user.as_deref().unwrap_or(saved.split_once(' ')?.1);
    let left = SignedKey::parse(api_key)?
        .expires()
        .since(clock::time_of_day());
    (fingerprint(user, api_key)? == saved).then(|| Renewal::new(user, api_key, clock::millis(left)))
}
