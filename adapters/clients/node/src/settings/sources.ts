// The places that settings come from: the variables, the login, and the machine's file.
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, isAbsolute, join, resolve } from "node:path";
import type { Log } from "../log.js";
import { type Address, addressesOf } from "./address.js";
import { apiKeyOf, authorityIn } from "./credentials.js";
import { bare, readText, withoutKeys } from "./text.js";
import { type TomlValue, parseToml } from "./toml.js";

export const MACHINE_FILE = "/etc/tenure/client.toml";
const KEYS = ["endpoints", "urls", "api_key", "zone", "discovery"];

/** The settings that one source has. */
export interface Source {
    /** Its path, if it is a file. */
    file?: string;
    urls?: string | readonly string[];
    endpoints?: string | readonly string[];
    apiKey?: string;
    zone?: string;
    discovery?: boolean;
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
    const ofOtherClusters: Source[] = [];
    for (const file of [login(env, log), machineFile(env, log)]) {
        if (!file || !addsTo(sources, file)) continue;
        const addresses = addressesIn(sources.find(hasAddresses) ?? {});
        if (addresses.some((address) => address.isLoopback && !lists(file, address))) continue;
        // During a rotation of the token key, the API keys of one cluster name two authorities.
        const isOurs = addresses.some((address) => lists(file, address)) || !namesOtherAuthority(file, sources);
        (isOurs ? sources : ofOtherClusters).push(file);
    }
    const skipped = ofOtherClusters.find(({ zone }) => zone !== undefined);
    if (skipped && sources.every(({ zone }) => zone === undefined)) {
        log.warnOnce(
            `${skipped.file} is skipped, because its API key is of another cluster: its zone ${skipped.zone} does not ` +
                "apply. Set TENURE_ZONE to choose the zone",
        );
    }
    return sources;
}

function addressesIn({ urls, endpoints }: Source): Address[] {
    return [...addressesOf(urls, { isNative: false }), ...addressesOf(endpoints, { isNative: true })];
}

function addsTo(earlier: Source[], file: Source): boolean {
    const adds = (has: (source: Source) => boolean) => has(file) && !earlier.some(has);
    const names = ["apiKey", "zone", "discovery"] as const;
    return adds(hasAddresses) || names.some((name) => adds((source) => source[name] !== undefined));
}

function namesOtherAuthority(file: Source, earlier: Source[]): boolean {
    const ours = authorityOf(earlier.find(({ apiKey }) => apiKey !== undefined));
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
        discovery: switchOf("TENURE_DISCOVERY", bare(env["TENURE_DISCOVERY"])),
    };
}

export function switchOf(name: string, value: TomlValue | undefined): boolean | undefined {
    if (value === undefined) return undefined;
    if (/^(true|on|1)$/i.test(String(value))) return true;
    if (/^(false|off|0)$/i.test(String(value))) return false;
    throw new TypeError(`${name} must be true or false`);
}

function login(env: NodeJS.ProcessEnv, log: Log): Source | undefined {
    try {
        const named = env["XDG_CONFIG_HOME"] ?? "";
        const folder = isAbsolute(named) ? named : join(env["HOME"] || homedir(), ".config");
        return isAbsolute(folder) ? readFile(join(folder, "tenure", "client.toml"), log) : undefined;
    } catch (error) {
        // The home directory may be missing, or another account's.
        if ((error as NodeJS.ErrnoException).code) return undefined;
        throw error;
    }
}

function machineFile(env: NodeJS.ProcessEnv, log: Log): Source | undefined {
    const named = bare(env["TENURE_CLIENT_FILE"]);
    return named || existsSync(MACHINE_FILE) ? readFile(named ?? MACHINE_FILE, log) : undefined;
}

function readFile(file: string, log: Log): Source {
    const table = parseToml(readText(file), file);
    for (const key of table.keys()) {
        if (KEYS.includes(key)) continue;
        log.warnOnce(`${file}: the setting ${withoutKeys(key)} is unknown, and ignored: use ${KEYS.join(", ")}`);
    }
    const text = (key: string) => {
        const value = table.get(key);
        if (value === undefined || typeof value === "string") return bare(value);
        throw new TypeError(`${file}: ${key} must be text in quotes`);
    };
    const list = (key: string) => {
        const value = table.get(key);
        const addresses = Array.isArray(value) ? bare(value.join()) : text(key);
        try {
            addressesOf(addresses, { isNative: false });
        } catch (error) {
            throw new TypeError(`${file}: ${key}: ${(error as Error).message}`);
        }
        return addresses;
    };
    return {
        file,
        urls: list("urls"),
        endpoints: list("endpoints"),
        apiKey: text("api_key")?.replace(/^@(?!~\/)(.*)/s, (_, path: string) => `@${resolve(dirname(file), path)}`),
        zone: text("zone"),
        discovery: switchOf(`${file}: discovery`, table.get("discovery")),
    };
}
