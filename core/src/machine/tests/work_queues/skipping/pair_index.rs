//! A selector with an equality does not visit the channels that lack its pair.

use super::*;

/// Two large tenants, and then 50 channels of a small one. Each entry may skip one channel.
fn tenants(level: Level) -> World {
    let limits = Limits {
        search_steps: 1,
        ..Limits::default()
    };
    let mut world = World::at_level(level, limits);
    let channel = |n: u32| {
        format!(
            "env=1u8, n={n}u32, tenant={}u8",
            if n < 100 { n % 2 } else { 2 }
        )
    };
    world.load((0..150).map(|n| push_to(&channel(n), (n % 3) as u8)));
    world
}

#[test]
fn a_new_kind_of_worker_is_answered_in_its_first_entry_in_every_order() {
    let mut world = tenants(Level::LATEST);
    world.restart();
    for order in ChannelOrder::ALL {
        for selector in ["tenant=2u8", "env=1u8 and (n=any and tenant=2u8)"] {
            let answer = world.execute(RetryIdentity::None, take_by(selector, order, 0));
            assert!(
                matches!(answer, Answer::Granted(_)),
                "{selector}: {answer:?}"
            );
        }
        for absent in ["tenant=3u8", "tenant=2u16", "env=1u8 and other=1u8"] {
            assert_eq!(world.refusal_of(take_by(absent, order, 0)), Refusal::NoItem);
        }
    }
}

#[test]
fn a_cluster_with_older_servers_takes_their_steps() {
    let take = take_by("tenant=2u8", ChannelOrder::Oldest, 0);
    assert_eq!(
        tenants(Level::VERSION_0_3).execute(RetryIdentity::None, take),
        OUTDATED
    );
}

#[test]
fn the_index_changes_no_result() {
    let taken = |level, selector, order| {
        let mut world = World::at_level(level, Limits::default());
        world.load((0..18_u8).map(|n| {
            let filler = [FILLER, "a=0u8", "a=0u8, b=0u8, c=0u8", "a=0u8"][usize::from(n % 4)];
            push_to(&format!("{filler}, n={n}u8, tenant={}u8", n % 3), n % 2)
        }));
        let take = take_by(selector, order, 0);
        let next = || match world.decide(RetryIdentity::None, &take).0 {
            Answer::Granted(grant) => Some(grant.key().clone()),
            _ => None,
        };
        core::iter::from_fn(next).collect::<Vec<_>>()
    };
    for (selector, count) in [
        ("tenant=1u8", 6),
        ("tenant=1u8 or n=0u8", 7),
        ("tenant!=1u8 and a=0u8", 12),
    ] {
        for order in ChannelOrder::ALL {
            let indexed = taken(Level::LATEST, selector, order);
            assert_eq!(indexed.len(), count, "{selector}");
            assert_eq!(indexed, taken(Level::VERSION_0_3, selector, order));
            assert_eq!(indexed, taken(Level::VERSION_0_4, selector, order));
        }
    }
}

#[test]
fn channels_with_up_to_16_pairs_are_indexed_once_the_level_has_risen() {
    for (others, is_indexed) in [
        ("a=0u8, b=0u8, c=0u8, d=0u8", true),
        (FILLER, true),
        (&format!("{FILLER}, z=0u8"), false),
    ] {
        let mut world = tenants(Level::VERSION_0_4);
        world.load((200..210).map(|n| push_to(&format!("{others}, n={n}u32"), 0)));
        let take = take_by("n=209u32", ChannelOrder::Oldest, 0);
        assert_eq!(world.execute(RetryIdentity::None, take.clone()), OUTDATED);
        world.machine.level = Level::VERSION_0_5;
        let answer = world.execute(RetryIdentity::None, take);
        assert_eq!(matches!(answer, Answer::Granted(_)), is_indexed, "{others}");
    }
}
