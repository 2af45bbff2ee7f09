//! The overlapping pools that clients claim. The checkers match labels without the code of selectors.

use super::search::POOL_LABEL;
use tenure_core::protocol::key::Value;
use tenure_core::protocol::pool::Pool;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::Selector;

/// A condition on labels.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum DeviceSelector {
    /// All phones.
    Phones,
    /// The devices with version 2 or later.
    Recent,
    /// The phones with version 2 or earlier.
    OldPhones,
}

impl DeviceSelector {
    /// Each of them, and the largest pool twice.
    pub const ALL: [Self; 4] = [Self::Phones, Self::Phones, Self::Recent, Self::OldPhones];

    const fn text(self) -> &'static str {
        match self {
            Self::Phones => r#"kind = "phone""#,
            Self::Recent => "os >= 2",
            Self::OldPhones => r#"kind = "phone" and os <= 2"#,
        }
    }

    /// The pool for a request.
    pub fn to_pool(self) -> Box<Pool> {
        let labels = Selector::parse(self.text()).expect("this is a selector");
        Box::new(Pool::with_labels(labels).expect("it needs labels"))
    }

    pub(super) fn of(pool: &Pool) -> Self {
        let text = pool.to_string();
        let found = Self::ALL.into_iter().find(|it| it.text() == text);
        found.expect("clients claim no other pool")
    }

    pub(super) fn matches(self, labels: &Tags) -> bool {
        let pairs = labels.pairs();
        let is_phone = pairs.iter().any(|(name, _)| name == POOL_LABEL);
        let mut versions = pairs.iter().filter(|(name, _)| name == "os");
        match self {
            Self::Phones => is_phone,
            Self::Recent => versions.any(|(_, it)| matches!(it, Value::U8(2..))),
            Self::OldPhones => is_phone && versions.any(|(_, it)| matches!(it, Value::U8(..=2))),
        }
    }
}
