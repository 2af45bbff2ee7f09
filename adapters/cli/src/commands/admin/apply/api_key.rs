//! `api-key`: creates an API key without a cluster, for the file of `apply`.

use super::export::format_key;
use crate::args::parse_duration;
use crate::output::exit::{Code, Exit};
use crate::output::print::print_line;
use clap::Args;
use jiff::{RoundMode, Timestamp, TimestampRound, Unit};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::hex::to_hex;
use tenure_core::base::limits::API_KEY_MS_MAX;
use tenure_core::config::KeyHash;
use tenure_core::node::SecondKeyRole;
use tenure_rt::tls::Authorities;
use tenure_server::settings::TokenKeyLocation;
use tenure_server::{generate_api_key, token_key};

#[derive(Debug, Args)]
pub(crate) struct ApiKeyArgs {
    /// File for the API key. Only you can read it.
    #[arg(value_name = "NEW_FILE")]
    file: PathBuf,
    /// The cluster's token key. The API key is random, and only names the cluster by it.
    #[arg(long, value_name = "FILE")]
    token_key: PathBuf,
    /// Lifetime of the API key, from now.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "1y")]
    ttl: Duration,
    /// Let clients send the key without TLS, which servers on a loopback address need.
    #[arg(long)]
    no_tls: bool,
}

pub(crate) fn run(args: &ApiKeyArgs) -> Result<(), Exit> {
    if !(Duration::from_mins(1)..=Duration::from_millis(API_KEY_MS_MAX)).contains(&args.ttl) {
        return Err(Exit::usage("--ttl must be from 1m to 10y"));
    }
    let minutes = TimestampRound::new().smallest(Unit::Minute);
    let expires = (Timestamp::now() + args.ttl).round(minutes.mode(RoundMode::Floor));
    let secrets = token_key::load(&TokenKeyLocation::Shared(args.token_key.clone()));
    let secrets = secrets.map_err(Exit::config)?;
    if secrets.second_key_role() == Some(SecondKeyRole::New) {
        eprintln!(
            "tenure: warning: the old token key still signs, so this API key stops working when that key is dropped"
        );
    }
    let authority = Authorities::from_secrets(&secrets)
        .map_err(Exit::system)?
        .signing_id();
    let key = generate_api_key(&authority.to_string(), !args.no_tls).map_err(Exit::system)?;
    let entry = format_key(
        &to_hex(&KeyHash::of(&key).0),
        expires.map_err(Exit::system)?,
    );
    save(&key, &args.file).map_err(Exit::with_subject(Code::System, args.file.display()))?;
    print_line(entry)
}

/// The file has mode 600, and no line end, which the Prometheus Operator would send along.
fn save(key: &str, path: &Path) -> io::Result<()> {
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(key.as_bytes())?;
    file.persist_noclobber(path)?.sync_all()
}
