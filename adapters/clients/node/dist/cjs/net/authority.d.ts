import type { DetailedPeerCertificate } from "node:tls";
/** To this name a server always shows the cluster's own certificate. */
export declare const CLUSTER_NAME = "tenure.internal";
export declare const CANNOT_CHECK = "this runtime or HTTP mock cannot check a certificate by the API key: set ca or TENURE_CA";
/** The server has accepted the connection, but TLS has failed. A proxy may refuse a name that it does not serve. */
export declare class HandshakeFailure extends Error {
}
/** The server's certificate is not from a trusted authority, or not for its host. */
export declare class Untrusted extends HandshakeFailure {
}
/** Whether the authority has signed this certificate for a server. Dates do not count, as for `tenure`. */
export declare function isCertifiedBy(authority: string, leaf: DetailedPeerCertificate): boolean;
