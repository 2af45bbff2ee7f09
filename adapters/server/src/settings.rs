//! The configuration file of a server. All servers of a cluster can have the same one.
//!
//! ```toml
//! cluster = "shop"
//! data = "/var/lib/tenure"
//! hosts = ["one", "two", "three"]
//! ```
//!
//! The ID of the cluster is a hash of its name, so operators need not copy an ID. A server never
//! creates a token key that others must share. With two keys in a cluster, one server would refuse
//! the tokens of another.

use crate::JoinError;
use crate::data_dir::require_keys_file;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::hash::{hash64, hash64_seeded};
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::base::value_parsers::{
    self, Address, PathError, check_no_shell_syntax, trim_pasted_value,
};
use tenure_core::config::{Config, Member};
use tenure_http::IssuerSettings;

mod certificate_host_names;
mod cluster_source;
mod issuers;
mod listen_setting;
mod own_address;
mod token_key_location;
pub mod toml_hint;
mod webhook;

pub use certificate_host_names::parse_host_name;
pub use cluster_source::{ClusterSource, Join, JoinCredential, Restore};
pub use listen_setting::parse_server_address;
pub use own_address::{bind_for_loopback_name, is_own_address};
pub use token_key_location::TokenKeyLocation;
pub use webhook::Webhook;

/// The default HTTP port of a development server. The port for native clients is one higher, and
/// that for peers two higher.
pub const DEV_PORT: u16 = 7600;
/// The distance between the ports of two development servers.
const DEV_STRIDE: u16 = 10;

/// The default interval at which the files of certificates and of the token key are read.
const RELOAD_EVERY: Duration = Duration::from_secs(10);

/// Why a configuration cannot be used. The text fits in one line, and names the place.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct SettingsError {
    message: String,
    may_be_temporary: bool,
}

impl SettingsError {
    fn new(path: &Path, message: impl Display) -> Self {
        Self {
            message: format!("{}: {message}", path.display()),
            may_be_temporary: false,
        }
    }

    /// Whether the same file may work later, when the network or the name service is up.
    pub const fn may_be_temporary(&self) -> bool {
        self.may_be_temporary
    }
}

/// A checked configuration.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Settings {
    /// How this server gets its cluster at its first start.
    pub origin: ClusterSource,
    /// The addresses of this server. Its number is zero if only the data directory or the answer to
    /// its join contains it.
    pub member: Member,
    /// The HTTP addresses of the other servers in `hosts`, whatever the origin is.
    pub other_hosts: Vec<String>,
    /// The directory for the log and the superblock.
    pub data: PathBuf,
    /// The file with the cluster's token key.
    pub token_key: TokenKeyLocation,
    /// The address at which this server listens, if others reach it at another one. This is so in a
    /// container, or behind a router that translates addresses.
    pub bind: Option<IpAddr>,
    /// Whether this server uses TLS on loopback, too.
    pub tls: bool,
    /// Whether clients on loopback must authenticate, too. The server then uses TLS, and also serves
    /// plain HTTP with an API key to programs on its machine.
    pub require_keys: bool,
    /// The folder with certificates that an operator provides, if there is one.
    pub certificates: Option<PathBuf>,
    /// Further hosts by which clients reach this server. Its certificate names them.
    pub names: Vec<String>,
    /// How often the files of certificates and of the token key are read.
    pub poll_interval: Duration,
    /// Whether it is a development server.
    pub is_dev: bool,
    /// The highest level that this server lets its cluster reach.
    pub max_level: Level,
    /// Where this server posts its readiness.
    pub webhook: Option<Webhook>,
    /// How to reach identity providers, where the defaults do not fit.
    pub issuers: Vec<IssuerSettings>,
}

/// The fields of the file. All others are errors.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SettingsFile {
    cluster: Option<String>,
    id: Option<u64>,
    data: PathBuf,
    bind: Option<String>,
    tls: Option<PathBuf>,
    require_keys: Option<bool>,
    names: Option<Vec<String>>,
    token_key: Option<PathBuf>,
    hosts: Option<Vec<String>>,
    members: Option<BTreeMap<String, ListedMember>>,
    #[serde(default, deserialize_with = "listen_setting::deserialize")]
    listen: Option<ListedMember>,
    join: Option<JoinFile>,
    notify: Option<webhook::WebhookFile>,
    #[serde(default)]
    issuer: Vec<IssuerSettings>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ListedMember {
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
        let bytes = std::fs::read(path).map_err(|error| SettingsError::new(path, error))?;
        let text =
            value_parsers::decode_text(&bytes).map_err(|error| SettingsError::new(path, error))?;
        Self::parse(text, path)
    }

    /// Parses the text of a configuration file. `path` is for error messages, and relative paths
    /// start at its folder.
    ///
    /// # Errors
    ///
    /// The text is invalid.
    pub fn parse(text: &str, path: &Path) -> Result<Self, SettingsError> {
        let mut file: SettingsFile =
            toml::from_str(text).map_err(|error| toml_to_settings_error(&error, text, path))?;
        let invalid = |message| SettingsError::new(path, message);
        let members = file.listed_members().map_err(invalid)?;
        if file.id.is_none() && file.listen.is_none() && !members.is_empty() {
            file.id = Some(own_address::find_own_id(&members, path)?);
        }
        let settings = file.to_settings(path.parent().unwrap_or(Path::new(".")));
        settings.map_err(invalid)
    }

    /// Settings with the default of each further field.
    const fn new(
        origin: ClusterSource,
        member: Member,
        data: PathBuf,
        token_key: TokenKeyLocation,
    ) -> Self {
        Self {
            origin,
            member,
            other_hosts: Vec::new(),
            data,
            token_key,
            bind: None,
            tls: false,
            require_keys: false,
            certificates: None,
            names: Vec::new(),
            poll_interval: RELOAD_EVERY,
            is_dev: false,
            max_level: Level::LATEST,
            webhook: None,
            issuers: Vec::new(),
        }
    }

    /// Sets whether clients on loopback need an API key. `None` keeps the setting of the last start.
    pub fn set_require_keys(&mut self, require_keys: Option<bool>) {
        self.require_keys = require_keys.unwrap_or_else(|| require_keys_file::is_set(&self.data));
    }

    /// Makes this server found a cluster.
    ///
    /// # Errors
    ///
    /// The settings already say something else about the cluster. The text explains it.
    pub fn set_bootstrap(&mut self) -> Result<(), &'static str> {
        self.origin = ClusterSource::Bootstrap(match &self.origin {
            ClusterSource::Hosts(config) => {
                if config.members().len() > 1 {
                    self.token_key = TokenKeyLocation::Shared(self.token_key.path().to_owned());
                }
                Some(config.clone())
            }
            ClusterSource::Listed(config) if config.members().len() == 1 => Some(config.clone()),
            ClusterSource::Listed(_) | ClusterSource::Dev(_) => {
                return Err(
                    "--bootstrap is for a single server: several `[members]` create the cluster together without it",
                );
            }
            ClusterSource::Join(_) => {
                return Err(
                    "--bootstrap creates a cluster, and `[join]` joins an existing one: use only one of them",
                );
            }
            ClusterSource::FromDataDir => None,
            ClusterSource::Bootstrap(_) | ClusterSource::Restore(_) => return Ok(()),
        });
        Ok(())
    }

    /// Lets this server found a new cluster from a backup.
    ///
    /// # Errors
    ///
    /// The settings name another cluster. The text says what to do.
    pub fn set_restore(&mut self, restore: Restore) -> Result<(), &'static str> {
        if !matches!(
            self.origin,
            ClusterSource::FromDataDir | ClusterSource::Hosts(_)
        ) {
            return Err(
                "--restore creates a new cluster of one server, which others join: use `hosts`, or use `[listen]`, without `cluster`, `id`, `[members]` and `[join]`",
            );
        }
        self.origin = ClusterSource::Restore(restore);
        Ok(())
    }

    /// Lets this server join a cluster, whatever its file says about the first start.
    ///
    /// # Errors
    ///
    /// The cluster could not reach this server. The text says what to do.
    pub fn set_join(&mut self, mut join: Join) -> Result<(), &'static str> {
        let is_loopback = |at: &String| Address::parse(at).is_ok_and(|at| at.is_loopback());
        if is_loopback(&self.member.peer) && !join.addresses.iter().any(is_loopback) {
            return Err(
                "this server listens on loopback, where the cluster can't reach it: write this machine's address into the file",
            );
        }
        if let ClusterSource::Join(of_file) = &self.origin {
            join.proof = join.proof.or_else(|| of_file.proof.clone());
        }
        self.member.node = NodeId::new(0);
        self.origin = ClusterSource::Join(join);
        Ok(())
    }

    /// The settings of a server without a configuration file. `listen` is its HTTP address. The
    /// port for native clients is one higher, and that for peers two higher. `advertise` is the
    /// host name by which others reach it, if that differs.
    ///
    /// # Errors
    ///
    /// The address is not suitable. The text says why.
    pub fn from_address(
        listen: &Address,
        advertise: Option<&str>,
        origin: ClusterSource,
        data: PathBuf,
        token_key: TokenKeyLocation,
    ) -> Result<Self, String> {
        let (bind, http) = match advertise {
            Some(host) => {
                let no_ip = "with --advertise, --listen needs an IP address";
                let ip = listen.ip().ok_or(no_ip)?;
                let address = Address::parse(&format!("{host}:{}", listen.port()));
                let no_host = |error| format!("--advertise {host} is not a host: {error}");
                (Some(ip), address.map_err(no_host)?)
            }
            None => (None, listen.clone()),
        };
        let member = ListedMember::at(http)?.to_member(NodeId::new(0), "--listen")?;
        check_advertised_addresses(&member, bind)?;
        let settings = Self::new(origin, member, data, token_key);
        Ok(Self { bind, ..settings })
    }

    /// The settings of a single development server on loopback.
    pub fn for_dev_server(data: &Path, port: u16) -> Self {
        Self::for_dev_member(data, port, 1, 1, None)
    }

    /// The settings of member `id` of `servers` development servers. The ports of each are ten
    /// higher than those of the previous one.
    ///
    /// # Panics
    ///
    /// There are too many members, or the ports are too high.
    pub fn for_dev_member(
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
        let config = Config::new(dev_cluster_id(), me, members.collect());
        let own = || TokenKeyLocation::in_data_dir(data);
        let shared = |path: &Path| TokenKeyLocation::Shared(path.to_owned());
        let config = config.expect("one to nine members, and this is one of them");
        let member = local_member(&config);
        let token_key = token_key.map_or_else(own, shared);
        Self::new(
            ClusterSource::Dev(config.into()),
            member,
            data.into(),
            token_key,
        )
    }

    /// The settings for the next start of this server, which has data by then.
    #[must_use]
    pub fn for_restart(self) -> Self {
        let origin = match self.origin {
            ClusterSource::Listed(_)
            | ClusterSource::Hosts(_)
            | ClusterSource::Dev(_)
            | ClusterSource::Join(_) => self.origin,
            ClusterSource::Bootstrap(_)
            | ClusterSource::Restore(_)
            | ClusterSource::FromDataDir => ClusterSource::FromDataDir,
        };
        Self { origin, ..self }
    }
}

/// The entry of this server in the list of members.
fn local_member(config: &Config) -> Member {
    let mut members = config.members().iter();
    let own = members.find(|member| member.node == config.me());
    own.expect("a configuration holds its own server").clone()
}

impl SettingsFile {
    /// Checks the fields. Relative paths start at `folder`.
    fn to_settings(&self, folder: &Path) -> Result<Settings, String> {
        let (origin, member) = self.cluster_source(folder)?;
        let data = resolve_path_field(folder, "data", &self.data)?;
        if data.is_file() {
            let data = data.display();
            return Err(format!("`data`: {data} is a file, not a directory"));
        }
        let own_key = TokenKeyLocation::in_data_dir(&data);
        let token_key = match (&self.token_key, &origin) {
            // Only there can an invited server store the key that it receives.
            (Some(file), ClusterSource::Hosts(_)) if folder.join(file) == own_key.path() => own_key,
            (Some(file), _) => {
                TokenKeyLocation::Shared(resolve_path_field(folder, "token_key", file)?)
            }
            (None, ClusterSource::Listed(config)) if config.members().len() > 1 => {
                let message = "several members need one `token_key` file, the same for all of \
                               them: create it with `tenure token-key FILE`";
                return Err(message.into());
            }
            // The server that founded the cluster made its key itself.
            (None, ClusterSource::Join(join))
                if join.needs_external_token_key(&data, self.require_keys == Some(true)) =>
            {
                return Err(JoinError::NoKey.to_string());
            }
            (None, _) => own_key,
        };
        let mut settings = Settings::new(origin, member, data, token_key);
        if self.hosts.is_some() {
            settings.other_hosts = settings.origin.other_addresses();
        }
        if let Some(text) = &self.bind {
            let no_ip = |_| format!("`bind = \"{text}\"` is not an IP address");
            settings.bind = Some(trim_pasted_value(text).parse().map_err(no_ip)?);
        } else if self.hosts.is_some() {
            settings.bind = bind_for_loopback_name(&settings.member.peer);
        }
        check_advertised_addresses(&settings.member, settings.bind)?;
        settings.set_require_keys(self.require_keys);
        if let Some(tls) = &self.tls {
            settings.certificates = Some(resolve_path_field(folder, "tls", tls)?);
        }
        for name in self.names.iter().flatten() {
            let host =
                parse_host_name(name).map_err(|reason| format!("`names`: {name:?}: {reason}"))?;
            settings.names.push(host);
        }
        let webhook = self.notify.as_ref().map(|notify| notify.to_webhook(folder));
        settings.webhook = webhook.transpose()?;
        settings.issuers = issuers::resolve(&self.issuer, folder)?;
        Ok(settings)
    }

    fn cluster_source(&self, folder: &Path) -> Result<(ClusterSource, Member), String> {
        match (&self.members, &self.listen, &self.join) {
            (None, None, None) if self.hosts.is_some() => {
                let config = self.config_from_member_list(folder)?;
                let mut member = local_member(&config);
                member.node = NodeId::new(0);
                Ok((ClusterSource::Hosts(Box::new(config)), member))
            }
            _ if self.hosts.is_some() => Err("`hosts` can't be used with `[members]`, `[listen]` or `[join]`".into()),
            (Some(_), None, None) => {
                let config = self.config_from_member_list(folder)?;
                let member = local_member(&config);
                Ok((ClusterSource::Listed(Box::new(config)), member))
            }
            (None, Some(listen), join) => {
                if self.cluster.is_some() || self.id.is_some() {
                    let message = "`cluster` and `id` are only for `[members]`: a server with `[listen]` \
                                   gets them from the cluster that it joins";
                    return Err(message.into());
                }
                let member = listen.to_member(NodeId::new(0), "listen")?;
                let join = join.as_ref().map(|join| join.to_join(folder)).transpose()?;
                Ok((join.map_or(ClusterSource::FromDataDir, ClusterSource::Join), member))
            }
            (None, None, _) => Err("`[listen]` is missing: the addresses of this server; or list all servers in `hosts`".into()),
            (Some(_), _, _) => Err("`[members]` creates a cluster, and can't be used with `[listen]` or `[join]`".into()),
        }
    }

    /// The servers in `hosts` and `[members]`.
    fn listed_members(&self) -> Result<Vec<Member>, String> {
        if self.hosts.as_ref().is_some_and(Vec::is_empty) {
            return Err("`hosts` is empty: list the host names of all servers".into());
        }
        let mut members = Vec::new();
        for (number, host) in (1..).zip(self.hosts.iter().flatten()) {
            let listed = parse_server_address(host).and_then(ListedMember::at);
            let listed = listed.map_err(|reason| format!("`hosts`: {host:?}: {reason}"))?;
            members.push(listed.to_member(NodeId::new(number), "hosts")?);
        }
        for (id, listed) in self.members.iter().flatten() {
            let Ok(number) = id.parse() else {
                return Err(format!(
                    "member `{id}`: its name must be its id, a number from 1"
                ));
            };
            let section = format!("member {id}");
            members.push(listed.to_member(NodeId::new(number), &section)?);
        }
        let mut peers = BTreeSet::new();
        if let Some(twice) = members.iter().find(|member| !peers.insert(&member.peer)) {
            return Err(format!("two members have `peer = \"{}\"`", twice.peer));
        }
        Ok(members)
    }

    fn config_from_member_list(&self, folder: &Path) -> Result<Config, String> {
        let missing = |word| format!("`{word}` is missing");
        let cluster = self.cluster.as_deref().ok_or_else(|| missing("cluster"))?;
        let id = self.id.ok_or_else(|| missing("id"))?;
        if cluster.is_empty() {
            return Err("`cluster` is empty: give it a name".into());
        }
        // Earlier versions accepted this name, and the clusters that have it must still start.
        let is_new =
            || resolve_path_field(folder, "data", &self.data).is_ok_and(|data| !data.exists());
        if cluster.trim() != cluster && is_new() {
            let message = "`cluster` begins or ends with a space, which would make it the name of another cluster: remove the space";
            return Err(message.into());
        }
        let members = self.listed_members()?;
        let config = Config::new(cluster_id_from_name(cluster), NodeId::new(id), members);
        config.map_err(|error| error.to_string())
    }
}

impl JoinFile {
    fn to_join(&self, folder: &Path) -> Result<Join, String> {
        if self.addresses.is_empty() {
            let message = "join: `addresses` is empty: add the HTTP address of a member";
            return Err(message.into());
        }
        for address in &self.addresses {
            parse_address_field("join", "addresses", address)?;
        }
        let proof = match (&self.token_file, self.id) {
            (Some(file), None) => Some(JoinCredential::TokenFile(resolve_path_field(
                folder,
                "token_file",
                file,
            )?)),
            (None, Some(id)) => Some(JoinCredential::Id(NodeId::new(id))),
            (None, None) => None,
            (Some(_), Some(_)) => {
                let message = "join: use either `token_file`, with an invitation, or the \
                               `id` that `tenure member add` printed";
                return Err(message.into());
            }
        };
        Ok(Join {
            addresses: self.addresses.clone(),
            proof,
        })
    }
}

impl ListedMember {
    fn to_member(&self, node: NodeId, section: &str) -> Result<Member, String> {
        self.check_addresses(section)?;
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
    fn check_addresses(&self, section: &str) -> Result<(), String> {
        let addresses = [
            ("peer", &self.peer),
            ("client", &self.client),
            ("http", &self.http),
        ];
        let mut seen: Vec<(&str, Address)> = Vec::new();
        for (name, text) in addresses {
            let address = parse_address_field(section, name, text)?;
            if let Some((other, _)) = seen.iter().find(|(_, other)| *other == address) {
                return Err(format!(
                    "{section}: `{other}` and `{name}` are both {address}"
                ));
            }
            seen.push((name, address));
        }
        Ok(())
    }
}

/// Checks that other machines can reach the server at the addresses that it announces.
fn check_advertised_addresses(member: &Member, bind: Option<IpAddr>) -> Result<(), String> {
    let addresses = [&member.http, &member.client, &member.peer];
    let ips = addresses.map(|at| Address::parse(at).ok()?.ip());
    if let Some(ip) = bind.filter(IpAddr::is_loopback) {
        return Err(format!(
            "only this machine can reach a server that listens at {ip}"
        ));
    }
    match ips.into_iter().flatten().find(IpAddr::is_unspecified) {
        Some(any) if bind.is_none() => Err(format!(
            "{any} means all addresses of this machine, and other machines can't connect to it: name the host that they use, with \
             --advertise HOST; in a file, write that host in the addresses, and add `bind = \"{any}\"`"
        )),
        Some(any) => Err(format!("other machines can't connect to {any}")),
        None => Ok(()),
    }
}

/// Reads the address in the field `name` of the part `section` of the file.
fn parse_address_field(section: &str, name: &str, text: &str) -> Result<Address, String> {
    Address::parse(text).map_err(|error| {
        let message = format!("`{name} = \"{text}\"` is not an address such as \"127.0.0.1:7600\"");
        format!("{section}: {message}: {error}")
    })
}

/// The path in the field `name` of the file. A relative one starts at the file's `folder`.
fn resolve_path_field(folder: &Path, name: &str, written: &Path) -> Result<PathBuf, String> {
    resolve_path(folder, written).map_err(|error| match error {
        PathError::Secret => format!("`{name}`: {error}"),
        _ => format!("`{name} = \"{}\"`: {error}", written.display()),
    })
}

/// The path in `written`. A relative one starts at `folder`.
///
/// # Errors
///
/// The path is probably a mistake, and does not exist.
pub fn resolve_path(folder: &Path, written: &Path) -> Result<PathBuf, PathError> {
    let path = folder.join(written);
    match written.to_str().map_or(Ok(()), check_no_shell_syntax) {
        Err(error @ (PathError::Empty | PathError::Secret)) => Err(error),
        // Earlier versions accepted every path, and their files must still work.
        Err(error) if !path.exists() => Err(error),
        Ok(()) | Err(_) => Ok(path),
    }
}

/// The ID that all development clusters have.
pub fn dev_cluster_id() -> ClusterId {
    cluster_id_from_name("dev")
}

/// Computes the ID of a cluster from its name, since people would make mistakes when they copy 32
/// digits.
fn cluster_id_from_name(name: &str) -> ClusterId {
    let low = hash64(name.as_bytes());
    let high = hash64_seeded(low, name.as_bytes());
    let both = (u128::from(high) << 64) | u128::from(low);
    ClusterId(both.to_be_bytes())
}

fn toml_to_settings_error(error: &toml::de::Error, text: &str, path: &Path) -> SettingsError {
    let start = error.span().map_or(0, |span| span.start);
    let before = text.get(..start).unwrap_or_default();
    let mut message = error.message().replace('\n', " ");
    if let Some(at) = message.find("expected a table `[notify]`") {
        message.drain(..at); // the value, a URL that may have a secret
    }
    if let Some(hint) = toml_hint::suggest_correction(&message, text, start) {
        message += &format!("; {hint}");
    }
    let line = before.matches('\n').count() + 1;
    SettingsError {
        message: format!("{}:{line}: {message}", path.display()),
        may_be_temporary: false,
    }
}

#[cfg(test)]
mod tests;
