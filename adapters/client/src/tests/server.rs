//! A cluster of one real node, whose disk writes at once.

use bytes::BytesMut;
use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use tenure_core::base::ids::{Boot, ClusterId, Fence, NodeId, Seed, Tag};
use tenure_core::config::{Config, Member, Principal};
use tenure_core::node::input::Input;
use tenure_core::node::output::{Output, Reply};
use tenure_core::node::{InitialState, Node, Secrets};
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::wire::client::ServerConnection;
use tenure_rt::net::Listener;
use tenure_rt::write_through_socket::{self, OutputLimits, ReadEnd, WriteEnd};
use tenure_rt::{clock, spawn};

const LIMITS: OutputLimits = OutputLimits {
    output_bytes_max: 32 << 20,
    pause_read_bytes: None,
};

struct Conn {
    server: ServerConnection,
    writer: WriteEnd,
}

struct World {
    node: Node,
    config: Config,
    conns: BTreeMap<u64, Conn>,
    next_conn: u64,
    stopped: bool,
}

/// A cluster of one server.
#[derive(Clone)]
pub(super) struct Server {
    address: SocketAddr,
    world: Arc<Mutex<World>>,
}

impl Server {
    pub(super) async fn start() -> Self {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listener = Listener::bind(any).await.expect("a port is free");
        let address = listener.local_addr().expect("it is bound");
        let member = Member {
            node: NodeId::new(1),
            peer: String::new(),
            client: address.to_string(),
            ..Member::default()
        };
        let config = Config::new(ClusterId([7; 16]), NodeId::new(1), vec![member]);
        let config = config.expect("a good config");
        let recovered = RecoveredState {
            boot: Boot::new(1),
            ..RecoveredState::default()
        };
        let secrets = Secrets::new([9; 32]);
        let (seed, floor) = (Seed::new(1), Fence::new(1));
        let node = Node::boot(
            &config,
            InitialState::from_config(&config, floor),
            recovered,
            None,
            &secrets,
            seed,
            clock::now(),
        );
        let world = Arc::new(Mutex::new(World {
            node,
            config,
            conns: BTreeMap::new(),
            next_conn: 0,
            stopped: false,
        }));
        let server = Self { address, world };
        drop(spawn(server.clone().tick()));
        drop(spawn(server.clone().accept(listener)));
        server
    }

    pub(super) fn address(&self) -> String {
        self.address.to_string()
    }

    /// The number of connections ever made.
    pub(super) fn connections(&self) -> u64 {
        self.world().next_conn
    }

    /// Makes the server report another configuration.
    pub(super) fn set_config(&self, config: Config) {
        self.world().config = config;
    }

    pub(super) fn config(&self) -> Config {
        self.world().config.clone()
    }

    /// The server stops answering and accepts no connection.
    pub(super) fn stop(&self) {
        self.world().stopped = true;
        self.disconnect_all();
    }

    /// The server answers again.
    pub(super) fn resume(&self) {
        self.world().stopped = false;
    }

    /// Breaks all connections.
    pub(super) fn disconnect_all(&self) {
        self.world()
            .conns
            .values()
            .for_each(|conn| conn.writer.close());
    }

    fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().expect("no test panics in it")
    }

    async fn tick(self) {
        loop {
            let wake = self.world().node.wake_at();
            let soon = clock::now().plus(std::time::Duration::from_millis(5));
            clock::sleep_until(wake.map_or(soon, |wake| wake.min(soon))).await;
            self.world().step(Input::Tick);
        }
    }

    async fn accept(self, listener: Listener) {
        loop {
            let (incoming, _) = listener.accept().await;
            let stream = incoming.handshake().await.expect("there is nothing to do");
            if self.world().stopped {
                continue;
            }
            let (writer, reader) = write_through_socket::split(stream, LIMITS);
            let conn = {
                let mut world = self.world();
                let mut hello = BytesMut::new();
                let server = ServerConnection::new(Principal::Local, &world.config, &mut hello);
                writer.try_write(|out| out.extend_from_slice(&hello));
                writer.flush();
                world.next_conn += 1;
                let conn = world.next_conn;
                world.conns.insert(conn, Conn { server, writer });
                conn
            };
            drop(spawn(self.clone().serve(conn, reader)));
        }
    }

    async fn serve(self, conn: u64, mut reader: ReadEnd) {
        let mut input = BytesMut::new();
        while let Ok(1..) = reader.read(&mut input).await {
            self.world().read(conn, &mut input);
        }
        let mut world = self.world();
        if let Some(gone) = world.conns.remove(&conn) {
            for request in gone.server.open_request_numbers() {
                let tag = Tag { conn, request };
                world.step(Input::Gone {
                    tag,
                    returns: false,
                });
            }
        }
    }
}

impl World {
    fn read(&mut self, conn: u64, input: &mut BytesMut) {
        let (mut requests, mut out) = (Vec::new(), BytesMut::new());
        let Some(of) = self.conns.get_mut(&conn) else {
            return;
        };
        let read = of
            .server
            .read_requests(&self.config, input, &mut requests, &mut out);
        read.expect("the client speaks well");
        of.writer.try_write(|bytes| bytes.extend_from_slice(&out));
        for one in requests {
            let tag = Tag {
                conn,
                request: one.number,
            };
            let request = *one.request;
            self.step(Input::request(tag, request));
        }
        self.conns.values().for_each(|conn| conn.writer.flush());
    }

    fn step(&mut self, input: Input) {
        // In their order, since an entry that was durable stays so.
        let mut inputs = VecDeque::from([input, Input::Flush]);
        while let Some(input) = inputs.pop_front() {
            let mut out = Vec::new();
            self.node.step(clock::now(), input, &mut out);
            for output in out {
                match output {
                    Output::Append { number, .. } => {
                        inputs.extend([Input::Durable { through: number }, Input::Flush]);
                    }
                    Output::Promise { ballot, .. } => {
                        inputs.extend([Input::Promised { ballot }, Input::Flush])
                    }
                    Output::Reply { tag, reply } => self.reply(tag, &reply),
                    Output::Send { .. } | Output::Configured { .. } | Output::Event(_) => {}
                    Output::Retire(_)
                    | Output::History(_)
                    | Output::StoreLevel { .. }
                    | Output::SnapshotChunk { .. }
                    | Output::SnapshotAbandoned
                    | Output::SnapshotDone { .. }
                    | Output::Truncate { .. } => {}
                    Output::Load { .. } | Output::LoadChunk { .. } | Output::Halt { .. } => {
                        panic!("{output:?}")
                    }
                }
            }
        }
    }

    fn reply(&mut self, tag: Tag, reply: &Reply) {
        if let Some(Conn { server, writer }) = self.conns.get_mut(&tag.conn) {
            writer.try_write(|out| {
                server.write_reply(&self.config, tag.request, reply, out);
            });
            writer.flush();
        }
    }
}
