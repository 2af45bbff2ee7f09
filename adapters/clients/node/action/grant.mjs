// Requests about a grant that several processes share. A `Lock` of the client would stop its renewals in an outage,
// as its work stops. A job's steps go on, so only the servers decide whether the grant has ended.
import { randomUUID } from "node:crypto";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { span } from "../dist/cjs/time.js";
import { variable } from "./runner.mjs";

/** @import { Client } from "../dist/cjs/index.js" */
/** @typedef {{ lock: string, fence: number, token?: string, owner?: string }} Grant It has a token or an owner. */
/**
 * @typedef {object} State What the main step passes to the renewer and the post step.
 * @property {Grant} grant
 * @property {number} ttl
 * @property {number} [keep]
 * @property {number} [worker]
 * @property {NodeJS.ProcessEnv} variables Those that configure the client.
 * @property {import("../dist/cjs/net/directory.js").SavedMembers} [members] For when the given addresses fail.
 * @property {string} logFile The renewer's errors.
 * @property {string} stopFile The renewer ends when this file appears.
 */

/** The runner empties RUNNER_TEMP before and after each job (TempDirectoryManager.cs).
 * @param {Grant} grant */
export function newFiles({ fence }) {
    const stem = join(variable("RUNNER_TEMP"), `tenure-${fence}-${randomUUID()}`);
    return { logFile: `${stem}.log`, stopFile: `${stem}.stop` };
}

/** @param {{ fence: number }} holder */
export function isThisJob({ fence }) {
    return readdirSync(variable("RUNNER_TEMP")).some((name) => name.startsWith(`tenure-${fence}-`));
}

/** @type {(lock: string, verb?: string) => string} */
export const pathOf = (lock, verb = "") => `locks/-${verb}?name=${encodeURIComponent(lock)}`;

/** `If-Match` protects a later grant of the same owner.
 * @type {(grant: Grant, body?: object) => import("../dist/cjs/index.js").RequestOptions} */
function withProof({ token, owner, fence }, body) {
    return token ? { token, body } : { body: { ...body, owner }, headers: { "if-match": `"${fence}"` } };
}

/** @type {(client: Client, grant: Grant, ttl: number, signal?: AbortSignal) => Promise<unknown>} */
export function renew(client, grant, ttl, signal) {
    return client.request("PATCH", pathOf(grant.lock), { ...withProof(grant, { ttl: span(ttl) }), signal });
}

/** @type {(client: Client, grant: Grant) => Promise<unknown>} */
export function release(client, grant) {
    return client.request("DELETE", pathOf(grant.lock), withProof(grant));
}
