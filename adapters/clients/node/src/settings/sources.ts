// The places that settings come from: the variables, the login, and the machine's file.
import { statSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { BLOCKED } from "../isolation.js";
import type { Log } from "../log.js";
import { type Address, addressesOf } from "./address.js";
import { apiKeyOf, authorityIn } from "./credentials.js";
import { bare, readText, withoutKeys } from "./text.js";
import { type TomlValue, parseToml } from "./toml.js";

export const MACHINE_FILE = "/etc/tenure/client.toml";
export const UNTRUSTED_FILE = `on Windows, any user may have created ${MACHINE_FILE}: name a file that you trust in TENURE_CLIENT_FILE`;
const KEYS = ["endpoints", "urls", "api_key", "zone", "discovery", "proxy"];

/** The settings that one source has. */
export interface Source {
    /** Its path, if it is a file. */
    file?: string;
    urls?: string | readonly string[];
    endpoints?: string | readonly string[];
    apiKey?: string;
    zone?: string;
    discovery?: boolean;
    proxy?: string;
}

export function hasAddresses({ urls, endpoints }: Source): boolean {
    return (urls ?? endpoints) !== undefined;
}

/** Whether the source names this server. */
export function lists(source: Source, address: Address): boolean {
    return addressesIn(source).some((each) => each.isSameServer(address));
}

/** The sources that count, the most important first. */
export function sourcesOf(given: Source, env: NodeJS.ProcessEnv, log: Log): Source[] {
    const sources = [given, variables(env)];
    const named = clientFile(env);
    const files: Source[] = [];
    const hasZone = () =>
        [...sources, ...files.filter((file) => !isOfOtherCluster(file, sources))].some(
            ({ zone }) => zone !== undefined,
        );
    for (const place of [login(env), { file: named ?? MACHINE_FILE, isNamed: named !== undefined }]) {
        const file = place && readIfPresent(place, !hasZone() || !sources.some(hasAddresses), log);
        if (!file) continue;
        if (process.platform === "win32" && !named && place.file === MACHINE_FILE) log.warnOnce(UNTRUSTED_FILE);
        files.push(file);
        const mayBeTest = addressesInUse(sources).some((address) => address.isLoopback && !lists(file, address));
        if (!mayBeTest && !isOfOtherCluster(file, sources)) sources.push({ ...file, zone: undefined });
    }
    // Only the API key in use tells which file is about another cluster, so the zones come last.
    for (const file of files) {
        if (!isOfOtherCluster(file, sources))
            sources.push({ ...file, apiKey: undefined, discovery: undefined, proxy: undefined });
        else if (file.zone && sources.every(({ zone }) => zone === undefined)) {
            const effect = `its zone ${file.zone} does not apply. Set TENURE_ZONE to choose the zone`;
            log.warnOnce(`${file.file} is skipped, because its API key is of another cluster: ${effect}`);
        }
    }
    const unused = given.zone === "" && sources.find(({ zone }) => zone)?.zone;
    if (unused) log.warnOnce(`the empty option zone means the zone default, not ${unused}: name a zone, or omit it`);
    return sources;
}

/** The user's value of `TENURE_CLIENT_FILE`. */
export function clientFile(env: NodeJS.ProcessEnv): string | undefined {
    return bare(env["TENURE_CLIENT_FILE"]?.replace(BLOCKED, ""));
}

function addressesInUse(sources: Source[]): Address[] {
    return addressesIn(sources.find(hasAddresses) ?? {});
}

function addressesIn({ urls, endpoints }: Source): Address[] {
    return [...addressesOf(urls, { isNative: false }), ...addressesOf(endpoints, { isNative: true })];
}

/** During a rotation of the token key, the API keys of one cluster name two authorities. So an address counts for more. */
function isOfOtherCluster(file: Source, sources: Source[]): boolean {
    if (addressesInUse(sources).some((address) => lists(file, address))) return false;
    const ours = authorityOf(sources.find(({ apiKey }) => apiKey !== undefined));
    return ours !== undefined && ours !== (authorityOf(file) ?? ours);
}

function authorityOf(source: Source | undefined): string | undefined {
    try {
        return authorityIn(apiKeyOf(source?.apiKey)());
    } catch {
        return undefined; // a user with a key of their own may not be allowed to read the machine's
    }
}

function variables(env: NodeJS.ProcessEnv): Source {
    return {
        urls: bare(env["TENURE_URLS"]),
        endpoints: bare(env["TENURE_ENDPOINTS"]),
        apiKey: bare(env["TENURE_API_KEY"]),
        zone: bare(env["TENURE_ZONE"]),
        proxy: bare(env["TENURE_PROXY"]),
        discovery: switchOf("TENURE_DISCOVERY", bare(env["TENURE_DISCOVERY"])),
    };
}

export function switchOf(name: string, value: TomlValue | undefined): boolean | undefined {
    if (value === undefined) return undefined;
    const text = Array.isArray(value) ? "" : String(value);
    if (/^(true|yes|on|1)$/i.test(text)) return true;
    if (/^(false|no|off|0)$/i.test(text)) return false;
    throw new TypeError(`${name} must be true or false`);
}

interface Place {
    file: string;
    /** The user has named it, so it must exist. */
    isNamed?: boolean;
    /** The folder of a login, which may be another account's. */
    home?: string;
}

function login(env: NodeJS.ProcessEnv): Place | undefined {
    const named = env["XDG_CONFIG_HOME"] ?? "";
    if (isAbsolute(named)) return { file: join(named, "tenure/client.toml"), home: named };
    try {
        const home = env["HOME"] || homedir();
        return isAbsolute(home) ? { file: join(home, ".config/tenure/client.toml"), home } : undefined;
    } catch {
        return undefined; // the account has no home directory
    }
}

/** `isNeeded`: the addresses or the zone could come from this file. */
function readIfPresent({ file, isNamed, home }: Place, isNeeded: boolean, log: Log): Source | undefined {
    try {
        return readFile(file, log);
    } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        const isAbsent = code === "ENOENT" || code === "ENOTDIR";
        if (!code || (isAbsent && isNamed)) throw error;
        if (isAbsent || !isNeeded) return undefined;
        if (!home || mayEnter(home)) throw error;
        log.warnOnce(`${file} is skipped, because this process may not enter ${home}: set HOME or XDG_CONFIG_HOME`);
        return undefined;
    }
}

function mayEnter(folder: string): boolean {
    try {
        return statSync(`${folder}/.`).isDirectory();
    } catch {
        return false;
    }
}

function readFile(file: string, log: Log): Source {
    const source: Source = { file };
    for (const { path, value, place } of parseToml(readText(file), file)) {
        const key = path.find((part) => KEYS.includes(part));
        const name = withoutKeys(path.join("."));
        if (!key) log.warnOnce(`${file}: the setting ${name} is unknown, and ignored: use ${KEYS.join(", ")}`);
        else if (path.length > 1 || value === undefined)
            throw new TypeError(`${place}: ${name} is a table, or in one: write ${key} = … above all tables`);
        else if (key === "discovery") source.discovery = switchOf(`${place}: discovery`, value);
        else if (key === "urls" || key === "endpoints") source[key] = addressList(`${place}: ${key}`, value);
        else source[key === "zone" || key === "proxy" ? key : "apiKey"] = textOf(`${place}: ${key}`, value);
        if (key === "zone" && !source.zone)
            log.warnOnce(`${file}: the zone is empty, and ignored: name one, or remove it`);
    }
    source.apiKey = source.apiKey?.replace(/^@(?!~\/)(.*)/s, (_, path: string) => `@${resolve(dirname(file), path)}`);
    return source;
}

function textOf(name: string, value: TomlValue): string | undefined {
    if (typeof value === "string") return bare(value);
    throw new TypeError(`${name} must be text in quotes`);
}

function addressList(name: string, value: TomlValue): string | undefined {
    const texts = (Array.isArray(value) ? value : [value]).map((each) => textOf(name, each) ?? "");
    try {
        addressesOf(texts, { isNative: false });
    } catch (error) {
        throw new TypeError(`${name}: ${(error as Error).message}`, { cause: error });
    }
    return bare(texts.join());
}
