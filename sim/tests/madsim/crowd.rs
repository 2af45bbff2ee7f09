//! More clients at once than a server's handshake queues serve in time. Many of them give up.

use crate::clients::random_ms;
use crate::cluster::{dialer, member};
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::JoinHandle;
use std::net::Ipv4Addr;
use std::time::Duration;
use tenure_rt::clock;

const SIZE: u8 = 80;
const PATIENCE: Duration = Duration::from_secs(5);

/// Each client has a machine of its own, so that only the server's queues delay it.
pub(crate) struct Crowd {
    machines: Vec<NodeHandle>,
    latecomer: NodeHandle,
}

fn machine(number: u8) -> NodeHandle {
    let handle = Handle::current();
    let builder = handle.create_node().name(format!("crowd {number}"));
    builder.ip(Ipv4Addr::new(10, 0, 3, number).into()).build()
}

/// The task returns how long the handshake took, if it succeeded.
fn connect(from: &NodeHandle, node: u64, patience: Duration) -> JoinHandle<Option<Duration>> {
    from.spawn(async move {
        let began = clock::now();
        let connected = dialer().dial(&member(node).client, patience).await;
        connected.ok().map(|_| clock::now().since(began))
    })
}

impl Crowd {
    pub(crate) fn new() -> Self {
        Self {
            machines: (1..=SIZE).map(machine).collect(),
            latecomer: machine(SIZE + 1),
        }
    }

    fn connect_all(
        &self,
        node: u64,
        patience: impl Fn() -> Duration,
    ) -> Vec<JoinHandle<Option<Duration>>> {
        let machines = self.machines.iter();
        machines
            .map(|from| connect(from, node, patience()))
            .collect()
    }

    /// Clients leave while they wait for a turn, and while they have one.
    pub(crate) async fn arrive_and_give_up(&self, node: u64) {
        for client in self.connect_all(node, || random_ms(20, 400)) {
            client.await.expect("it does not panic");
        }
    }

    /// Without faults, each client gets its turn, and a client that arrives later goes first.
    pub(crate) async fn check_all_are_served(&self, node: u64) {
        let clients = self.connect_all(node, || PATIENCE);
        clock::sleep(Duration::from_millis(50)).await;
        let latecomer = connect(&self.latecomer, node, PATIENCE);
        let latecomer = latecomer.await.expect("it does not panic");
        let mut longest = Duration::ZERO;
        for client in clients {
            let time = client.await.expect("it does not panic");
            longest = longest.max(time.expect("no turn was lost"));
        }
        assert!(
            latecomer.is_some_and(|time| time < longest / 2),
            "the latecomer took {latecomer:?}, and the slowest client {longest:?}"
        );
    }
}
