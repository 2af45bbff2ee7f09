//! The whole use case of a file server that uses the lock service for its clients.

use crate::backends::World;
use std::time::Duration;
use tenure_service::{Fence, Key, LockService, TokenText};
use tenure_tests::binary::read_page;
use tenure_tests::files::{Access, Files, Refused};

const NOW: Duration = Duration::ZERO;
const SHORT: Duration = Duration::from_millis(500);
const LONG: Duration = Duration::from_secs(60);

fn files<W: World>(world: &W, ttl: Duration) -> Files<W::Service> {
    Files::new(world.locks().clone(), ttl)
}

/// Returns when the holder has lost the lock of the file.
async fn wait_until_lost<W: World>(world: &W, file: &str) {
    world.advance(SHORT);
    let key = Key::from_path(&format!("files/{file}")).expect("it is short");
    let mut seen = world.locks().query(&key).await.expect("it is answered");
    while !seen.holders.is_empty() {
        seen = world
            .locks()
            .watch(&key, &seen)
            .await
            .expect("it is answered");
    }
}

pub(crate) async fn a_file_opens_with_a_valid_lock_only(world: impl World) {
    let (files, file) = (files(&world, LONG), world.name());
    let token = files
        .open("ann", &file, Access::Write, NOW)
        .await
        .expect("it is free");
    assert_eq!(files.write(&file, token, b"one").await, Ok(()));
    assert_eq!(files.read(&file, token).await, Ok(b"one".to_vec()));

    let mut forged = token;
    forged.token.0[0] ^= 1;
    assert_eq!(files.read(&file, forged).await, Err(Refused::Forged));
    assert_eq!(
        files.write(&file, forged, b"two").await,
        Err(Refused::Forged)
    );
    assert_eq!(files.close(&file, forged).await, Err(Refused::Forged));
    let other = world.name();
    // The token is valid only for its own file.
    let refused = files.write(&other, token, b"two").await;
    assert_eq!(refused, Err(Refused::NotHeld));

    assert_eq!(files.close(&file, token).await, Ok(false));
    assert_eq!(
        files.write(&file, token, b"two").await,
        Err(Refused::NotHeld)
    );
    assert_eq!(files.read(&file, token).await, Err(Refused::NotHeld));
    assert_eq!(files.store().read(&file), b"one");
}

pub(crate) async fn a_later_client_learns_the_holder_and_its_queue_position(world: impl World) {
    let (files, file) = (files(&world, LONG), world.name());
    let token = files
        .open("ann", &file, Access::Write, NOW)
        .await
        .expect("it is free");
    let busy = |before| {
        Err(Refused::Busy {
            holder: "ann".to_owned(),
            before,
        })
    };
    assert_eq!(files.open("bob", &file, Access::Read, NOW).await, busy(0));
    let key = Key::from_path(&format!("files/{file}")).expect("it is short");
    let before = world.locks().query(&key).await.expect("it is answered");
    let first = async {
        let held = world
            .locks()
            .watch(&key, &before)
            .await
            .expect("it is answered");
        assert_eq!((held.waiting, &*held.waiters[0].name), (1, "bob"));
        assert_eq!(files.open("cy", &file, Access::Write, NOW).await, busy(1));
        files.close(&file, token).await.expect("it is answered")
    };
    let bob = files.open("bob", &file, Access::Read, LONG);
    let (bob, already) = crate::cases::both(bob, first).await;
    let bob = bob.expect("ann has closed it");
    assert!(!already && bob.fence > token.fence);
    assert_eq!(
        files.write(&file, bob, b"two").await,
        Err(Refused::ReadOnly)
    );
    let cy = files
        .open("cy", &file, Access::Read, NOW)
        .await
        .expect("readers share it");
    assert!(cy.fence > bob.fence);
}

pub(crate) async fn a_late_writer_is_refused_by_its_older_fence(world: impl World) {
    let (files, file) = (files(&world, SHORT), world.name());
    let late = files
        .open("ann", &file, Access::Write, NOW)
        .await
        .expect("it is free");
    // Ann's machine pauses. Her lock expires, and Bob writes.
    wait_until_lost(&world, &file).await;
    assert_eq!(
        files.write(&file, late, b"ann").await,
        Err(Refused::NotHeld)
    );
    let bob = open(&files, &file).await;
    assert_eq!(files.store().write(&file, bob.fence, b"bob"), Ok(()));
    // Her write was checked before the pause, and arrives late.
    let refused = files.store().write(&file, late.fence, b"ann");
    assert_eq!(refused, Err(Refused::Late { seen: bob.fence }));
    assert_eq!(files.store().read(&file), b"bob");
    let older = Fence::new(late.fence.get() - 1);
    assert!(files.store().write(&file, older, b"").is_err());
}

async fn open<L: LockService>(files: &Files<L>, file: &str) -> TokenText {
    let token = files.open("bob", file, Access::Write, LONG).await;
    token.expect("it is free")
}

/// The code in the manual is the code that runs.
#[test]
fn the_manual_shows_the_code() {
    let page = read_page("use/fencing.md");
    let code = include_str!("../src/files.rs");
    let mut excerpts = 0;
    for block in page.split("```rust\n").skip(1) {
        let block = block.split("```").next().expect("it ends");
        assert!(code.contains(block), "tests/src/files.rs has no\n{block}");
        excerpts += 1;
    }
    assert!(excerpts >= 2, "{excerpts} parts of the code are shown");
}
