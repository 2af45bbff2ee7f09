//! See `tenure_fuzz::backup`.
#![cfg_attr(fuzzing, no_main)]

tenure_fuzz::program!(backup);
