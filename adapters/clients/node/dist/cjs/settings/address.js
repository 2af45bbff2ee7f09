"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Address = void 0;
exports.portOf = portOf;
exports.hostOf = hostOf;
exports.addressesOf = addressesOf;
const text_js_1 = require("./text.js");
const HTTP_PORT = 7600;
const HTTPS_PORT = 443;
/** The likely place of a server's HTTP port, which is one below its native port. */
class Address extends URL {
    /** The other port that it may be, if the user has named a port. */
    fallback;
    /** Whether `port` is one below the port that the user has named. */
    isLowered = false;
    /** It was given as HOST:443, which is either an ingress or a native port. */
    mayBeIngress = false;
    /** The API key is from a file that does not list this address. The system's authorities do not suffice then. */
    needsProof = false;
    get isLoopback() {
        return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(this.hostname);
    }
    /** Whether both have one host, and either port of one server. */
    isSameServer(other) {
        const isShared = (port) => port !== undefined && [portOf(other), other.fallback].includes(port);
        return this.hostname === other.hostname && [portOf(this), this.fallback].some(isShared);
    }
}
exports.Address = Address;
function portOf(url) {
    return Number(url.port || (url.protocol === "https:" ? HTTPS_PORT : 80));
}
/** The host without the brackets of an IPv6 address. */
function hostOf({ hostname }) {
    return hostname.replace(/^\[|\]$/g, "");
}
/** Reads a list of addresses, or text with commas. */
function addressesOf(list, reading) {
    const words = String(list ?? "").split(/[\s,]+/);
    return words.filter(Boolean).map((word) => addressOf(word, reading));
}
function addressOf(address, { isNative, prefersTls }) {
    const hasScheme = address.includes("://");
    const text = hasScheme ? address : `https://${address}`;
    // The resolver must not get an API key for a host's name.
    if (!/^https?:/i.test(text) || !URL.canParse(text) || /^tnr_\w{32}/.test(address))
        throw new TypeError(`"${(0, text_js_1.withoutKeys)(address)}" is not the address of a server, such as https://10.0.0.1:7600`);
    const url = new Address(text);
    const port = /^(?:\w+:\/\/)?[^/]*:(\d+)(\/|$)/.exec(address)?.[1];
    if (Number(port) > 0) {
        url.isLowered = isNative && !hasScheme && Number(port) !== HTTPS_PORT;
        url.mayBeIngress = isNative && !hasScheme && !url.isLowered;
        url.fallback = url.isLowered ? Number(port) : Number(port) - 1;
    }
    if (hasScheme)
        return url;
    if (url.isLoopback && !prefersTls)
        url.protocol = "http:";
    url.port = String(port === undefined ? HTTP_PORT : Number(port) - Number(url.isLowered));
    return url;
}
