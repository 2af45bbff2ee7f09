"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.settingsOf = settingsOf;
const node_os_1 = require("node:os");
const isolation_js_1 = require("../isolation.js");
const log_js_1 = require("../log.js");
const time_js_1 = require("../time.js");
const address_js_1 = require("./address.js");
const credentials_js_1 = require("./credentials.js");
const proxy_js_1 = require("./proxy.js");
const sources_js_1 = require("./sources.js");
const text_js_1 = require("./text.js");
const DEVELOPMENT = { urls: "127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620" };
const OPTIONS = "endpoints urls apiKey ca zone discovery proxy holder patience logger traceparent ignoreIsolation".split(" ");
/** Without `env`, neither variables nor files count. */
function settingsOf(options, env) {
    const misspelt = Object.keys(options).find((name) => !OPTIONS.includes(name));
    if (misspelt)
        throw new TypeError(`a client has no option "${misspelt}": it takes { ${OPTIONS.join(", ")} }`);
    const { holder, patience, traceparent } = options;
    const log = new log_js_1.Log(options.logger);
    const sources = env ? (0, sources_js_1.sourcesOf)(sourceOf(options), env, log) : [sourceOf(options)];
    const { urls, endpoints } = sources.find(sources_js_1.hasAddresses) ?? DEVELOPMENT;
    const given = String(urls ?? endpoints);
    // The real cluster's zone and credentials would fail at a test server.
    if (env && isolation_js_1.tests.isIsolated && isolation_js_1.tests.urls.has(given))
        return settingsOf({ ...options, urls: given }, null);
    const sourceWith = (name) => sources.find((source) => source[name] !== undefined) ?? {};
    const keySource = sourceWith("apiKey");
    const apiKey = (0, credentials_js_1.apiKeyOf)(keySource.apiKey, keySource.file);
    const ca = (0, credentials_js_1.caOf)(options.ca || (0, text_js_1.bare)(env?.["TENURE_CA"]));
    const prefersTls = ca() !== undefined || (0, credentials_js_1.isKeyForTls)(apiKey());
    const addresses = (0, address_js_1.addressesOf)(urls ?? endpoints, { isNative: urls === undefined, prefersTls });
    if (addresses.length === 0)
        throw new TypeError(`${urls === undefined ? "endpoints" : "urls"} names no server`);
    for (const address of addresses) {
        if (ca() && address.protocol === "http:")
            throw new TypeError(`"${address.origin}" has no TLS, but a ca is given: write https://`);
        address.needsProof = keySource.file !== undefined && !(0, sources_js_1.lists)(keySource, address);
    }
    const zoneSource = sourceWith("zone");
    const mayBeTest = zoneSource.file && addresses.every((each) => each.isLoopback && !(0, sources_js_1.lists)(zoneSource, each));
    const lacksZone = `the server runs with --dev, and lacks the zone ${zoneSource.zone} of ${zoneSource.file}`;
    const { proxy, file } = sourceWith("proxy");
    return {
        urls: addresses,
        isConfigured: sources.some(sources_js_1.hasAddresses),
        hasAddressOption: (0, sources_js_1.hasAddresses)(sourceOf(options)),
        ignoresIsolation: options.ignoreIsolation === true,
        apiKey,
        ca,
        zone: zoneSource.zone || undefined,
        zoneOption: options.zone,
        devZoneWarning: mayBeTest ? `${lacksZone}: using the zone default. Set TENURE_ZONE to choose one` : undefined,
        discovery: sourceWith("discovery").discovery ?? true,
        proxyFor: (0, proxy_js_1.proxyChoiceOf)(proxy ?? "none", file ? `proxy in ${file}` : "proxy or TENURE_PROXY", env),
        ignoresHttpsProxy: !proxy && addresses.some((address) => (0, proxy_js_1.couldUseHttpsProxy)(address, env)),
        holder: holder ?? `${(0, node_os_1.hostname)()}:${process.pid}`,
        patience: (0, time_js_1.timeoutMillis)("patience", patience ?? "30s"),
        log,
        traceparent: typeof traceparent === "function" ? traceparent : () => traceparent,
    };
}
/** `null` stands for an absent option. An empty key or zone means none, whatever other sources have. */
function sourceOf({ urls, endpoints, apiKey, zone, discovery, proxy }) {
    const text = (given) => (typeof given === "string" ? ((0, text_js_1.bare)(given) ?? "") : (0, text_js_1.bare)(given));
    return {
        urls: urls ?? undefined,
        endpoints: endpoints ?? undefined,
        apiKey: text(apiKey),
        zone: text(zone),
        proxy: (0, text_js_1.bare)(proxy),
        discovery: (0, sources_js_1.switchOf)("discovery", discovery ?? undefined),
    };
}
