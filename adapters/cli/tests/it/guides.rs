//! The commands of each page in `docs/guides` have the effect that its text promises.

mod chat;
mod ci_systems;
mod deployments;
mod firewall;
mod freezes;
mod owners;
mod pages;
mod pairs;
mod pools;
mod rates;
mod services;
mod sharing;
mod site;
