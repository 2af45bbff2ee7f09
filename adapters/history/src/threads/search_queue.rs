//! The searches that wait for a thread. Users take turns, so that none can keep the others out.

use std::collections::{BTreeMap, VecDeque};
use tenure_core::config::Principal;

/// With this many waiting searches, only users with few of their own may add one.
const SEARCHES_MAX: usize = 64;
const SEARCHES_OF_EACH_USER: usize = 8;
/// The bound for all users together.
const SEARCHES_OF_ALL_USERS_MAX: usize = 1024;

#[derive(Debug)]
pub(super) struct SearchQueue<T> {
    by_user: BTreeMap<Principal, VecDeque<T>>,
    /// The users that have a search, by turn.
    turns: VecDeque<Principal>,
    len: usize,
}

impl<T> SearchQueue<T> {
    pub(super) const fn new() -> Self {
        Self {
            by_user: BTreeMap::new(),
            turns: VecDeque::new(),
            len: 0,
        }
    }

    /// Returns false if there is no room for the search.
    pub(super) fn push(&mut self, user: Principal, search: T) -> bool {
        let user = user.account();
        let own = self.by_user.get(&user).map_or(0, VecDeque::len);
        let len_max = if own < SEARCHES_OF_EACH_USER {
            SEARCHES_OF_ALL_USERS_MAX
        } else {
            SEARCHES_MAX
        };
        if self.len >= len_max {
            return false;
        }
        if own == 0 {
            self.turns.push_back(user);
        }
        self.by_user.entry(user).or_default().push_back(search);
        self.len += 1;
        true
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        let user = self.turns.pop_front()?;
        let searches = self.by_user.get_mut(&user)?;
        let search = searches.pop_front();
        if searches.is_empty() {
            self.by_user.remove(&user);
        } else {
            self.turns.push_back(user);
        }
        self.len -= 1;
        search
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_core::config::KeyHash;

    #[test]
    fn a_user_that_fills_the_queue_delays_another_by_one_search() {
        let user = |name| Principal::Key(KeyHash::of(name));
        let mut queue = SearchQueue::new();
        let accepted = (0..100).filter(|_| queue.push(user("flood"), "flood"));
        assert_eq!(accepted.count(), SEARCHES_MAX);
        assert!(queue.push(user("ann"), "ann"));
        let served = Vec::from_iter(std::iter::from_fn(|| queue.pop()));
        assert_eq!(served[..3], ["flood", "ann", "flood"]);
        assert_eq!(served.len(), SEARCHES_MAX + 1);
    }
}
