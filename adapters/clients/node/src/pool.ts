// The connections that all clients of a process share.
import * as http from "node:http";
import * as https from "node:https";

/** A server closes a connection after 60 s of silence. */
const IDLE_MS = 50_000;

/** How long each address of a name may take to connect. Node's 250 ms are too short for a distant server. */
const ADDRESS_MS = 2000;

function agents(keepAlive: boolean) {
    const options = { keepAlive, timeout: IDLE_MS, autoSelectFamilyAttemptTimeout: ADDRESS_MS };
    return { http: new http.Agent(options), https: new https.Agent(options) };
}

const pooled = agents(true);
const unpooled = agents(false);

/** The agent for a request. It keeps connections with different `ca` apart. Idle ones keep no process alive. */
export function agentFor(url: URL, needsNewConnection: boolean): http.Agent {
    return (needsNewConnection ? unpooled : pooled)[url.protocol === "https:" ? "https" : "http"];
}

export function closeIdleConnections(url: URL): void {
    const port = url.port || (url.protocol === "https:" ? 443 : 80);
    const prefix = `${url.hostname.replace(/^\[|\]$/g, "")}:${port}:`;
    for (const [name, sockets = []] of Object.entries(agentFor(url, false).freeSockets)) {
        if (name.startsWith(prefix)) for (const socket of [...sockets]) socket.destroy();
    }
}
