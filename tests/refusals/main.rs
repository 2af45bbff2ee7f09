//! Invalid input and a faulty environment lead to a clear message, and change no state.

mod common;
mod data_directory;
mod diverged_history;
mod full_disk;
mod invalid_bytes;
mod invalid_requests;
mod join;
mod start;
