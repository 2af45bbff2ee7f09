/** Reads a setting for each request, so that an operator can replace its file while locks are held. */
export type Replaceable = () => string | undefined;
export declare function caOf(ca: string | Uint8Array | undefined): Replaceable;
/** `given` is a key or `@FILE`. `file` is the client.toml that has it, if any. */
export declare function apiKeyOf(given: string | undefined, file?: string): Replaceable;
/** The ID of the certificate authority that a key `tnr_SECRET_AUTHORITY` names. */
export declare function authorityIn(apiKey: string | undefined): string | undefined;
/** Whether a server with TLS has issued the key. */
export declare function isKeyForTls(apiKey: string | undefined): boolean;
