// Checks a server against the certificate authority that an API key names.
import { X509Certificate, createHash } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";

/** To this name a server always shows the cluster's own certificate. */
export const CLUSTER_NAME = "tenure.internal";
export const CANNOT_CHECK = "this runtime or HTTP mock cannot check a certificate by the API key: set ca or TENURE_CA";
const SERVER_AUTH = "1.3.6.1.5.5.7.3.1";
/** During a rotation of the token key, the new authority stands between a server and the old one. */
const ISSUERS_MAX = 2;

/** The server has accepted the connection, but TLS has failed. A proxy may refuse a name that it does not serve. */
export class HandshakeFailure extends Error {}

/** The server's certificate is not from a trusted authority, or not for its host. */
export class Untrusted extends HandshakeFailure {}

/** Whether the authority has signed this certificate for a server. Dates do not count, as for `tenure`. */
export function isCertifiedBy(authority: string, leaf: DetailedPeerCertificate): boolean {
    try {
        let peer = leaf;
        let signed = new X509Certificate(leaf.raw);
        if (!signed.checkHost(CLUSTER_NAME, { subject: "never" }) || !signed.keyUsage?.includes(SERVER_AUTH))
            return false;
        for (let count = 0; count < ISSUERS_MAX; count += 1) {
            peer = peer.issuerCertificate;
            const issuer = new X509Certificate(peer.raw);
            if (!issuer.ca || !signed.verify(issuer.publicKey)) return false;
            if (idOf(issuer) === authority) return true;
            signed = issuer;
        }
    } catch {
        // The chain ends early, or has a key that Node.js cannot read.
    }
    return false;
}

function idOf({ publicKey }: X509Certificate): string {
    const hash = createHash("sha256").update(publicKey.export({ type: "spki", format: "der" }));
    return hash.digest("hex").slice(0, 32);
}
