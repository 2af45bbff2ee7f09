//! Recognizes a selector that is typed again. Snapshots have this hash, so a change needs a level.

use super::{Comparison, Selector, SelectorExpr};
use crate::base::hash::hash64_seeded;
use core::cmp::Ordering::{Equal, Greater, Less};

impl Selector {
    /// A hash that depends neither on spaces nor on the order of terms.
    pub(crate) fn condition_hash(&self) -> u64 {
        self.expr.condition_hash()
    }
}

impl SelectorExpr {
    fn condition_hash(&self) -> u64 {
        let hash = |kind: u64, parts: &[&[u8]]| parts.iter().copied().fold(kind, hash64_seeded);
        let unordered = |nodes: &[Self]| {
            nodes
                .iter()
                .map(Self::condition_hash)
                .fold(0, u64::wrapping_add)
                .to_le_bytes()
        };
        let accepted = |comparison: &Comparison| {
            [Less, Equal, Greater].map(|order| u8::from(comparison.is_satisfied_by(order)))
        };
        match self {
            Self::Any(nodes) => hash(1, &[&unordered(nodes)]),
            Self::All(nodes) => hash(2, &[&unordered(nodes)]),
            Self::Not(node) => hash(3, &[&node.condition_hash().to_le_bytes()]),
            Self::Version {
                name,
                compare,
                version,
            } => version.hash_seeded(hash(4, &[name, &accepted(compare)])),
            Self::Pair { pair, compare } => hash(
                5,
                &[&pair.name, &accepted(compare), &[pair.tag], &pair.value],
            ),
            Self::Types { name, bounds } => {
                hash(6, &[name, &bounds.map_or([0, u8::MAX], <[u8; 2]>::from)])
            }
            Self::Count { compare, pairs } => hash(
                7,
                &[
                    &accepted(compare),
                    &u32::try_from(*pairs).unwrap_or(u32::MAX).to_le_bytes(),
                ],
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Selector;
    use alloc::collections::BTreeSet;

    #[test]
    fn only_forms_of_one_condition_have_the_same_hash() {
        let hash = |text| Selector::parse(text).unwrap().condition_hash();
        let conditions = [
            ["a=x,os>=13", r#"os >= 13.0 and a = "x""#],
            ["a=x or os>=13", "os>=13 OR a=x"],
            ["a=x,os>13", "os>13,a=x"],
            ["a=y,os>13", "os>13,a=y"],
            ["a=y,os>13.0.1", "os>13.0.1,a=y"],
            ["not a=x,b=x", "b=x,not a=x"],
            ["a=x,not b=x", "not b=x,a=x"],
        ];
        assert!(
            conditions
                .iter()
                .all(|[one, other]| hash(one) == hash(other))
        );
        assert_eq!(
            BTreeSet::from(conditions.map(|[it, _]| hash(it))).len(),
            conditions.len()
        );
    }
}
