// Requests about a grant that several processes share. A `Lock` of the client would stop its renewals in an outage,
// which a job may outlast.
import { span } from "../dist/cjs/time.js";

/** @import { Client } from "../dist/cjs/index.js" */
/** @import { RenewedBody } from "../dist/cjs/openapi.js" */
/** @typedef {{ lock: string, fence: number, token?: string, owner?: string }} Grant It has a token or an owner. */
/** @typedef {Hold & import("./files.mjs").Files} State What the main step passes to the renewer and later steps. */
/**
 * @typedef {object} Hold
 * @property {Grant} grant
 * @property {string[]} names Those by which a later step can name the grant.
 * @property {import("./inputs.mjs").Inputs["stop"]} stop
 * @property {boolean} isMatrix
 * @property {import("./processes.mjs").Process} [renewer] Only where the job's work can be stopped.
 * @property {import("./sign-in.mjs").Login} [login] If the job has signed in.
 * @property {number} ttl
 * @property {number} [keep]
 * @property {number} [worker]
 * @property {NodeJS.ProcessEnv} variables Those that configure the client.
 * @property {import("../dist/cjs/net/directory.js").SavedMembers} [members] For when the given addresses fail.
 */

/** @type {(lock: string, verb?: string) => string} */
export const pathOf = (lock, verb = "") => `locks/-${verb}?name=${encodeURIComponent(lock)}`;

/** `If-Match` protects a later grant of the same owner.
 * @type {(grant: Grant, body?: object) => import("../dist/cjs/index.js").RequestOptions} */
function withProof({ token, owner, fence }, body) {
    return token ? { token, body } : { body: { ...body, owner }, headers: { "if-match": `"${fence}"` } };
}

/** @type {(client: Client, grant: Grant, ttl: number, signal?: AbortSignal) => Promise<RenewedBody>} */
export function renew(client, grant, ttl, signal) {
    return client.request("PATCH", pathOf(grant.lock), { ...withProof(grant, { ttl: span(ttl) }), signal });
}

/** @type {(client: Client, grant: Grant) => Promise<unknown>} */
export function release(client, grant) {
    return client.request("DELETE", pathOf(grant.lock), withProof(grant));
}
