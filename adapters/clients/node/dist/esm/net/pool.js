import * as http from "node:http";
import * as https from "node:https";
import { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { callbackify } from "node:util";
import { hostOf, portOf } from "../settings/address.js";
import { CANNOT_CHECK, CLUSTER_NAME, Untrusted, isCertifiedBy } from "./authority.js";
const IDLE_MS = 50_000;
const NOT_OF_CLUSTER = "its certificate is not trusted, and not from the API key's cluster: check the address and the key, or set ca or TENURE_CA";
const unready = new WeakMap();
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
        callbackify(connect)(done);
        return undefined;
    }
    #startTls(options) {
        const { authority } = options;
        const socket = super.createConnection({
            ...options,
            ...(authority && { rejectUnauthorized: false }),
        });
        if (!authority && !socket.encrypted)
            return connecting(socket);
        supervised.add(socket);
        unready.set(socket, "checked");
        socket.cork();
        return socket.once("secureConnect", () => {
            if (authority && !isCertifiedBy(authority, socket.getPeerCertificate(true))) {
                const isHidden = "deno" in process.versions || !socket.getPeerCertificate()?.raw;
                return socket.destroy(new Untrusted(isHidden ? CANNOT_CHECK : NOT_OF_CLUSTER));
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
    cluster: new TlsAgent({
        ...POOLING,
        servername: CLUSTER_NAME,
        rejectUnauthorized: true,
        ca: [],
        maxCachedSessions: 0,
    }),
};
export function connectionFor({ url, ip, proxy, ca, authority }, use) {
    const agent = url.protocol === "http:" ? agents.plain : authority ? agents.cluster : agents.tls;
    const hostname = proxy ? hostOf(url) : ip;
    const options = { protocol: url.protocol, hostname, port: portOf(url), agent };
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
export function skipsCheck(socket) {
    return socket instanceof TLSSocket ? !supervised.has(socket) : !(socket instanceof Socket);
}
export function whenReady(socket, write) {
    const event = unready.get(socket);
    if (event)
        socket.once(event, write);
    else
        write();
}
export function closeIdleConnections(host, port) {
    for (const [name, sockets = []] of Object.values(agents).flatMap((agent) => Object.entries(agent.freeSockets))) {
        if (name.startsWith(`${host}:${port}:`))
            for (const socket of [...sockets])
                socket.destroy();
    }
}
