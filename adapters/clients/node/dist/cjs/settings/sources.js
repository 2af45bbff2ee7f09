"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.UNTRUSTED_FILE = exports.MACHINE_FILE = void 0;
exports.hasAddresses = hasAddresses;
exports.lists = lists;
exports.sourcesOf = sourcesOf;
exports.clientFile = clientFile;
exports.switchOf = switchOf;
// The places that settings come from: the variables, the login, and the machine's file.
const node_fs_1 = require("node:fs");
const node_os_1 = require("node:os");
const node_path_1 = require("node:path");
const isolation_js_1 = require("../isolation.js");
const address_js_1 = require("./address.js");
const credentials_js_1 = require("./credentials.js");
const text_js_1 = require("./text.js");
const toml_js_1 = require("./toml.js");
exports.MACHINE_FILE = "/etc/tenure/client.toml";
exports.UNTRUSTED_FILE = `on Windows, any user may have created ${exports.MACHINE_FILE}: name a file that you trust in TENURE_CLIENT_FILE`;
const KEYS = ["endpoints", "urls", "api_key", "zone", "discovery", "proxy"];
function hasAddresses({ urls, endpoints }) {
    return (urls ?? endpoints) !== undefined;
}
/** Whether the source names this server. */
function lists(source, address) {
    return addressesIn(source).some((each) => each.isSameServer(address));
}
/** The sources that count, the most important first. */
function sourcesOf(given, env, log) {
    const sources = [given, variables(env)];
    const named = clientFile(env);
    const files = [];
    const hasZone = () => [...sources, ...files.filter((file) => !isOfOtherCluster(file, sources))].some(({ zone }) => zone !== undefined);
    for (const place of [login(env), { file: named ?? exports.MACHINE_FILE, isNamed: named !== undefined }]) {
        const file = place && readIfPresent(place, !hasZone() || !sources.some(hasAddresses), log);
        if (!file)
            continue;
        if (process.platform === "win32" && !named && place.file === exports.MACHINE_FILE)
            log.warnOnce(exports.UNTRUSTED_FILE);
        files.push(file);
        const mayBeTest = addressesInUse(sources).some((address) => address.isLoopback && !lists(file, address));
        if (!mayBeTest && !isOfOtherCluster(file, sources))
            sources.push({ ...file, zone: undefined });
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
    if (unused)
        log.warnOnce(`the empty option zone means the zone default, not ${unused}: name a zone, or omit it`);
    return sources;
}
/** The user's value of `TENURE_CLIENT_FILE`. */
function clientFile(env) {
    return (0, text_js_1.bare)(env["TENURE_CLIENT_FILE"]?.replace(isolation_js_1.BLOCKED, ""));
}
function addressesInUse(sources) {
    return addressesIn(sources.find(hasAddresses) ?? {});
}
function addressesIn({ urls, endpoints }) {
    return [...(0, address_js_1.addressesOf)(urls, { isNative: false }), ...(0, address_js_1.addressesOf)(endpoints, { isNative: true })];
}
/** During a rotation of the token key, the API keys of one cluster name two authorities. So an address counts for more. */
function isOfOtherCluster(file, sources) {
    if (addressesInUse(sources).some((address) => lists(file, address)))
        return false;
    const ours = authorityOf(sources.find(({ apiKey }) => apiKey !== undefined));
    return ours !== undefined && ours !== (authorityOf(file) ?? ours);
}
function authorityOf(source) {
    try {
        return (0, credentials_js_1.authorityIn)((0, credentials_js_1.apiKeyOf)(source?.apiKey)());
    }
    catch {
        return undefined; // a user with a key of their own may not be allowed to read the machine's
    }
}
function variables(env) {
    return {
        urls: (0, text_js_1.bare)(env["TENURE_URLS"]),
        endpoints: (0, text_js_1.bare)(env["TENURE_ENDPOINTS"]),
        apiKey: (0, text_js_1.bare)(env["TENURE_API_KEY"]),
        zone: (0, text_js_1.bare)(env["TENURE_ZONE"]),
        proxy: (0, text_js_1.bare)(env["TENURE_PROXY"]),
        discovery: switchOf("TENURE_DISCOVERY", (0, text_js_1.bare)(env["TENURE_DISCOVERY"])),
    };
}
function switchOf(name, value) {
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
    if ((0, node_path_1.isAbsolute)(named))
        return { file: (0, node_path_1.join)(named, "tenure/client.toml"), home: named };
    try {
        const home = env["HOME"] || (0, node_os_1.homedir)();
        return (0, node_path_1.isAbsolute)(home) ? { file: (0, node_path_1.join)(home, ".config/tenure/client.toml"), home } : undefined;
    }
    catch {
        return undefined; // the account has no home directory
    }
}
/** `isNeeded`: the addresses or the zone could come from this file. */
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
        return (0, node_fs_1.statSync)(`${folder}/.`).isDirectory();
    }
    catch {
        return false;
    }
}
function readFile(file, log) {
    const source = { file };
    for (const { path, value, place } of (0, toml_js_1.parseToml)((0, text_js_1.readText)(file), file)) {
        const key = path.find((part) => KEYS.includes(part));
        const name = (0, text_js_1.withoutKeys)(path.join("."));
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
    source.apiKey = source.apiKey?.replace(/^@(?!~\/)(.*)/s, (_, path) => `@${(0, node_path_1.resolve)((0, node_path_1.dirname)(file), path)}`);
    return source;
}
function textOf(name, value) {
    if (typeof value === "string")
        return (0, text_js_1.bare)(value);
    throw new TypeError(`${name} must be text in quotes`);
}
function addressList(name, value) {
    const texts = (Array.isArray(value) ? value : [value]).map((each) => textOf(name, each) ?? "");
    try {
        (0, address_js_1.addressesOf)(texts, { isNative: false });
    }
    catch (error) {
        throw new TypeError(`${name}: ${error.message}`, { cause: error });
    }
    return (0, text_js_1.bare)(texts.join());
}
