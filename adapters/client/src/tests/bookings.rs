//! Bookings that wait, and devices that a claim has not named.

use super::{Server, TIMEOUT, client, in_session, path, test};
use crate::{Booking, CancelledBooking, Client, Options, PrivateKey, Selector, TagEdit, Tags};
use std::time::Duration;
use tenure_rt::spawn;

const HOUR: Duration = Duration::from_hours(1);

#[test]
fn a_booking_outlives_its_client_with_its_session() {
    test(async {
        let server = Server::start().await;
        let laptop = in_session(&server, 60_000);
        let book = |owner| laptop.lock("a").owner(owner).ttl(HOUR).book_when_free();
        let Ok(Booking::Granted { proof, .. }) = book("ann").await else {
            panic!("it is free");
        };
        let queued = book("bob").await.expect("it may wait");
        assert!(matches!(queued, Booking::Queued { position: 1, .. }));
        laptop.finish().await;

        let desktop = client(&server);
        assert!(!desktop.release(proof).await.expect("it is the token"));
        let cancel = async || {
            desktop
                .cancel_booking(path("a"), "bob")
                .await
                .expect("the server answers")
        };
        assert!(matches!(cancel().await, Some(CancelledBooking::Grant(_))));
        assert_eq!(cancel().await, None);
    });
}

#[test]
fn a_signed_claim_gets_a_device_that_was_labelled_while_it_waited() {
    test(async {
        let server = Server::start().await;
        let lab = client(&server);
        let label = async |name| {
            let labels = Tags::from_text("{kind=phone}").expect("these are pairs");
            let edit = TagEdit::labels(path(name), labels);
            lab.edit_tags(edit).await.expect("there is room");
        };
        label("a").await;
        let busy = lab.lock("a").ttl(HOUR).acquire().await.expect("it is free");
        let options = Options::new([server.address()]).key(PrivateKey::new([3; 32]));
        let job = Client::connect(options).expect("the options are good");
        let pool = Selector::parse("kind=phone").expect("it is a selector");
        let waiting = spawn(job.lock_from_pool(pool).wait(TIMEOUT).acquire());
        busy.contended().await.expect("the server answers");
        label("b").await;
        let guard = waiting
            .await
            .expect("it does not panic")
            .expect("b is free");
        assert_eq!(guard.grant().key(), &path("b"));
        job.renew(guard.proof(), None)
            .await
            .expect("its proof fits");
        assert!(!guard.release().await.expect("its proof fits"));
    });
}
