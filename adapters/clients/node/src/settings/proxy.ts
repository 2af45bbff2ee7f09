// The setting `proxy`: which forward proxy, if any, leads to an address.
import { createHash } from "node:crypto";
import { BlockList, isIP } from "node:net";
import { type Address, hostOf, portOf } from "./address.js";
import { bare } from "./text.js";

/** An error of `URL` would carry the password. */
const PROXY_URL = /^(http:\/\/)?(?:([^/]*)@)?([\w.-]+|\[[\da-f:.]+\])(?::(\d{1,5}))?\/?$/i;

export class ForwardProxy {
    /** It has no credentials. */
    readonly url: URL;
    /** Differs with the address and the credentials. */
    readonly id: string;
    readonly #credentials: string | undefined;

    /** An error names `source`, and quotes nothing. */
    constructor(text: string, source: string) {
        const [, scheme, user, host, port] = PROXY_URL.exec(text) ?? [];
        const url = `http://${host}:${port ?? 80}`;
        if (!(scheme ?? port) || Number(port) === 0 || !URL.canParse(url))
            throw new TypeError(
                `${source} is not the URL of an HTTP proxy: write http://[USER:PASSWORD@]HOST:PORT ` +
                    "with percent-encoded credentials, or set TENURE_PROXY to env or none",
            );
        this.url = new URL(url);
        this.id = createHash("sha256").update(text).digest("hex");
        this.#credentials = user && percentDecoded(user.includes(":") ? user : `${user}:`).toString("base64");
    }

    /** Those of a CONNECT request. */
    headers(): Record<string, string> {
        return this.#credentials ? { "Proxy-Authorization": `Basic ${this.#credentials}` } : {};
    }
}

/** Unlike `decodeURIComponent`, it takes any bytes, and a `%` that begins no escape. */
function percentDecoded(text: string): Buffer {
    const parts = text.split(/%([\da-f]{2})/i);
    return Buffer.concat(parts.map((part, index) => Buffer.from(part, index % 2 ? "hex" : "utf8")));
}

export type ProxyChoice = (address: Address) => ForwardProxy | undefined;

/** Reads a URL, `env` or `none`. An address without TLS gets no proxy, since that would see the API key. */
export function proxyChoiceOf(text: string, source: string, env: NodeJS.ProcessEnv | null): ProxyChoice {
    const isEnv = /^env$/i.test(text);
    const url = isEnv ? inEitherCase(env, "HTTPS_PROXY") : text.replace(/^none$/i, "");
    const proxy = url ? new ForwardProxy(url, isEnv ? "HTTPS_PROXY" : source) : undefined;
    const exempt = isEnv ? `localhost,127.0.0.0/8,::1,${inEitherCase(env, "NO_PROXY")}` : "";
    const entries = exempt.toLowerCase().match(/[^\s,]+/g) ?? [];
    return (address) =>
        address.protocol === "https:" && !entries.some((entry) => matches(entry, address)) ? proxy : undefined;
}

/** Whether `env` is worth a try. */
export function couldUseHttpsProxy(address: Address, env: NodeJS.ProcessEnv | null): boolean {
    return address.protocol === "https:" && !address.isLoopback && inEitherCase(env, "HTTPS_PROXY") !== "";
}

function inEitherCase(env: NodeJS.ProcessEnv | null, name: string): string {
    return bare(env?.[name.toLowerCase()]) ?? bare(env?.[name]) ?? "";
}

/** For an entry of NO_PROXY. */
function matches(entry: string, address: Address): boolean {
    const [, pattern = entry, port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(entry) ?? [];
    if (port && ![portOf(address), address.isLowered && address.fallback].includes(Number(port))) return false;
    if (pattern === "*") return true;
    const host = hostOf(address).replace(/\.$/, "");
    if (!isIP(host)) return `.${host}`.endsWith(`.${pattern.replace(/^\*?\.|\.$/g, "")}`);
    const [family, width] = isIP(host) === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
    const [, network = "", bits = width] = /^\[?(.*?)\]?(?:\/(\d+))?$/.exec(pattern) ?? [];
    if (isIP(network) !== isIP(host) || Number(bits) > width) return false;
    const list = new BlockList();
    list.addSubnet(network, Number(bits), family);
    return list.check(host, family);
}
