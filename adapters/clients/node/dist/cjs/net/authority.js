"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Untrusted = exports.HandshakeFailure = exports.CANNOT_CHECK = exports.CLUSTER_NAME = void 0;
exports.isCertifiedBy = isCertifiedBy;
// Checks a server against the certificate authority that an API key names.
const node_crypto_1 = require("node:crypto");
/** To this name a server always shows the cluster's own certificate. */
exports.CLUSTER_NAME = "tenure.internal";
exports.CANNOT_CHECK = "this runtime or HTTP mock cannot check a certificate by the API key: set ca or TENURE_CA";
const SERVER_AUTH = "1.3.6.1.5.5.7.3.1";
/** During a rotation of the token key, the new authority stands between a server and the old one. */
const ISSUERS_MAX = 2;
/** The server has accepted the connection, but TLS has failed. A proxy may refuse a name that it does not serve. */
class HandshakeFailure extends Error {
}
exports.HandshakeFailure = HandshakeFailure;
/** The server's certificate is not from a trusted authority, or not for its host. */
class Untrusted extends HandshakeFailure {
}
exports.Untrusted = Untrusted;
/** Whether the authority has signed this certificate for a server. Dates do not count, as for `tenure`. */
function isCertifiedBy(authority, leaf) {
    try {
        let peer = leaf;
        let signed = new node_crypto_1.X509Certificate(leaf.raw);
        if (!signed.checkHost(exports.CLUSTER_NAME, { subject: "never" }) || !signed.keyUsage?.includes(SERVER_AUTH))
            return false;
        for (let count = 0; count < ISSUERS_MAX; count += 1) {
            peer = peer.issuerCertificate;
            const issuer = new node_crypto_1.X509Certificate(peer.raw);
            if (!issuer.ca || !signed.verify(issuer.publicKey))
                return false;
            if (idOf(issuer) === authority)
                return true;
            signed = issuer;
        }
    }
    catch {
        // The chain ends early, or has a key that Node.js cannot read.
    }
    return false;
}
function idOf({ publicKey }) {
    const hash = (0, node_crypto_1.createHash)("sha256").update(publicKey.export({ type: "spki", format: "der" }));
    return hash.digest("hex").slice(0, 32);
}
