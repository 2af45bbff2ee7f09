//! One server of Redis that syncs each write before it answers, and a client of its usual lock:
//! `SET NX PX` with a token, and a script that deletes the key if it has that token.

use super::foreign_cluster::ForeignCluster;
use super::{BenchArgs, ClientProtocol};
use crate::output::exit::Exit;
use bytes::BytesMut;
use std::fmt::Write as _;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;
use tenure_rt::net::Stream;

const RELEASE_SCRIPT: &str =
    "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";
const TTL_MS: &str = "60000";

pub(super) async fn start_server(
    bench: &BenchArgs,
    program: &Path,
) -> Result<ForeignCluster, Exit> {
    let mut cluster = ForeignCluster::prepare(bench, "redis", program, 1)?;
    let address = cluster.client_address(0);
    let mut command = Command::new(program);
    command
        .args(["--bind", &address.ip().to_string()])
        .args(["--port", &address.port().to_string()])
        .args([
            "--appendonly",
            "yes",
            "--appendfsync",
            "always",
            "--save",
            "",
        ])
        .arg("--dir")
        .arg(cluster.folder());
    cluster.spawn(&mut command)?;
    cluster.wait_until_serving(ClientProtocol::Redis).await?;
    Ok(cluster)
}

pub(super) struct RedisClient {
    conn: RedisConnection,
    key: String,
    /// The name by which the server knows the script.
    script: String,
    number: u32,
    cycles: u64,
}

impl RedisClient {
    pub(super) async fn connect(endpoint: SocketAddr, key: &str, number: u32) -> io::Result<Self> {
        let mut conn = RedisConnection {
            stream: Stream::connect(endpoint).await?,
            input: BytesMut::new(),
            output: BytesMut::new(),
        };
        // The answer is a line with the length of the name, and a line with the name.
        conn.call(&["SCRIPT", "LOAD", RELEASE_SCRIPT], "$40")
            .await?;
        let script = conn.read_line().await?;
        Ok(Self {
            conn,
            key: key.to_owned(),
            script,
            number,
            cycles: 0,
        })
    }

    /// Takes and releases the client's lock. Returns the time at which it held the lock.
    pub(super) async fn lock_and_release(&mut self) -> io::Result<HostTime> {
        self.cycles += 1;
        let token = format!("{}-{}", self.number, self.cycles);
        let acquire = ["SET", &self.key, &token, "NX", "PX", TTL_MS];
        self.conn.call(&acquire, "+OK").await?;
        let held = clock::now();
        let release = ["EVALSHA", &self.script, "1", &self.key, &token];
        self.conn.call(&release, ":1").await?;
        Ok(held)
    }
}

/// A connection with one command at a time.
struct RedisConnection {
    stream: Stream,
    input: BytesMut,
    output: BytesMut,
}

impl RedisConnection {
    /// Sends a command. The first line of its answer must be `expected`.
    async fn call(&mut self, words: &[&str], expected: &str) -> io::Result<()> {
        write!(self.output, "*{}\r\n", words.len()).map_err(io::Error::other)?;
        for word in words {
            write!(self.output, "${}\r\n{word}\r\n", word.len()).map_err(io::Error::other)?;
        }
        self.stream.write_all(&mut self.output).await?;
        match self.read_line().await? {
            line if line == expected => Ok(()),
            line => Err(io::Error::other(format!("unexpected answer: {line}"))),
        }
    }

    async fn read_line(&mut self) -> io::Result<String> {
        loop {
            if let Some(end) = self.input.iter().position(|byte| *byte == b'\n') {
                let line = self.input.split_to(end + 1);
                return Ok(String::from_utf8_lossy(line.trim_ascii_end()).into_owned());
            }
            if self.stream.read(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}
