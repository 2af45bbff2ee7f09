//! Rules about the source that neither rustc nor clippy checks.

mod biased_select;
mod ci_scripts;
mod cited_rules;
mod core_dependencies;
mod crate_graph;
mod exported_types;
mod links;
mod manual;
mod metrics_page;
mod module_graph;
mod plain_code;
mod safe_advice;
mod settings;
mod shared_features;
mod shared_lints;
mod sizes;
#[path = "../src/skip.rs"]
#[expect(unreachable_pub, reason = "the file belongs to a library")]
mod skip;
mod skips;
mod source;
mod test_requirements;
mod unsafety;
