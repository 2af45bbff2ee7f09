use super::*;
use tenure_core::ids::Slot;
use tenure_core::query::SessionPage;

#[test]
fn only_pages_that_were_not_taken_congest_the_gateway() {
    let mut mail = Mail {
        shared: Arc::default(),
        batch: Vec::new(),
        is_congested: false,
    };
    let mut is_congested_by = |reply: &Reply| {
        mail.deliver(0, reply.clone());
        mail.flush();
        mail.is_congested()
    };
    let (sessions, more, slot) = (Vec::new(), false, Slot::default());
    let page = SessionPage { sessions, more };
    let page = Reply::Sessions { page, slot };
    for _ in 0..PAGES_MAX {
        assert!(!is_congested_by(&page) && !is_congested_by(&Reply::Resumed));
    }
    assert!(is_congested_by(&page));
}
