// The connections that all clients of a process share. Idle ones keep no process alive.
import * as http from "node:http";
import * as https from "node:https";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { portOf } from "../settings/address.js";
import { CLUSTER_NAME, Untrusted, isCertifiedBy } from "./authority.js";

/** A server closes a connection after 60 s of silence. */
const IDLE_MS = 50_000;

/** Where a connection leads, and what its server must prove. Connections that differ in this are kept apart. */
export interface Route {
    url: URL;
    ip: string;
    ca?: string;
    /** The ID of the authority to trust, instead of `ca` and the system's. */
    authority?: string;
}

type Options = https.RequestOptions & Pick<Route, "authority">;

/** The connections whose server has passed its check. */
const secured = new WeakSet<Duplex>();

class TlsAgent extends https.Agent {
    override getName(options: Options = {}): string {
        return `${super.getName(options)}:${options.authority}`;
    }

    override createConnection(options: Options): Duplex {
        const { authority } = options;
        const socket = super.createConnection(options) as TLSSocket;
        return socket.once("secureConnect", () => {
            if (!authority || isCertifiedBy(authority, socket.getPeerCertificate(true))) return secured.add(socket);
            const advice = "check the address and the key, or set ca or TENURE_CA";
            socket.destroy(
                new Untrusted(`its certificate is not trusted, and not from the API key's cluster: ${advice}`),
            );
        });
    }
}

const POOLING = { keepAlive: true, timeout: IDLE_MS };
const agents = {
    plain: new http.Agent(POOLING),
    tls: new TlsAgent(POOLING),
    // `TlsAgent` checks the chain itself, and a resumed session would have none.
    cluster: new TlsAgent({ ...POOLING, servername: CLUSTER_NAME, rejectUnauthorized: false, maxCachedSessions: 0 }),
};

/** The options of a request that select its connection. */
export function connectionFor({ url, ip, ca, authority }: Route): Options {
    const agent = url.protocol === "http:" ? agents.plain : authority ? agents.cluster : agents.tls;
    return { protocol: url.protocol, hostname: ip, port: portOf(url), agent, ca, authority };
}

/** Calls `write` when the socket is connected, and with TLS only after its server has passed the check. */
export function whenReady(socket: Socket, write: () => void): void {
    if ("encrypted" in socket && !secured.has(socket))
        socket.once("secureConnect", () => secured.has(socket) && write());
    else if (socket.connecting) socket.once("connect", write);
    else write();
}

export function closeIdleConnections(ip: string, port: number): void {
    for (const [name, sockets = []] of Object.values(agents).flatMap((agent) => Object.entries(agent.freeSockets))) {
        if (name.startsWith(`${ip}:${port}:`)) for (const socket of [...sockets]) socket.destroy();
    }
}
