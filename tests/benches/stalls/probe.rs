//! Watches servers from outside while a load runs.
//!
//! A server's own longest round is a maximum over one to two minutes of wall time. So it cannot tell
//! which load caused a shorter round than an earlier one, nor whether the thread worked or waited
//! for a core. But a server answers a ping only between two rounds, and the kernel counts how long
//! each thread has waited for a core.

use super::cluster::{Cluster, Server};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// The pause between two pings, for each server of the cluster. A probe misses up to one pause of a
/// round.
const PAUSE_PER_SERVER: Duration = Duration::from_micros(300);
/// The time between two readings of the memory.
const MEMORY_PAUSE: Duration = Duration::from_millis(5);

/// The worst that any server showed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Peaks {
    /// The longest time for a ping.
    pub(super) silent: Duration,
    /// The same without the time in which the server or the probe waited for a core.
    pub(super) busy: Duration,
    pub(super) memory_mb: f64,
}

impl Peaks {
    pub(super) fn max(self, other: Self) -> Self {
        Self {
            silent: self.silent.max(other.silent),
            busy: self.busy.max(other.busy),
            memory_mb: self.memory_mb.max(other.memory_mb),
        }
    }
}

/// Tells other threads when a load has ended, also by a panic.
#[derive(Default)]
pub(super) struct LoadEnd(AtomicBool);

impl LoadEnd {
    pub(super) fn after<T>(&self, load: impl FnOnce() -> T) -> T {
        struct Guard<'a>(&'a AtomicBool);
        impl Drop for Guard<'_> {
            fn drop(&mut self) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let _guard = Guard(&self.0);
        load()
    }

    pub(super) fn is_reached(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Runs `load`. The memory of each server counts from its figure in `base_mb`.
pub(super) fn watch<T>(cluster: &Cluster, base_mb: &[f64], load: impl FnOnce() -> T) -> (T, Peaks) {
    let (servers, end) = (cluster.servers(), &LoadEnd::default());
    let pause = PAUSE_PER_SERVER * servers.len() as u32;
    let start = &Barrier::new(servers.len() + 1);
    let probes: Vec<_> = servers.iter().map(|it| (it, it.connect())).collect();
    thread::scope(|scope| {
        let mut threads = vec![scope.spawn(|| watch_memory(servers, base_mb, end))];
        for (server, mut connection) in probes {
            threads.push(scope.spawn(move || {
                start.wait();
                watch_pings(server, || connection.ping(), pause, end)
            }));
        }
        start.wait();
        let result = end.after(load);
        let peaks = threads.into_iter().map(|it| it.join().expect("it works"));
        (result, peaks.fold(Peaks::default(), Peaks::max))
    })
}

fn watch_pings(server: &Server, mut ping: impl FnMut(), pause: Duration, end: &LoadEnd) -> Peaks {
    let paths = [
        server.main_schedstat(),
        "/proc/thread-self/schedstat".into(),
    ];
    let files = paths.map(|path| File::open(path).expect("the kernel has scheduler statistics"));
    let waited = || files.iter().map(time_without_core).sum::<Duration>();
    let mut peaks = Peaks::default();
    loop {
        let (waited_before, began) = (waited(), Instant::now());
        ping();
        let silent = began.elapsed();
        let busy = silent.saturating_sub(waited() - waited_before);
        (peaks.silent, peaks.busy) = (peaks.silent.max(silent), peaks.busy.max(busy));
        if end.is_reached() {
            return peaks;
        }
        thread::sleep(pause);
    }
}

fn watch_memory(servers: &[Server], base_mb: &[f64], end: &LoadEnd) -> Peaks {
    let mut peaks = Peaks::default();
    loop {
        let is_last = end.is_reached();
        for (server, base_mb) in servers.iter().zip(base_mb) {
            peaks.memory_mb = peaks.memory_mb.max(server.memory_mb() - base_mb);
        }
        if is_last {
            return peaks;
        }
        thread::sleep(MEMORY_PAUSE);
    }
}

/// The second number of a `schedstat` file. The first, the processor time, would not do: while a
/// thread runs it advances only with the kernel's tick, which may be 4 ms.
fn time_without_core(schedstat: &File) -> Duration {
    let mut bytes = [0; 64];
    let len = schedstat.read_at(&mut bytes, 0).expect("the thread runs");
    let text = String::from_utf8_lossy(&bytes[..len]);
    let nanos = text.split(' ').nth(1).and_then(|word| word.parse().ok());
    Duration::from_nanos(nanos.expect("it has three numbers"))
}
