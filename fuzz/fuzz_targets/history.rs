//! See `tenure_fuzz::history`.
#![cfg_attr(fuzzing, no_main)]

tenure_fuzz::program!(history);
