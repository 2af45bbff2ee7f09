"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.MACHINE_FILE = void 0;
exports.hasAddresses = hasAddresses;
exports.lists = lists;
exports.sourcesOf = sourcesOf;
exports.switchOf = switchOf;
// The places that settings come from: the variables, the login, and the machine's file.
const node_fs_1 = require("node:fs");
const node_os_1 = require("node:os");
const node_path_1 = require("node:path");
const address_js_1 = require("./address.js");
const credentials_js_1 = require("./credentials.js");
const text_js_1 = require("./text.js");
const toml_js_1 = require("./toml.js");
exports.MACHINE_FILE = "/etc/tenure/client.toml";
const KEYS = ["endpoints", "urls", "api_key", "zone", "discovery"];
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
    const ofOtherClusters = [];
    for (const file of [login(env, log), machineFile(env, log)]) {
        if (!file || !addsTo(sources, file))
            continue;
        const addresses = addressesIn(sources.find(hasAddresses) ?? {});
        if (addresses.some((address) => address.isLoopback && !lists(file, address)))
            continue;
        // During a rotation of the token key, the API keys of one cluster name two authorities.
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
    return [...(0, address_js_1.addressesOf)(urls, { isNative: false }), ...(0, address_js_1.addressesOf)(endpoints, { isNative: true })];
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
        discovery: switchOf("TENURE_DISCOVERY", (0, text_js_1.bare)(env["TENURE_DISCOVERY"])),
    };
}
function switchOf(name, value) {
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
        const folder = (0, node_path_1.isAbsolute)(named) ? named : (0, node_path_1.join)(env["HOME"] || (0, node_os_1.homedir)(), ".config");
        return (0, node_path_1.isAbsolute)(folder) ? readFile((0, node_path_1.join)(folder, "tenure", "client.toml"), log) : undefined;
    }
    catch (error) {
        // The home directory may be missing, or another account's.
        if (error.code)
            return undefined;
        throw error;
    }
}
function machineFile(env, log) {
    const named = (0, text_js_1.bare)(env["TENURE_CLIENT_FILE"]);
    return named || (0, node_fs_1.existsSync)(exports.MACHINE_FILE) ? readFile(named ?? exports.MACHINE_FILE, log) : undefined;
}
function readFile(file, log) {
    const table = (0, toml_js_1.parseToml)((0, text_js_1.readText)(file), file);
    for (const key of table.keys()) {
        if (KEYS.includes(key))
            continue;
        log.warnOnce(`${file}: the setting ${(0, text_js_1.withoutKeys)(key)} is unknown, and ignored: use ${KEYS.join(", ")}`);
    }
    const text = (key) => {
        const value = table.get(key);
        if (value === undefined || typeof value === "string")
            return (0, text_js_1.bare)(value);
        throw new TypeError(`${file}: ${key} must be text in quotes`);
    };
    const list = (key) => {
        const value = table.get(key);
        const addresses = Array.isArray(value) ? (0, text_js_1.bare)(value.join()) : text(key);
        try {
            (0, address_js_1.addressesOf)(addresses, { isNative: false });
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
        apiKey: text("api_key")?.replace(/^@(?!~\/)(.*)/s, (_, path) => `@${(0, node_path_1.resolve)((0, node_path_1.dirname)(file), path)}`),
        zone: text("zone"),
        discovery: switchOf(`${file}: discovery`, table.get("discovery")),
    };
}
