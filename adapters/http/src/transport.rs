//! What belongs to a connection and not to one request: bodies, its client, its limits and its end.

pub(crate) mod body;
pub(crate) mod connection_info;
pub(crate) mod disconnect;
pub(crate) mod hold_until_sent;
pub(crate) mod holder_pings;
pub(crate) mod idle_timeout;
pub(crate) mod list_request_limit;
pub(crate) mod unread_body;
pub(crate) mod unsent_answers;
pub(crate) mod unstarted_requests;
pub(crate) mod upstream;
