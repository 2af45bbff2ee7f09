//! Helpers for the black-box tests: the program, its processes on loopback, and simple clients for
//! both protocols, with blocking sockets and one request at a time.

pub mod balancer;
pub mod binary;
pub mod doctor;
pub mod files;
pub mod full_log;
pub mod http;
pub mod http2;
pub mod loopback;
pub mod members;
pub mod native;
pub mod network;
pub mod process;
pub mod release;
mod signals;
pub mod skip;
pub mod small_disk;
pub mod watchdog;
