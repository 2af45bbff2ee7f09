//! Real processes on loopback, with files on disk. They are killed, stopped, restarted, added and
//! removed under load.

mod attached;
mod certificates;
mod crowd;
mod cut;
mod dev;
mod doctor;
mod drain;
mod durable;
mod failover;
mod faults;
mod foreign;
mod found;
mod gone;
mod grow;
mod kill;
mod load;
mod manual;
mod metrics;
mod names;
mod operators;
mod oracle;
mod plain;
mod receipts;
mod roles;
mod rotation;
mod seats;
mod secure;
mod status;
mod stop;
mod tls;
mod told;
mod trace;
mod unread;
mod users;
mod wrong_addresses;
