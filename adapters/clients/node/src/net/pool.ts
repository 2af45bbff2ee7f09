// The connections that all clients of a process share. Idle ones keep no process alive.
import * as http from "node:http";
import * as https from "node:https";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import { callbackify } from "node:util";
import { hostOf, portOf } from "../settings/address.js";
import type { ForwardProxy } from "../settings/proxy.js";
import { CANNOT_CHECK, CLUSTER_NAME, Untrusted, isCertifiedBy } from "./authority.js";

/** A server closes a connection after 60 s of silence. */
const IDLE_MS = 50_000;
const NOT_OF_CLUSTER =
    "its certificate is not trusted, and not from the API key's cluster: check the address and the key, or set ca or TENURE_CA";

/** Where a connection leads, and what its server must prove. Connections that differ in this are kept apart. */
export interface Route {
    url: URL;
    /** That of the proxy, if there is one. */
    ip: string;
    proxy?: ForwardProxy;
    ca?: string;
    /** The ID of the authority to trust, instead of `ca` and the system's. */
    authority?: string;
}

/** What a request needs of its connection, beside the route. */
interface Use {
    isReserved: boolean;
    bypassesPool: boolean;
    /** Connects through the route's proxy. */
    tunnel?: () => Promise<Socket>;
}

type Options = https.RequestOptions & Pick<Route, "authority"> & Partial<Use> & { proxyId?: string };

/** The connections that may carry no request yet, and the event after which they may. */
const unready = new WeakMap<Duplex, "connect" | "checked">();
/** The connections that `TlsAgent` checks. */
const supervised = new WeakSet<Duplex>();

function connecting(socket: Duplex): Duplex {
    unready.set(socket, "connect");
    return socket.once("connect", () => unready.delete(socket));
}

class PlainAgent extends http.Agent {
    override getName(options: Options = {}): string {
        return `${super.getName(options)}:${options.bypassesPool}`;
    }

    override createConnection(options: Options): Duplex {
        return connecting(super.createConnection(options)!);
    }
}

class TlsAgent extends https.Agent {
    override getName(options: Options = {}): string {
        const { authority, isReserved, bypassesPool, proxyId } = options;
        return `${super.getName(options)}:${authority}:${isReserved}:${bypassesPool}:${proxyId}`;
    }

    override createConnection(
        options: Options,
        done: (error: Error | null, socket: Duplex) => void,
    ): Duplex | undefined {
        if (!options.tunnel) return this.#startTls(options);
        const connect = async () => this.#startTls({ ...options, socket: await options.tunnel!() });
        callbackify(connect)(done);
        return undefined;
    }

    #startTls(options: Options & { socket?: Socket }): Duplex {
        const { authority } = options;
        const socket = super.createConnection({
            ...options,
            ...(authority && { rejectUnauthorized: false }),
        }) as TLSSocket;
        if (!authority && !socket.encrypted) return connecting(socket); // the program has replaced the TLS of Node.js
        supervised.add(socket);
        unready.set(socket, "checked");
        socket.cork(); // an HTTP mock that passes a request on writes it at once
        return socket.once("secureConnect", () => {
            if (authority && !isCertifiedBy(authority, socket.getPeerCertificate(true))) {
                // Deno hides the uses of a certificate, and nock 15 all of it.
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
    // `TlsAgent` checks the chain itself, and a resumed session would have none.
    // If a runtime copies these options and skips that check, the empty `ca` makes the handshake fail.
    cluster: new TlsAgent({
        ...POOLING,
        servername: CLUSTER_NAME,
        rejectUnauthorized: true,
        ca: [],
        maxCachedSessions: 0,
    }),
};

/** The options of a request that select its connection. */
export function connectionFor({ url, ip, proxy, ca, authority }: Route, use: Use): Options {
    const agent = url.protocol === "http:" ? agents.plain : authority ? agents.cluster : agents.tls;
    const hostname = proxy ? hostOf(url) : ip; // the certificate of an IP address is checked against this
    const options: Options = { protocol: url.protocol, hostname, port: portOf(url), agent };
    if (ca !== undefined) options.ca = ca;
    if (authority) options.authority = authority;
    if (proxy) options.proxyId = proxy.id;
    if (use.tunnel) options.tunnel = use.tunnel;
    if (use.isReserved) options.isReserved = true;
    if (use.bypassesPool) options.bypassesPool = true;
    return options;
}

/** Whether the socket connects without `TlsAgent`: it is from another agent, or an imitation as in Bun 1.3. */
export function skipsCheck(socket: Duplex): boolean {
    return socket instanceof TLSSocket ? !supervised.has(socket) : !(socket instanceof Socket);
}

/**
 * Calls `write` when the socket is connected, and with TLS only after its server has passed the check.
 * The socket of an HTTP mock is ready at once: it asks the agent for a connection when it has seen the request.
 */
export function whenReady(socket: Socket, write: () => void): void {
    const event = unready.get(socket);
    if (event) socket.once(event, write);
    else write();
}

export function closeIdleConnections(host: string, port: number): void {
    for (const [name, sockets = []] of Object.values(agents).flatMap((agent) => Object.entries(agent.freeSockets))) {
        if (name.startsWith(`${host}:${port}:`)) for (const socket of [...sockets]) socket.destroy();
    }
}
