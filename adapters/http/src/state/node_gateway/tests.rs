use super::*;
use tenure_core::base::ids::Slot;
use tenure_core::node::output::{LogPoint, QueryResult};
use tenure_core::query::RowPage;

#[test]
fn only_pages_that_were_not_taken_congest_the_gateway() {
    let mut mail = MailboxSender {
        shared: Arc::default(),
        batch: Vec::new(),
    };
    let mut is_congested_by = |reply: &Reply| {
        mail.deliver(0, reply.clone());
        mail.flush();
        mail.is_congested()
    };
    let (sessions, more, slot) = (Vec::new(), false, Slot::default());
    let page = RowPage {
        rows: sessions,
        more,
    };
    let page = Reply::Read(
        LogPoint {
            slot,
            ..LogPoint::default()
        },
        QueryResult::Sessions(page),
    );
    for _ in 0..PAGES_MAX {
        assert!(!is_congested_by(&page) && !is_congested_by(&Reply::Resumed));
    }
    assert!(is_congested_by(&page));
}

#[test]
fn only_a_call_without_a_first_reply_becomes_overdue() {
    let at = |seconds| HostTime::ZERO.plus(Duration::from_secs(seconds));
    let mut calls = PendingCalls::default();
    for (number, due) in [
        (2, Some(10)),
        (4, None),
        (6, Some(11)),
        (8, Some(12)),
        (10, Some(13)),
    ] {
        let reply_by = due.map(at);
        calls.waiting.insert(
            number,
            ReplySlot {
                reply_by,
                ..ReplySlot::default()
            },
        );
    }
    let replies = vec![(6, Box::new(Reply::Resumed))];
    calls.deliver_replies(&mut Mailbox {
        replies,
        ..Mailbox::default()
    });
    let overdue = |calls: &PendingCalls| {
        let all = calls.waiting.iter().filter(|(_, slot)| slot.is_overdue);
        all.map(|(number, _)| number).collect::<Vec<_>>()
    };
    assert_eq!(
        (calls.wake_overdue(at(9)), overdue(&calls)),
        (at(10), vec![])
    );
    assert_eq!(
        (calls.wake_overdue(at(12)), overdue(&calls)),
        (at(13), vec![2, 8])
    );
    assert_eq!(calls.wake_overdue(at(14)), at(14).plus(REPLY_TIMEOUT));
    assert_eq!(overdue(&calls), [2, 8, 10]);
}
