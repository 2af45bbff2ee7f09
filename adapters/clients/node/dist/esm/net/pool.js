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
const POOLING = { keepAlive: true, timeout: IDLE_MS };
const agents = {
    plain: new http.Agent(POOLING),
    tls: new TlsAgent(POOLING),
    cluster: new TlsAgent({ ...POOLING, servername: CLUSTER_NAME, rejectUnauthorized: false, maxCachedSessions: 0 }),
};
export function connectionFor({ url, ip, ca, authority }) {
    const agent = url.protocol === "http:" ? agents.plain : authority ? agents.cluster : agents.tls;
    return { protocol: url.protocol, hostname: ip, port: portOf(url), agent, ca, authority };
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
    for (const [name, sockets = []] of Object.values(agents).flatMap((agent) => Object.entries(agent.freeSockets))) {
        if (name.startsWith(`${ip}:${port}:`))
            for (const socket of [...sockets])
                socket.destroy();
    }
}
