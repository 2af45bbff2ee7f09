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
            let meets = are_compatible(PackedMode::from_mode(a), PackedMode::from_mode(b));
            assert_eq!(meets, cell == '1', "{a:?} {b:?}");
            assert_eq!(
                meets,
                are_compatible(PackedMode::from_mode(b), PackedMode::from_mode(a))
            );
        }
    }
}

#[test]
fn what_two_modes_have_in_common_is_the_most_that_both_cover() {
    let covers = |a, b| mode_covers(PackedMode::from_mode(a), PackedMode::from_mode(b));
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
        assert_eq!(PackedMode::from_mode(mode).to_mode(None), mode);
        assert_eq!(PackedMode::from_mode(mode).permits(), None);
    }
    let all = PERMITS_MAX;
    for n in [1, 2, all] {
        let mode = Mode::Permits { n, capacity: all };
        assert_eq!(PackedMode::from_mode(mode).to_mode(Some(all)), mode);
        assert_eq!(PackedMode::from_mode(mode).permits(), Some(n));
        assert!(!are_compatible(
            PackedMode::from_mode(mode),
            PackedMode::from_mode(Mode::Null)
        ));
    }
}

#[test]
fn permits_fit_up_to_the_capacity() {
    let permits = |n| PackedMode::from_mode(Mode::Permits { n, capacity: 5 });
    let mut counts = HolderCounts::for_permits(5);
    counts.add(permits(3));
    assert!(counts.can_admit(permits(2), None));
    assert!(!counts.can_admit(permits(3), None));
    assert!(!counts.can_admit(PackedMode::from_mode(Mode::Null), None));
    assert!(!counts.remove(permits(3)), "it has its capacity still");
    assert!(counts.can_admit(permits(5), None));
    assert!(!counts.can_admit(permits(6), None));
}
