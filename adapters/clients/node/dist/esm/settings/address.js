import { withoutKeys } from "./text.js";
const HTTP_PORT = 7600;
const HTTPS_PORT = 443;
export class Address extends URL {
    fallback;
    isLowered = false;
    mayBeIngress = false;
    needsProof = false;
    get isLoopback() {
        return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(this.hostname);
    }
    isSameServer(other) {
        const isShared = (port) => port !== undefined && [portOf(other), other.fallback].includes(port);
        return this.hostname === other.hostname && [portOf(this), this.fallback].some(isShared);
    }
}
export function portOf(url) {
    return Number(url.port || (url.protocol === "https:" ? HTTPS_PORT : 80));
}
export function hostOf({ hostname }) {
    return hostname.replace(/^\[|\]$/g, "");
}
export function addressesOf(list, reading) {
    const words = String(list ?? "").split(/[\s,]+/);
    return words.filter(Boolean).map((word) => addressOf(word, reading));
}
function addressOf(address, { isNative, prefersTls }) {
    const hasScheme = address.includes("://");
    const text = hasScheme ? address : `https://${address}`;
    if (!/^https?:/i.test(text) || !URL.canParse(text) || /^tnr_\w{32}/.test(address))
        throw new TypeError(`"${withoutKeys(address)}" is not the address of a server, such as https://10.0.0.1:7600`);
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
