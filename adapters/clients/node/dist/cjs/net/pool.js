"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.connectionFor = connectionFor;
exports.skipsCheck = skipsCheck;
exports.whenReady = whenReady;
exports.closeIdleConnections = closeIdleConnections;
// The connections that all clients of a process share. Idle ones keep no process alive.
const http = require("node:http");
const https = require("node:https");
const node_net_1 = require("node:net");
const node_tls_1 = require("node:tls");
const node_util_1 = require("node:util");
const address_js_1 = require("../settings/address.js");
const authority_js_1 = require("./authority.js");
/** A server closes a connection after 60 s of silence. */
const IDLE_MS = 50_000;
const NOT_OF_CLUSTER = "its certificate is not trusted, and not from the API key's cluster: check the address and the key, or set ca or TENURE_CA";
/** The connections that may carry no request yet, and the event after which they may. */
const unready = new WeakMap();
/** The connections that `TlsAgent` checks. */
const supervised = new WeakSet();
function connecting(socket) {
    unready.set(socket, "connect");
    return socket.once("connect", () => unready.delete(socket));
}
class PlainAgent extends http.Agent {
    getName(options = {}) {
        return `${super.getName(options)}:${options.bypassesPool}`;
    }
    createConnection(options) {
        return connecting(super.createConnection(options));
    }
}
class TlsAgent extends https.Agent {
    getName(options = {}) {
        const { authority, isReserved, bypassesPool, proxyId } = options;
        return `${super.getName(options)}:${authority}:${isReserved}:${bypassesPool}:${proxyId}`;
    }
    createConnection(options, done) {
        if (!options.tunnel)
            return this.#startTls(options);
        const connect = async () => this.#startTls({ ...options, socket: await options.tunnel() });
        (0, node_util_1.callbackify)(connect)(done);
        return undefined;
    }
    #startTls(options) {
        const { authority } = options;
        const socket = super.createConnection({
            ...options,
            ...(authority && { rejectUnauthorized: false }),
        });
        if (!authority && !socket.encrypted)
            return connecting(socket); // the program has replaced the TLS of Node.js
        supervised.add(socket);
        unready.set(socket, "checked");
        socket.cork(); // an HTTP mock that passes a request on writes it at once
        return socket.once("secureConnect", () => {
            if (authority && !(0, authority_js_1.isCertifiedBy)(authority, socket.getPeerCertificate(true))) {
                // Deno hides the uses of a certificate, and nock 15 all of it.
                const isHidden = "deno" in process.versions || !socket.getPeerCertificate()?.raw;
                return socket.destroy(new authority_js_1.Untrusted(isHidden ? authority_js_1.CANNOT_CHECK : NOT_OF_CLUSTER));
            }
            unready.delete(socket);
            socket.uncork();
            socket.emit("checked");
        });
    }
}
const POOLING = { keepAlive: true, timeout: IDLE_MS, maxFreeSockets: Infinity };
const agents = {
    plain: new PlainAgent(POOLING),
    tls: new TlsAgent(POOLING),
    // `TlsAgent` checks the chain itself, and a resumed session would have none.
    // If a runtime copies these options and skips that check, the empty `ca` makes the handshake fail.
    cluster: new TlsAgent({
        ...POOLING,
        servername: authority_js_1.CLUSTER_NAME,
        rejectUnauthorized: true,
        ca: [],
        maxCachedSessions: 0,
    }),
};
/** The options of a request that select its connection. */
function connectionFor({ url, ip, proxy, ca, authority }, use) {
    const agent = url.protocol === "http:" ? agents.plain : authority ? agents.cluster : agents.tls;
    const hostname = proxy ? (0, address_js_1.hostOf)(url) : ip; // the certificate of an IP address is checked against this
    const options = { protocol: url.protocol, hostname, port: (0, address_js_1.portOf)(url), agent };
    if (ca !== undefined)
        options.ca = ca;
    if (authority)
        options.authority = authority;
    if (proxy)
        options.proxyId = proxy.id;
    if (use.tunnel)
        options.tunnel = use.tunnel;
    if (use.isReserved)
        options.isReserved = true;
    if (use.bypassesPool)
        options.bypassesPool = true;
    return options;
}
/** Whether the socket connects without `TlsAgent`: it is from another agent, or an imitation as in Bun 1.3. */
function skipsCheck(socket) {
    return socket instanceof node_tls_1.TLSSocket ? !supervised.has(socket) : !(socket instanceof node_net_1.Socket);
}
/**
 * Calls `write` when the socket is connected, and with TLS only after its server has passed the check.
 * The socket of an HTTP mock is ready at once: it asks the agent for a connection when it has seen the request.
 */
function whenReady(socket, write) {
    const event = unready.get(socket);
    if (event)
        socket.once(event, write);
    else
        write();
}
function closeIdleConnections(host, port) {
    for (const [name, sockets = []] of Object.values(agents).flatMap((agent) => Object.entries(agent.freeSockets))) {
        if (name.startsWith(`${host}:${port}:`))
            for (const socket of [...sockets])
                socket.destroy();
    }
}
