//! A client of Redlock: it sends each command of the usual lock to three servers of Redis at once, and
//! goes on when two have answered.

use super::Target;
use super::pipeline::Pipeline as _;
use super::redis::RedisClient;
use std::io;
use tenure_core::base::time::HostTime;
use tenure_rt::{clock, select};

pub(super) const SERVERS: u16 = 3;

pub(super) struct RedlockClient([RedisClient; SERVERS as usize]);

impl RedlockClient {
    pub(super) async fn connect(target: &Target, key: &str, number: usize) -> io::Result<Self> {
        // The slowest server may have missed the last release of an earlier turn.
        let keys = [format!("{key}/{}", clock::since_1970().as_micros())];
        let connect = |server| RedisClient::connect(target.endpoint(server), &keys, number);
        Ok(Self([
            connect(0).await?,
            connect(1).await?,
            connect(2).await?,
        ]))
    }

    /// Takes and releases the client's lock. Returns the time at which it held the lock.
    pub(super) async fn lock_and_release(&mut self) -> io::Result<HostTime> {
        self.run_next_command().await?;
        let held_at = clock::now();
        self.run_next_command().await?;
        Ok(held_at)
    }

    async fn run_next_command(&mut self) -> io::Result<()> {
        for server in &mut self.0 {
            server.queue_request(0);
            server.flush().await?;
        }
        while self
            .0
            .iter()
            .filter(|connection| connection.has_open_commands())
            .count()
            > 1
        {
            let [first, second, third] = &mut self.0;
            select! { biased;
                answer = first.read_answer(), if first.has_open_commands() => answer?,
                answer = second.read_answer(), if second.has_open_commands() => answer?,
                answer = third.read_answer(), if third.has_open_commands() => answer?,
            };
        }
        Ok(())
    }
}
