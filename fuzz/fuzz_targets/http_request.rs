//! See `tenure_fuzz::http_request`.
#![cfg_attr(fuzzing, no_main)]

tenure_fuzz::program!(http_request);
