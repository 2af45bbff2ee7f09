//! Clients that share a connection. The requests that follow from one read go out in one write.

use super::RunState;
use super::report::Samples;
use std::io;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;

/// A connection whose clients, numbered from 0, each acquire and release a lock in turn.
pub(super) trait Pipeline {
    /// Adds the client's next request to the output.
    fn queue_request(&mut self, client: usize);

    /// Checks the next answer, and returns its client. Sends the output before it waits.
    async fn read_answer(&mut self) -> io::Result<usize>;

    /// Takes and releases the first client's lock. Returns the time at which it held the lock.
    async fn lock_and_release(&mut self) -> io::Result<HostTime> {
        self.queue_request(0);
        self.read_answer().await?;
        let held_at = clock::now();
        self.queue_request(0);
        self.read_answer().await?;
        Ok(held_at)
    }
}

/// Runs all clients until the end of the run, and until each has released its lock.
pub(super) async fn run_pipeline(
    pipeline: &mut impl Pipeline,
    clients: usize,
    state: &RunState,
) -> io::Result<Samples> {
    let mut samples = Samples::default();
    let Some(start) = state.begin_cycle() else {
        return Ok(samples);
    };
    let mut starts = vec![start; clients];
    let mut held_since = vec![None; clients];
    (0..clients).for_each(|client| pipeline.queue_request(client));
    let mut running = clients;
    while running > 0 {
        let client = pipeline.read_answer().await?;
        if let Some(held_at) = held_since[client].take() {
            state.end_cycle(starts[client], held_at, &mut samples);
            let Some(start) = state.begin_cycle() else {
                running -= 1;
                continue;
            };
            starts[client] = start;
        } else {
            held_since[client] = Some(clock::now());
        }
        pipeline.queue_request(client);
    }
    Ok(samples)
}
