//! Which users' requests reach the log.

use super::*;
use crate::config::Locks;
use crate::protocol::command::Operation;
use proptest::prelude::*;

const LOCKS: [&str; 4] = ["a", "a/b", "a/c", "b"];
const PATTERNS: [&str; 5] = ["*", "a", "a/*", "a*", "b"];

/// Whether a rule allows a request, according to the manual.
fn is_allowed(rules: &[(usize, usize, usize)], user: usize, verb: Verb, lock: &str) -> bool {
    rules.iter().any(|(of, allowed_verb, pattern)| {
        let pattern = PATTERNS[*pattern];
        let is_named = match pattern.strip_suffix('*') {
            Some(beginning) => lock.starts_with(beginning),
            None => lock == pattern,
        };
        *of == user && Verb::ALL[*allowed_verb] == verb && is_named
    })
}

fn request_of_kind(kind: usize, lock: &str) -> ClientRequest {
    let key = path(lock);
    match kind {
        0 => acquire(lock, 0),
        1 => ClientRequest::Pass { key, fence: None },
        2 => ClientRequest::Force(Force {
            key,
            fence: Fence::new(1),
            after_ms: None,
            cause: cause(),
        }),
        3 => ClientRequest::Write {
            write: Box::new(Write {
                value: Some(Bytes::from_static(b"x")),
                ..Write::on(key)
            }),
            proof: None,
        },
        _ => ClientRequest::Resize { key, capacity: 2 },
    }
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(48))]

    /// The log gets exactly those requests of users that rules allow.
    #[test]
    fn no_forbidden_command_reaches_the_log(
        rules in prop::collection::vec((0..2_usize, 0..3_usize, 0..PATTERNS.len()), 0..5),
        asks in prop::collection::vec((0..2_usize, 0..5_usize, 0..LOCKS.len()), 1..12),
    ) {
        let users = ["ann", "bob"];
        let mut world = World::new(1);
        world.run(MS * 50);
        for user in users {
            add_user(&mut world, user, Right { verb: Verb::Read, locks: Locks::One(Vec::new()), zone: None, quota: UserQuota::NONE });
        }
        for (user, verb, pattern) in &rules {
            let right = right(Verb::ALL[*verb], PATTERNS[*pattern], Some(0));
            configure(&mut world, Change::Allow(Rule { user: users[*user].into(), right }));
        }
        let mut expected = Vec::new();
        for (user, kind, lock) in asks {
            let verb = if kind == 2 { Verb::Force } else { Verb::Lock };
            if is_allowed(&rules, user, verb, LOCKS[lock]) {
                expected.push((users[user], kind, path(LOCKS[lock])));
            }
            request_as(&mut world, users[user], request_of_kind(kind, LOCKS[lock]));
        }
        let entries = world.disks[&1].records.iter().filter_map(|record| match record {
            Record::Accepted { entry, .. } => Some(entry),
            Record::Decided { .. } | Record::DecidedHint { .. } => None,
        });
        let commands = entries.flat_map(|entry| entry.commands().map(Bytes::copy_from_slice));
        let commands = commands.filter_map(|command| log_codec::decode(&command).ok());
        let by_users = commands.filter(|command| !command.principal.is_empty());
        let found: Vec<_> = by_users.map(|command| {
            let (kind, key) = match command.operation {
                Operation::Acquire(acquire) => (0, acquire.parts.first().key.clone()),
                Operation::Pass { key, .. } => (1, key),
                Operation::Force(force) => (2, force.key),
                Operation::Write(write) => (3, write.key),
                Operation::Resize { key, .. } => (4, key),
                other => panic!("{other:?}"),
            };
            let user = if command.principal == "ann" { "ann" } else { "bob" };
            (user, kind, key)
        }).collect();
        prop_assert_eq!(found, expected);
    }
}
