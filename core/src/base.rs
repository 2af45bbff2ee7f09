//! The basic types and helpers that every other module may use: identifiers, time, limits, hashes,
//! tokens, parsers of values, and collections.

mod api_key;
pub mod collections;
pub mod feature_level;
pub mod hash;
pub mod hex;
pub mod ids;
pub mod limits;
pub(crate) mod lock_name_pairs;
pub mod rng;
#[cfg(test)]
pub(crate) mod test_case_counts;
pub mod time;
pub mod token;
pub mod value_parsers;
