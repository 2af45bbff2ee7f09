"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.connectionFor = connectionFor;
exports.whenReady = whenReady;
exports.closeIdleConnections = closeIdleConnections;
// The connections that all clients of a process share. Idle ones keep no process alive.
const http = require("node:http");
const https = require("node:https");
const address_js_1 = require("../settings/address.js");
const authority_js_1 = require("./authority.js");
/** A server closes a connection after 60 s of silence. */
const IDLE_MS = 50_000;
/** The connections whose server has passed its check. */
const secured = new WeakSet();
class TlsAgent extends https.Agent {
    getName(options = {}) {
        return `${super.getName(options)}:${options.authority}`;
    }
    createConnection(options) {
        const { authority } = options;
        const socket = super.createConnection(options);
        return socket.once("secureConnect", () => {
            if (!authority || (0, authority_js_1.isCertifiedBy)(authority, socket.getPeerCertificate(true)))
                return secured.add(socket);
            const advice = "check the address and the key, or set ca or TENURE_CA";
            socket.destroy(new authority_js_1.Untrusted(`its certificate is not trusted, and not from the API key's cluster: ${advice}`));
        });
    }
}
const POOLING = { keepAlive: true, timeout: IDLE_MS };
const agents = {
    plain: new http.Agent(POOLING),
    tls: new TlsAgent(POOLING),
    // `TlsAgent` checks the chain itself, and a resumed session would have none.
    cluster: new TlsAgent({ ...POOLING, servername: authority_js_1.CLUSTER_NAME, rejectUnauthorized: false, maxCachedSessions: 0 }),
};
/** The options of a request that select its connection. */
function connectionFor({ url, ip, ca, authority }) {
    const agent = url.protocol === "http:" ? agents.plain : authority ? agents.cluster : agents.tls;
    return { protocol: url.protocol, hostname: ip, port: (0, address_js_1.portOf)(url), agent, ca, authority };
}
/** Calls `write` when the socket is connected, and with TLS only after its server has passed the check. */
function whenReady(socket, write) {
    if ("encrypted" in socket && !secured.has(socket))
        socket.once("secureConnect", () => secured.has(socket) && write());
    else if (socket.connecting)
        socket.once("connect", write);
    else
        write();
}
function closeIdleConnections(ip, port) {
    for (const [name, sockets = []] of Object.values(agents).flatMap((agent) => Object.entries(agent.freeSockets))) {
        if (name.startsWith(`${ip}:${port}:`))
            for (const socket of [...sockets])
                socket.destroy();
    }
}
