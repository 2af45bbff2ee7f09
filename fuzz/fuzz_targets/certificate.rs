//! See `tenure_fuzz::certificate`.
#![cfg_attr(fuzzing, no_main)]

tenure_fuzz::program!(certificate);
