import * as http from "node:http";
import * as https from "node:https";
import { portOf } from "../settings/address.js";
import { CLUSTER_NAME, Untrusted, isCertifiedBy } from "./authority.js";
const IDLE_MS = 50_000;
const secured = new WeakSet();
class TlsAgent extends https.Agent {
    getName(options = {}) {
        return `${super.getName(options)}:${options.authority}`;
    }
    createConnection(options) {
        const { authority } = options;
        const socket = super.createConnection(options);
        return socket.once("secureConnect", () => {
            if (!authority || isCertifiedBy(authority, socket.getPeerCertificate(true)))
                return secured.add(socket);
            const advice = "check the address and the key, or set ca or TENURE_CA";
            socket.destroy(new Untrusted(`its certificate is not trusted, and not from the API key's cluster: ${advice}`));
        });
    }
}
function agents(keepAlive) {
    const options = { keepAlive, timeout: IDLE_MS };
    const ofCluster = { servername: CLUSTER_NAME, rejectUnauthorized: false, maxCachedSessions: 0 };
    return {
        plain: new http.Agent(options),
        tls: new TlsAgent(options),
        cluster: new TlsAgent({ ...options, ...ofCluster }),
    };
}
const pooled = agents(true);
const unpooled = agents(false);
export function connectionFor({ url, ip, ca, authority }, needsNewConnection = false) {
    const { protocol } = url;
    const agent = (needsNewConnection ? unpooled : pooled)[protocol === "http:" ? "plain" : authority ? "cluster" : "tls"];
    return { protocol, hostname: ip, port: portOf(url), agent, ca, authority };
}
export function whenReady(socket, write) {
    if ("encrypted" in socket && !secured.has(socket))
        socket.once("secureConnect", () => secured.has(socket) && write());
    else if (socket.connecting)
        socket.once("connect", write);
    else
        write();
}
export function closeIdleConnections(ip, port) {
    for (const [name, sockets = []] of Object.values(pooled).flatMap((agent) => Object.entries(agent.freeSockets))) {
        if (name.startsWith(`${ip}:${port}:`))
            for (const socket of [...sockets])
                socket.destroy();
    }
}
