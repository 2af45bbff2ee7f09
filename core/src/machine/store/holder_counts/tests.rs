use super::*;

/// As the table above says it.
const TABLE: [&str; 6] = ["111111", "111110", "111000", "110100", "110000", "100000"];

const ALL: [Mode; 6] = [
    Mode::Null,
    Mode::ConcurrentRead,
    Mode::ConcurrentWrite,
    Mode::Shared,
    Mode::ProtectedWrite,
    Mode::Exclusive,
];

#[test]
fn modes_meet_as_in_the_table() {
    for (row, a) in TABLE.iter().zip(ALL) {
        for (cell, b) in row.chars().zip(ALL) {
            let meets = compatible(PackedMode::of(a), PackedMode::of(b));
            assert_eq!(meets, cell == '1', "{a:?} {b:?}");
            assert_eq!(meets, compatible(PackedMode::of(b), PackedMode::of(a)));
        }
    }
}

#[test]
fn what_two_modes_have_in_common_is_the_most_that_both_cover() {
    let covers = |a, b| covers(PackedMode::of(a), PackedMode::of(b));
    for a in ALL {
        for b in ALL {
            let common = a.common(b);
            assert_eq!(common, b.common(a));
            for mode in ALL {
                let both = covers(a, mode) && covers(b, mode);
                assert_eq!(covers(common, mode), both, "{a:?} {b:?}: {common:?}");
            }
        }
    }
    let permits = |n| Mode::Permits { n, capacity: 5 };
    assert_eq!(permits(2).common(permits(3)), permits(2));
    assert_eq!(permits(2).common(Mode::Null), permits(2));
}

#[test]
fn a_share_is_its_mode() {
    for mode in ALL {
        assert_eq!(PackedMode::of(mode).mode(None), mode);
        assert_eq!(PackedMode::of(mode).permits(), None);
    }
    let all = PERMITS_MAX;
    for n in [1, 2, all] {
        let mode = Mode::Permits { n, capacity: all };
        assert_eq!(PackedMode::of(mode).mode(Some(all)), mode);
        assert_eq!(PackedMode::of(mode).permits(), Some(n));
        assert!(!compatible(
            PackedMode::of(mode),
            PackedMode::of(Mode::Null)
        ));
    }
}

#[test]
fn permits_fit_up_to_the_capacity() {
    let permits = |n| PackedMode::of(Mode::Permits { n, capacity: 5 });
    let mut counts = HolderCounts::of_permits(5);
    counts.add(permits(3));
    assert!(counts.has_room_for(permits(2), None));
    assert!(!counts.has_room_for(permits(3), None));
    assert!(!counts.has_room_for(PackedMode::of(Mode::Null), None));
    assert!(!counts.remove(permits(3)), "it has its capacity still");
    assert!(counts.has_room_for(permits(5), None));
    assert!(!counts.has_room_for(permits(6), None));
}
