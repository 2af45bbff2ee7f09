//! The size of the data on locks by the beginning of their names, which tells where to make room.

use crate::base::ids::ZoneId;
use crate::base::lock_name_pairs::PATH_START;
use crate::config::PermittedLocks;
use crate::protocol::key::Key;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use core::fmt;
use smallvec::SmallVec;

const PREFIX_BYTES_MAX: usize = 64;

/// The beginning of a key, in canonical bytes.
type Prefix = SmallVec<u8, 24>;

/// A path up to its first slash, or without one up to its first digit. Of pairs, the first name.
fn prefix_of(key: &[u8]) -> Prefix {
    let path = key.strip_prefix(PATH_START);
    let name = path.unwrap_or(key);
    let head = || {
        name.iter()
            .take(PREFIX_BYTES_MAX)
            .take_while(|byte| **byte != 0)
    };
    let len = match (path, head().position(|byte| *byte == b'/')) {
        (None, _) => head().count(),
        (Some(_), Some(slash)) => slash + 1,
        (Some(_), None) => head()
            .take_while(|byte| !byte.is_ascii_digit())
            .count()
            .max(1),
    };
    key.iter()
        .take(key.len() - name.len() + len)
        .copied()
        .collect()
}

/// The prefix under which a zone has the most data. It is displayed as a clause for people.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct PrefixUsage {
    prefix: Prefix,
    bytes: usize,
}

impl PrefixUsage {
    fn path(&self) -> Option<String> {
        Some(String::from_utf8_lossy(self.prefix.strip_prefix(PATH_START)?).into())
    }

    pub(crate) fn is_visible(&self, visible: &PermittedLocks<'_>) -> bool {
        let lock = self
            .path()
            .and_then(|path| Key::from_path(&(path + "0")).ok());
        visible.contains_all() || lock.is_some_and(|key| visible.contains(key.as_bytes()))
    }
}

impl fmt::Display for PrefixUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} KiB are on locks ", self.bytes.div_ceil(1024))?;
        match self.path() {
            Some(path) => write!(f, "with the prefix {path:?}"),
            None => write!(
                f,
                "with the pair {:?}",
                String::from_utf8_lossy(&self.prefix)
            ),
        }
    }
}

/// The bytes under each prefix.
#[derive(Debug, Default)]
pub(super) struct PrefixSizes {
    by_name: BTreeMap<(ZoneId, Prefix), usize>,
    by_size: BTreeSet<(ZoneId, usize, Prefix)>,
}

impl PrefixSizes {
    /// Records that the data on a lock has changed from `old` to `new` bytes.
    pub(super) fn resize(&mut self, zone: ZoneId, key: &[u8], old: usize, new: usize) {
        let prefix = prefix_of(key);
        let before = self.by_name.remove(&(zone, prefix.clone())).unwrap_or(0);
        self.by_size.remove(&(zone, before, prefix.clone()));
        if let after @ 1.. = before + new - old {
            self.by_name.insert((zone, prefix.clone()), after);
            self.by_size.insert((zone, after, prefix));
        }
    }

    pub(super) fn largest_in(&self, zone: ZoneId) -> Option<PrefixUsage> {
        let of_zone = (zone, 0, Prefix::new())..(zone, usize::MAX, Prefix::new());
        let (_, bytes, prefix) = self.by_size.range(of_zone).next_back()?.clone();
        Some(PrefixUsage { prefix, bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn the_largest_prefix_follows_writes_and_removals() {
        let zone = ZoneId::new(1);
        let mut sizes = PrefixSizes::default();
        sizes.resize(ZoneId::new(2), b"other", 0, 1 << 20);
        for (name, old, new, largest) in [
            (
                "ci2/a/1",
                0,
                2,
                r#"2 KiB are on locks with the prefix "ci2/""#,
            ),
            ("job-17", 0, 1, r#""ci2/""#),
            (
                "job-28",
                0,
                2,
                r#"3 KiB are on locks with the prefix "job-""#,
            ),
            ("{env=prod}", 0, 4, r#"the pair "env""#),
            ("{env=prod}", 4, 0, r#""job-""#),
        ] {
            let key = Key::from_text(name).unwrap();
            sizes.resize(zone, key.as_bytes(), old << 10, new << 10);
            let found = sizes.largest_in(zone).unwrap().to_string();
            assert!(found.ends_with(largest), "{name}: {found}");
        }
        assert_eq!([sizes.by_name.len(), sizes.by_size.len()], [3, 3]);
    }
}
