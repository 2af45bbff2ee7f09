//! Measures how long the installation of a peer's snapshot occupies the loop: the steps of a whole
//! node, each timed.

use crate::timed;
use bytes::Bytes;
use std::collections::VecDeque;
use std::time::Duration;
use tenure_core::base::ids::{Boot, ClusterId, Fence, NodeId, Seed, SnapshotId};
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, Member};
use tenure_core::machine::Machine;
use tenure_core::machine::snapshot::SnapshotRestorer;
use tenure_core::node::input::Input;
use tenure_core::node::output::{OperatorEvent, Output};
use tenure_core::node::storage::snapshots::RestoredSnapshot;
use tenure_core::node::{InitialState, Node, Secrets};
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::replica::message::Message;

/// The processor time of an installation.
pub(crate) struct InstallCost {
    /// The longest step of the node.
    pub(crate) step_max: Duration,
    /// The time to drop the replaced machine, on another thread than the loop.
    pub(crate) retire: Duration,
}

/// Sends the snapshot `new` from a peer to a node that holds `machine` and its snapshot `old`.
pub(crate) fn measure_install(
    machine: Machine,
    old_id: SnapshotId,
    old_chunks: u32,
    new: SnapshotId,
    chunks: &[Bytes],
) -> InstallCost {
    let mut node = learner_node(machine, old_id, old_chunks);
    let mut loop_of = TimedLoop::default();
    let count = u32::try_from(chunks.len()).expect("they are few");
    let offer = Message::SnapshotOffer {
        id: new,
        chunks: count,
    };
    loop_of.deliver(&mut node, offer);
    let mut restore = None;
    let mut retire = Duration::ZERO;
    for (index, bytes) in (0..).zip(chunks) {
        let bytes = bytes.clone();
        let chunk = Message::SnapshotChunk {
            id: new,
            index,
            bytes,
        };
        loop_of.deliver(&mut node, chunk);
        while let Some(output) = loop_of.outputs.pop_front() {
            match output {
                Output::SnapshotChunk {
                    slot,
                    index,
                    bytes,
                    received,
                } => {
                    // A server does this on another thread than the loop.
                    if let Some(of) = received {
                        restore = Some(of.restorer());
                    }
                    let read = restore.as_mut().map(|restore| restore.read_chunk(&bytes));
                    assert_eq!(read, Some(Ok(())), "it is what was written");
                    loop_of.step(&mut node, Input::ChunkStored { slot, index });
                }
                Output::SnapshotDone { id, .. } => {
                    let restored = restore.take().map(SnapshotRestorer::finish);
                    let machine = restored.expect("it was begun").expect("it is whole");
                    let machine = Box::new(machine);
                    loop_of.step(&mut node, Input::SnapshotRestored { id, machine });
                }
                Output::Retire(machine) => retire = timed(|| drop(machine)).1,
                Output::Event(OperatorEvent::Installed { id }) => assert_eq!(id, new),
                _ => {}
            }
        }
    }
    assert_eq!(
        node.view().applied,
        new.slot,
        "it goes on from the snapshot"
    );
    InstallCost {
        step_max: loop_of.step_max,
        retire,
    }
}

#[derive(Default)]
struct TimedLoop {
    now_ns: u64,
    step_max: Duration,
    outputs: VecDeque<Output>,
}

impl TimedLoop {
    fn deliver(&mut self, node: &mut Node, message: Message) {
        let from = NodeId::new(2);
        let boot = Boot::new(1);
        let input = Input::Peer {
            from,
            boot,
            message,
        };
        self.step(node, input);
    }

    fn step(&mut self, node: &mut Node, input: Input) {
        self.now_ns += 1_000;
        let now = HostTime::from_nanos(self.now_ns);
        let mut outputs = Vec::new();
        let took = timed(|| node.step(now, input, &mut outputs)).1;
        self.step_max = self.step_max.max(took);
        self.outputs.extend(outputs);
    }
}

pub(crate) fn three_server_config() -> Config {
    let member = |node| Member {
        node: NodeId::new(node),
        ..Member::default()
    };
    let members = (1..=3).map(member).collect();
    let config = Config::new(ClusterId([7; 16]), NodeId::new(1), members);
    config.expect("three servers are a cluster")
}

fn learner_node(machine: Machine, id: SnapshotId, chunks: u32) -> Node {
    let recovered = RecoveredState {
        boot: Boot::new(1),
        decided: id.slot,
        ..RecoveredState::default()
    };
    let restored = RestoredSnapshot {
        id,
        chunks,
        machine,
        older: None,
    };
    let config = three_server_config();
    Node::boot(
        &config,
        InitialState::from_config(&config, Fence::new(1)),
        recovered,
        Some(restored),
        &Secrets::new([7; 32]),
        Seed::new(1),
        HostTime::from_nanos(0),
    )
}
