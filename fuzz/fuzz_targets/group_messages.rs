//! See `tenure_fuzz::group_messages`.
#![cfg_attr(fuzzing, no_main)]

tenure_fuzz::program!(group_messages);
