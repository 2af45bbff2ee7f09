//! Servers of etcd, and clients of its lock service. Each client has a lease, like those of etcd
//! itself.

use super::foreign_cluster::ForeignCluster;
use super::grpc_client::{GrpcConnection, decode_field, encode_bytes_field, encode_number_field};
use super::http_client::{HttpConnection, json_text_field};
use super::{BenchArgs, ClientProtocol};
use crate::output::exit::Exit;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;

/// The gateway takes names in base64. The bench's names have only letters of that alphabet, so
/// padded to this length they need no encoding.
const NAME_LETTERS: usize = 12;
/// Longer than any run.
const LEASE_SECONDS: u64 = 3600;

pub(super) async fn start_cluster(
    bench: &BenchArgs,
    program: &Path,
    speaks: ClientProtocol,
) -> Result<ForeignCluster, Exit> {
    let mut cluster = ForeignCluster::prepare(bench, "etcd", program, bench.servers)?;
    let all: Vec<String> = (0..bench.servers)
        .map(|server| format!("e{server}=http://{}", cluster.peer_address(server)))
        .collect();
    for server in 0..bench.servers {
        let client = cluster.client_address(server);
        let peer = cluster.peer_address(server);
        let mut command = Command::new(program);
        command
            .args(["--name", &format!("e{server}")])
            .arg("--data-dir")
            .arg(cluster.folder().join(server.to_string()))
            .args(["--listen-client-urls", &format!("http://{client}")])
            .args(["--advertise-client-urls", &format!("http://{client}")])
            .args(["--listen-peer-urls", &format!("http://{peer}")])
            .args(["--initial-advertise-peer-urls", &format!("http://{peer}")])
            .args(["--initial-cluster", &all.join(",")])
            .args(["--logger", "zap", "--log-level", "error"]);
        cluster.spawn(&mut command)?;
    }
    cluster.wait_until_serving(speaks).await?;
    Ok(cluster)
}

/// A client of the native protocol of etcd. The numbers of the fields are those in its `rpc.proto`
/// and `v3lock.proto`.
pub(super) struct GrpcClient {
    conn: GrpcConnection,
    lock_request: Vec<u8>,
}

impl GrpcClient {
    pub(super) async fn connect(endpoint: SocketAddr, name: &str) -> io::Result<Self> {
        let mut conn = GrpcConnection::connect(endpoint).await?;
        let ttl = encode_number_field(1, LEASE_SECONDS);
        let granted = conn.call("/etcdserverpb.Lease/LeaseGrant", &ttl).await?;
        let (lease, _) = decode_field(&granted, 2)?;
        let lock_request = [
            encode_bytes_field(1, name.as_bytes()),
            encode_number_field(2, lease),
        ]
        .concat();
        Ok(Self { conn, lock_request })
    }

    /// Takes and releases the client's lock. Returns the time at which it held the lock.
    pub(super) async fn lock_and_release(&mut self) -> io::Result<HostTime> {
        let Self { conn, lock_request } = self;
        let locked = conn.call("/v3lockpb.Lock/Lock", lock_request).await?;
        let held = clock::now();
        let (_, key) = decode_field(&locked, 2)?;
        conn.call("/v3lockpb.Lock/Unlock", &encode_bytes_field(1, key))
            .await?;
        Ok(held)
    }
}

/// A client of the JSON gateway of etcd.
pub(super) struct GatewayClient {
    conn: HttpConnection,
    host: String,
    /// The name of the lock and the lease, as JSON.
    lock_body: String,
}

impl GatewayClient {
    pub(super) async fn connect(endpoint: SocketAddr, name: &str) -> io::Result<Self> {
        let mut conn = HttpConnection::connect(endpoint).await?;
        let host = endpoint.to_string();
        let ttl = format!(r#"{{"TTL":{LEASE_SECONDS}}}"#);
        let granted = post(&mut conn, &host, "/v3/lease/grant", &ttl).await?;
        let lease = json_text_field(&granted, "ID")?;
        let name = format!("{name:0>NAME_LETTERS$}");
        let lock_body = format!(r#"{{"name":"{name}","lease":"{lease}"}}"#);
        Ok(Self {
            conn,
            host,
            lock_body,
        })
    }

    /// Takes and releases the client's lock. Returns the time at which it held the lock.
    pub(super) async fn lock_and_release(&mut self) -> io::Result<HostTime> {
        let Self {
            conn,
            host,
            lock_body,
        } = self;
        let key = json_text_field(&post(conn, host, "/v3/lock/lock", lock_body).await?, "key")?;
        let held = clock::now();
        let key = format!(r#"{{"key":"{key}"}}"#);
        post(conn, host, "/v3/lock/unlock", &key).await?;
        Ok(held)
    }
}

async fn post(conn: &mut HttpConnection, host: &str, path: &str, body: &str) -> io::Result<String> {
    let length = body.len();
    let head = format!("POST {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}\r\n\r\n");
    conn.call(&[&head, body]).await
}
