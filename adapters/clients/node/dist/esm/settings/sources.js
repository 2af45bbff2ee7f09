import { statSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { BLOCKED } from "../isolation.js";
import { addressesOf } from "./address.js";
import { apiKeyOf, authorityIn } from "./credentials.js";
import { bare, readText, withoutKeys } from "./text.js";
import { parseToml } from "./toml.js";
export const MACHINE_FILE = "/etc/tenure/client.toml";
export const UNTRUSTED_FILE = `on Windows, any user may have created ${MACHINE_FILE}: name a file that you trust in TENURE_CLIENT_FILE`;
const KEYS = ["endpoints", "urls", "api_key", "zone", "discovery", "proxy"];
export function hasAddresses({ urls, endpoints }) {
    return (urls ?? endpoints) !== undefined;
}
export function lists(source, address) {
    return addressesIn(source).some((each) => each.isSameServer(address));
}
export function sourcesOf(given, env, log) {
    const sources = [given, variables(env)];
    const named = clientFile(env);
    const files = [];
    const hasZone = () => [...sources, ...files.filter((file) => !isOfOtherCluster(file, sources))].some(({ zone }) => zone !== undefined);
    for (const place of [login(env), { file: named ?? MACHINE_FILE, isNamed: named !== undefined }]) {
        const file = place && readIfPresent(place, !hasZone() || !sources.some(hasAddresses), log);
        if (!file)
            continue;
        if (process.platform === "win32" && !named && place.file === MACHINE_FILE)
            log.warnOnce(UNTRUSTED_FILE);
        files.push(file);
        const mayBeTest = addressesInUse(sources).some((address) => address.isLoopback && !lists(file, address));
        if (!mayBeTest && !isOfOtherCluster(file, sources))
            sources.push({ ...file, zone: undefined });
    }
    for (const file of files) {
        if (!isOfOtherCluster(file, sources))
            sources.push({ ...file, apiKey: undefined, discovery: undefined, proxy: undefined });
        else if (file.zone && sources.every(({ zone }) => zone === undefined)) {
            const effect = `its zone ${file.zone} does not apply. Set TENURE_ZONE to choose the zone`;
            log.warnOnce(`${file.file} is skipped, because its API key is of another cluster: ${effect}`);
        }
    }
    const unused = given.zone === "" && sources.find(({ zone }) => zone)?.zone;
    if (unused)
        log.warnOnce(`the empty option zone means the zone default, not ${unused}: name a zone, or omit it`);
    return sources;
}
export function clientFile(env) {
    return bare(env["TENURE_CLIENT_FILE"]?.replace(BLOCKED, ""));
}
function addressesInUse(sources) {
    return addressesIn(sources.find(hasAddresses) ?? {});
}
function addressesIn({ urls, endpoints }) {
    return [...addressesOf(urls, { isNative: false }), ...addressesOf(endpoints, { isNative: true })];
}
function isOfOtherCluster(file, sources) {
    if (addressesInUse(sources).some((address) => lists(file, address)))
        return false;
    const ours = authorityOf(sources.find(({ apiKey }) => apiKey !== undefined));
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
        proxy: bare(env["TENURE_PROXY"]),
        discovery: switchOf("TENURE_DISCOVERY", bare(env["TENURE_DISCOVERY"])),
    };
}
export function switchOf(name, value) {
    if (value === undefined)
        return undefined;
    const text = Array.isArray(value) ? "" : String(value);
    if (/^(true|yes|on|1)$/i.test(text))
        return true;
    if (/^(false|no|off|0)$/i.test(text))
        return false;
    throw new TypeError(`${name} must be true or false`);
}
function login(env) {
    const named = env["XDG_CONFIG_HOME"] ?? "";
    if (isAbsolute(named))
        return { file: join(named, "tenure/client.toml"), home: named };
    try {
        const home = env["HOME"] || homedir();
        return isAbsolute(home) ? { file: join(home, ".config/tenure/client.toml"), home } : undefined;
    }
    catch {
        return undefined;
    }
}
function readIfPresent({ file, isNamed, home }, isNeeded, log) {
    try {
        return readFile(file, log);
    }
    catch (error) {
        const { code } = error;
        const isAbsent = code === "ENOENT" || code === "ENOTDIR";
        if (!code || (isAbsent && isNamed))
            throw error;
        if (isAbsent || !isNeeded)
            return undefined;
        if (!home || mayEnter(home))
            throw error;
        log.warnOnce(`${file} is skipped, because this process may not enter ${home}: set HOME or XDG_CONFIG_HOME`);
        return undefined;
    }
}
function mayEnter(folder) {
    try {
        return statSync(`${folder}/.`).isDirectory();
    }
    catch {
        return false;
    }
}
function readFile(file, log) {
    const source = { file };
    for (const { path, value, place } of parseToml(readText(file), file)) {
        const key = path.find((part) => KEYS.includes(part));
        const name = withoutKeys(path.join("."));
        if (!key)
            log.warnOnce(`${file}: the setting ${name} is unknown, and ignored: use ${KEYS.join(", ")}`);
        else if (path.length > 1 || value === undefined)
            throw new TypeError(`${place}: ${name} is a table, or in one: write ${key} = … above all tables`);
        else if (key === "discovery")
            source.discovery = switchOf(`${place}: discovery`, value);
        else if (key === "urls" || key === "endpoints")
            source[key] = addressList(`${place}: ${key}`, value);
        else
            source[key === "zone" || key === "proxy" ? key : "apiKey"] = textOf(`${place}: ${key}`, value);
        if (key === "zone" && !source.zone)
            log.warnOnce(`${file}: the zone is empty, and ignored: name one, or remove it`);
    }
    source.apiKey = source.apiKey?.replace(/^@(?!~\/)(.*)/s, (_, path) => `@${resolve(dirname(file), path)}`);
    return source;
}
function textOf(name, value) {
    if (typeof value === "string")
        return bare(value);
    throw new TypeError(`${name} must be text in quotes`);
}
function addressList(name, value) {
    const texts = (Array.isArray(value) ? value : [value]).map((each) => textOf(name, each) ?? "");
    try {
        addressesOf(texts, { isNative: false });
    }
    catch (error) {
        throw new TypeError(`${name}: ${error.message}`, { cause: error });
    }
    return bare(texts.join());
}
