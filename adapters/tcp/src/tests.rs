//! Tests with real sockets on loopback.

use bytes::BytesMut;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tenure_core::base::ids::{Ballot, RecordNo, Slot};
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::replica::durable_state::Record;
use tenure_host::{Appended, DiskJob, Log, SealedGroup};
use tenure_rt::net::{Listener, Stream};
use tenure_rt::{block_on, clock};

mod bootstrap;
mod mesh;
mod native;

/// A log that these tests never write to.
struct NoLog;
struct NoGroup;

impl SealedGroup for NoGroup {
    fn sync(self) -> io::Result<()> {
        Ok(())
    }
}

impl Log for NoLog {
    type Group = NoGroup;
    type Truncation = ();
    fn append(&mut self, _: RecordNo, _: &Record) -> io::Result<Appended> {
        Ok(Appended::Added)
    }
    fn seal_group(&mut self) -> io::Result<NoGroup> {
        Ok(NoGroup)
    }
    fn store_promise(&mut self, _: Ballot, _: Option<Membership>) -> DiskJob<()> {
        Box::new(|| Ok(()))
    }
    fn load_entries(&mut self, _: Slot, _: Slot) -> DiskJob<Vec<Entry>> {
        Box::new(|| Ok(Vec::new()))
    }
}

async fn listen() -> (Listener, String) {
    let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let listener = Listener::bind(any).await.expect("a port is free");
    let address = listener.local_addr().expect("it is bound").to_string();
    (listener, address)
}

fn test(body: impl Future<Output = ()>) {
    block_on(body).expect("the runtime starts");
}

/// The answer of a server to these bytes, until it closes the connection. Fails if it does not.
async fn exchange(address: &str, bytes: &[u8]) -> BytesMut {
    let address = address.parse().expect("it is an address");
    let mut stream = Stream::connect(address).await.expect("it listens");
    let sent = stream.write_all(&mut BytesMut::from(bytes)).await;
    sent.expect("it reads");
    let mut received = BytesMut::new();
    let all = async {
        // A reset is an end, too. It happens when the server closes the connection without reading
        // all bytes.
        while matches!(stream.read(&mut received).await, Ok(1..)) {}
    };
    let ended = clock::timeout(Duration::from_secs(20), all).await;
    assert!(ended.is_some(), "the server keeps the connection");
    received
}
