import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { Socket, isIP, isIPv6 } from "node:net";
import { buffer } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { urlToHttpOptions } from "node:url";
import { within } from "../abort.js";
import { TenureError } from "../errors.js";
import { hostOf, portOf } from "../settings/address.js";
import { CLUSTER_NAME, HandshakeFailure, Untrusted, isCertifiedBy } from "./authority.js";
import { CHECK_MS } from "./readiness.js";
const KEEPALIVE_MS = 10_000;
export class Witness {
    ended;
    #fields;
    #tcp;
    #isReset = false;
    constructor(fields) {
        this.#fields = fields;
    }
    reset() {
        this.#isReset = true;
        this.#tcp?.destroy();
    }
    async transmit(route, { method, path, headers }) {
        const { url } = route;
        const socket = await this.#connect(route);
        const request = httpRequest({
            createConnection: () => socket,
            method,
            path: url.pathname.replace(/\/+$/, "") + path,
            auth: urlToHttpOptions(url).auth,
            headers: { host: url.host, connection: "keep-alive", "content-type": "application/json", ...headers },
        }).on("error", () => { });
        if ((await once(request, "socket"))[0] !== socket) {
            request.destroy();
            throw new TenureError("unsupported", "an HTTP mock or agent has replaced its connection");
        }
        request.end(JSON.stringify({ ...this.#fields, client_address: localAddressOf(socket) }));
        const [response] = (await once(request, "response"));
        const head = { status: response.statusCode ?? 0, headers: response.headers };
        if (head.status !== 200)
            return { ...head, bytes: await buffer(response) };
        this.ended = new Promise((resolve) => response.resume().once("close", resolve));
        return { ...head, bytes: Buffer.alloc(0) };
    }
    async #connect(route) {
        if (this.#isReset)
            throw new Error("the attempt was given up");
        this.#tcp?.destroy();
        const tcp = (this.#tcp = new Socket().setKeepAlive(true, KEEPALIVE_MS).setNoDelay());
        tcp.on("error", () => { });
        const connected = once(tcp.connect(portOf(route.url), route.ip).unref(), "connect");
        if (!(await within(CHECK_MS.connect, [connected], { background: true })))
            throw new Error("no connection");
        const destroy = tcp.destroy.bind(tcp);
        tcp.destroy = () => Object.assign(tcp, { destroy }).resetAndDestroy();
        const socket = route.url.protocol === "https:" ? await startTls(tcp, route) : tcp;
        socket._final = () => tcp.destroy();
        return socket;
    }
}
async function startTls(tcp, { url, ca, authority }) {
    const host = hostOf(url);
    const trust = authority
        ? { servername: CLUSTER_NAME, ca: [], rejectUnauthorized: false }
        : { servername: isIP(host) ? undefined : host, ca };
    const socket = connectTls({ socket: tcp, host, ...trust });
    await once(socket, "secureConnect").catch(({ message }) => Promise.reject(new HandshakeFailure(message)));
    if (authority && !isCertifiedBy(authority, socket.getPeerCertificate(true)))
        throw new Untrusted("its certificate is not from the API key's cluster");
    return socket;
}
function localAddressOf({ localAddress = "", localPort }) {
    return `${isIPv6(localAddress) ? `[${localAddress.replace(/%.*/, "")}]` : localAddress}:${localPort}`;
}
