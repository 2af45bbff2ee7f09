use super::*;
use crate::base::ids::NodeId;
use alloc::collections::BTreeSet;
use proptest::prelude::*;

fn command_id(boot: u64, seq: u64) -> CommandId {
    CommandId {
        node: NodeId::new(1),
        boot: Boot::new(boot),
        seq,
    }
}

#[test]
fn a_command_is_new_once() {
    let mut window = AppliedCommands::default();
    assert!(window.insert(command_id(1, 5)));
    assert!(!window.insert(command_id(1, 5)));
    assert!(
        window.insert(command_id(1, 4)),
        "an older one that was not seen"
    );
    assert!(window.insert(command_id(1, 5 + WINDOW)));
    assert!(
        !window.insert(command_id(1, 5)),
        "too old to be told from a retry"
    );
    assert!(
        window.insert(command_id(1, 6)),
        "the oldest that is still known"
    );
}

#[test]
fn a_new_start_of_the_server_ends_the_old_one() {
    let mut window = AppliedCommands::default();
    assert!(window.insert(command_id(1, 5)));
    assert!(window.insert(command_id(2, 5)));
    assert!(!window.insert(command_id(1, 6)), "no caller waits for it");
    assert!(!window.insert(command_id(2, 5)));
}

proptest! {
    #[test]
    fn it_knows_what_a_set_knows(seqs in prop::collection::vec(0..200_000u64, 0..400)) {
        let mut window = AppliedCommands::default();
        let (mut seen, mut highest) = (BTreeSet::new(), 0);
        for seq in seqs {
            highest = highest.max(seq);
            let new = highest - seq < WINDOW && seen.insert(seq);
            prop_assert_eq!(window.insert(command_id(1, seq)), new);
        }
    }
}
