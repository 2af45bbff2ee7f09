//! Works on the queue `mail` until it gets SIGTERM or SIGINT.

use std::time::Duration;
use tenure_client::{Client, ItemGuard, Options, codes};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(Options::from_env()?)?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    loop {
        let take = client.take("mail").wait(Duration::from_secs(60));
        let taken = tokio::select! {
            biased;
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
            taken = take.acquire() => taken,
        };
        match taken {
            Ok(item) => work(item).await,
            Err(error) if error.is(codes::NO_ITEM) => {}
            Err(error) => {
                eprintln!("no item: {error}");
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    }
    client.finish().await; // leaves the queue
    Ok(())
}

async fn work(mut item: ItemGuard) {
    let mail = String::from_utf8_lossy(&item.item().data).into_owned();
    let sent = tokio::select! {
        biased;
        loss = item.lost() => return eprintln!("another worker gets the item: {loss}"),
        sent = send(&mail) => sent,
    };
    let reported = match sent {
        Ok(()) => item.done().await,
        Err(error) => item.fail_with(&error.to_string(), None).await.map(drop),
    };
    if let Err(error) = reported {
        eprintln!("the item may be sent again: {error}");
    }
}

async fn send(mail: &str) -> std::io::Result<()> {
    println!("sending {mail}");
    tokio::time::sleep(Duration::from_millis(100)).await;
    Ok(())
}
