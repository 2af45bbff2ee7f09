//! The configuration file of a server. For a cluster of three it has at most eight lines.
//!
//! ```toml
//! cluster = "shop"
//! id = 1
//! data = "/var/lib/tenure"
//! token_key = "/etc/tenure/token.key"
//! [members]
//! 1 = { peer = "10.0.0.1:7602", client = "10.0.0.1:7601", http = "10.0.0.1:7600" }
//! 2 = { peer = "10.0.0.2:7602", client = "10.0.0.2:7601", http = "10.0.0.2:7600" }
//! 3 = { peer = "10.0.0.3:7602", client = "10.0.0.3:7601", http = "10.0.0.3:7600" }
//! ```
//!
//! The ID of the cluster is a hash of its name, so operators need not copy an ID. A server never
//! creates a token key that others must share. With two keys in a cluster, one server would refuse
//! the tokens of another.

use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::config::{Config, ConfigError, Member};
use tenure_core::hash::{hash64, hash64_after};
use tenure_core::ids::{ClusterId, NodeId};
use tenure_core::values::{self, Address, AddressError, PathError, bare, check_path};

mod hint;
mod names;
mod origin;

pub use names::host_name;
pub use origin::{Join, Origin, Proof, TokenKey};

/// The default HTTP port of a development server. The port for native clients is one higher, and
/// that for peers two higher.
pub const DEV_PORT: u16 = 7600;
/// The distance between the ports of two development servers.
const DEV_STRIDE: u16 = 10;

/// The default interval at which the files of certificates and of the token key are read.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Why a configuration cannot be used. The text fits in one line, and names the place.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file cannot be read.
    #[error("{path}: {error}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The error of the system.
        error: std::io::Error,
    },
    /// The file has an unknown field, a value of the wrong type, or invalid TOML.
    #[error("{path}:{line}: {message}")]
    Parse {
        /// The file.
        path: PathBuf,
        /// The number of the line, from 1.
        line: usize,
        /// What is wrong there.
        message: String,
    },
    /// A field is missing or has an invalid value.
    #[error("{path}: {message}")]
    Value {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        message: String,
    },
    /// The members do not form a valid cluster.
    #[error("{path}: {error}")]
    Config {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        error: ConfigError,
    },
}

/// A checked configuration.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Settings {
    /// How this server gets its cluster at its first start.
    pub origin: Origin,
    /// The addresses of this server. Its number is zero if only the data directory or the answer to
    /// its join contains it.
    pub member: Member,
    /// The directory for the log and the superblock.
    pub data: PathBuf,
    /// The file with the cluster's token key.
    pub token_key: TokenKey,
    /// The address at which this server listens, if others reach it at another one. This is so in a
    /// container, or behind a router that translates addresses.
    pub bind: Option<IpAddr>,
    /// Whether this server uses TLS on loopback, too.
    pub tls: bool,
    /// The folder with certificates that an operator provides, if there is one.
    pub certificates: Option<PathBuf>,
    /// Further hosts by which clients reach this server. Its certificate names them.
    pub names: Vec<String>,
    /// How often the files of certificates and of the token key are read.
    pub look_every: Duration,
}

/// The fields of the file. All others are errors.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    cluster: Option<String>,
    id: Option<u64>,
    data: PathBuf,
    bind: Option<String>,
    tls: Option<PathBuf>,
    names: Option<Vec<String>>,
    token_key: Option<PathBuf>,
    members: Option<BTreeMap<String, Listed>>,
    listen: Option<Listed>,
    join: Option<JoinFile>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Listed {
    peer: String,
    client: String,
    http: String,
    #[serde(default)]
    location: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JoinFile {
    addresses: Vec<String>,
    token_file: Option<PathBuf>,
    id: Option<u64>,
}

impl Settings {
    /// Reads a configuration file.
    ///
    /// # Errors
    ///
    /// The file is missing or invalid.
    pub fn load(path: &Path) -> Result<Self, SettingsError> {
        let bytes = std::fs::read(path).map_err(|error| SettingsError::Read {
            path: path.to_owned(),
            error,
        })?;
        let text = values::text(&bytes);
        Self::parse(
            text.map_err(|error| value_error(path, error.to_string()))?,
            path,
        )
    }

    /// Parses the text of a configuration file. `path` is for error messages, and relative paths
    /// start at its folder.
    ///
    /// # Errors
    ///
    /// The text is invalid.
    pub fn parse(text: &str, path: &Path) -> Result<Self, SettingsError> {
        let file: File = toml::from_str(text).map_err(|error| parse_error(&error, text, path))?;
        let (origin, member) = file.origin(path)?;
        let data = beside(path, "data", &file.data)?;
        if data.is_file() {
            let message = format!("`data`: {} is a file, not a directory", data.display());
            return Err(value_error(path, message));
        }
        let token_key = match (&file.token_key, &origin) {
            (Some(file), _) => TokenKey::Shared(beside(path, "token_key", file)?),
            (None, Origin::Listed(config)) if config.members().len() > 1 => {
                let message = "several members need one `token_key` file, the same for all of \
                               them: create it with `tenure token-key FILE`";
                return Err(value_error(path, message));
            }
            // The server that founded the cluster made its key itself.
            (None, Origin::Join(join)) if join.needs_key(&data) => {
                let message = "a server that joins needs the cluster's `token_key` file: copy it \
                               from another member";
                return Err(value_error(path, message));
            }
            (None, _) => TokenKey::own(&data),
        };
        let bind = file.bind.as_deref().map(|text| {
            let address = bare(text).parse();
            address
                .map_err(|_| value_error(path, format!("`bind = \"{text}\"` is not an IP address")))
        });
        let bind = bind.transpose()?;
        check_reachable(&member, bind).map_err(|message| value_error(path, message))?;
        let certificates = file
            .tls
            .as_deref()
            .map(|folder| beside(path, "tls", folder));
        let certificates = certificates.transpose()?;
        let names = file.names.iter().flatten().map(|name| {
            host_name(name).map_err(|why| value_error(path, format!("`names`: {name:?}: {why}")))
        });
        Ok(Self {
            origin,
            member,
            data,
            token_key,
            bind,
            tls: false,
            certificates,
            names: names.collect::<Result<_, _>>()?,
            look_every: LOOK_EVERY,
        })
    }

    /// Makes this server found a cluster.
    ///
    /// # Errors
    ///
    /// The settings already say something else about the cluster. The text explains it.
    pub fn bootstrap(&mut self) -> Result<(), &'static str> {
        match &self.origin {
            Origin::Listed(config) if config.members().len() == 1 => {
                self.origin = Origin::Bootstrap(Some(config.clone()));
                Ok(())
            }
            Origin::Listed(_) | Origin::Dev(_) => Err(
                "--bootstrap is for a single server: several `[members]` create the cluster together without it",
            ),
            Origin::Join(_) => Err(
                "--bootstrap creates a cluster, and `[join]` joins an existing one: use only one of them",
            ),
            Origin::Remembered => {
                self.origin = Origin::Bootstrap(None);
                Ok(())
            }
            Origin::Bootstrap(_) => Ok(()),
        }
    }

    /// The settings of a server without a configuration file. `listen` is its HTTP address. The
    /// port for native clients is one higher, and that for peers two higher. `advertise` is the
    /// host name by which others reach it, if that differs.
    ///
    /// # Errors
    ///
    /// The address is not suitable. The text says why.
    pub fn at(
        (listen, advertise): (&Address, Option<&str>),
        origin: Origin,
        data: PathBuf,
        token_key: TokenKey,
    ) -> Result<Self, String> {
        let bind = match advertise {
            Some(_) => Some(
                listen
                    .ip()
                    .ok_or("with --advertise, --listen needs an IP address")?,
            ),
            None => None,
        };
        let http = match advertise {
            Some(host) => {
                let address = format!("{host}:{}", listen.port());
                let address = Address::parse(&address);
                address.map_err(|error| format!("--advertise {host} is not a host: {error}"))?
            }
            None => listen.clone(),
        };
        let (Some(client), Some(peer)) = (http.above(1), http.above(2)) else {
            return Err(format!(
                "{listen}: the port is too high, since the next two are also used"
            ));
        };
        let member = Member {
            peer: peer.into(),
            client: client.into(),
            http: http.into(),
            ..Member::default()
        };
        check_reachable(&member, bind)?;
        Ok(Self {
            origin,
            member,
            data,
            token_key,
            bind,
            tls: false,
            certificates: None,
            names: Vec::new(),
            look_every: LOOK_EVERY,
        })
    }

    /// The settings of a single development server on loopback.
    pub fn dev(data: &Path, port: u16) -> Self {
        Self::dev_member(data, port, 1, 1, None)
    }

    /// The settings of member `id` of `servers` development servers. The ports of each are ten
    /// higher than those of the previous one.
    ///
    /// # Panics
    ///
    /// There are too many members, or the ports are too high.
    pub fn dev_member(
        data: &Path,
        port: u16,
        id: u16,
        servers: u16,
        token_key: Option<&Path>,
    ) -> Self {
        let members = (0..servers).map(|before| {
            let at = |offset| {
                let port = port + DEV_STRIDE * before + offset;
                SocketAddr::from((Ipv4Addr::LOCALHOST, port)).to_string()
            };
            Member {
                node: NodeId::new(u64::from(before) + 1),
                peer: at(2),
                client: at(1),
                http: at(0),
                ..Member::default()
            }
        });
        let me = NodeId::new(id.into());
        let config = Config::new(cluster_id("dev"), me, members.collect());
        let own = || TokenKey::own(data);
        let shared = |path: &Path| TokenKey::Shared(path.to_owned());
        let config = config.expect("one to nine members, and this is one of them");
        Self {
            member: own_line(&config),
            origin: Origin::Dev(Box::new(config)),
            data: data.to_owned(),
            token_key: token_key.map_or_else(own, shared),
            bind: None,
            tls: false,
            certificates: None,
            names: Vec::new(),
            look_every: LOOK_EVERY,
        }
    }

    /// The addresses of this server.
    pub const fn member(&self) -> &Member {
        &self.member
    }

    /// The settings for the next start of this server, which has data by then.
    #[must_use]
    pub fn again(self) -> Self {
        let origin = match self.origin {
            Origin::Listed(_) | Origin::Dev(_) | Origin::Join(_) => self.origin,
            Origin::Bootstrap(_) | Origin::Remembered => Origin::Remembered,
        };
        Self { origin, ..self }
    }
}

/// The entry of this server in the list of members.
fn own_line(config: &Config) -> Member {
    let mut members = config.members().iter();
    let own = members.find(|member| member.node == config.me());
    own.expect("a configuration holds its own server").clone()
}

impl File {
    fn origin(&self, path: &Path) -> Result<(Origin, Member), SettingsError> {
        match (&self.members, &self.listen, &self.join) {
            (Some(members), None, None) => {
                let config = self.config(members, path)?;
                let member = own_line(&config);
                Ok((Origin::Listed(Box::new(config)), member))
            }
            (None, Some(listen), join) => {
                if self.cluster.is_some() || self.id.is_some() {
                    let message = "`cluster` and `id` are only for `[members]`: a server with `[listen]` \
                                   gets them from the cluster that it joins";
                    return Err(value_error(path, message));
                }
                let member = listen.member(NodeId::new(0), "listen", path)?;
                let join = join.as_ref().map(|join| join.check(path)).transpose()?;
                Ok((join.map_or(Origin::Remembered, Origin::Join), member))
            }
            (None, None, _) => Err(value_error(
                path,
                "`[listen]` is missing: the addresses of this server; or list all `[members]` of a new cluster",
            )),
            (Some(_), _, _) => Err(value_error(
                path,
                "`[members]` creates a cluster, and can't be used with `[listen]` or `[join]`",
            )),
        }
    }

    fn config(
        &self,
        listed: &BTreeMap<String, Listed>,
        path: &Path,
    ) -> Result<Config, SettingsError> {
        let missing = |word| value_error(path, format!("`{word}` is missing"));
        let cluster = self.cluster.as_deref().ok_or_else(|| missing("cluster"))?;
        let id = self.id.ok_or_else(|| missing("id"))?;
        if cluster.is_empty() {
            return Err(value_error(path, "`cluster` is empty: give it a name"));
        }
        // Earlier versions accepted this name, and the clusters that have it must still start.
        let is_new = || beside(path, "data", &self.data).is_ok_and(|data| !data.exists());
        if cluster.trim() != cluster && is_new() {
            let message =
                "`cluster` begins or ends with a space: without it, it would be another cluster";
            return Err(value_error(path, message));
        }
        let mut members = Vec::new();
        for (id, listed) in listed {
            let Ok(number) = id.parse() else {
                let message = format!("member `{id}`: its name must be its id, a number from 1");
                return Err(value_error(path, message));
            };
            let place = format!("member {id}");
            members.push(listed.member(NodeId::new(number), &place, path)?);
        }
        let mut peers = BTreeSet::new();
        if let Some(twice) = members.iter().find(|member| !peers.insert(&member.peer)) {
            let message = format!("two members have `peer = \"{}\"`", twice.peer);
            return Err(value_error(path, message));
        }
        let config = Config::new(cluster_id(cluster), NodeId::new(id), members);
        config.map_err(|error| SettingsError::Config {
            path: path.to_owned(),
            error,
        })
    }
}

impl JoinFile {
    fn check(&self, path: &Path) -> Result<Join, SettingsError> {
        if self.addresses.is_empty() {
            let message = "join: `addresses` is empty: add the HTTP address of a member";
            return Err(value_error(path, message));
        }
        for address in &self.addresses {
            let read = Address::parse(address);
            read.map_err(|error| no_address(path, "join", ("addresses", address), error))?;
        }
        let proof = match (&self.token_file, self.id) {
            (Some(file), None) => Some(Proof::TokenFile(beside(path, "token_file", file)?)),
            (None, Some(id)) => Some(Proof::Id(NodeId::new(id))),
            (None, None) => None,
            (Some(_), Some(_)) => {
                let message = "join: use either `token_file`, with an invitation, or the \
                               `id` that `tenure member add` printed";
                return Err(value_error(path, message));
            }
        };
        Ok(Join {
            addresses: self.addresses.clone(),
            proof,
        })
    }
}

impl Listed {
    fn member(&self, node: NodeId, place: &str, path: &Path) -> Result<Member, SettingsError> {
        self.check(place, path)?;
        Ok(Member {
            node,
            peer: self.peer.clone(),
            client: self.client.clone(),
            http: self.http.clone(),
            location: self.location.clone(),
            ..Member::default()
        })
    }

    /// Checks that every address has a host and a port. Host names are not resolved here. A server
    /// resolves its own when it listens, and others when it connects. So an unknown name of another
    /// member stops no server.
    fn check(&self, place: &str, path: &Path) -> Result<(), SettingsError> {
        let addresses = [
            ("peer", &self.peer),
            ("client", &self.client),
            ("http", &self.http),
        ];
        let mut seen: Vec<(&str, Address)> = Vec::new();
        for (name, text) in addresses {
            let address = Address::parse(text);
            let address = address.map_err(|error| no_address(path, place, (name, text), error))?;
            if let Some((other, _)) = seen.iter().find(|(_, other)| *other == address) {
                let message = format!("{place}: `{other}` and `{name}` are both {address}");
                return Err(value_error(path, message));
            }
            seen.push((name, address));
        }
        Ok(())
    }
}

/// Checks that other machines can reach the server at the addresses that it announces.
fn check_reachable(member: &Member, bind: Option<IpAddr>) -> Result<(), String> {
    let addresses = [&member.http, &member.client, &member.peer];
    let ips = addresses
        .into_iter()
        .filter_map(|at| Address::parse(at).ok()?.ip());
    if let Some(ip) = bind.filter(IpAddr::is_loopback) {
        return Err(format!(
            "only this machine can reach a server that listens at {ip}"
        ));
    }
    match ips.into_iter().find(IpAddr::is_unspecified) {
        Some(any) if bind.is_none() => Err(format!(
            "{any} means all addresses of this machine, and other machines can't connect to it: name the host that they use, with \
             --advertise HOST; in a file, write that host in the addresses, and add `bind = \"{any}\"`"
        )),
        Some(any) => Err(format!("other machines can't connect to {any}")),
        None => Ok(()),
    }
}

fn no_address(
    path: &Path,
    place: &str,
    (name, text): (&str, &str),
    error: AddressError,
) -> SettingsError {
    let what = format!("`{name} = \"{text}\"` is not an address such as \"127.0.0.1:7600\"");
    value_error(path, format!("{place}: {what}: {error}"))
}

/// A path in the configuration file `config`. A relative one starts at the file's folder.
fn beside(config: &Path, name: &str, written: &Path) -> Result<PathBuf, SettingsError> {
    let folder = config.parent().unwrap_or(Path::new("."));
    path_in(folder, written).map_err(|error| {
        let what = match error {
            PathError::Secret => format!("`{name}`"),
            _ => format!("`{name} = \"{}\"`", written.display()),
        };
        value_error(config, format!("{what}: {error}"))
    })
}

/// The path in `written`. A relative one starts at `folder`.
///
/// # Errors
///
/// The path is probably a mistake, and does not exist.
pub fn path_in(folder: &Path, written: &Path) -> Result<PathBuf, PathError> {
    let path = folder.join(written);
    match written.to_str().map_or(Ok(()), check_path) {
        Err(error @ (PathError::Empty | PathError::Secret)) => Err(error),
        // Earlier versions accepted every path, and their files must still work.
        Err(error) if !path.exists() => Err(error),
        Ok(()) | Err(_) => Ok(path),
    }
}

/// Computes the ID of a cluster from its name, since people would make mistakes when they copy 32
/// digits.
fn cluster_id(name: &str) -> ClusterId {
    let low = hash64(name.as_bytes());
    let high = hash64_after(low, name.as_bytes());
    let both = (u128::from(high) << 64) | u128::from(low);
    ClusterId(both.to_be_bytes())
}

fn value_error(path: &Path, message: impl Into<String>) -> SettingsError {
    SettingsError::Value {
        path: path.to_owned(),
        message: message.into(),
    }
}

fn parse_error(error: &toml::de::Error, text: &str, path: &Path) -> SettingsError {
    let start = error.span().map_or(0, |span| span.start);
    let before = text.get(..start).unwrap_or_default();
    let mut message = error.message().replace('\n', " ");
    if let Some(hint) = hint::of(&message, text, start) {
        message += &format!("; {hint}");
    }
    SettingsError::Parse {
        path: path.to_owned(),
        line: before.matches('\n').count() + 1,
        message,
    }
}

#[cfg(test)]
mod tests;
