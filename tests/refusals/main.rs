//! Invalid input and a faulty environment lead to a clear message, and change no state.

mod bytes;
mod common;
mod data;
mod disk;
mod join;
mod past;
mod start;
mod words;
