//! The token key changes while servers are connected.

use super::{Server, config, start_with_dialer};
use crate::tests::{listen, test};
use tenure_core::config::Config;
use tenure_core::node::{SecondKeyRole, Secrets};
use tenure_rt::net::{Dialer, Listener, OnLoopback};
use tenure_rt::tls::{Authorities, Connector, LocalCertificate, OperatorCerts, Port, TlsAcceptor};

fn start(authorities: &Authorities, config: &Config, listener: Listener) -> Server {
    let me = LocalCertificate::for_server(authorities, Vec::new()).expect("the key is good");
    let acceptor = TlsAcceptor::new(&me, &OperatorCerts::default(), Port::Peers);
    let dialer = Dialer::with(Connector::for_local_cluster(&me), OnLoopback::Tls);
    let listener = listener.with_tls(Some(acceptor));
    let incarnation = 100 + config.me().get();
    start_with_dialer(dialer, config, listener, incarnation, Box::new(|_| Ok(())))
}

/// A removed server must not stay connected with the old key. A server that has the new key connects
/// again.
#[test]
fn a_connection_that_was_made_by_the_old_key_ends_when_that_is_dropped() {
    test(async {
        let (old, new) = ([1; 32], [2; 32]);
        let authorities =
            || Authorities::from_secrets(&Secrets::new(old)).expect("the key is good");
        let each = [authorities(), authorities()];
        let (listener_1, address_1) = listen().await;
        let (listener_2, address_2) = listen().await;
        let addresses = [address_1, address_2];
        let one = start(&each[0], &config(1, 1, &addresses), listener_1);
        let two = start(&each[1], &config(2, 1, &addresses), listener_2);
        one.wait_for("2 said 5", 1).await;
        two.wait_for("1 said 5", 1).await;
        let steps = [
            Secrets::new(old).with_second_key(SecondKeyRole::New, new),
            Secrets::new(new).with_second_key(SecondKeyRole::Old, old),
            Secrets::new(new),
        ];
        for step in &steps {
            for authorities in &each {
                authorities.replace(step).expect("the keys are good");
            }
        }
        one.wait_for("2 down", 1).await;
        one.wait_for("2 up", 2).await;
    });
}
