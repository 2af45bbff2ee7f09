//! The records of closed locks and of refusals, and their bounds.

use super::records::add_admin;
use super::*;
use crate::protocol::history_record::HistoryEvent;
use crate::protocol::tag_edit::TagEdit;
use crate::protocol::tags::Tags;
use crate::query::{ClosurePeriod, Group, LiveClaims};

fn edit_freeze(set: &str, removed: &[&str]) -> ClientRequest {
    let prefix = Key::for_path_prefix("deploy/").unwrap();
    let edit = TagEdit::taints(prefix, Tags::from_text(set).unwrap());
    ClientRequest::EditTags {
        edit: edit.removing(removed).unwrap(),
    }
}

fn live_state(world: &mut World) -> LiveClaims {
    let live = LiveClaimQuery {
        part: LivePart::Statistics,
        ..all_grants(1)
    };
    world
        .history_access(1, select_grants(all_locks(), live))
        .live
}

fn describe_closure(closure: &ClosurePeriod) -> String {
    format!("{} by {}", closure.taints, closure.user.escape_ascii())
}

fn refusal_counts(records: &[u8]) -> Vec<u64> {
    let counts = RecordReader::new(records).filter_map(|record| {
        let HistoryEvent::Refused(refusals) = record.event else {
            return None;
        };
        Some(refusals.count)
    });
    counts.collect()
}

#[test]
fn each_taint_keeps_its_user_and_its_start_through_the_edits_of_others() {
    let mut world = World::new(1).with_history();
    let rita = add_admin(&mut world, "rita");
    let olga = add_admin(&mut world, "olga");
    world.principal = rita;
    world.decide(1, edit_freeze("freeze=week,audit=yes", &[]));
    let first = live_state(&mut world).closures;
    world.principal = olga;
    world.decide(1, edit_freeze("freeze=week,outage=db", &["audit"]));
    let closures = live_state(&mut world).closures;
    let lasting = Vec::from_iter(closures.claims().values().map(describe_closure));
    assert_eq!(
        lasting,
        [r#"{freeze="week"} by rita"#, r#"{outage="db"} by olga"#]
    );
    let records = world.records(1);
    let ended = RecordReader::new(&records).filter_map(|it| ClosurePeriod::from_record(&it, None));
    let ended = Vec::from_iter(ended);
    assert_eq!(
        Vec::from_iter(ended.iter().map(describe_closure)),
        [r#"{audit="yes"} by rita"#]
    );
    assert_eq!(
        ended[0].closure,
        first.claims().values().next().unwrap().closure
    );
}

#[test]
fn taints_beyond_eight_origins_share_one_without_a_user() {
    let mut world = World::new(1).with_history();
    world.principal = add_admin(&mut world, "rita");
    for number in 0..9 {
        world.decide(1, edit_freeze(&format!("t{number}=x"), &[]));
    }
    let closures = live_state(&mut world).closures;
    let lasting = Vec::from_iter(closures.claims().values().map(describe_closure));
    assert_eq!(
        lasting[6..],
        [r#"{t6="x"} by rita"#, r#"{t7="x", t8="x"} by "#]
    );
}

#[test]
fn a_flood_of_refusals_adds_at_most_65_records_a_minute_and_loses_no_count() {
    for (name_len, row_count) in [(3, 65), (900, 18)] {
        let mut world = World::new(1).with_history();
        world.decide(1, edit_freeze("freeze=week", &[]));
        for number in 0..200 {
            world.submit(
                1,
                RetryIdentity::None,
                acquire(&format!("deploy/{number:0name_len$}"), 0),
            );
        }
        world.run(MS * 50);
        let counts = refusal_counts(&live_state(&mut world).refusals);
        assert_eq!(counts.len(), row_count);
        assert_eq!(counts.iter().sum::<u64>(), 200);
        assert!(refusal_counts(&world.records(1)).is_empty());
        world.run(MS * 60_000);
        world.submit(1, RetryIdentity::None, acquire("deploy/late", 0));
        world.run(MS * 50);
        assert_eq!(refusal_counts(&world.records(1)), counts);
        assert_eq!(refusal_counts(&live_state(&mut world).refusals), [1]);
    }
}

#[test]
fn statistics_get_a_bounded_number_of_holds_and_say_so() {
    let mut world = World::new(1).with_history();
    for (locks, expected) in [(0..60, 60), (60..100, 64)] {
        for number in locks {
            world.submit(1, RetryIdentity::None, acquire(&format!("{number}"), 0));
        }
        let live = live_state(&mut world);
        assert_eq!(live.holds.len(), expected);
        assert_eq!(live.is_partial(), expected == 64);
    }
}

#[test]
fn the_expiry_of_a_permit_is_a_failure_unless_a_rate_has_counted_it() {
    let mut world = World::new(1).with_history();
    let rate = ClientRequest::SetRateLimit {
        name: "calls".into(),
        group: Group::from_text("customer").unwrap(),
        max: Some(5),
        period_ms: 60_000,
    };
    world.decide(1, rate);
    for pairs in ["customer=acme", "repo=web"] {
        let key = Key::from_pair_list(pairs).unwrap().limited(1).unwrap();
        let claim = Acquire::of(
            LockSet::one(key, Mode::Shared),
            Lifetime::Lease { ttl_ms: 1000 },
        );
        world.decide(1, ClientRequest::Acquire(claim));
    }
    world.run(MS * 5000);
    let records = world.records(1);
    let outcomes =
        RecordReader::new(&records).filter_map(|it| Some(it.lock_event()?.outcome()?.name()));
    assert_eq!(Vec::from_iter(outcomes), ["used", "expired"]);
}
