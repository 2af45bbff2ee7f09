//! Leads `scheduler` whenever it can, until it gets SIGTERM or SIGINT.

use std::time::Duration;
use tenure_client::{Client, Election, Fence, Options};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).ok_or("usage: leader ADDRESS")?;
    let client = Client::connect(Options::from_env()?)?;
    let election = client.election("scheduler")?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // A signal drops `lead`: the work stops, and the leadership is given up.
    tokio::select! {
        biased;
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        () = lead(&election, &address) => {}
    }
    client.finish().await; // waits until the servers know it
    Ok(())
}

async fn lead(election: &Election, address: &str) {
    loop {
        match election.campaign(address.to_owned()).await {
            Ok(mut leadership) => {
                println!("leading");
                let fence = leadership.guard().fence();
                tokio::select! {
                    biased;
                    loss = leadership.guard_mut().lost() => eprintln!("not leading: {loss}"),
                    () = schedule(fence) => {}
                }
            }
            Err(error) => {
                eprintln!("no election: {error}");
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    }
}

async fn schedule(_fence: Fence) {
    loop {
        // Start the jobs that are due, and send the fence with each write.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
