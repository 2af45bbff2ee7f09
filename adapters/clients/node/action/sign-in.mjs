// Exchanges the job's ID token for an API key, and renews that. Clients read the key's file for each request.
import { randomUUID } from "node:crypto";
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { hasCode } from "../dist/cjs/errors.js";
import { requestIdToken } from "./id-token.mjs";
import { connect } from "./inputs.mjs";
import { command, input, log, messageOf, variable } from "./runner.mjs";

/** @import { Client } from "../dist/cjs/index.js" */
/** @typedef {{ user: string, name: string, api_key: string, remaining_ms: number }} SignedKey */
/** @typedef {{ keyFile: string, warningFile: string, user?: string, lifeMs: number, expiresAt: number }} Login */

const RETRY_MS_MAX = 60_000;

/** Later clients of this step, and of those that get its variables, have the key.
 * @type {(client: Client, signal: AbortSignal) => Promise<Login>} */
export async function signIn(client, signal) {
    const advice = "set api-key, or sign in with an https:// URL and `permissions: { id-token: write }`";
    if (!process.env["ACTIONS_ID_TOKEN_REQUEST_URL"] || !client.urls.every((url) => url.startsWith("https:")))
        throw new Error(`the cluster requires an API key (unauthenticated): ${advice}`);
    const stem = join(variable("RUNNER_TEMP"), `tenure-login-${randomUUID()}`);
    const user = input("user") ?? (process.env["TENURE_LOGIN_USER"]?.trim() || undefined);
    const login = { keyFile: `${stem}.key`, warningFile: `${stem}.warning`, user, lifeMs: 0, expiresAt: 0 };
    await exchange(client, login, signal);
    return login;
}

/** @type {(client: Client, login: Login, signal?: AbortSignal) => Promise<void>} */
async function exchange(client, login, signal) {
    const audience = String(client.urls[0]).replace(/\/+$/, "");
    const body = { id_token: await requestIdToken(audience, signal), user: login.user };
    /** @type {Promise<{ keys: [SignedKey, ...SignedKey[]] }>} */
    const answer = client.request("POST", "/v1/login", { body, signal });
    const { keys } = await answer.catch((error) => {
        const advice = `set api-key, or add a trust rule with the audience ${audience}. The server's log has the reason`;
        throw hasCode(error, "unauthenticated") ? new Error(`the cluster refuses the ID token: ${advice}`) : error;
    });
    if (keys.length > 1) throw new Error(`set the input user to one of ${keys.map(({ user }) => user).join(", ")}`);
    const [{ user, name, api_key, remaining_ms }] = keys;
    command("add-mask", api_key);
    writeFileSync(`${login.keyFile}.${process.pid}`, api_key, { mode: 0o600 });
    renameSync(`${login.keyFile}.${process.pid}`, login.keyFile);
    rmSync(login.warningFile, { force: true });
    process.env["INPUT_API-KEY"] = `@${login.keyFile}`;
    Object.assign(login, { user, lifeMs: remaining_ms, expiresAt: Date.now() + remaining_ms });
    log(`signed in as ${name}`);
}

/** Repeats a call with a new key if the cluster refuses the old one, whose trust rule may have been replaced.
 * @type {<T>(client: Client, login: Login | undefined, call: () => Promise<T>, signal?: AbortSignal) => Promise<T>} */
export async function withSignIn(client, login, call, signal) {
    try {
        return await call();
    } catch (error) {
        if (!login || !hasCode(error, "unauthenticated")) throw error;
        await exchange(client, login, signal).catch(() => Promise.reject(error));
        return call();
    }
}

/** Renews the key at half of its life, until the signal aborts.
 * @type {(client: Client, login: Login, signal: AbortSignal) => Promise<void>} */
export async function keepSignedIn(client, login, signal) {
    while (!signal.aborted) {
        const retryMs = Math.min(login.lifeMs / 10, RETRY_MS_MAX);
        await setTimeout(Math.max(login.expiresAt - login.lifeMs / 2 - Date.now(), retryMs), undefined, { signal })
            .then(() => exchange(client, login, signal))
            .catch((error) => signal.aborted || warnOfExpiry(login, error))
            .catch((error) => console.error(messageOf(error))); // the disk may be full
    }
}

/** The renewer cannot write to the job's log, so later steps repeat the warning.
 * @type {(login: Login, error: unknown) => void} */
function warnOfExpiry({ warningFile, expiresAt }, error) {
    const text = `cannot renew the sign-in, which ends at ${new Date(expiresAt).toISOString()}: ${messageOf(error)}`;
    if (!existsSync(warningFile)) command("warning", text);
    writeFileSync(warningFile, text);
}

/** @param {Login} login */
export function repeatWarning({ warningFile }) {
    if (existsSync(warningFile)) command("warning", readFileSync(warningFile, "utf8"));
}

/** A step may have emptied RUNNER_TEMP.
 * @param {Login} login */
export async function restoreKey(login) {
    if (existsSync(login.keyFile)) return;
    delete process.env["INPUT_API-KEY"];
    await exchange(connect(), login);
}
