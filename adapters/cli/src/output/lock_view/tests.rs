use super::{format_lines, to_row};
use bytes::Bytes;
use tenure_client::{Fence, HolderView, Key, LockView, Mode};
use tenure_core::base::limits::HOLDERS_SHOWN_MAX;
use tenure_server::bodies::LockBody;

fn key(name: &str) -> Key {
    Key::from_path(name).expect("it is a name")
}

fn holder(fence: u64, mode: Mode) -> HolderView {
    HolderView {
        user: Bytes::new(),
        owner: Bytes::new(),
        holder: Bytes::from(format!("host-{fence}")),
        mode,
        fence: Fence::new(fence),
        session: None,
        held_ms: 5_000,
        remaining_ms: None,
        revoked_ms: None,
        entered: 0,
        others: Vec::new(),
    }
}

fn held_by(holders: Vec<HolderView>) -> LockView {
    LockView {
        key: key("db"),
        holders,
        delays: Vec::new(),
        waiters: Vec::new(),
        waiting: 0,
        card: None,
        tainted_prefix: None,
    }
}

#[test]
fn each_of_many_holders_is_told_with_its_fence() {
    let view = held_by([17, 18].map(|fence| holder(fence, Mode::Shared)).into());
    let expected = [
        "db   shared   2 holders",
        "  held by   host-17   shared   fence 17   5 s ago",
        "  held by   host-18   shared   fence 18   5 s ago",
    ];
    assert_eq!(format_lines(&view, None), expected);
    let expected = ["db", "shared", "-", "0", "host-17 and 1 more"];
    assert_eq!(to_row(&LockBody::of(&view)), expected);
}

#[test]
fn permits_are_added_up() {
    let permits = |n| Mode::Permits { n, capacity: 5 };
    let view = held_by(vec![holder(1, permits(1)), holder(2, permits(3))]);
    assert_eq!(format_lines(&view, None)[0], "db   4 of 5   2 holders");
    assert_eq!(to_row(&LockBody::of(&view))[1], "4 of 5");
}

#[test]
fn what_ends_with_a_lock_is_told_with_it() {
    let mut one = holder(17, Mode::Exclusive);
    one.others = vec![key("part/a"), key("part/c")];
    let lines = format_lines(&held_by(vec![one]), None);
    assert_eq!(lines[0], "db   exclusive   fence 17");
    let others = "  with      part/a, part/c: one claim, whose locks end together";
    assert_eq!(lines[2], others);
}

#[test]
fn a_list_that_is_cut_off_says_so() {
    let holders = (1..).take(HOLDERS_SHOWN_MAX);
    let view = held_by(holders.map(|fence| holder(fence, Mode::Shared)).collect());
    let lines = format_lines(&view, None);
    assert_eq!(lines[0], "db   shared   100 or more holders");
    let last = "  and perhaps more: only 100 are shown";
    assert_eq!(lines.last().map(String::as_str), Some(last));
}
