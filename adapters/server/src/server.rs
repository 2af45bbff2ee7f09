//! A running server, which connects all parts.

use crate::console::line_queue;
use crate::data_dir::key_usage_file::KeyUsageFile;
use crate::data_dir::wal_adapter::FileLog;
use crate::data_dir::{disk_usage, history, last_backup_file, members_file, open, peers_file};
use crate::first_start::{self, BootstrapListeners};
use crate::http_thread::{HttpListener, HttpThread};
use crate::notify::{self, Reporter};
use crate::security::ServerTls;
use crate::security::cert_folder::{self, CertificateFolder};
use crate::settings::{ClusterSource, Settings};
use crate::token_key::live_rotation::KeyRotation;
use crate::token_key::peer_comparison;
use crate::{moved_member_discovery, token_key};
use peer_silence_metric::TimedMesh;
use prometheus::Registry;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::pin::Pin;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, Boot, Fence, NodeId, Seed, Slot};
use tenure_core::base::value_parsers::Address;
use tenure_core::config::{Config, Member, SharedConfig};
use tenure_core::groups::Superseded;
use tenure_core::node::storage::snapshots::RestoredSnapshot;
use tenure_core::node::{self, Node, Secrets};
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::wire::peer::PeerHandshake;
use tenure_disk::{CounterReader, DirectoryOwner, Disk, SnapshotFiles};
use tenure_host::metrics::register;
use tenure_host::{
    Host, HostError, HostOptions, Metrics, NodeSender, PublishedConfig, Publisher, Status, SyncMode,
};
use tenure_http::{HttpServerConfig, SnapshotPath};
use tenure_rt::connection_limit::ConnectionLimit;
use tenure_rt::net::tunnel::TunnelSender;
use tenure_rt::net::{Dialer, Listener, is_local, resolve};
use tenure_rt::sync::{oneshot, watch};
use tenure_rt::tls::{IssueError, OperatorCerts, Port};
use tenure_rt::{clock, open_file_limit, select, spawn};
use tenure_tcp::{DiscoveryHandle, Mesh, PeerAddresses, StorePeers, native_server};

pub use error::StartError;
pub use stopped::StoppedServer;

mod error;
pub(crate) mod peer_silence_metric;
mod stopped;

/// How many files a server may have open besides the connections of its clients: at most 97 for
/// peers and unidentified connections, and some for its log and snapshots.
const OWN_DESCRIPTORS: usize = 256;

/// The maximum number of connected clients, if the system allows that many.
const CLIENTS_MAX: usize = 32 << 10;

/// A future that is compiled in this crate. An `async fn` is compiled in its caller's, and the
/// command line has fewer optimizations.
type BoxedFuture<'f, T> = Pin<Box<dyn Future<Output = T> + Send + 'f>>;

/// A server that listens at its addresses, and is ready to run.
pub struct Server {
    host: Host<Node, FileLog, TimedMesh>,
    sender: NodeSender,
    disk_counters: CounterReader,
    http: HttpThread,
    has_tls: bool,
    data: PathBuf,
    key_usage: KeyUsageFile,
}

impl Server {
    /// Opens or creates the data directory, and listens at the server's addresses. If this founds a
    /// cluster with a list of members, it waits until all of them are there.
    ///
    /// # Errors
    ///
    /// See [`StartError`].
    pub async fn start(settings: &Settings) -> Result<Self, StartError> {
        Self::start_with_reporter(settings, &Reporter::default()).await
    }

    /// Like [`Server::start`], for a server that writes its state into `report`.
    ///
    /// # Errors
    ///
    /// See [`StartError`].
    pub fn start_with_reporter<'s>(
        settings: &'s Settings,
        report: &'s Reporter,
    ) -> BoxedFuture<'s, Result<Self, StartError>> {
        Box::pin(async move {
            let server = Self::open(settings, report).await?;
            report.on_listening();
            Ok(server)
        })
    }

    /// Checks the addresses and certificates as a start does, but opens no port.
    ///
    /// # Errors
    ///
    /// The error with which the start would fail.
    pub async fn check_listener_settings(settings: &Settings) -> Result<(), StartError> {
        ListenerSettings::resolve(settings).await.map(drop)
    }

    async fn open(settings: &Settings, report: &Reporter) -> Result<Self, StartError> {
        let [for_natives, for_http] = connection_limits(open_file_limit::raise())?;
        let (listening, early, owner) = first_start(settings, report).await?;
        let seed = Seed::new(getrandom::u64().map_err(io::Error::from)?);
        let (disk, keeper, recovered, restored) = open::open_data_dir(settings, owner, seed)?;
        let secrets = token_key::load_for_start(settings)?;
        let (listening, tls) = listening.with_certificate(early, &secrets, settings)?;

        let (sender, inbox) = NodeSender::new();
        let genesis = stored_genesis(&disk, settings)?;
        let newest = members_file::load_config_if_newer(&settings.data, &genesis);
        let config = &startup_config(owner.node, &genesis, newest.as_ref(), &recovered);
        report.record_config_and_boot(config, &disk, recovered.boot);
        let (handshake, store) = build_peer_admission(settings, &disk, config, recovered.boot)?;
        let (publisher, published) = publish_config(config, &disk, settings);
        let mesh = Mesh::start(
            known_peer_addresses(settings, newest.as_ref()),
            tls.dialer(),
            published.clone(),
            handshake,
            store,
            listening.peers,
            sender.clone(),
        );
        let finder = mesh.discovery_handle();
        let clients = listening.clients;
        let tunnels = serve_native_clients(clients, &published, &sender, for_natives, &tls);

        let (history_thread, history) = history::open_history(&settings.data, config)?.unzip();
        let (registry, metrics) = build_metrics(&sender, &listening.operator_certs);
        disk_usage::register_metrics(&registry, settings.data.clone(), history.clone());
        let mesh = TimedMesh::new(mesh, published.clone(), &registry);
        let (rotation, keyring) = KeyRotation::new(settings, &secrets, &tls, &published, &sender);
        let served = HttpServerConfig {
            config: published.clone(),
            genesis: genesis.encode(),
            sender: sender.clone(),
            connection_limit: for_http,
            tunnels,
            peer: settings.member.peer.clone(),
            other_hosts: settings.other_hosts.clone(),
            keyring,
            dialer: tls.dialer(),
            operator_certs: listening.operator_certs.clone(),
            issuers: settings.issuers.clone(),
            registry,
            snapshot_path: snapshot_path_resolver(settings.data.clone()),
            last_backup: last_backup_file::open(&settings.data),
            history,
            on_readiness: report.readiness_callback(),
            on_superseded: stop_when_superseded(sender.clone()),
        };
        let http = listening.http.serve(served, rotation);
        check_with_other_servers(settings, config, &secrets, &tls).await?;

        let is_new = recovered.promised == Ballot::ZERO && recovered.decided == Slot::default();
        let node = boot_node(config, genesis, recovered, restored, &secrets, seed);
        let node = configure_node(node, &published, &tls);
        let disk_counters = disk.counter_reader();
        let log = FileLog::new(disk, keeper);
        let host = Host::new(node, log, mesh, inbox, host_options(config, metrics));
        let host = host.with_publisher(publisher).with_history(history_thread);
        spawn_member_discovery(settings, &tls, finder, &sender, host.status(), is_new);
        Ok(Self {
            host,
            sender,
            disk_counters,
            http,
            has_tls: listening.has_tls,
            data: settings.data.clone(),
            key_usage: KeyUsageFile::open(&settings.data, published),
        })
    }

    /// The number of this member.
    pub fn id(&self) -> NodeId {
        self.host.id()
    }

    /// Whether this server uses TLS, because other machines can reach it.
    pub const fn has_tls(&self) -> bool {
        self.has_tls
    }

    /// The connection to the node, for further clients, and to stop the server.
    pub fn node_sender(&self) -> NodeSender {
        self.sender.clone()
    }

    /// Counts the operations of the disk while the server runs.
    pub fn disk_counters(&self) -> CounterReader {
        self.disk_counters.clone()
    }

    /// The leader, as far as this server knows.
    pub fn leader_status(&self) -> watch::Receiver<Status> {
        self.host.status()
    }

    /// Runs until the server is asked to stop, or must not continue.
    ///
    /// # Panics
    ///
    /// An invariant of the node is broken.
    pub fn run(self) -> BoxedFuture<'static, StoppedServer> {
        Box::pin(async move {
            let (ended, storage) = self
                .key_usage
                .save_during(Box::pin(self.host.run_and_keep_storage()))
                .await;
            match &ended {
                Err(HostError::Superseded(by)) => {
                    first_start::write_superseded_marker(&self.data, by)
                }
                Err(HostError::GroupSuperseded(why)) => {
                    first_start::write_superseded_marker(&self.data, why)
                }
                _ => {}
            }
            self.http.join().await;
            StoppedServer::new(ended, storage)
        })
    }
}

fn stop_when_superseded(node: NodeSender) -> oneshot::Sender<Superseded> {
    let (sender, receiver) = oneshot::channel();
    drop(spawn(async move {
        if let Ok(reason) = receiver.await {
            node.stop_with_error(HostError::GroupSuperseded(reason))
                .await;
        }
    }));
    sender
}

/// Publishes each configuration to the other tasks, and to the file of the members.
fn publish_config(
    config: &Config,
    disk: &Disk,
    settings: &Settings,
) -> (Publisher, PublishedConfig) {
    let stored_level = disk.superblock().map_or(Level::LATEST, |block| block.level);
    let (publisher, published) = tenure_host::config_channel(config.clone());
    publisher.set_stored_level(stored_level);
    if stored_level > settings.max_level {
        tracing::warn!(
            level = stored_level.get(),
            "TENURE_MAX_LEVEL has no effect, because the data needs a higher level already: remove the setting"
        );
    }
    let writer = members_file::persist_config_changes(settings.data.clone(), published.clone());
    drop(spawn(writer));
    (
        publisher,
        published
            .with_dev(settings.is_dev)
            .with_max_level(settings.max_level),
    )
}

fn host_options(config: &Config, metrics: Metrics) -> HostOptions {
    HostOptions {
        me: config.me(),
        sync: SyncMode::Adaptive,
        metrics,
    }
}

fn configure_node(node: Node, config: &PublishedConfig, security: &ServerTls) -> Node {
    let node = node.with_stored_level(config.stored_level()).with_history();
    let node = node.with_max_level(config.max_level(), Fence::floor_at(clock::since_1970()));
    node.with_accepted_ca_ids(security.authority_ids())
}

fn snapshot_path_resolver(data: PathBuf) -> SnapshotPath {
    Box::new(move |id| SnapshotFiles::path_in(&data, id))
}

fn boot_node(
    config: &Config,
    genesis: SharedConfig,
    recovered: RecoveredState,
    restored: Option<RestoredSnapshot>,
    secrets: &Secrets,
    seed: Seed,
) -> Node {
    // Only a node without a log begins with this.
    let origin = node::InitialState {
        genesis,
        fence_floor: Fence::floor_at(clock::since_1970()),
    };
    Node::boot(
        config,
        origin,
        recovered,
        restored,
        secrets,
        seed,
        clock::now(),
    )
}

/// Determines the owner of the data directory, or creates one. Meanwhile clients can connect if the
/// token key exists, or if there is no TLS.
async fn first_start(
    settings: &Settings,
    report: &Reporter,
) -> Result<(Listeners, Option<ServerTls>, DirectoryOwner), StartError> {
    // Listen first, so that a second server on the same machine fails before it touches any data.
    let listening = Listeners::bind(settings).await?;
    token_key::create_for_new_cluster(settings)?;
    let joined = first_start::join_if_empty(settings).await?;
    let secure = |secrets| listening.build_tls(&secrets, settings);
    let early = first_start::existing_token_key(settings)?
        .map(secure)
        .transpose()?;
    let listening = match early.is_some() || !listening.has_tls {
        true => listening.start_accepting(early.as_ref()),
        false => listening,
    };
    let dialer = early.as_ref().map_or(Dialer::PLAIN, ServerTls::dialer);
    let founds =
        report.report_bootstrap_waits(listening.http.not_ready_reason_sender().subscribe());
    let owner = select! { biased;
        owner = first_start::determine_data_dir_owner(settings, joined, listening.bootstrap_listeners(dialer)) => owner?,
        never = founds => match never {},
        never = first_start::follow_token_key(settings, early.as_ref()) => match never {},
    };
    report.on_reading_data();
    Ok((listening, early, owner))
}

/// Divides the allowed number of open files into places for native and HTTP clients.
fn connection_limits(allowed: usize) -> Result<[ConnectionLimit; 2], StartError> {
    match allowed.saturating_sub(OWN_DESCRIPTORS) {
        0 | 1 => Err(StartError::FileLimitTooLow(allowed)),
        most => Ok(ConnectionLimit::for_two_protocols(most.min(CLIENTS_MAX))),
    }
}

/// Serves native clients, if this server takes any. Otherwise this closes the port, so that clients
/// do not try it in vain.
fn serve_native_clients(
    mut listener: Listener,
    config: &PublishedConfig,
    sender: &NodeSender,
    limit: ConnectionLimit,
    security: &ServerTls,
) -> Option<TunnelSender> {
    let tunnels = listener.accept_tunnels();
    if config.current().takes_clients() {
        let serving = native_server::serve(
            listener,
            config.clone(),
            sender.clone(),
            limit,
            security.dialer(),
        );
        drop(spawn(serving));
    }
    tunnels
}

/// Fails if the other members have gone on to another token key, or if another group knows that this one was
/// replaced or forgotten. They can ask this server at the same time, because HTTP is served already, but no
/// client gets an answer before the node runs.
async fn check_with_other_servers(
    settings: &Settings,
    config: &Config,
    secrets: &Secrets,
    security: &ServerTls,
) -> Result<(), StartError> {
    if peer_comparison::has_missed_rotation_steps(config, secrets, &security.dialer()).await {
        return Err(StartError::OldKey(settings.token_key.path().to_owned()));
    }
    first_start::check_group_standing(&settings.data, config.shared(), security.dialer()).await?;
    Ok(())
}

/// The metrics for Prometheus, including those that the host measures.
fn build_metrics(sender: &NodeSender, certs: &OperatorCerts) -> (Registry, Metrics) {
    let registry = Registry::new();
    register(&registry, Ok(line_queue::LEFT_OUT.clone()));
    register(&registry, Ok(notify::POSTED.clone()));
    cert_folder::register_expiry_metric(&registry, certs.clone());
    sender.refused_connections_metric().register(&registry);
    let metrics = Metrics::new(&registry);
    (registry, metrics)
}

/// Looks for the members at the addresses of `[join]` or `hosts` while this server knows no leader. A server that
/// has run before, or has restored a backup, also asks there for another cluster.
fn spawn_member_discovery(
    settings: &Settings,
    tls: &ServerTls,
    finder: DiscoveryHandle,
    node: &NodeSender,
    status: watch::Receiver<Status>,
    is_new: bool,
) {
    let dialer = tls.dialer();
    let (addresses, proof) = match &settings.origin {
        ClusterSource::Join(join) => (join.addresses.clone(), &join.proof),
        ClusterSource::Hosts(_) | ClusterSource::Restore(_) => {
            (settings.other_hosts.clone(), &None)
        }
        _ => return,
    };
    // Other groups are other clusters, and the founders of a group have joined at its home.
    let is_home = match &settings.origin {
        ClusterSource::Restore(restore) => restore.join.is_empty(),
        _ => members_file::load_config(&settings.data)
            .is_some_and(|known| known.directory().is_home()),
    };
    let home = is_home.then(|| finder.cluster());
    let is_restored = matches!(settings.origin, ClusterSource::Restore(_));
    for name in addresses.iter().filter(|_| !is_new || is_restored) {
        let is_foreign = first_start::poll_for_successor_cluster(
            dialer.clone(),
            name.clone(),
            home,
            finder.clone(),
            status.clone(),
        );
        let dir = settings.data.clone();
        let stop = first_start::stop_if_invited_by(name.clone(), proof.clone(), dir, node.clone());
        drop(spawn(async move {
            if is_foreign.await {
                stop.await;
            }
        }));
    }
    drop(spawn(moved_member_discovery::discover_members(
        dialer, addresses, finder, status,
    )));
}

/// The listeners of this server, before it serves anything.
struct Listeners {
    peers: Listener,
    clients: Listener,
    http: HttpListener,
    /// Whether this server uses TLS. It does if other machines can reach it, or if its settings say
    /// so.
    has_tls: bool,
    /// The certificates that an operator provided.
    operator_certs: OperatorCerts,
}

/// What the listeners need, resolved and checked without opening a port.
struct ListenerSettings {
    peers: ListenAddress,
    clients: ListenAddress,
    http: ListenAddress,
    has_tls: bool,
    operator_certs: OperatorCerts,
    folder: Option<CertificateFolder>,
}

#[derive(Clone, Copy)]
struct ListenAddress {
    /// Who connects here, for messages.
    purpose: &'static str,
    address: SocketAddr,
}

impl ListenerSettings {
    async fn resolve(settings: &Settings) -> Result<Self, StartError> {
        let member = &settings.member;
        let peers = resolve_listen_address("peers", &member.peer, settings.bind).await?;
        let clients =
            resolve_listen_address("native clients", &member.client, settings.bind).await?;
        let http = resolve_listen_address("HTTP", &member.http, settings.bind).await?;
        let found = [peers, clients, http];
        let remote = found.iter().filter(|at| !is_local(at.address)).count();
        if remote != 0 && remote != found.len() {
            return Err(StartError::MixedAddresses);
        }
        let operator_certs = OperatorCerts::with_host_names(settings.names.clone());
        let folder = settings.certificates.as_deref();
        let folder = folder
            .map(|path| CertificateFolder::open(path, &operator_certs, settings.poll_interval));
        let folder = folder.transpose()?;
        let has_tls = remote != 0 || settings.tls || settings.require_keys;
        if let Some(folder) = folder.as_ref().filter(|_| !has_tls) {
            folder.warn_unused_without_tls();
        }
        Ok(Self {
            peers,
            clients,
            http,
            has_tls,
            operator_certs,
            folder,
        })
    }
}

impl Listeners {
    async fn bind(settings: &Settings) -> Result<Self, StartError> {
        let resolved = ListenerSettings::resolve(settings).await?;
        let bind_http = |address| HttpListener::listen(address, resolved.folder);
        Ok(Self {
            peers: listen(resolved.peers, Listener::bind).await?,
            clients: listen(resolved.clients, Listener::bind).await?,
            http: listen(resolved.http, bind_http).await?,
            has_tls: resolved.has_tls,
            operator_certs: resolved.operator_certs,
        })
    }

    /// Accepts connections from now on, with TLS if this server uses it.
    fn start_accepting(self, security: Option<&ServerTls>) -> Self {
        let acceptor = |port| security.and_then(|security| security.acceptor(port));
        Self {
            peers: self.peers.with_tls(acceptor(Port::Peers)),
            clients: self.clients.with_tls(acceptor(Port::Clients)),
            http: self.http.start_accepting(acceptor(Port::Http)),
            ..self
        }
    }

    /// Adds the server's certificate to the listeners. It is derived from the token key, which may
    /// have changed since `early` was.
    fn with_certificate(
        self,
        early: Option<ServerTls>,
        secrets: &Secrets,
        settings: &Settings,
    ) -> Result<(Self, ServerTls), StartError> {
        let security = match early {
            Some(early) => early.replace_secrets(secrets).map(|()| early)?,
            None => self.build_tls(secrets, settings)?,
        };
        Ok((self.start_accepting(Some(&security)), security))
    }

    fn build_tls(&self, secrets: &Secrets, settings: &Settings) -> Result<ServerTls, IssueError> {
        let security = ServerTls::new(
            secrets,
            &settings.member,
            self.has_tls,
            self.operator_certs.clone(),
        )?;
        Ok(security.with_api_keys_required(settings.require_keys))
    }

    const fn bootstrap_listeners(&self, dialer: Dialer) -> BootstrapListeners<'_> {
        BootstrapListeners {
            for_peers: &self.peers,
            for_clients: &self.clients,
            dialer,
            wait_reason: self.http.not_ready_reason_sender(),
            restores: self.http.restore_announcer(),
        }
    }
}

/// Where this server must listen so that others reach it at `address`.
async fn resolve_listen_address(
    purpose: &'static str,
    address: &str,
    bind: Option<IpAddr>,
) -> Result<ListenAddress, StartError> {
    let meant = Address::meant(address).ok();
    if let (Some(ip), Some(port)) = (bind, meant.as_ref().map(Address::port)) {
        let address = SocketAddr::new(ip, port);
        return Ok(ListenAddress { purpose, address });
    }
    let found = resolve(address).await.map_err(|error| StartError::Listen {
        purpose,
        address: address.to_owned(),
        error,
    })?;
    let host = meant.as_ref().map_or("", Address::host);
    if is_local(found)
        && host != "localhost"
        && host.trim_matches(['[', ']']).parse::<IpAddr>().is_err()
    {
        tracing::warn!(
            "{host} resolves to {}, which only this machine can reach: there is no TLS for {purpose}. To serve other machines, use \
             --listen IP:PORT --advertise {host}, or in a file `bind = \"0.0.0.0\"`",
            found.ip()
        );
    }
    Ok(ListenAddress {
        purpose,
        address: found,
    })
}

async fn listen<T, F: Future<Output = io::Result<T>>>(
    ListenAddress { purpose, address }: ListenAddress,
    bind: impl FnOnce(SocketAddr) -> F,
) -> Result<T, StartError> {
    bind(address).await.map_err(|error| StartError::Listen {
        purpose,
        address: address.to_string(),
        error,
    })
}

/// The configuration that `me` knows before it has read its log again. The log of a new member does
/// not contain the current members yet.
fn startup_config(
    me: NodeId,
    genesis: &SharedConfig,
    newest: Option<&SharedConfig>,
    recovered: &RecoveredState,
) -> Config {
    let membership = recovered.membership.clone();
    let membership = membership.unwrap_or_else(|| genesis.membership());
    Config::with_membership(me, newest.unwrap_or(genesis).clone(), membership)
}

/// Admits peers. A peer that was admitted earlier must still have the same data directory.
fn build_peer_admission(
    settings: &Settings,
    disk: &Disk,
    config: &Config,
    boot: Boot,
) -> Result<(PeerHandshake, StorePeers), StartError> {
    let own = disk.superblock().map(|block| block.identity);
    let own = own.unwrap_or_default();
    let data = settings.data.clone();
    let mut handshake = PeerHandshake::new(config.clone(), own.incarnation, boot);
    for (node, incarnation) in peers_file::load_or_create_peers_file(&data, own, true)? {
        handshake.restore_incarnation(node, incarnation, Boot::new(0));
    }
    let store: StorePeers =
        Box::new(move |peers| peers_file::save_peers_with_self(&data, own, peers));
    Ok((handshake, store))
}

/// Addresses of the other members: those of the file, which may be newer than the log, and the
/// latest known ones.
fn known_peer_addresses(settings: &Settings, newest: Option<&SharedConfig>) -> PeerAddresses {
    let listed = settings
        .origin
        .listed_members()
        .map_or(&[][..], Config::members);
    let known = newest.map_or(&[][..], SharedConfig::members);
    let mut contacts = PeerAddresses::default();
    // A restore numbers the servers anew, so then the list adds only unknown addresses.
    let cluster = settings.origin.listed_members().map(Config::cluster);
    let is_restored = newest.is_some_and(|shared| Some(shared.cluster()) != cluster);
    let is_useful = |one: &&Member| {
        !is_restored
            || known
                .iter()
                .all(|known_member| known_member.peer != one.peer)
    };
    for member in listed.iter().filter(is_useful).chain(known) {
        contacts.add(member.node, member.peer.clone());
    }
    contacts
}

/// The first configuration of the cluster from the data directory. It takes precedence over the
/// file, which may have been edited since (rule 36).
fn stored_genesis(disk: &Disk, settings: &Settings) -> Result<SharedConfig, StartError> {
    let superblock = disk.superblock();
    let bytes = superblock.as_ref().map_or(&[][..], |block| &block.config);
    let invalid = |error| StartError::Config(settings.data.clone(), error);
    let genesis = SharedConfig::parse(bytes).map_err(invalid)?;
    let nodes = |shared: &SharedConfig| -> Vec<_> {
        let members = shared.members().iter();
        members.map(|member| member.node).collect()
    };
    if let Some(config) = settings.origin.listed_members()
        && nodes(&genesis) != nodes(config.shared())
    {
        tracing::warn!(
            "the [members] in the file differ from those that the cluster was created with, and are ignored"
        );
    }
    Ok(genesis)
}

#[cfg(test)]
mod tests;
