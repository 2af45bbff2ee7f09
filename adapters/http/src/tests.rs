//! Tests of the routes with a real node on a host, whose log is in memory.

mod bounds;
mod claims;
mod concurrent_lists;
mod configuration;
mod convert;
mod disconnect;
mod documents;
mod event_stream;
mod events;
mod explain;
mod history;
mod http2;
mod invalid_requests;
mod large_state;
mod limits;
mod locks;
mod manual;
mod members;
mod metrics;
mod openapi;
mod operators;
mod proxies;
mod readiness;
mod router;
#[cfg(feature = "long-tests")]
mod schemas;
mod sessions;
mod sockets;
mod test_server;
mod tls;
mod trace;
mod ui;
mod users;
mod values;
mod verify;
mod work_queues;
