import { hostname } from "node:os";
import { tests } from "../isolation.js";
import { Log, type Logger } from "../log.js";
import { type Duration, timeoutMillis } from "../time.js";
import { type Address, addressesOf } from "./address.js";
import { type Replaceable, apiKeyOf, caOf, isKeyForTls } from "./credentials.js";
import { type ProxyChoice, couldUseHttpsProxy, proxyChoiceOf } from "./proxy.js";
import { type Source, hasAddresses, lists, sourcesOf, switchOf } from "./sources.js";
import { bare } from "./text.js";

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

const DEVELOPMENT: Source = { urls: "127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620" };
const OPTIONS =
    "endpoints urls apiKey ca zone discovery proxy holder patience logger traceparent ignoreIsolation".split(" ");

/** Without `env`, neither variables nor files count. */
export function settingsOf(options: ClientOptions, env: NodeJS.ProcessEnv | null): Settings {
    const misspelt = Object.keys(options).find((name) => !OPTIONS.includes(name));
    if (misspelt) throw new TypeError(`a client has no option "${misspelt}": it takes { ${OPTIONS.join(", ")} }`);
    const { holder, patience, traceparent } = options;
    const log = new Log(options.logger);
    const sources = env ? sourcesOf(sourceOf(options), env, log) : [sourceOf(options)];
    const { urls, endpoints } = sources.find(hasAddresses) ?? DEVELOPMENT;
    const given = String(urls ?? endpoints);
    // The real cluster's zone and credentials would fail at a test server.
    if (env && tests.isIsolated && tests.urls.has(given)) return settingsOf({ ...options, urls: given }, null);
    const sourceWith = (name: keyof Source) => sources.find((source) => source[name] !== undefined) ?? {};
    const keySource = sourceWith("apiKey");
    const apiKey = apiKeyOf(keySource.apiKey, keySource.file);
    const ca = caOf(options.ca || bare(env?.["TENURE_CA"]));

    const prefersTls = ca() !== undefined || isKeyForTls(apiKey());
    const addresses = addressesOf(urls ?? endpoints, { isNative: urls === undefined, prefersTls });
    if (addresses.length === 0) throw new TypeError(`${urls === undefined ? "endpoints" : "urls"} names no server`);
    for (const address of addresses) {
        if (ca() && address.protocol === "http:")
            throw new TypeError(`"${address.origin}" has no TLS, but a ca is given: write https://`);
        address.needsProof = keySource.file !== undefined && !lists(keySource, address);
    }
    const zoneSource = sourceWith("zone");
    const mayBeTest = zoneSource.file && addresses.every((each) => each.isLoopback && !lists(zoneSource, each));
    const lacksZone = `the server runs with --dev, and lacks the zone ${zoneSource.zone} of ${zoneSource.file}`;
    const { proxy, file } = sourceWith("proxy");
    return {
        urls: addresses,
        isConfigured: sources.some(hasAddresses),
        hasAddressOption: hasAddresses(sourceOf(options)),
        ignoresIsolation: options.ignoreIsolation === true,
        apiKey,
        ca,
        zone: zoneSource.zone || undefined,
        zoneOption: options.zone,
        devZoneWarning: mayBeTest ? `${lacksZone}: using the zone default. Set TENURE_ZONE to choose one` : undefined,
        discovery: sourceWith("discovery").discovery ?? true,
        proxyFor: proxyChoiceOf(proxy ?? "none", file ? `proxy in ${file}` : "proxy or TENURE_PROXY", env),
        ignoresHttpsProxy: !proxy && addresses.some((address) => couldUseHttpsProxy(address, env)),
        holder: holder ?? `${hostname()}:${process.pid}`,
        patience: timeoutMillis("patience", patience ?? "30s"),
        log,
        traceparent: typeof traceparent === "function" ? traceparent : () => traceparent,
    };
}

/** `null` stands for an absent option. An empty key or zone means none, whatever other sources have. */
function sourceOf({ urls, endpoints, apiKey, zone, discovery, proxy }: ClientOptions): Source {
    const text = (given?: string) => (typeof given === "string" ? (bare(given) ?? "") : bare(given));
    return {
        urls: urls ?? undefined,
        endpoints: endpoints ?? undefined,
        apiKey: text(apiKey),
        zone: text(zone),
        proxy: bare(proxy),
        discovery: switchOf("discovery", discovery ?? undefined),
    };
}
