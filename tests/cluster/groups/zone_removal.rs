//! `tenure zone rm`.

use super::*;
use tenure_tests::release::{COUNTS_LEVEL, GROUPS_LEVEL};

impl Groups {
    pub(super) fn assert_zone_stays(&self, zone: &str, reason: &str) {
        let output = self.try_operate(HOME, &format!("zone rm {zone}"));
        let error = text(&output.stderr);
        assert!(
            !output.status.success() && error.contains(reason),
            "{zone}: {error}"
        );
    }
}

#[test]
fn a_zone_is_removed_only_after_each_kind_of_content() {
    let groups = Groups::home_only(&[]);
    let send = |request: &str| {
        let answer = groups.send(HOME, &request.replace(' ', " /v1/zones/shop/"), &[]);
        assert!(answer.status < 300, "{request}: {answer:?}");
        answer
    };
    groups.assert_zone_stays("shop", "shop");
    for (fill, empty) in [
        ("POST locks/a:write?value=1", "POST locks/a:write?value="),
        (
            "POST locks:taint?prefix=a&set=x%3Dy",
            "POST locks:taint?prefix=a&remove=x",
        ),
        ("PUT limits/l?group=g&max=1", "DELETE limits/l"),
        ("POST queues/q/items", "POST queues/q:drop?state=waiting"),
        ("POST sessions", "POST sessions/ID:kill?hard=true&reason=x"),
    ] {
        groups.operate(HOME, "zone add shop");
        groups.assert_zone_stays("shop", "state=draining");
        let made = send(fill).json();
        groups.operate(HOME, "zone shop state=draining");
        groups.assert_zone_stays("shop", "not empty");
        send(&empty.replace("ID", made["session"].as_str().unwrap_or_default()));
        groups.operate(HOME, "zone rm shop");
    }
    wait_until("its series are gone", || {
        !groups.send(HOME, "GET /metrics", &[]).body.contains("shop")
    });
}

/// A group is younger than home, so its fences are higher.
#[test]
fn a_zone_of_home_continues_the_fences_of_one_that_was_removed_from_a_group() {
    const TAKE: &str = "POST /v1/zones/shop/locks/a?ttl=1h";
    const RELEASE: &str = "DELETE /v1/zones/shop/locks/a";
    let mut groups = Groups::start(&[], 1);
    let user = groups
        .send(HOME, "POST /v1/users?user=ci&right=lock+*&zone=shop", &[])
        .json();
    let bearer = format!("Bearer {}", user["api_key"].as_str().expect("it has one"));
    let key = [("Authorization", &*bearer)];
    let old = groups.send(HOME, TAKE, &key).json();
    let token = [("Lock-Token", old["token"].as_str().expect("it is granted"))];
    groups.operate(HOME, "zone shop state=draining");
    groups.assert_zone_stays("shop", "not empty");
    assert!(groups.send(HOME, RELEASE, &token).status < 300);
    groups.servers[1].kill();
    groups.assert_zone_stays("shop", "group perth must agree");
    groups.restart(1);
    groups.wait_until_ready(1);
    groups.operate(1, "zone rm shop");
    groups.restart(HOME);
    groups.wait_until_ready(HOME);
    for server in [HOME, 1] {
        assert_eq!(groups.send(server, TAKE, &[]).status, 404);
    }
    groups.operate(HOME, "zone add shop");
    assert_eq!(groups.send(HOME, TAKE, &key).status, 403);
    let new = groups.send(HOME, TAKE, &[]).json();
    assert!(new["fence"].as_u64() > old["fence"].as_u64(), "{new}");
    assert_eq!(groups.send(HOME, RELEASE, &token).status, 403);
    let changes = groups.send(HOME, "GET /v1/config/history", &[]).body;
    assert!(changes.contains(r#""zone":"(removed)""#), "{changes}");
}

#[test]
fn a_later_zone_has_no_history_of_the_removed_one() {
    let groups = Groups::home_only(&[]);
    let history_after = |lock: &str| {
        groups.operate(HOME, "zone add shop");
        groups.operate(HOME, &format!("lock {lock} --zone shop -- true"));
        let history = || groups.send(HOME, "GET /v1/zones/shop/history", &[]).body;
        wait_until("it is recorded", || history().contains(lock));
        history()
    };
    history_after("till");
    groups.operate(HOME, "zone shop state=draining");
    groups.operate(HOME, "zone rm shop");
    assert!(!history_after("door").contains("till"));
}

#[test]
fn a_released_group_gets_short_lived_keys_and_prevents_a_removal_that_it_cannot_read() {
    for release in Release::built_from_level(GROUPS_LEVEL) {
        let mut groups = Groups::home_on(Machines::Loopback(Vec::new()), &release.program(), &[]);
        groups.add_group("perth", 1);
        for change in ["shop group=perth", "typo locks=1", "typo state=draining"] {
            groups.operate(HOME, &format!("zone {change}"));
        }
        groups.wait_until_ready(1);
        groups.upgrade(HOME);
        groups.wait_for_latest_level(HOME);
        if release.level() < COUNTS_LEVEL {
            groups.assert_zone_stays("typo", "version 0.4");
        } else {
            groups.operate(HOME, "zone shop state=draining");
            wait_until("the released group gives up its zone", || {
                groups.try_operate(HOME, "zone rm shop").status.success()
            });
        }
        let (_, warning) = groups.operate(HOME, "user add ci --ttl 14d");
        assert!(!warning.contains("lacks this change"), "{warning}");
        groups.upgrade(1);
        groups.wait_for_latest_level(1);
        wait_until("both groups have recorded the upgrade", || {
            groups.try_operate(HOME, "zone rm typo").status.success()
        });
    }
}
