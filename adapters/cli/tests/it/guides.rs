//! The commands of each page in `docs/guides` have the effect that its text promises.

mod ci_systems;
mod deployments;
mod firewall;
mod freezes;
mod owners;
mod pages;
mod pools;
mod rates;
mod services;
mod sharing;
mod site;
