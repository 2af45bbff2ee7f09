"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Address = void 0;
exports.settingsOf = settingsOf;
exports.isLoopback = isLoopback;
const node_fs_1 = require("node:fs");
const node_os_1 = require("node:os");
const log_js_1 = require("./log.js");
const time_js_1 = require("./time.js");
/** The likely place of a server's HTTP port, which is one below its native port. */
class Address extends URL {
    /** The other port that it may be, if the user has named a port. */
    fallback;
    /** Whether `port` is one below the port that the user has named. */
    isLowered = false;
}
exports.Address = Address;
const DEVELOPMENT = "127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620";
const HTTP_PORT = 7600;
const PEM = "-----BEGIN CERTIFICATE-----";
function settingsOf(options, env) {
    const { urls, apiKey, ca, zone, holder, patience, logger, traceparent, ...unknown } = options;
    const [misspelt] = Object.keys(unknown);
    if (misspelt)
        throw new TypeError(`a client has no option "${misspelt}": it takes { urls, apiKey, ca, zone, holder, patience, logger, traceparent }`);
    const authority = authorityOf(ca || bare(env["TENURE_CA"]));
    const named = urls ?? bare(env["TENURE_URLS"]);
    const native = named === undefined ? bare(env["TENURE_ENDPOINTS"]) : undefined;
    const addresses = String(named ?? native ?? DEVELOPMENT)
        .split(/[\s,]+/)
        .filter(Boolean);
    if (addresses.length === 0)
        throw new TypeError("urls names no server");
    return {
        urls: addresses.map((address) => urlOf(address, authority() !== undefined, native !== undefined)),
        apiKey: apiKeyOf(bare(apiKey ?? env["TENURE_API_KEY"])),
        ca: authority,
        zone: bare(zone ?? env["TENURE_ZONE"]),
        holder: holder ?? `${(0, node_os_1.hostname)()}:${process.pid}`,
        patience: (0, time_js_1.timeoutMillis)("patience", patience ?? "30s"),
        log: new log_js_1.Log(logger),
        traceparent: typeof traceparent === "function" ? traceparent : () => traceparent,
    };
}
/** The text without the spaces, byte order mark and quotes around it, unless nothing is left. */
function bare(text) {
    return text?.trim().replace(/^(["'])(.*)\1$/s, "$2") || undefined;
}
function urlOf(address, hasAuthority, isNative) {
    const hasScheme = address.includes("://");
    const text = hasScheme ? address : `https://${address}`;
    if (!/^https?:/i.test(text) || !URL.canParse(text)) {
        throw new TypeError(`"${address}" is not the address of a server, such as https://10.0.0.1:7600`);
    }
    const url = new Address(text);
    if (hasAuthority && url.protocol === "http:")
        throw new TypeError(`"${address}" has no TLS, but a ca is given: write https://`);
    const port = /^(?:\w+:\/\/)?[^/]*:(\d+)(\/|$)/.exec(address)?.[1];
    if (Number(port) > 0) {
        url.isLowered = isNative && !hasScheme;
        url.fallback = url.isLowered ? Number(port) : Number(port) - 1;
    }
    if (hasScheme)
        return url;
    if (isLoopback(url) && !hasAuthority)
        url.protocol = "http:";
    url.port = String(port === undefined ? HTTP_PORT : Number(port) - Number(isNative));
    return url;
}
function isLoopback(url) {
    return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(url.hostname);
}
function authorityOf(ca) {
    if (ca === undefined)
        return () => undefined;
    const isFile = typeof ca === "string" && !ca.includes(PEM);
    return replaceable(() => {
        const text = isFile ? readText(ca) : decode(Buffer.from(ca), "ca");
        if (!text.includes(PEM))
            throw new TypeError("ca holds no PEM certificate: a server has it at /ca.crt");
        if (text.match(/-----BEGIN/g)?.length !== text.match(/-----END [\w ]+-----/g)?.length)
            throw new TypeError("ca is truncated: copy it again");
        return text.trim();
    });
}
function apiKeyOf(given) {
    if (given === undefined)
        return () => undefined;
    return replaceable(() => {
        const key = given.startsWith("@") ? bare(readText(given.slice(1))) : given;
        // A server would ignore other text, and on loopback allow everything.
        if (key === undefined || !/^tnr_\w+$/.test(key))
            throw new TypeError("the API key is not one of Tenure's, which look like tnr_…");
        return key;
    });
}
/** Reads a file, whose path may begin with `~/` for the home directory. */
function readText(path) {
    return decode((0, node_fs_1.readFileSync)(path.startsWith("~/") ? (0, node_os_1.homedir)() + path.slice(1) : path), path);
}
function decode(bytes, source) {
    if (["fffe", "feff"].includes(bytes.toString("hex", 0, 2)))
        throw new TypeError(`${source} is UTF-16: save it as UTF-8`);
    return bytes.toString();
}
/** Reads a setting for each request, so that an operator can replace its file while locks are held. */
function replaceable(read) {
    let value = read();
    return () => {
        try {
            value = read();
        }
        catch {
            // The file is being replaced: the last value serves meanwhile.
        }
        return value;
    };
}
