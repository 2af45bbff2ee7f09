import { hostname } from "node:os";
import { tests } from "../isolation.js";
import { Log } from "../log.js";
import { timeoutMillis } from "../time.js";
import { addressesOf } from "./address.js";
import { apiKeyOf, caOf, isKeyForTls } from "./credentials.js";
import { couldUseHttpsProxy, proxyChoiceOf } from "./proxy.js";
import { hasAddresses, lists, sourcesOf, switchOf } from "./sources.js";
import { bare } from "./text.js";
const DEVELOPMENT = { urls: "127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620" };
const OPTIONS = "endpoints urls apiKey ca zone discovery proxy holder patience logger traceparent ignoreIsolation".split(" ");
export function settingsOf(options, env) {
    const misspelt = Object.keys(options).find((name) => !OPTIONS.includes(name));
    if (misspelt)
        throw new TypeError(`a client has no option "${misspelt}": it takes { ${OPTIONS.join(", ")} }`);
    const { holder, patience, traceparent } = options;
    const log = new Log(options.logger);
    const sources = env ? sourcesOf(sourceOf(options), env, log) : [sourceOf(options)];
    const { urls, endpoints } = sources.find(hasAddresses) ?? DEVELOPMENT;
    const given = String(urls ?? endpoints);
    if (env && tests.isIsolated && tests.urls.has(given))
        return settingsOf({ ...options, urls: given }, null);
    const sourceWith = (name) => sources.find((source) => source[name] !== undefined) ?? {};
    const keySource = sourceWith("apiKey");
    const apiKey = apiKeyOf(keySource.apiKey, keySource.file);
    const ca = caOf(options.ca || bare(env?.["TENURE_CA"]));
    const prefersTls = ca() !== undefined || isKeyForTls(apiKey());
    const addresses = addressesOf(urls ?? endpoints, { isNative: urls === undefined, prefersTls });
    if (addresses.length === 0)
        throw new TypeError(`${urls === undefined ? "endpoints" : "urls"} names no server`);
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
function sourceOf({ urls, endpoints, apiKey, zone, discovery, proxy }) {
    const text = (given) => (typeof given === "string" ? (bare(given) ?? "") : bare(given));
    return {
        urls: urls ?? undefined,
        endpoints: endpoints ?? undefined,
        apiKey: text(apiKey),
        zone: text(zone),
        proxy: bare(proxy),
        discovery: switchOf("discovery", discovery ?? undefined),
    };
}
