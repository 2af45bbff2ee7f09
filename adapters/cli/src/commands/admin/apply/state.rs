//! What a file says or a cluster has, in one form that can be compared.

use super::trust::TrustMatch;
use crate::output::escape::terminal_safe_text;
use jiff::Timestamp;
use std::collections::BTreeMap;
use std::fmt;
use tenure_core::protocol::tags::Tags;

pub(super) const DEFAULT_ZONE: &str = "default";
/// The value of a quota or maximum that is not set.
pub(super) const NONE: &str = "none";

pub(super) type State = BTreeMap<Item, Fields>;

/// Values as the HTTP API takes them. Each has only one spelling, so equal values are equal texts.
pub(super) type Fields = BTreeMap<String, String>;

/// The identity of something that is added or removed as a whole.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Item {
    Settings,
    Zone {
        zone: String,
    },
    /// Also an override, as `LIMIT/OVERRIDE`.
    Limit {
        zone: String,
        name: String,
    },
    /// Its fields are the labels, each with its whole pair as the value.
    Labels {
        zone: String,
        lock: String,
    },
    /// `admin` and `backup` have no zone.
    Permission {
        user: String,
        zone: Option<String>,
        text: String,
    },
    Key {
        user: String,
        id: String,
    },
    Trust {
        user: String,
        tokens: TrustMatch,
    },
}

impl Item {
    pub(super) fn zone(name: &str) -> Self {
        Self::Zone { zone: name.into() }
    }

    /// The item without which this one cannot exist. Permissions do not count as a part of their zone.
    pub(super) fn parent(&self) -> Option<Self> {
        match self {
            Self::Limit { zone, name } => Some(match name.split_once('/') {
                Some((limit, _)) => Self::Limit {
                    zone: zone.clone(),
                    name: limit.into(),
                },
                None => Self::zone(zone),
            }),
            Self::Labels { zone, .. } => Some(Self::zone(zone)),
            _ => None,
        }
    }

    /// Whether it is part of the shared configuration, where a change can require the version that it follows.
    pub(super) const fn is_in_config(&self) -> bool {
        !matches!(self, Self::Limit { .. } | Self::Labels { .. })
    }

    /// The fields that [`NONE`] removes. In the state of a cluster, they are absent instead.
    pub(super) const fn quota_names(&self) -> &'static [&'static str] {
        match self {
            Self::Zone { .. } => &["locks", "tickets", "sessions", "rate"],
            Self::Permission { .. } => &["max_locks", "rate"],
            _ => &[],
        }
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&terminal_safe_text(match self {
            Self::Settings => "settings".to_owned(),
            Self::Zone { zone } => format!("zone {zone}"),
            Self::Limit { zone, name } => format!("limit {zone}/{name}"),
            Self::Labels { zone, lock } => format!("labels of {lock} in zone {zone}"),
            Self::Permission { user, zone, text } => match zone {
                Some(zone) => format!("permission '{text}' of {user} in zone {zone}"),
                None => format!("permission '{text}' of {user}"),
            },
            Self::Key { user, id } => format!("key {id:.8} of {user}"),
            Self::Trust { user, tokens } => format!("trust rule of {user} for {tokens}"),
        }))
    }
}

pub(super) fn label_fields(labels: &Tags) -> Fields {
    let fields = labels.pairs().into_iter().map(|(name, value)| {
        let pair = Tags::of(&[(&name, value)]).expect("a part of a set is valid");
        let mut text = pair.to_string().split_off(1);
        text.pop(); // the second brace
        (name, text)
    });
    fields.collect()
}

/// The parts of a limit that cannot be changed, and that no two limits share.
pub(super) fn limit_shape(limit: &Fields) -> [Option<&String>; 2] {
    ["group", "per"].map(|name| limit.get(name))
}

pub(super) fn key_expiry(key: &Fields) -> Timestamp {
    let time = key.get("expires").and_then(|text| text.parse().ok());
    time.expect("both readers give each key a time")
}
