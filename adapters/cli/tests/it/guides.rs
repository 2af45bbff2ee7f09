//! The commands of each page in `docs/guides` have the effect that its text promises.

mod ci_systems;
mod deployments;
mod owners;
mod pages;
mod rates;
mod services;
mod sharing;
mod site;
mod taints;
