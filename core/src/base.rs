//! The basic types and helpers that every other module may use: identifiers, time, limits, hashes,
//! tokens and parsers of values.

pub mod hash;
pub mod ids;
pub mod level;
pub mod limits;
pub(crate) mod name_pairs;
pub mod rng;
#[cfg(test)]
pub(crate) mod test_cases;
pub mod time;
pub mod token;
pub mod values;
