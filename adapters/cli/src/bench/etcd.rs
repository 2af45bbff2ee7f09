//! `tenure bench --etcd PROGRAM`: runs the same cycles in turn with Tenure and with as many servers
//! of etcd, through the JSON gateway of etcd.

use super::http::{HttpConnection, text_of};
use super::own::{ChildGuard, LocalCluster, PATIENCE, TempFolder, free_ports};
use super::turns::{Comparison, ROUNDS};
use super::{Bench, Speaks, Target, count, count_at, no_service};
use crate::exit::{Code, Exit};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tenure_core::time::HostTime;
use tenure_core::token::ApiKey;
use tenure_rt::clock;
use tenure_rt::net::Dialer;

/// The length of a key, in characters of base64 with six bits each. Such a key needs neither
/// escaping nor a base64 library.
const KEY_LETTERS: usize = 8;

/// Running etcd servers. Dropping this ends them and removes their files.
struct EtcdCluster {
    processes: Vec<ChildGuard>,
    folder: TempFolder,
    endpoints: Vec<SocketAddr>,
}

pub(super) async fn measure(bench: &Bench, program: &Path) -> Result<Comparison, Exit> {
    let own = LocalCluster::start(bench).await?;
    let etcd = EtcdCluster::start(bench, program).await?;
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let ours = count(bench, Speaks::Http, &own).await?;
        let target = Target {
            speaks: Speaks::Etcd,
            endpoints: etcd.endpoints.clone(),
            dialer: Dialer::PLAIN,
            api_key: ApiKey::default(),
        };
        rounds.push([ours, count_at(bench, target, None).await?]);
    }
    Ok(Comparison {
        clients: bench.clients,
        sides: ["tenure", "etcd"],
        rounds,
        beside: Vec::new(),
    })
}

impl EtcdCluster {
    async fn start(bench: &Bench, program: &Path) -> Result<Self, Exit> {
        let name = format!("etcd-bench-{}", std::process::id());
        let folder = TempFolder(bench.data.join(name));
        let no_ports = || Exit::system("no free ports for etcd");
        let port = free_ports(bench.servers).ok_or_else(no_ports)?;
        let at = |server: u16, kind: u16| {
            SocketAddr::from((Ipv4Addr::LOCALHOST, port + 10 * server + kind))
        };
        let all: Vec<String> = (0..bench.servers)
            .map(|server| format!("e{server}=http://{}", at(server, 1)))
            .collect();
        let mut cluster = Self {
            processes: Vec::new(),
            endpoints: (0..bench.servers).map(|server| at(server, 0)).collect(),
            folder,
        };
        for server in 0..bench.servers {
            let (client, peer) = (at(server, 0), at(server, 1));
            let child = Command::new(program)
                .args(["--name", &format!("e{server}")])
                .arg("--data-dir")
                .arg(cluster.folder.0.join(server.to_string()))
                .args(["--listen-client-urls", &format!("http://{client}")])
                .args(["--advertise-client-urls", &format!("http://{client}")])
                .args(["--listen-peer-urls", &format!("http://{peer}")])
                .args(["--initial-advertise-peer-urls", &format!("http://{peer}")])
                .args(["--initial-cluster", &all.join(",")])
                .args(["--logger", "zap", "--log-level", "error"])
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .spawn();
            let about = Exit::about(Code::Config, format!("--etcd {}", program.display()));
            cluster.processes.push(ChildGuard(child.map_err(about)?));
        }
        cluster.serves().await?;
        Ok(cluster)
    }

    /// Waits until each server grants a lock.
    async fn serves(&self) -> Result<(), Exit> {
        let until = clock::now().plus(PATIENCE);
        for endpoint in &self.endpoints {
            loop {
                let first = async { EtcdClient::connect(*endpoint, 0).await?.cycle().await };
                match first.await {
                    Ok(_) => break,
                    Err(error) if clock::now() >= until => return Err(no_service(error)),
                    Err(_) => clock::sleep(Duration::from_millis(50)).await,
                }
            }
        }
        Ok(())
    }
}

/// A client with a lease, like the clients of etcd itself.
pub(super) struct EtcdClient {
    conn: HttpConnection,
    host: String,
    /// The name of the lock and the lease, as JSON.
    wanted: String,
}

impl EtcdClient {
    pub(super) async fn connect(endpoint: SocketAddr, number: u32) -> io::Result<Self> {
        let (mut conn, host) = (
            HttpConnection::connect(endpoint).await?,
            endpoint.to_string(),
        );
        let granted = post(&mut conn, &host, "/v3/lease/grant", r#"{"TTL":3600}"#).await?;
        let (lease, name) = (text_of(&granted, "ID")?, format!("{number:0KEY_LETTERS$}"));
        let wanted = format!(r#"{{"name":"{name}","lease":"{lease}"}}"#);
        Ok(Self { conn, host, wanted })
    }

    /// Takes and releases the client's lock. Returns the time at which it held the lock.
    pub(super) async fn cycle(&mut self) -> io::Result<HostTime> {
        let Self { conn, host, wanted } = self;
        let key = text_of(&post(conn, host, "/v3/lock/lock", wanted).await?, "key")?;
        let held = clock::now();
        let key = format!(r#"{{"key":"{key}"}}"#);
        post(conn, host, "/v3/lock/unlock", &key).await?;
        Ok(held)
    }
}

async fn post(conn: &mut HttpConnection, host: &str, path: &str, body: &str) -> io::Result<String> {
    let length = body.len();
    let head = format!("POST {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}\r\n\r\n");
    conn.ask(&[&head, body]).await
}
