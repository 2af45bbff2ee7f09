//! `GET /.well-known/jwks.json`: the public keys with which programs check receipts.

use crate::context::Context;
use crate::request::params::IgnoredParams;
use crate::response::json_document::json_ok_without_slot;
use crate::response::problem::HandlerResult;
use crate::response::receipt::KeySet;

/// The keys with which receipts are signed.
pub(crate) async fn show_receipt_keys(context: Context, _: Box<IgnoredParams>) -> HandlerResult {
    let keyring = context.state().keyring.current();
    Ok(json_ok_without_slot(&KeySet::of(&keyring.receipt_signers)))
}
