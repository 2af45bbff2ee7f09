// Requests the job's ID token, by GitHub's "OpenID Connect reference".
import { once } from "node:events";
import { get } from "node:https";
import { createConnection } from "node:net";
import { json } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { onAbort } from "../dist/cjs/abort.js";
import { openTunnel } from "../dist/cjs/net/tunnel.js";
import { Address, hostOf, portOf } from "../dist/cjs/settings/address.js";
import { proxyChoiceOf } from "../dist/cjs/settings/proxy.js";
import { command, messageOf, variable } from "./runner.mjs";

const TIMEOUT_MS = 10_000;
const RETRY_MS = 500;
const ATTEMPTS = 3;

/** @type {(audience: string, signal?: AbortSignal) => Promise<string>} */
export async function requestIdToken(audience, signal) {
    const url = new Address(variable("ACTIONS_ID_TOKEN_REQUEST_URL"));
    url.searchParams.set("audience", audience);
    for (let attempt = 1; ; attempt += 1) {
        try {
            return await requestOnce(url, signal);
        } catch (error) {
            if (attempt === ATTEMPTS)
                throw new Error(`GitHub gives no ID token: ${messageOf(error)}`, { cause: error });
            await setTimeout(attempt * RETRY_MS, undefined, { signal });
        }
    }
}

/** GitHub is behind the runner's proxy, whichever one leads to the cluster.
 * @type {(url: Address, signal?: AbortSignal) => Promise<string>} */
async function requestOnce(url, signal) {
    signal?.throwIfAborted();
    const proxy = proxyChoiceOf("env", "HTTPS_PROXY", process.env)(url);
    const socket = createConnection({ host: hostOf(proxy?.url ?? url), port: portOf(proxy?.url ?? url) });
    // The socket's own option `signal` leaves a listener behind, and Node.js warns of the eleventh.
    const unregister = signal && onAbort(signal, () => socket.destroy(new Error("cancelled")));
    const timer = globalThis.setTimeout(() => socket.destroy(new Error("no answer")), TIMEOUT_MS);
    try {
        if (proxy) await openTunnel(socket, proxy, url);
        const headers = { authorization: `Bearer ${variable("ACTIONS_ID_TOKEN_REQUEST_TOKEN")}` };
        const options = { headers, socket, agent: false };
        const request = get(url, options).on("error", () => {}); // a later error also fails the body
        const [response] = await once(request, "response");
        const { value } = /** @type {{ value?: string }} */ (await json(response).catch(() => ({})));
        if (!value) throw new Error(`status ${response.statusCode}`);
        command("add-mask", value);
        return value;
    } finally {
        unregister?.();
        clearTimeout(timer);
        socket.destroy();
    }
}
