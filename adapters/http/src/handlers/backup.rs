//! A backup of the cluster's state.

use crate::client::BINARY;
use crate::context::Context;
use crate::context::query_results::read;
use crate::response::json_document::{documents, json_ok_without_slot, response_with_content_type};
use crate::response::problem::{HandlerResult, Problem};
use crate::transport::body::{Body, Response};
use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::fs::File;
use std::io::{self, Chain, Cursor, Read as _};
use std::path::Path;
use std::pin::Pin;
use std::task::{self, Poll};
use std::time::Duration;
use tenure_core::base::ids::SnapshotId;
use tenure_core::config::{Right, Verb};
use tenure_core::node::input::Query;
use tenure_core::node::output::Failure;
use tenure_core::wal::backup_header::{BackupHeader, TokenKeyFingerprint};
use tenure_rt::clock::{self, millis};

/// How much of the file is read at once. The thread serves no other request meanwhile, which takes
/// microseconds for a snapshot that was just written.
const CHUNK_BYTES: u64 = 64 << 10;

documents! {
    /// A confirmed backup.
    struct ConfirmedBody of(time: Duration) {
        /// The time of the confirmation, by this server's clock, since 1970.
        last_backup_ms: u64 = millis(time),
    }
}

/// Records that the client has stored a backup. A download does not prove that.
pub(crate) async fn confirm_backup(context: Context, _: Box<()>) -> HandlerResult {
    require_backup_right(&context).await?;
    if context.is_dry_run() {
        let detail = "a confirmation is no command of the log, and has no dry run";
        return Err(Problem::bad_value("explain", detail));
    }
    let time = context.state().last_backup.record().await;
    Ok(json_ok_without_slot(&ConfirmedBody::of(time)))
}

pub(crate) async fn download_backup(context: Context, _: Box<()>) -> HandlerResult {
    // Before the request, so that the backup has all that was answered until then.
    let taken = clock::since_1970();
    let id = request_snapshot(&context).await?;
    snapshot_response(&context, id, taken)
}

/// Refuses a client that may not save backups.
async fn require_backup_right(context: &Context) -> Result<(), Problem> {
    let me = read!(context, ClientRequest::Me, Me)?.value;
    let may_save = |right: &Right| right.verb.implies(Verb::Backup);
    if me.rights.iter().any(may_save) {
        return Ok(());
    }
    // The client may still be allowed: this server's list can be outdated, or rights are not enforced.
    // The node decides that, and audits a refusal. A snapshot is its only request that needs this right.
    request_snapshot(context).await.map(drop)
}

async fn request_snapshot(context: &Context) -> Result<SnapshotId, Problem> {
    Ok(read!(context, ClientRequest::Read(Query::Snapshot), Snapshot)?.value)
}

/// A backup of the snapshot `id`, which has all that was answered until `taken`.
pub(super) fn snapshot_response(
    context: &Context,
    id: SnapshotId,
    taken: Duration,
) -> HandlerResult {
    let keyring = context.state().keyring.current();
    let header = BackupHeader {
        cluster: context.config().cluster(),
        id,
        created_at: taken,
        token_key: keyring
            .receipt_signer()
            .map(|signer| TokenKeyFingerprint::from_key_id(signer.key_id())),
        undecided: 0,
    };
    let path = (context.state().snapshot_path)(id);
    let backup = BackupBody::open(&header, &path).map_err(|error| {
        tracing::warn!(path = %path.display(), %error, "a snapshot can't be opened for a backup");
        Problem::from_failure(&Failure::Busy)
    })?;
    let kind = HeaderValue::from_static(BINARY);
    let body = Body::new(backup);
    let response = response_with_content_type(StatusCode::OK, kind, Some(id.slot), body);
    Ok(response)
}

/// An answer for another server, in a binary format.
pub(crate) fn binary_response(bytes: Vec<u8>) -> Response {
    let kind = HeaderValue::from_static(BINARY);
    response_with_content_type(StatusCode::OK, kind, None, Body::from(bytes))
}

/// The header and the snapshot's file. An open file stays readable when a newer one replaces it.
struct BackupBody {
    content: Chain<Cursor<Vec<u8>>, File>,
    remaining: u64,
}

impl BackupBody {
    fn open(header: &BackupHeader, snapshot: &Path) -> io::Result<Self> {
        let header = header.encode();
        let file = File::open(snapshot)?;
        Ok(Self {
            remaining: header.len() as u64 + file.metadata()?.len(),
            content: Cursor::new(header).chain(file),
        })
    }

    fn next_chunk(&mut self) -> io::Result<Frame<Bytes>> {
        let bytes = self.remaining.min(CHUNK_BYTES);
        let mut piece = vec![0; bytes as usize];
        self.content.read_exact(&mut piece)?;
        self.remaining -= bytes;
        Ok(Frame::data(piece.into()))
    }
}

impl HttpBody for BackupBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut task::Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        Poll::Ready((self.remaining > 0).then(|| self.next_chunk()))
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.remaining)
    }
}
