//! Servers of Redis that sync each write before they answer, and a client of its usual lock:
//! `SET NX PX` with a token, and a script that deletes the key if it has that token.

use super::foreign_cluster::ForeignCluster;
use super::pipeline::Pipeline;
use super::{BenchArgs, ClientProtocol};
use crate::output::exit::Exit;
use bytes::BytesMut;
use std::collections::VecDeque;
use std::fmt::Write as _;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use tenure_rt::net::Stream;

const RELEASE_SCRIPT: &str =
    "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";
const TTL_MS: &str = "60000";

/// Starts servers that know nothing of each other. `option` names the program.
pub(super) async fn start_servers(
    bench: &BenchArgs,
    option: &str,
    program: &Path,
    count: u16,
) -> Result<ForeignCluster, Exit> {
    let mut cluster = ForeignCluster::prepare(bench, option, program, count)?;
    for server in 0..count {
        let address = cluster.client_address(server);
        let folder = cluster.folder().join(server.to_string());
        std::fs::create_dir(&folder)?;
        let mut command = Command::new(program);
        command
            .args(["--bind", &address.ip().to_string()])
            .args(["--port", &address.port().to_string()])
            .args(["--appendonly", "yes", "--appendfsync", "always"])
            .args(["--save", "", "--dir"])
            .arg(folder);
        cluster.spawn(&mut command)?;
    }
    cluster.wait_until_serving(ClientProtocol::Redis).await?;
    Ok(cluster)
}

pub(super) struct RedisClient {
    conn: RedisConnection,
    locks: Vec<RedisLock>,
    /// Redis answers in the order of the commands.
    waiting: VecDeque<OpenCommand>,
    /// The name by which the server knows the script.
    script: String,
    number: usize,
    cycles: u64,
}

struct OpenCommand {
    client: usize,
    answer: &'static str,
}

struct RedisLock {
    key: String,
    /// Present from the acquire until the release.
    token: Option<String>,
}

impl RedisClient {
    pub(super) async fn connect(
        endpoint: SocketAddr,
        keys: &[String],
        number: usize,
    ) -> io::Result<Self> {
        let mut conn = RedisConnection {
            stream: Stream::connect(endpoint).await?,
            input: BytesMut::new(),
            output: BytesMut::new(),
        };
        // The answer is a line with the length of the name, and a line with the name.
        conn.queue_command(&["SCRIPT", "LOAD", RELEASE_SCRIPT]);
        conn.expect_line("$40").await?;
        let script = conn.read_line().await?;
        let locks = keys
            .iter()
            .cloned()
            .map(|key| RedisLock { key, token: None });
        Ok(Self {
            conn,
            locks: locks.collect(),
            waiting: VecDeque::new(),
            script,
            number,
            cycles: 0,
        })
    }

    pub(super) async fn flush(&mut self) -> io::Result<()> {
        self.conn.stream.write_all(&mut self.conn.output).await
    }

    pub(super) fn has_open_commands(&self) -> bool {
        !self.waiting.is_empty()
    }
}

impl Pipeline for RedisClient {
    fn queue_request(&mut self, client: usize) {
        let RedisLock { key, token } = &mut self.locks[client];
        if let Some(token) = token.take() {
            self.conn
                .queue_command(&["EVALSHA", &self.script, "1", key, &token]);
        } else {
            self.cycles += 1;
            let token = token.insert(format!("{}-{}", self.number, self.cycles));
            self.conn
                .queue_command(&["SET", key, token, "NX", "PX", TTL_MS]);
        }
        let answer = if token.is_some() { "+OK" } else { ":1" };
        self.waiting.push_back(OpenCommand { client, answer });
    }

    async fn read_answer(&mut self) -> io::Result<usize> {
        let &OpenCommand { client, answer } = self.waiting.front().expect("a command is open");
        self.conn.expect_line(answer).await?;
        self.waiting.pop_front(); // last, since the future may be dropped
        Ok(client)
    }
}

struct RedisConnection {
    stream: Stream,
    input: BytesMut,
    output: BytesMut,
}

impl RedisConnection {
    fn queue_command(&mut self, words: &[&str]) {
        write!(self.output, "*{}\r\n", words.len()).expect("the buffer grows");
        for word in words {
            write!(self.output, "${}\r\n{word}\r\n", word.len()).expect("the buffer grows");
        }
    }

    async fn expect_line(&mut self, expected: &str) -> io::Result<()> {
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
            self.stream.write_all(&mut self.output).await?;
            if self.stream.read(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}
