//! Compares the lock machine with a naive model of its promises.
//!
//! Random entries go to the machine and to `model`. They use few keys, sessions and permits, so
//! that these collide. The model consists of lists and loops over them, and was written from the
//! promises alone. After each entry `invariants` checks every promise by what clients can see. Then
//! machine and model must have reported the same events and show the same state. A failing history
//! is shrunk.
//!
//! | file | |
//! |---|---|
//! | `model` | what each command does, by docs/use/locks.md and the edge cases that it lists itself |
//! | `invariants` | the promises, one by one |
//! | `strategy` | random steps that can be shrunk |
//! | `clients` | what clients know, and the commands that steps mean for them |
//! | `run` | runs both and compares them |
//! | `zone_isolation` | the same histories beside a zone with a backlog |
//! | `seeds` | which histories are drawn |
//! | `event_names` | the names of all events |
//! | `taint_cases` | the names of what a change of taints does to waiting claims |
//! | `sharing_cases` | the names of what happens to pools, edits of tags and long leases |
//! | `work` | the same for limits and work queues, with a model and steps of its own |
//! | `pools` | the same for claims that keep their selector, while users, permissions and settings change |
//! | `last_release` | the histories of all these at each released level, beside the last release |

mod clients;
mod event_names;
mod input;
mod invariants;
mod last_release;
mod model;
mod observe;
mod pools;
mod run;
mod seeds;
mod sharing_cases;
mod strategy;
mod taint_cases;
mod work;
mod zone_isolation;
