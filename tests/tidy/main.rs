//! Rules about the source that neither rustc nor clippy checks.

mod biased_select;
mod cited_rules;
mod core_dependencies;
mod crate_graph;
mod links;
mod module_graph;
mod settings;
mod shared_lints;
mod sizes;
mod skips;
mod source;
mod unsafety;
