//! What orders a request in time, however long it was delayed on its way to the node.

use crate::base::ids::Slot;
use crate::base::time::HostTime;

/// When a request was sent and received, which renewal it follows, and whether another attempt follows it.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct RequestTiming {
    /// The earliest time at which this server may have received the request. `None` stands for the
    /// time of the node's step.
    pub arrived: Option<HostTime>,
    /// The log index of an answer that the client had when it sent this attempt. A change takes
    /// effect within `REQUEST_TIMEOUT` of that entry's time, or never.
    pub sent_after: Option<Slot>,
    /// The number of the renewal that this one follows, or 0 for the grant. Only such a renewal
    /// moves the end of a lease earlier.
    pub follows: Option<u32>,
    /// Whether the client repeats its claim when it is answered with `Offered`, to show that it is alive.
    pub asks_again: bool,
}
