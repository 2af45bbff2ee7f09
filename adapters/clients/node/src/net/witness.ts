// The connection of an attachment. Its server takes a FIN or TLS's close_notify for the end of this process.
import { once } from "node:events";
import { type IncomingMessage, request as httpRequest } from "node:http";
import { Socket, isIP, isIPv6 } from "node:net";
import { buffer } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { urlToHttpOptions } from "node:url";
import { within } from "../abort.js";
import { TenureError } from "../errors.js";
import { hostOf, portOf } from "../settings/address.js";
import { CLUSTER_NAME, HandshakeFailure, Untrusted, isCertifiedBy } from "./authority.js";
import type { Incoming, Outgoing } from "./exchange.js";
import type { Route } from "./pool.js";
import { CHECK_MS } from "./readiness.js";

const KEEPALIVE_MS = 10_000;

/** Sends one request whose response stays open. Only the end of the process closes its connection without a reset. */
export class Witness {
    /** Resolves when the open response has ended, in any way. */
    ended: Promise<unknown> | undefined;
    readonly #fields: object;
    #tcp: Socket | undefined;
    #isReset = false;

    constructor(fields: object) {
        this.#fields = fields;
    }

    reset(): void {
        this.#isReset = true;
        this.#tcp?.destroy();
    }

    /** Returns a refusal with its body, and an open response without. */
    async transmit(route: Route, { method, path, headers }: Outgoing): Promise<Incoming> {
        const { url } = route;
        const socket = await this.#connect(route);
        const request = httpRequest({
            createConnection: () => socket,
            method,
            path: url.pathname.replace(/\/+$/, "") + path,
            auth: urlToHttpOptions(url).auth,
            headers: { host: url.host, connection: "keep-alive", "content-type": "application/json", ...headers },
        }).on("error", () => {}); // a later error ends the response too
        if ((await once(request, "socket"))[0] !== socket) {
            request.destroy();
            throw new TenureError("unsupported", "an HTTP mock or agent has replaced its connection");
        }
        request.end(JSON.stringify({ ...this.#fields, client_address: localAddressOf(socket) }));
        const [response] = (await once(request, "response")) as [IncomingMessage];
        const head = { status: response.statusCode ?? 0, headers: response.headers };
        if (head.status !== 200) return { ...head, bytes: await buffer(response) };
        // With unread data, the kernel would reset the connection at the end of the process.
        this.ended = new Promise((resolve) => response.resume().once("close", resolve));
        return { ...head, bytes: Buffer.alloc(0) };
    }

    async #connect(route: Route): Promise<Socket> {
        if (this.#isReset) throw new Error("the attempt was given up");
        this.#tcp?.destroy();
        const tcp = (this.#tcp = new Socket().setKeepAlive(true, KEEPALIVE_MS).setNoDelay());
        tcp.on("error", () => {}); // the present step reports it
        const connected = once(tcp.connect(portOf(route.url), route.ip).unref(), "connect");
        if (!(await within(CHECK_MS.connect, [connected], { background: true }))) throw new Error("no connection");
        // The HTTP client and TLS destroy the socket at an error, and end it after the server's FIN.
        const destroy = tcp.destroy.bind(tcp);
        tcp.destroy = () => Object.assign(tcp, { destroy }).resetAndDestroy();
        const socket = route.url.protocol === "https:" ? await startTls(tcp, route) : tcp;
        socket._final = () => tcp.destroy();
        return socket;
    }
}

/** The agents of the pool hide their TCP sockets, and only such a socket can be reset. */
async function startTls(tcp: Socket, { url, ca, authority }: Route): Promise<Socket> {
    const host = hostOf(url);
    const trust = authority
        ? { servername: CLUSTER_NAME, ca: [], rejectUnauthorized: false }
        : { servername: isIP(host) ? undefined : host, ca };
    const socket = connectTls({ socket: tcp, host, ...trust });
    await once(socket, "secureConnect").catch(({ message }: Error) => Promise.reject(new HandshakeFailure(message)));
    if (authority && !isCertifiedBy(authority, socket.getPeerCertificate(true)))
        throw new Untrusted("its certificate is not from the API key's cluster");
    return socket;
}

function localAddressOf({ localAddress = "", localPort }: Socket): string {
    return `${isIPv6(localAddress) ? `[${localAddress.replace(/%.*/, "")}]` : localAddress}:${localPort}`;
}
