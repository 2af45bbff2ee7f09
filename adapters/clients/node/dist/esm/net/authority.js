import { X509Certificate, createHash } from "node:crypto";
export const CLUSTER_NAME = "tenure.internal";
export const CANNOT_CHECK = "this runtime or HTTP mock cannot check a certificate by the API key: set ca or TENURE_CA";
const SERVER_AUTH = "1.3.6.1.5.5.7.3.1";
const ISSUERS_MAX = 2;
export class HandshakeFailure extends Error {
}
export class Untrusted extends HandshakeFailure {
}
export function isCertifiedBy(authority, leaf) {
    try {
        let peer = leaf;
        let signed = new X509Certificate(leaf.raw);
        if (!signed.checkHost(CLUSTER_NAME, { subject: "never" }) || !signed.keyUsage?.includes(SERVER_AUTH))
            return false;
        for (let count = 0; count < ISSUERS_MAX; count += 1) {
            peer = peer.issuerCertificate;
            const issuer = new X509Certificate(peer.raw);
            if (!issuer.ca || !signed.verify(issuer.publicKey))
                return false;
            if (idOf(issuer) === authority)
                return true;
            signed = issuer;
        }
    }
    catch {
    }
    return false;
}
function idOf({ publicKey }) {
    const hash = createHash("sha256").update(publicKey.export({ type: "spki", format: "der" }));
    return hash.digest("hex").slice(0, 32);
}
