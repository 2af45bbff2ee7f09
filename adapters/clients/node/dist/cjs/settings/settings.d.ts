import { Log, type Logger } from "../log.js";
import { type Duration } from "../time.js";
import { type Address } from "./address.js";
import { type Replaceable } from "./credentials.js";
import { type ProxyChoice } from "./proxy.js";
/** A setting that is left out comes from its variable, else from the login, else from /etc/tenure/client.toml. */
export interface ClientOptions {
    /** The servers' addresses as `tenure` takes them, as a list or with commas. Default: `TENURE_ENDPOINTS`. */
    endpoints?: string | readonly string[];
    /** The servers' HTTP addresses, which then count instead of `endpoints`. Default: `TENURE_URLS`. */
    urls?: string | readonly string[];
    /** The user's API key, or `@FILE`. Default: `TENURE_API_KEY`. */
    apiKey?: string;
    /** The only certificate authority to trust: a file, or its PEM text. Default: `TENURE_CA`. */
    ca?: string | Uint8Array;
    /** Default: `TENURE_ZONE`, else `default`. */
    zone?: string;
    /** With `false` the client uses only the given addresses. Default: `TENURE_DISCOVERY`, else true. */
    discovery?: boolean;
    /** The URL of a forward proxy, `env` for `HTTPS_PROXY` and `NO_PROXY`, or `none`. Default: `TENURE_PROXY`. */
    proxy?: string;
    /** The holder's name, for people. Default: the host and the process. */
    holder?: string;
    /** How long the client tries a request while no server answers. Default: 30 s. */
    patience?: Duration;
    /** Gets warnings and retries. Default: process warnings, and `NODE_DEBUG=tenure`. */
    logger?: Logger;
    /** The W3C trace context of requests, or a function that returns the caller's current one. */
    traceparent?: string | (() => string | undefined);
    /** Lets the client use its cluster after `isolate()` of `tenure/testing`. */
    ignoreIsolation?: boolean;
}
/** The options of a client, checked and completed. */
export interface Settings {
    urls: Address[];
    /** Whether any source has addresses. */
    isConfigured: boolean;
    /** Whether the program has given them, and not a variable or file. */
    hasAddressOption: boolean;
    ignoresIsolation: boolean;
    apiKey: Replaceable;
    ca: Replaceable;
    zone: string | undefined;
    /** The zone that the program has given. Only that applies at a test server. */
    zoneOption: string | undefined;
    /** Set if a server with `--dev` that lacks the zone may be used without it. The client then logs this. */
    devZoneWarning: string | undefined;
    discovery: boolean;
    proxyFor: ProxyChoice;
    /** `HTTPS_PROXY` is set, and no source says whether to use it. */
    ignoresHttpsProxy: boolean;
    holder: string;
    patience: number;
    log: Log;
    traceparent: () => string | undefined;
}
/** Without `env`, neither variables nor files count. */
export declare function settingsOf(options: ClientOptions, env: NodeJS.ProcessEnv | null): Settings;
