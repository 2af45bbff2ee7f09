//! The connections to the other servers, as the host uses them.

use tenure_core::base::ids::NodeId;
use tenure_core::replica::message::Message;

/// Sends messages to the other servers. Messages may be lost, but those that arrive are in order.
pub trait Peers: Send + 'static {
    /// Takes a message, which may stay here until [`Peers::flush`]. It is dropped if there is no
    /// connection, or if too many messages wait already.
    fn send(&mut self, to: NodeId, message: &Message);

    /// Sends the messages with one write for each peer.
    fn flush(&mut self);
}
