//! See `tenure_fuzz::apply_file`.
#![cfg_attr(fuzzing, no_main)]

tenure_fuzz::program!(apply_file);
