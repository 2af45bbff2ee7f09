//! Tests of the routes with a real node on a host, whose log is in memory.

mod between;
mod bounds;
mod claims;
mod configuration;
mod convert;
mod documents;
mod events;
mod explained;
mod face;
mod hang_up;
mod hostile;
mod http2;
mod large;
mod limits;
mod lists;
mod manual;
mod members;
mod metrics;
mod openapi;
mod operators;
mod queues;
mod ready;
mod router;
#[cfg(feature = "long-tests")]
mod schemas;
mod secure;
mod sessions;
mod sockets;
mod stream;
mod trace;
mod ui;
mod users;
mod values;
mod verify;
mod world;
