//! The bookings, freezes, rates, pools and settings that `make.py` has stored keep their effect.

use crate::clients::assert_answer;
use crate::compare::assert_includes;
use crate::fixtures::{Server, Store};
use serde_json::{Value, json};
use tenure_server::client::percent_encode;
use tenure_tests::http::Response;
use tenure_tests::loopback::private_address;
use tenure_tests::release::{COUNTS_LEVEL, Release, SHARING_LEVEL, SIGN_IN_LEVEL};

const HOUR_S: u64 = 3_600;
const DAY_MS: u64 = 86_400_000;

struct Site {
    server: Server,
    store: Store,
}

impl Site {
    fn post(&self, target: &str) -> Response {
        self.server.request("POST", target, &[])
    }

    /// Repeats a stored claim, and expects that it is granted this lock.
    #[track_caller]
    fn assert_granted(&self, claim: &str, lock: &str) -> Value {
        let answer = self.server.replay(self.store.recorded_exchange(claim));
        assert_answer(200, &json!({"lock": lock}), &answer);
        answer.json()
    }

    /// Repeats a stored claim, and expects that it still waits with its ticket.
    #[track_caller]
    fn assert_waits(&self, claim: &str) {
        let stored = self.store.recorded_exchange(claim);
        let expected = json!({"ticket": stored["answer"]["ticket"]});
        assert_answer(202, &expected, &self.server.replay(stored));
    }

    #[track_caller]
    fn assert_owner(&self, lock: &str, owner: &str) {
        let verdict = self.post(&format!("/v1/locks/{lock}:verify?owner={owner}"));
        assert_answer(200, &json!({"held": true}), &verdict);
    }

    fn stored_grant(&self, claim: &str) -> &Value {
        &self.store.recorded_exchange(claim)["answer"]
    }

    fn send_with_token(&self, method: &str, grant: &Value) -> Response {
        let field = |name: &str| grant[name].as_str().expect("it is a grant");
        let target = format!("/v1/locks/-?name={}", percent_encode(field("lock")));
        self.server
            .request(method, &target, &[("Lock-Token", field("token"))])
    }

    #[track_caller]
    fn release(&self, grant: &Value) {
        assert_answer(
            200,
            &json!({"already": false}),
            &self.send_with_token("DELETE", grant),
        );
    }
}

/// Runs a check on the state from a log, and on that from a snapshot.
fn with_stored_state(first_level: u8, check: fn(&Site)) {
    for release in Release::all_from_level(first_level) {
        for name in ["log", "snapshot"] {
            let store = Store::from_release(release, name);
            let server = Server::start_single(&store, private_address()).wait_until_ready();
            check(&Site { server, store });
        }
    }
}

#[test]
fn a_booking_passes_from_its_owner_to_the_one_who_waits() {
    with_stored_state(SHARING_LEVEL, |site| {
        let of_ann = "/v1/locks/staging/1?owner=ann";
        assert_eq!(site.post(of_ann).json()["code"], "owned");
        let released = site.server.request("DELETE", of_ann, &[]);
        assert_answer(200, &json!({"already": false}), &released);
        site.assert_granted("waits with an owner", "staging/1");
        site.assert_owner("staging/1", "bob");
    });
}

#[test]
fn an_adoption_and_a_minimum_time_last() {
    with_stored_state(SHARING_LEVEL, |site| {
        let by_giver = site.send_with_token("PATCH", site.stored_grant("handed over"));
        assert_eq!(by_giver.json()["code"], "not-held");
        site.release(site.stored_grant("adopted"));
        assert_eq!(site.post("/v1/locks/nightly").status, 423);
    });
}

#[test]
fn a_freeze_holds_back_claims_until_it_is_lifted() {
    with_stored_state(SHARING_LEVEL, |site| {
        assert_answer(
            409,
            &json!({"code": "tainted"}),
            &site.post("/v1/locks/deploy/new"),
        );
        site.release(site.stored_grant("deploying"));
        site.release(&site.assert_granted("tolerates the freeze", "deploy/web"));
        site.assert_waits("waits in a freeze");
        assert_eq!(
            site.post("/v1/locks:write?prefix=deploy/&taints=").status,
            200
        );
        site.assert_granted("waits in a freeze", "deploy/web");
    });
}

#[test]
fn a_rate_continues_its_period() {
    with_stored_state(SHARING_LEVEL, |site| {
        let mail = "/v1/locks?limits=sender%3Dann";
        assert_eq!(site.post(mail).status, 200, "one of two permits is left");
        let refused = site.post(mail);
        assert_eq!(refused.json()["code"], "limited");
        let seconds = refused.header("retry-after").and_then(|it| it.parse().ok());
        assert!(
            (Some(19 * HOUR_S)..=Some(20 * HOUR_S)).contains(&seconds),
            "{refused:?}"
        );
        site.assert_waits("waits for the rate");
    });
}

#[test]
fn the_waiters_of_a_pool_get_a_repaired_device_and_a_released_one() {
    with_stored_state(SHARING_LEVEL, |site| {
        site.assert_waits("waits for a device");
        assert_eq!(site.post("/v1/locks/phone/2:write?taints=").status, 200);
        site.assert_granted("waits for a device", "phone/2");
        site.assert_waits("waits for another device");
        site.release(site.stored_grant("has a device"));
        site.assert_granted("waits for another device", "phone/1");
    });
}

#[test]
fn the_waiters_for_two_devices_get_both_at_once() {
    with_stored_state(COUNTS_LEVEL, |site| {
        let assert_pair = |claim: &str, [first, second]: [&str; 2]| {
            let expected = json!({"all": [{"lock": first}, {"lock": second}]});
            assert_includes(claim, &expected, &site.assert_granted(claim, first));
        };
        site.release(site.stored_grant("has a third tablet"));
        assert_eq!(
            site.post("/v1/locks/tablet/4:taint?remove=broken").status,
            200
        );
        site.assert_waits("waits for two tablets");
        assert_eq!(
            site.post("/v1/locks/tablet/4:taint?remove=charging").status,
            200
        );
        assert_pair("waits for two tablets", ["tablet/3", "tablet/4"]);
        site.assert_waits("waits for two more");
        site.release(site.stored_grant("has two tablets"));
        assert_pair("waits for two more", ["tablet/1", "tablet/2"]);
    });
}

#[test]
fn long_leases_taints_by_name_and_a_stricter_rate_last() {
    with_stored_state(COUNTS_LEVEL, |site| {
        for (claim, days) in [
            ("booked for a month", 30),
            ("booked for a day", 7),
            ("asks again", 1),
        ] {
            let renewed = site.send_with_token("PATCH", site.stored_grant(claim));
            assert_answer(200, &json!({"ttl_ms": days * DAY_MS}), &renewed);
        }
        for (taint, status) in [("freeze", 409), ("holiday", 200)] {
            let lifted = site.post(&format!("/v1/locks:taint?prefix=release/&remove={taint}"));
            assert_eq!(lifted.status, 200, "{lifted:?}");
            assert_eq!(site.post("/v1/locks/release/web").status, status, "{taint}");
        }
        assert_eq!(
            site.post("/v1/locks?limits=caller%3Dann").json()["code"],
            "limited"
        );
    });
}

#[test]
fn a_zone_continues_the_fences_of_a_removed_one_and_refuses_its_tokens() {
    with_stored_state(COUNTS_LEVEL, |site| {
        let till = "/v1/zones/gone/locks/till";
        assert_eq!(site.post(till).status, 404);
        assert_eq!(
            site.server.request("PUT", "/v1/zones/gone", &[]).status,
            200
        );
        let (old, new) = (site.stored_grant("in removed zone"), site.post(till).json());
        assert!(new["fence"].as_u64() > old["fence"].as_u64(), "{new}");
        let token = [("Lock-Token", old["token"].as_str().expect("it is a grant"))];
        assert_eq!(site.server.request("DELETE", till, &token).status, 403);
    });
}

#[test]
fn waiting_bookings_begin_in_order_without_their_clients() {
    with_stored_state(SIGN_IN_LEVEL, |site| {
        let cancel = |owner: &str| {
            let target = format!("/v1/bookings?lock=rig&owner={owner}");
            site.server.request("DELETE", &target, &[])
        };
        let ended = |cancelled, released| json!({"cancelled": cancelled, "released": released});
        assert_answer(200, &ended(false, false), &cancel("carol"));
        assert_answer(200, &ended(true, false), &cancel("eve"));
        site.release(site.stored_grant("has the rig"));
        site.assert_owner("rig", "bob");
        assert_answer(200, &ended(false, true), &cancel("bob"));
        let renewed = site.server.request("PATCH", "/v1/locks/rig?owner=dan", &[]);
        assert_answer(200, &json!({"ttl_ms": 3 * DAY_MS}), &renewed);
    });
}

#[test]
fn claims_for_a_pool_get_only_matching_devices_that_join_it_later() {
    with_stored_state(SIGN_IN_LEVEL, |site| {
        let label = |lock: &str, labels: &str| {
            let labelled = site.post(&format!("/v1/locks/{lock}:label?set=kind=watch,{labels}"));
            assert_eq!(labelled.status, 200, "{labelled:?}");
        };
        label("watch/2", "os=9");
        label("watch/3", "os=14,loaner=yes");
        site.assert_waits("waits for a new watch");
        label("watch/4", "os=13");
        site.assert_granted("waits for a new watch", "watch/4");
        label("watch/5", "os=15");
        site.assert_owner("watch/5", "bob");
    });
}

#[test]
fn a_claim_that_requires_a_limit_and_an_item_with_many_pairs_go_on() {
    with_stored_state(SIGN_IN_LEVEL, |site| {
        let claim = "requires a limit";
        site.assert_waits(claim);
        site.release(site.stored_grant("has the licence"));
        let granted = site.server.replay(site.store.recorded_exchange(claim));
        assert_eq!(granted.status, 200, "{granted:?}");
        let taken = site.post("/v1/queues/wide:take?selector=f%3D6");
        assert!(
            taken.status == 200 && taken.body.contains("six pairs"),
            "{taken:?}"
        );
    });
}

#[test]
fn a_removed_key_stays_withdrawn_and_the_tunnel_stays_off() {
    with_stored_state(SIGN_IN_LEVEL, |site| {
        let added = site.store.recorded_exchange("key to remove");
        let refused = site.server.replay(added);
        assert!(refused.body.contains("was withdrawn"), "{refused:?}");
        let config = site.server.request("GET", "/v1/config", &[]);
        assert_answer(200, &json!({"tunnel": false}), &config);
    });
}
