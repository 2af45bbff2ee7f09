//! Tables, indexes, rings and timers, which know nothing about locks.

pub(crate) mod circular_list;
pub mod fair_queue;
pub(crate) mod hash_index;
pub(crate) mod named_table;
pub(crate) mod record_table;
pub(crate) mod record_visit_counter;
pub mod sequence_map;
pub(crate) mod sorted_index;
pub(crate) mod timers;
pub(crate) mod visit_counting_map;
