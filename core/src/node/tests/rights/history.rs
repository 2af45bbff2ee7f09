//! A query of the history shows a user only what it may read.

use super::super::history::{all_locks, live_grants};
use super::*;

#[test]
fn a_user_gets_only_the_grants_and_the_view_that_its_rights_allow() {
    let mut world = world().with_history();
    add_user(&mut world, "auditor", right(Verb::Read, "*", None));
    add_user(&mut world, "zone-auditor", right(Verb::Read, "*", Some(0)));
    let locks = ["deploy/prod", "billing/7"];
    for lock in locks {
        granted(&mut world, "admin", acquire(lock, 0));
    }
    let cases = [
        ("read", [true, false], false),
        ("zone-auditor", [true, true], false),
        ("auditor", [true, true], true),
    ];
    for (user, visible, may_read_config) in cases {
        world.principal = key_of(user);
        let access = world.history_access(1, live_grants(all_locks(), 10));
        let grants = access.live.grants.claims().values();
        let is_listed = |lock| grants.clone().any(|it| it.locks.contains_key(&path(lock)));
        assert_eq!(locks.map(is_listed), visible, "{user}");
        let is_visible = |lock| access.visible.contains(path(lock).as_bytes());
        assert_eq!(locks.map(is_visible), visible, "{user}");
        assert_eq!(access.may_read_config, may_read_config, "{user}");
    }
}

#[test]
fn live_grants_are_selected_by_their_authenticated_user() {
    let mut world = world().with_history();
    granted(&mut world, "admin", acquire("deploy/test", 0));
    let fence = granted(&mut world, "lock", acquire("deploy/prod", 0)).fence;
    let mut query = live_grants(all_locks(), 10);
    if let Query::History(query) = &mut query {
        query.live.as_mut().unwrap().filter.user = Some("lock".into());
    }
    let access = world.history_access(1, query);
    let grants = access.live.grants.claims().iter();
    let found = grants.map(|(fence, it)| (*fence, &*it.user, &*it.holder));
    assert_eq!(
        Vec::from_iter(found),
        [(fence, &b"lock"[..], &b"tester"[..])]
    );
}
