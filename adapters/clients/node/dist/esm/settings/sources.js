import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { addressesOf } from "./address.js";
import { apiKeyOf, authorityIn } from "./credentials.js";
import { bare, readText, withoutKeys } from "./text.js";
import { parseToml } from "./toml.js";
export const MACHINE_FILE = "/etc/tenure/client.toml";
const KEYS = ["endpoints", "urls", "api_key", "zone", "discovery"];
export function hasAddresses({ urls, endpoints }) {
    return (urls ?? endpoints) !== undefined;
}
export function lists(source, address) {
    return addressesIn(source).some((each) => each.isSameServer(address));
}
export function sourcesOf(given, env, log) {
    const sources = [given, variables(env)];
    const ofOtherClusters = [];
    for (const file of [login(env, log), machineFile(env, log)]) {
        if (!file || !addsTo(sources, file))
            continue;
        const addresses = addressesIn(sources.find(hasAddresses) ?? {});
        if (addresses.some((address) => address.isLoopback && !lists(file, address)))
            continue;
        const isOurs = addresses.some((address) => lists(file, address)) || !namesOtherAuthority(file, sources);
        (isOurs ? sources : ofOtherClusters).push(file);
    }
    const skipped = ofOtherClusters.find(({ zone }) => zone !== undefined);
    if (skipped && sources.every(({ zone }) => zone === undefined)) {
        log.warnOnce(`${skipped.file} is skipped, because its API key is of another cluster: its zone ${skipped.zone} does not ` +
            "apply. Set TENURE_ZONE to choose the zone");
    }
    return sources;
}
function addressesIn({ urls, endpoints }) {
    return [...addressesOf(urls, { isNative: false }), ...addressesOf(endpoints, { isNative: true })];
}
function addsTo(earlier, file) {
    const adds = (has) => has(file) && !earlier.some(has);
    const names = ["apiKey", "zone", "discovery"];
    return adds(hasAddresses) || names.some((name) => adds((source) => source[name] !== undefined));
}
function namesOtherAuthority(file, earlier) {
    const ours = authorityOf(earlier.find(({ apiKey }) => apiKey !== undefined));
    return ours !== undefined && ours !== (authorityOf(file) ?? ours);
}
function authorityOf(source) {
    try {
        return authorityIn(apiKeyOf(source?.apiKey)());
    }
    catch {
        return undefined;
    }
}
function variables(env) {
    return {
        urls: bare(env["TENURE_URLS"]),
        endpoints: bare(env["TENURE_ENDPOINTS"]),
        apiKey: bare(env["TENURE_API_KEY"]),
        zone: bare(env["TENURE_ZONE"]),
        discovery: switchOf("TENURE_DISCOVERY", bare(env["TENURE_DISCOVERY"])),
    };
}
export function switchOf(name, value) {
    if (value === undefined)
        return undefined;
    if (/^(true|on|1)$/i.test(String(value)))
        return true;
    if (/^(false|off|0)$/i.test(String(value)))
        return false;
    throw new TypeError(`${name} must be true or false`);
}
function login(env, log) {
    try {
        const named = env["XDG_CONFIG_HOME"] ?? "";
        const folder = isAbsolute(named) ? named : join(env["HOME"] || homedir(), ".config");
        return isAbsolute(folder) ? readFile(join(folder, "tenure", "client.toml"), log) : undefined;
    }
    catch (error) {
        if (error.code)
            return undefined;
        throw error;
    }
}
function machineFile(env, log) {
    const named = bare(env["TENURE_CLIENT_FILE"]);
    return named || existsSync(MACHINE_FILE) ? readFile(named ?? MACHINE_FILE, log) : undefined;
}
function readFile(file, log) {
    const table = parseToml(readText(file), file);
    for (const key of table.keys()) {
        if (KEYS.includes(key))
            continue;
        log.warnOnce(`${file}: the setting ${withoutKeys(key)} is unknown, and ignored: use ${KEYS.join(", ")}`);
    }
    const text = (key) => {
        const value = table.get(key);
        if (value === undefined || typeof value === "string")
            return bare(value);
        throw new TypeError(`${file}: ${key} must be text in quotes`);
    };
    const list = (key) => {
        const value = table.get(key);
        const addresses = Array.isArray(value) ? bare(value.join()) : text(key);
        try {
            addressesOf(addresses, { isNative: false });
        }
        catch (error) {
            throw new TypeError(`${file}: ${key}: ${error.message}`);
        }
        return addresses;
    };
    return {
        file,
        urls: list("urls"),
        endpoints: list("endpoints"),
        apiKey: text("api_key")?.replace(/^@(?!~\/)(.*)/s, (_, path) => `@${resolve(dirname(file), path)}`),
        zone: text("zone"),
        discovery: switchOf(`${file}: discovery`, table.get("discovery")),
    };
}
