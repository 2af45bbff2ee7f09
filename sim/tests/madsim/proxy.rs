//! A TCP proxy before each server that passes only the HTTP port. Native clients behind it need the tunnel.

use crate::cluster::{SPARE, http_address};
use bytes::BytesMut;
use madsim::rand::{Rng as _, thread_rng};
use madsim::runtime::Handle;
use std::io;
use std::net::SocketAddr;
use tenure_rt::net::{Incoming, Listener, Stream};
use tenure_rt::{select, spawn};

fn address(node: u64) -> SocketAddr {
    format!("10.0.2.{node}:7600")
        .parse()
        .expect("it is an address")
}

pub(crate) fn endpoints() -> Vec<String> {
    (1..=SPARE).map(|node| address(node).to_string()).collect()
}

pub(crate) fn start() {
    for node in 1..=SPARE {
        let handle = Handle::current();
        let builder = handle.create_node().name(format!("proxy {node}"));
        builder
            .ip(address(node).ip())
            .init(move || serve(node))
            .build();
    }
}

async fn serve(node: u64) {
    let listener = Listener::bind(address(node))
        .await
        .expect("the port is free");
    loop {
        let incoming = listener.accept().await.0;
        drop(spawn(relay(incoming, node)));
    }
}

async fn relay(incoming: Incoming, node: u64) -> io::Result<()> {
    let mut client = incoming.handshake().await?;
    let mut server = Stream::connect(http_address(node)).await?;
    let mut upward = BytesMut::new();
    let mut downward = BytesMut::new();
    loop {
        let count = select! { biased;
            read = client.read(&mut upward) => read?,
            read = server.read(&mut downward) => read?,
        };
        if count == 0 {
            return Ok(());
        }
        write_in_two_pieces(&mut server, &mut upward).await?;
        write_in_two_pieces(&mut client, &mut downward).await?;
    }
}

/// The cut may fall into any header of TLS or the WebSocket.
async fn write_in_two_pieces(stream: &mut Stream, bytes: &mut BytesMut) -> io::Result<()> {
    let cut = usize::from(thread_rng().r#gen::<u8>()).min(bytes.len());
    stream.write_all(&mut bytes.split_to(cut)).await?;
    stream.write_all(bytes).await
}
