//! A job signs in at a second group, and its key passes the forwarding of both protocols.

use super::*;
use issuer::{Issuer, RULE};
use std::fs;

#[path = "../../../adapters/cli/tests/it/sign_in/issuer.rs"]
mod issuer;

const PERTH: usize = 1;

/// Only the second group knows the issuer's keys.
fn start_with_issuer(issuer: &Issuer) -> Groups {
    let mut groups = Groups::start(&["--require-keys"], 1);
    let settings = issuer.configure(&groups.data(PERTH), groups.http(PERTH).port());
    groups.join_lines[PERTH] = format!("tenure serve --config {}", settings.display());
    groups.restart(PERTH);
    groups.wait_until_ready(PERTH);
    groups.operate(HOME, "user allow ci lock+* --zone *");
    groups
}

#[test]
fn a_key_from_a_second_group_works_in_all_zones_until_its_rule_is_removed() {
    let issuer = Issuer::new();
    let mut groups = start_with_issuer(&issuer);
    let added = groups.operate(PERTH, &format!("user trust ci {RULE}")).0;
    let file = groups.folder.path().join("ci.key");
    let signs_in = |groups: &Groups| {
        let mut login = groups.command(tenure(), PERTH, "login --key-file");
        let login = login.arg(&file).env("TENURE_ID_TOKEN", issuer.token("web"));
        login.output().expect("it runs").status.success()
    };
    wait_until("perth has the rule", || signs_in(&groups));
    groups.servers[HOME].kill();
    assert!(signs_in(&groups), "it needs no home");
    groups.restart(HOME);
    groups.wait_until_ready(HOME);

    let key = fs::read_to_string(&file).expect("it was saved");
    let bearer = format!("Bearer {key}");
    let send = |server, request: &str| groups.send(server, request, &[("Authorization", &bearer)]);
    let run = |server, words: &str| {
        let mut command = groups.command(tenure(), server, words);
        command
            .env("TENURE_API_KEY", format!("@{}", file.display()))
            .env("TENURE_DISCOVERY", "off")
            .output()
            .expect("it runs")
    };
    let forwarded = [(HOME, "shop"), (PERTH, "default")];
    for (server, zone) in forwarded {
        let taken = run(server, &format!("acquire native --ttl 1h --zone {zone}"));
        assert!(taken.status.success(), "{taken:?}");
        send(server, &format!("POST /v1/zones/{zone}/locks/http?ttl=1h"));
        for name in ["native", "http"] {
            let lock = send(server, &format!("GET /v1/zones/{zone}/locks/{name}")).json();
            assert_eq!(lock["holders"][0]["user"], "ci+web", "{lock}");
        }
    }
    groups.operate(HOME, "user sign-out web");
    wait_until("perth has the sign-out", || {
        send(PERTH, "GET /v1/zones/shop/locks").status == 401
    });
    assert!(signs_in(&groups));
    let key = fs::read_to_string(&file).expect("it was saved");
    let bearer = format!("Bearer {key}");
    let send = |server, request: &str| groups.send(server, request, &[("Authorization", &bearer)]);
    for (server, zone) in forwarded {
        assert_eq!(
            send(server, &format!("GET /v1/zones/{zone}/locks")).status,
            200
        );
    }
    let id = added.split_whitespace().last().expect("it prints the ID");
    groups.operate(PERTH, &format!("user untrust {id}"));
    wait_until("perth lacks the rule", || !signs_in(&groups));
    for (server, zone) in forwarded {
        assert_eq!(
            send(server, &format!("GET /v1/zones/{zone}/locks")).status,
            401
        );
        assert_eq!(
            run(server, &format!("acquire b --zone {zone}"))
                .status
                .code(),
            Some(77)
        );
    }
}

#[test]
fn the_outage_of_a_group_neither_hides_bookings_nor_takes_a_permission() {
    let mut groups = Groups::start(&["--require-keys"], 1);
    groups.operate(HOME, "zone zoo locks=9");
    let key = groups
        .operate(HOME, "user add ann --allow lock+* --zone *")
        .0;
    let mut booking = groups.command(tenure(), HOME, "acquire cage --ttl 1h --zone zoo");
    let booked = booking.env("TENURE_API_KEY", key.trim()).output();
    assert!(booked.expect("it runs").status.success());
    groups.operate(HOME, &format!("user trust ci {RULE}"));
    groups.servers[PERTH].kill();
    groups.restart(HOME); // it forgets the level of perth
    groups.wait_until_ready(HOME);
    let refused = groups.try_operate(HOME, "user allow ci lock+* --max-locks 5 --patience 1s");
    assert!(!refused.status.success(), "{refused:?}");
    assert!(text(&refused.stderr).contains("group perth"), "{refused:?}");
    let warnings = groups.operate(HOME, "user rm ann --patience 1s").1;
    assert!(warnings.contains("cage --zone zoo"), "{warnings}");
}
