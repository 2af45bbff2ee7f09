//! `tenure bench --against`, `--against-http`, `--etcd`, `--redis` and `--redlock`, alone or together: runs the
//! same cycles in turn with this program and with the others.

use super::local_cluster::LocalCluster;
use super::paired_runs::{Comparison, measure_in_turns};
use super::{BenchArgs, BenchServers, ClientProtocol, etcd, redis, redlock};
use crate::output::exit::Exit;
use std::rc::Rc;

pub(super) const fn is_requested(bench: &BenchArgs) -> bool {
    bench.against.is_some()
        || bench.against_http
        || bench.etcd.is_some()
        || bench.redis.is_some()
        || bench.redlock.is_some()
}

pub(super) async fn measure(bench: &BenchArgs) -> Result<Comparison, Exit> {
    let speaks = ClientProtocol::from_args(bench);
    let own: Rc<dyn BenchServers> = Rc::new(LocalCluster::start(bench).await?);
    let mut sides = vec![("tenure", speaks, Rc::clone(&own))];
    if let Some(program) = &bench.etcd {
        let speaks = match speaks {
            ClientProtocol::Native => ClientProtocol::EtcdGrpc,
            _ => ClientProtocol::EtcdGateway,
        };
        let servers = etcd::start_cluster(bench, program, speaks).await?;
        sides.push(("etcd", speaks, Rc::new(servers)));
    }
    if let Some(program) = &bench.redis {
        let server = redis::start_servers(bench, "redis", program, 1).await?;
        sides.push(("redis", ClientProtocol::Redis, Rc::new(server)));
    }
    if let Some(program) = &bench.redlock {
        let servers = redis::start_servers(bench, "redlock", program, redlock::SERVERS).await?;
        sides.push(("redlock", ClientProtocol::Redlock, Rc::new(servers)));
    }
    if let Some(program) = &bench.against {
        let servers = LocalCluster::start_other_build(bench, program).await?;
        sides.push(("other", speaks, Rc::new(servers)));
    }
    if bench.against_http {
        sides.push(("http", ClientProtocol::Http, own));
    }
    let sides = sides
        .iter()
        .map(|(name, speaks, servers)| (*name, *speaks, &**servers));
    measure_in_turns(bench, &sides.collect::<Vec<_>>()).await
}
