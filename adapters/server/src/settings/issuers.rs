//! The tables `[[issuer]]`, which say how to reach identity providers.

use super::resolve_path_field;
use std::path::Path;
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_http::IssuerSettings;

/// Checks the fields. Relative paths start at `folder`.
pub(super) fn resolve(
    written: &[IssuerSettings],
    folder: &Path,
) -> Result<Vec<IssuerSettings>, String> {
    let mut resolved: Vec<IssuerSettings> = Vec::new();
    for issuer in written {
        let url = trim_pasted_value(&issuer.url);
        if !url.starts_with("https://") || resolved.iter().any(|issuer| issuer.is_for(url)) {
            return Err(
                "issuer: each needs a `url` of its own that begins with https://".to_owned(),
            );
        }
        let file = |name, path: Option<&Path>| {
            let path = path
                .map(|path| resolve_path_field(folder, name, path))
                .transpose();
            path.map_err(|reason| format!("issuer: {reason}"))
        };
        resolved.push(IssuerSettings {
            url: url.to_owned(),
            ca_file: file("ca_file", issuer.ca_file.as_deref())?,
            token_file: file("token_file", issuer.token_file.as_deref())?,
            client_secret_file: file("client_secret_file", issuer.client_secret_file.as_deref())?,
            jwks_file: file("jwks_file", issuer.jwks_file.as_deref())?,
        });
    }
    Ok(resolved)
}
