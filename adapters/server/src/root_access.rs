//! Access for operators who can read a server's token key. It needs no user, so it also works at a
//! server that has no majority and cannot know the current users.

use crate::data_dir::members_file;
use crate::settings::{Settings, SettingsError, TokenKeyLocation};
use crate::token_key::{self, TokenKeyError};
use std::path::{Path, PathBuf};
use tenure_core::base::ids::ClusterId;
use tenure_core::base::value_parsers::Address;
use tenure_core::config::{Member, SharedConfig};
use tenure_core::node::Secrets;
use tenure_rt::net::{Dialer, OnLoopback};
use tenure_rt::tls::{Authorities, Connector, IssueError, LocalCertificate};

/// Why a path gives no such access.
#[derive(Debug, thiserror::Error)]
pub enum RootError {
    /// The path is a file, but no valid configuration of a server.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The folder contains no token key.
    #[error(
        "this directory has no token.key: give the server's data directory, or its configuration file if the token key is elsewhere"
    )]
    NoKey,
    /// This account may read the token key, but not the addresses of the servers.
    #[error(
        "this account may not read the file `members` there, which has the addresses of the servers: add --endpoints, or give the server's configuration file"
    )]
    MembersDenied,
    /// The token key is missing, or this account may not read it.
    #[error(transparent)]
    Key(#[from] TokenKeyError),
    /// The certificate cannot be created.
    #[error(transparent)]
    Certificate(#[from] IssueError),
}

/// The access of such an operator.
#[derive(Debug)]
pub struct RootAccess {
    /// Connects to the servers, and proves that the operator has the token key.
    pub dialer: Dialer,
    /// The token keys.
    pub secrets: Secrets,
    /// The IDs of the cluster's certificate authorities, 32 hex digits each: two during a rotation
    /// of the token key.
    pub authorities: Vec<String>,
    /// The members, as this server last knew them.
    pub members: Vec<Member>,
    /// Whether `members` is empty only because this account may not read them.
    pub are_members_denied: bool,
    /// The ID by which clients know the cluster of the data directory, if that is known.
    pub cluster: Option<ClusterId>,
}

impl RootAccess {
    /// Gets access from a server's data directory or configuration file.
    ///
    /// # Errors
    ///
    /// See [`RootError`].
    pub fn open(path: &Path) -> Result<Self, RootError> {
        let (data, token_key, own) = match path.is_file() {
            true => {
                let settings = Settings::load(path)?;
                (settings.data, settings.token_key, Some(settings.member))
            }
            false => {
                let key = token_key::path_in_data_dir(path);
                if token_key::is_missing(&key) {
                    return Err(RootError::NoKey);
                }
                (path.to_owned(), TokenKeyLocation::Shared(key), None)
            }
        };
        let secrets = token_key::load(&token_key)?;
        let authorities = Authorities::from_secrets(&secrets)?;
        let root = LocalCertificate::for_root(&authorities)?;
        let known = last_known_config(&data);
        let is_unknown = known.is_none() && own.is_none();
        let is_denied = |folder: &PathBuf| members_file::is_access_denied(folder);
        let members = known.as_ref().map_or(&[][..], SharedConfig::members);
        let members = add_local_addresses(members.to_vec(), own);
        let on_loopback = match !members.is_empty() && members.iter().all(is_known_to_use_tls) {
            true => OnLoopback::Tls,
            false => OnLoopback::Either,
        };
        Ok(Self {
            are_members_denied: is_unknown && candidate_data_dirs(&data).iter().any(is_denied),
            cluster: known.as_ref().map(SharedConfig::home_cluster),
            dialer: Dialer::with(Connector::for_local_cluster(&root), on_loopback),
            authorities: authorities.ids().iter().map(ToString::to_string).collect(),
            members,
            secrets,
        })
    }
}

/// A host name proves nothing, because it may resolve to loopback.
fn is_known_to_use_tls(member: &Member) -> bool {
    let ip = Address::parse(&member.peer)
        .ok()
        .and_then(|address| address.ip());
    ip.is_some_and(|ip| !ip.to_canonical().is_loopback())
}

/// Adds the addresses in a server's file, which are newer than the known ones after it has moved.
fn add_local_addresses(mut members: Vec<Member>, own: Option<Member>) -> Vec<Member> {
    let is_new = |own: &Member| members.iter().all(|known| known.client != own.client);
    let own = own.filter(is_new);
    members.extend(own);
    members
}

fn last_known_config(data: &Path) -> Option<SharedConfig> {
    let folders = candidate_data_dirs(data);
    folders
        .iter()
        .find_map(|folder| members_file::load_config(folder))
}

/// `data`, and what it contains: several development servers have folders next to their common key.
fn candidate_data_dirs(data: &Path) -> Vec<PathBuf> {
    let inside = std::fs::read_dir(data).into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = inside.map(|entry| entry.path()).collect();
    folders.sort();
    folders.insert(0, data.to_owned());
    folders
}
