//! A zone has no more room for data on locks.

use super::*;
use crate::base::limits::VALUE_BYTES_MAX;
use crate::machine::Limits;
use alloc::format;
use alloc::string::ToString;

#[test]
fn the_refusal_names_the_largest_prefix_to_those_who_may_read_it() {
    let limits = Limits {
        metadata_bytes: 4 * VALUE_BYTES_MAX + 1024,
        ..Limits::default()
    };
    let mut world = World::with_limits(
        1,
        None,
        NodeLimits {
            machine: limits,
            ..NodeLimits::default()
        },
    );
    world.run(MS * 50);
    for user in ["ci", "web"] {
        add_user(
            &mut world,
            user,
            right(Verb::Lock, &format!("{user}/*"), None),
        );
    }
    let mut write = |user: &str, number: u8| {
        let write = Write {
            value: Some(alloc::vec![b'x'; VALUE_BYTES_MAX].into()),
            ..Write::on(path(&format!("{user}/{number}")))
        };
        match request_as(
            &mut world,
            user,
            ClientRequest::Write {
                write: write.into(),
                proof: None,
            },
        ) {
            Reply::Decided {
                answer: Answer::Refused(refusal),
                ..
            } => refusal.to_string(),
            Reply::Decided { .. } => String::new(),
            other => panic!("{other:?}"),
        }
    };
    for (user, number) in [("web", 0), ("ci", 0), ("ci", 1), ("ci", 2)] {
        assert_eq!(write(user, number), "");
    }
    assert!(write("ci", 3).contains(r#"13 KiB are on locks with the prefix "ci/""#));
    assert!(write("web", 1).ends_with("`tenure doctor`"));
    assert!(world.nodes[&1].machine.zone_usage()[0].crowded_by.is_some());
}
