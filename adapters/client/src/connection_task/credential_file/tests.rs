//! A replaced file is noticed, although no server has refused its former content.

use super::{Credential, CredentialFile, Source, wait_until_replaced};
use serde_json::json;
use std::time::Duration;
use tenure_core::node::Secrets;
use tenure_rt::tls::{Authorities, PinnedCertificate};
use tenure_rt::{block_on, clock};

#[test]
fn each_kind_of_file_is_polled() {
    let folder = tempfile::tempdir().expect("there is room");
    let path = folder.path().join("credential");
    let authorities = Authorities::from_secrets(&Secrets::new([1; 32])).expect("the key is good");
    let id = authorities.signing_id().to_string();
    let api_key = |user: &str| format!("tnr_{user}_{id}");
    let certificate = |user: &str| {
        let new = PinnedCertificate::new(user, &id, Duration::from_secs(3600));
        new.expect("the ID is good").pem + &authorities.pem()
    };
    let files = serde_json::from_value(json!({ "certificate": path }))
        .expect("the other files are optional");
    let kinds = [
        (Source::ApiKey(path.clone()), ["0", "1"].map(api_key)),
        (Source::Certificate(files), ["0", "1"].map(certificate)),
    ];
    for (source, [old, new]) in kinds {
        let write = |content: &str| -> Option<Credential> {
            std::fs::write(&path, content).expect("there is room");
            Some(source.read(false).expect("it is valid"))
        };
        let noticed = block_on(async {
            let mut file = Some(CredentialFile {
                source: source.clone(),
                current: write(&old),
                is_refused: false,
                poll_interval: Duration::from_millis(5),
                next_poll: clock::now(),
                last_read: None,
                poll: None,
            });
            let new = write(&new);
            clock::timeout(Duration::from_secs(20), wait_until_replaced(&mut file)).await;
            file.is_some_and(|it| it.current == new)
        });
        assert!(noticed.expect("the runtime starts"));
    }
}
