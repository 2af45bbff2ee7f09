"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.ForwardProxy = void 0;
exports.proxyChoiceOf = proxyChoiceOf;
exports.couldUseHttpsProxy = couldUseHttpsProxy;
// The setting `proxy`: which forward proxy, if any, leads to an address.
const node_crypto_1 = require("node:crypto");
const node_net_1 = require("node:net");
const address_js_1 = require("./address.js");
const text_js_1 = require("./text.js");
/** An error of `URL` would carry the password. */
const PROXY_URL = /^(http:\/\/)?(?:([^/]*)@)?([\w.-]+|\[[\da-f:.]+\])(?::(\d{1,5}))?\/?$/i;
class ForwardProxy {
    /** It has no credentials. */
    url;
    /** Differs with the address and the credentials. */
    id;
    #credentials;
    /** An error names `source`, and quotes nothing. */
    constructor(text, source) {
        const [, scheme, user, host, port] = PROXY_URL.exec(text) ?? [];
        const url = `http://${host}:${port ?? 80}`;
        if (!(scheme ?? port) || Number(port) === 0 || !URL.canParse(url))
            throw new TypeError(`${source} is not the URL of an HTTP proxy: write http://[USER:PASSWORD@]HOST:PORT ` +
                "with percent-encoded credentials, or set TENURE_PROXY to env or none");
        this.url = new URL(url);
        this.id = (0, node_crypto_1.createHash)("sha256").update(text).digest("hex");
        this.#credentials = user && percentDecoded(user.includes(":") ? user : `${user}:`).toString("base64");
    }
    /** Those of a CONNECT request. */
    headers() {
        return this.#credentials ? { "Proxy-Authorization": `Basic ${this.#credentials}` } : {};
    }
}
exports.ForwardProxy = ForwardProxy;
/** Unlike `decodeURIComponent`, it takes any bytes, and a `%` that begins no escape. */
function percentDecoded(text) {
    const parts = text.split(/%([\da-f]{2})/i);
    return Buffer.concat(parts.map((part, index) => Buffer.from(part, index % 2 ? "hex" : "utf8")));
}
/** Reads a URL, `env` or `none`. An address without TLS gets no proxy, since that would see the API key. */
function proxyChoiceOf(text, source, env) {
    const isEnv = /^env$/i.test(text);
    const url = isEnv ? inEitherCase(env, "HTTPS_PROXY") : text.replace(/^none$/i, "");
    const proxy = url ? new ForwardProxy(url, isEnv ? "HTTPS_PROXY" : source) : undefined;
    const exempt = isEnv ? `localhost,127.0.0.0/8,::1,${inEitherCase(env, "NO_PROXY")}` : "";
    const entries = exempt.toLowerCase().match(/[^\s,]+/g) ?? [];
    return (address) => address.protocol === "https:" && !entries.some((entry) => matches(entry, address)) ? proxy : undefined;
}
/** Whether `env` is worth a try. */
function couldUseHttpsProxy(address, env) {
    return address.protocol === "https:" && !address.isLoopback && inEitherCase(env, "HTTPS_PROXY") !== "";
}
function inEitherCase(env, name) {
    return (0, text_js_1.bare)(env?.[name.toLowerCase()]) ?? (0, text_js_1.bare)(env?.[name]) ?? "";
}
/** For an entry of NO_PROXY. */
function matches(entry, address) {
    const [, pattern = entry, port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(entry) ?? [];
    if (port && ![(0, address_js_1.portOf)(address), address.isLowered && address.fallback].includes(Number(port)))
        return false;
    if (pattern === "*")
        return true;
    const host = (0, address_js_1.hostOf)(address).replace(/\.$/, "");
    if (!(0, node_net_1.isIP)(host))
        return `.${host}`.endsWith(`.${pattern.replace(/^\*?\.|\.$/g, "")}`);
    const [family, width] = (0, node_net_1.isIP)(host) === 4 ? ["ipv4", 32] : ["ipv6", 128];
    const [, network = "", bits = width] = /^\[?(.*?)\]?(?:\/(\d+))?$/.exec(pattern) ?? [];
    if ((0, node_net_1.isIP)(network) !== (0, node_net_1.isIP)(host) || Number(bits) > width)
        return false;
    const list = new node_net_1.BlockList();
    list.addSubnet(network, Number(bits), family);
    return list.check(host, family);
}
