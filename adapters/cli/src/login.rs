//! `login` and `logout`: the saved API key that later commands use.

use crate::args::http;
use crate::exit::{Code, Exit};
use crate::print::{self, list};
use clap::Args;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde::{Deserialize, Serialize};
use std::fs::{self, OpenOptions};
use std::io::{self, IsTerminal as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use tenure_core::values::{Address, bare};
use tenure_rt::net::Dialer;
use tenure_server::ask::{Ask, ask_at, text_at};

/// The message for a text that does not have the form of an API key.
pub(crate) const NO_API_KEY: &str = "not an API key: `tenure user add` prints one, tnr_…_…";

/// The arguments of `login`.
#[derive(Debug, Args)]
pub(crate) struct LogIn {
    /// HTTP address of a server of the cluster.
    #[arg(value_name = "HOST:PORT", value_parser = http)]
    at: Address,
}

/// The saved result of a login.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Login {
    pub(crate) api_key: String,
    /// The addresses of the servers for native clients.
    pub(crate) endpoints: Vec<String>,
}

impl Login {
    /// Reads the saved login, if there is one.
    pub(crate) fn saved() -> Result<Option<Self>, String> {
        let Some(file) = folder().map(|folder| folder.join("login")) else {
            return Ok(None);
        };
        // Either there is no login, or HOME belongs to another account than that of this process.
        let Ok(bytes) = fs::read(&file) else {
            return Ok(None);
        };
        let login = serde_json::from_slice(&bytes).map(Some);
        login.map_err(|error| format!("{}: {error}", file.display()))
    }
}

/// The folder of the saved login, according to the XDG Base Directory Specification.
fn folder() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|path| !path.is_empty());
    let config = set("XDG_CONFIG_HOME").map(PathBuf::from);
    let config = config.filter(|path| path.is_absolute());
    let config = config.or_else(|| set("HOME").map(|home| Path::new(&home).join(".config")));
    config.map(|config| config.join("tenure"))
}

/// The identifier of the certificate authority of the cluster that issued this API key.
pub(crate) fn cluster_of(api_key: &str) -> Option<&str> {
    let (_, authority) = api_key.strip_prefix("tnr_")?.split_once('_')?;
    Some(authority)
}

/// Checks an API key at a server, and saves the key and the addresses of the servers.
pub(crate) async fn login(login: &LogIn) -> Result<(), Exit> {
    let at = login.at.to_string();
    let folder = folder().ok_or_else(|| {
        let what = "neither HOME nor XDG_CONFIG_HOME is set: use TENURE_API_KEY";
        Exit::config(what)
    })?;
    let api_key = ask_for_key()?;
    let dialer = cluster_of(&api_key).and_then(Dialer::trusting);
    let dialer = dialer.ok_or_else(|| Exit::usage(NO_API_KEY))?;
    let ask = |path| Ask {
        api_key: Some(&api_key),
        ..Ask::get(path)
    };
    let silent = Exit::about(Code::NoService, &at);
    let read = async |path| {
        let (status, answer) = ask_at(&dialer, &at, &ask(path)).await.map_err(&silent)?;
        if status != 200 {
            let why = answer["detail"].as_str();
            let why = why.unwrap_or("it refuses the API key");
            return Err(Exit::refused(format!("{at}: {why}")));
        }
        Ok(answer)
    };
    let (me, cluster) = (read("/v1/me").await?, read("/v1/cluster").await?);
    let servers = list(&cluster["servers"]).iter();
    let servers = servers.filter(|server| server["role"] != "quorum-only");
    let endpoints = servers.filter_map(|server| server["client"].as_str().map(str::to_owned));
    let known = Login {
        endpoints: endpoints.collect(),
        api_key: api_key.clone(),
    };
    let certificate = text_at(&dialer, &at, &ask("/ca.crt")).await;
    let (status, authority) = certificate.map_err(&silent)?;
    // The certificate of the cluster contains this name at every address, and each client that asks
    // for the name gets it.
    let url = match status {
        200 => "https://tenure.internal".to_owned(),
        _ => format!("http://{at}"),
    };
    let curl = save(&folder, &known, (status == 200).then_some((authority, &at)));
    let curl = curl.map_err(Exit::about(Code::System, folder.display()))?;
    print::line(format!(
        "Logged in as {}. For curl:  curl -K {} {url}/v1/locks",
        me["user"].as_str().unwrap_or("no user"),
        curl.display()
    ))
}

/// Removes the saved API key.
pub(crate) fn logout() -> Result<(), Exit> {
    let Some(folder) = folder() else {
        return Ok(());
    };
    for name in ["login", "curl"] {
        match fs::remove_file(folder.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

/// Reads the API key from standard input, without echo on a terminal.
fn ask_for_key() -> io::Result<String> {
    let input = io::stdin();
    let mut line = String::new();
    if !input.is_terminal() {
        input.read_line(&mut line)?;
        return Ok(bare(&line).to_owned());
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
    read?;
    Ok(bare(&line).to_owned())
}

/// Writes the files for later commands and for curl, readable by this account only. Returns the
/// file for curl.
fn save(folder: &Path, login: &Login, authority: Option<(String, &str)>) -> io::Result<PathBuf> {
    let mut private = fs::DirBuilder::new();
    private.recursive(true).mode(0o700).create(folder)?;
    let mut curl = format!("header = \"Authorization: Bearer {}\"\n", login.api_key);
    if let Some((authority, at)) = authority {
        let file = folder.join("ca.crt");
        write_own(&file, authority.as_bytes())?;
        curl += &format!(
            "cacert = \"{}\"\nconnect-to = \"tenure.internal:443:{at}\"\n",
            file.display()
        );
    }
    write_own(&folder.join("curl"), curl.as_bytes())?;
    write_own(&folder.join("login"), &serde_json::to_vec(login)?)?;
    Ok(folder.join("curl"))
}

/// Writes a file that only its owner can read. The file gets its name when it is complete.
fn write_own(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let unfinished = path.with_extension(format!("{}.new", std::process::id()));
    let mut options = OpenOptions::new();
    let new = options.write(true).create(true).truncate(true).mode(0o600);
    new.open(&unfinished)?.write_all(bytes)?;
    fs::rename(unfinished, path)
}
