//! The simulated clocks, disks and network.

pub mod clock;
pub mod disk;
pub mod net;
