import { Log, type Logger } from "./log.js";
import { type Duration } from "./time.js";
export interface ClientOptions {
    /**
     * The servers' addresses, with either port, as a list or with commas. Default: `TENURE_URLS`,
     * else `TENURE_ENDPOINTS`, else those of `tenure serve --dev`.
     */
    urls?: string | readonly string[];
    /** The user's API key, or `@FILE`. Default: `TENURE_API_KEY`. */
    apiKey?: string;
    /** The cluster's certificate authority: a file, or its PEM text. Default: `TENURE_CA`. */
    ca?: string | Uint8Array;
    /** Default: `TENURE_ZONE`, else `default`. */
    zone?: string;
    /** The holder's name, for people. Default: the host and the process. */
    holder?: string;
    /** How long the client tries a request while no server answers. Default: 30 s. */
    patience?: Duration;
    /** Gets warnings and retries. Default: process warnings, and `NODE_DEBUG=tenure`. */
    logger?: Logger;
    /** The W3C trace context of requests, or a function that returns the caller's current one. */
    traceparent?: string | (() => string | undefined);
}
/** The likely place of a server's HTTP port, which is one below its native port. */
export declare class Address extends URL {
    /** The other port that it may be, if the user has named a port. */
    fallback: number | undefined;
    /** Whether `port` is one below the port that the user has named. */
    isLowered: boolean;
}
/** The options of a client, checked and completed. */
export interface Settings {
    urls: Address[];
    apiKey: () => string | undefined;
    ca: () => string | undefined;
    zone: string | undefined;
    holder: string;
    patience: number;
    log: Log;
    traceparent: () => string | undefined;
}
export declare function settingsOf(options: ClientOptions, env: Record<string, string | undefined>): Settings;
export declare function isLoopback(url: URL): boolean;
