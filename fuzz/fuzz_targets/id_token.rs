//! See `tenure_fuzz::id_token`.
#![cfg_attr(fuzzing, no_main)]

tenure_fuzz::program!(id_token);
