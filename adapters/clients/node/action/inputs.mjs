// Reads and checks the inputs of action.yml.
import fs from "node:fs";
import { Client } from "../dist/cjs/index.js";
import { directories } from "../dist/cjs/net/directory.js";
import { settingsOf } from "../dist/cjs/settings/settings.js";
import { MACHINE_FILE, UNTRUSTED_FILE } from "../dist/cjs/settings/sources.js";
import { bare } from "../dist/cjs/settings/text.js";
import { DAY_MS, timeoutMillis } from "../dist/cjs/time.js";
import { command, input, variable } from "./runner.mjs";

/** A renewal needs time to try several servers, for 2 s each. */
const LEASE_MS = { min: 10_000, max: 30 * DAY_MS };
const LOCK_DELAY_MS_MAX = 60_000;
const HOLDER_BYTES_MAX = 128;
const NEEDS = { capacity: ["lock"], count: ["labels"], keep: ["owner"], fence: ["lock", "owner"] };
const CLAIM_OPTIONS = ["tolerates", "shared", "limits", "lock-delay"];
const ONLY_TO_HOLD = ["lock", "labels", "capacity", "count", "newest", "owner", "keep", "fence", ...CLAIM_OPTIONS];
const OF_EARLIER_STEP = [...ONLY_TO_HOLD, "endpoints", "zone", "proxy", "user"];
const EXCLUDES = { fence: CLAIM_OPTIONS, verify: ["release", ...OF_EARLIER_STEP], release: OF_EARLIER_STEP };
const CLIENT_VARIABLE =
    /^(INPUT_(ENDPOINTS|API-KEY|ZONE|PROXY)|TENURE_.*|(HTTPS|NO)_PROXY|HOME|USERPROFILE|XDG_CONFIG_HOME)$/i;

/** @typedef {ReturnType<typeof readInputs>} Inputs */
/** @typedef {{ gate: string, number: number }} Run */

/** Masks the API key and a proxy's credentials, which need not come from a secret, and makes a client.
 * @param {import("./grant.mjs").State["members"]} [members] */
export function connect(members) {
    const apiKey = input("api-key");
    for (const key of [apiKey, process.env["TENURE_API_KEY"]?.trim()]) if (key) command("add-mask", key);
    for (const [name, value = ""] of Object.entries(clientVariables())) {
        // With the user, since GitHub drops each output that contains a masked text, and a password may be a word.
        const credentials = /_PROXY$/i.test(name) && /^(?:.*?:\/\/)?(.+@)/.exec(value.trim())?.[1];
        if (credentials) command("add-mask", credentials);
    }
    if (process.platform === "win32" && !bare(process.env["TENURE_CLIENT_FILE"]) && fs.existsSync(MACHINE_FILE))
        throw new Error(UNTRUSTED_FILE);
    const options = clientOptions();
    // A variable that the repository lacks is empty. The client would then lock at a server on the runner.
    if (!settingsOf(options, process.env).isConfigured)
        throw new Error("no cluster is configured: set the input endpoints, or TENURE_ENDPOINTS");
    const client = new Client(options);
    if (members) directories.get(client)?.learnMembers(members);
    return client;
}

function clientOptions(warn = (/** @type {string} */ text) => command("warning", text)) {
    const place = { endpoints: input("endpoints"), zone: input("zone"), proxy: input("proxy") };
    return { ...place, apiKey: input("api-key"), logger: { warn } };
}

export function hasApiKey() {
    const quiet = clientOptions(() => {});
    return settingsOf(quiet, process.env).apiKey() !== undefined;
}

/** The variables from which `connect` takes the cluster, the zone and the user. */
export function clientVariables() {
    return Object.fromEntries(Object.entries(process.env).filter(([name]) => CLIENT_VARIABLE.test(name)));
}

/**
 * The runner evaluates inputs and variables again for the post step (ActionRunner.cs). Later steps may have changed
 * them, and in nested composite actions they can be wrong (actions/runner#2030).
 * @param {NodeJS.ProcessEnv} saved
 */
export function restoreClientVariables(saved) {
    for (const name of Object.keys(clientVariables())) delete process.env[name];
    Object.assign(process.env, saved);
}

export function refuseConflicts() {
    for (const [name, others] of Object.entries(EXCLUDES)) {
        const other = input(name) && others.find(input);
        if (other) throw new Error(`${other} has no effect with ${name}: leave one of them out`);
    }
}

export function readInputs() {
    const lock = input("lock");
    const labels = input("labels");
    const limits = input("limits");
    if ((lock && labels) || !(lock ?? labels ?? limits))
        throw new Error("give exactly one of the inputs lock, labels, verify and release, or only limits");
    if (lock?.includes("\n")) throw new Error("lock has several lines: use one step for each lock");
    for (const [name, others] of Object.entries(NEEDS)) {
        if (input(name) && !others.every(input)) throw new Error(`${name} needs ${others.join(" and ")} too`);
    }
    return {
        lock,
        labels,
        limits,
        count: optional("count", positive),
        tolerates: input("tolerates"),
        isShared: choice("shared", ["true", "false"]) === "true",
        lockDelay: optional("lock-delay", delayMillis),
        stop: choice("stop", ["before-expiry", "when-lost", "never"]) ?? "when-lost",
        isMatrix: Number(input("job-total")) > 1,
        capacity: optional("capacity", positive),
        wait: optional("wait", duration) ?? Infinity,
        ttl: optional("ttl", leaseMillis) ?? 30_000,
        holder: input("holder") ?? runUrl().slice(-HOLDER_BYTES_MAX),
        newest: optional("newest", parseRun),
        skipsOutdated: choice("if-outdated", ["fail", "skip"]) === "skip",
        owner: input("owner"),
        keep: optional("keep", leaseMillis),
        fence: optional("fence", positive),
    };
}

function runUrl() {
    return `${variable("GITHUB_SERVER_URL")}/${variable("GITHUB_REPOSITORY")}/actions/runs/${variable("GITHUB_RUN_ID")}`;
}

/** @type {<T>(name: string, parse: (name: string, text: string) => T) => T | undefined} */
function optional(name, parse) {
    const text = input(name);
    return text === undefined ? undefined : parse(name, text);
}

/** @type {(name: string, text: string) => number} */
function positive(name, text) {
    if (/^[1-9]\d*$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
    throw new Error(`${name} is "${text}": give a whole number above 0`);
}

/** @type {(name: string, text: string) => number} */
function duration(name, text) {
    try {
        return timeoutMillis(name, text);
    } catch {
        throw new Error(`${name} is "${text}": give a time with units, such as 1m30s`);
    }
}

/** @type {(name: string, text: string) => number} */
function leaseMillis(name, text) {
    const ms = duration(name, text);
    if (ms >= LEASE_MS.min && ms <= LEASE_MS.max) return ms;
    throw new Error(`${name} is "${text}": give a time from 10s to 30d`);
}

/** @type {(name: string, text: string) => number} */
function delayMillis(name, text) {
    const ms = duration(name, text);
    if (ms <= LOCK_DELAY_MS_MAX) return ms;
    throw new Error(`${name} is "${text}": give a time of at most 60s`);
}

/** @type {<const T extends string>(name: string, values: T[]) => T | undefined} */
function choice(name, values) {
    const text = input(name);
    const value = values.find((it) => it === text?.toLowerCase());
    if (text && !value) throw new Error(`${name} is "${text}": write ${values.join(" or ")}`);
    return value;
}

/** @type {(name: string, text: string) => Run} */
function parseRun(name, text) {
    const [, gate, number] = /^(.*\S)\s*=\s*(\d+)$/.exec(text) ?? [];
    if (!gate || !number) throw new Error(`${name} is "${text}": write NAME=NUMBER`);
    if (gate === input("lock")) throw new Error(`${name} needs another name than the lock`);
    if (input("fence")) throw new Error(`${name} has no effect with fence: give it to the job that takes the lock`);
    return { gate, number: positive(`the number of ${name}`, number) };
}
