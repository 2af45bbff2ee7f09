import * as http from "node:http";
import * as https from "node:https";
const IDLE_MS = 50_000;
const ADDRESS_MS = 2000;
function agents(keepAlive) {
    const options = { keepAlive, timeout: IDLE_MS, autoSelectFamilyAttemptTimeout: ADDRESS_MS };
    return { http: new http.Agent(options), https: new https.Agent(options) };
}
const pooled = agents(true);
const unpooled = agents(false);
export function agentFor(url, needsNewConnection) {
    return (needsNewConnection ? unpooled : pooled)[url.protocol === "https:" ? "https" : "http"];
}
export function closeIdleConnections(url) {
    const port = url.port || (url.protocol === "https:" ? 443 : 80);
    const prefix = `${url.hostname.replace(/^\[|\]$/g, "")}:${port}:`;
    for (const [name, sockets = []] of Object.entries(agentFor(url, false).freeSockets)) {
        if (name.startsWith(prefix))
            for (const socket of [...sockets])
                socket.destroy();
    }
}
