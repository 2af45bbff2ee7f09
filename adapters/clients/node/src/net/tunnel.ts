// A connection through a forward proxy, with errors that tell its refusals from those of the server.
import { request } from "node:http";
import type { Socket } from "node:net";
import { portOf } from "../settings/address.js";
import type { ForwardProxy } from "../settings/proxy.js";

/** The proxy has not connected the client to the server. */
export class ProxyFailure extends Error {}

/** The proxy wants other credentials. */
export class ProxyRejection extends ProxyFailure {}

/** Asks the proxy at the other end of `socket` to connect it to `url`. */
export function openTunnel(socket: Socket, proxy: ForwardProxy, url: URL): Promise<Socket> {
    const path = `${url.hostname}:${portOf(url)}`;
    const headers = { Host: path, Connection: "keep-alive", ...proxy.headers() };
    return new Promise((resolve, reject) => {
        request({ method: "CONNECT", path, headers, createConnection: () => socket })
            .on("error", ({ message }) => reject(new ProxyFailure(message)))
            .on("connect", ({ statusCode }) => {
                if (statusCode === 200) return resolve(socket);
                socket.destroy();
                reject(refusalOf(statusCode));
            })
            .end();
    });
}

/** Tinyproxy answers 401 to a wrong password. */
function refusalOf(status: number | undefined): ProxyFailure {
    const what = `the proxy answers ${status}`;
    return status === 407 || status === 401
        ? new ProxyRejection(`${what}: check the credentials in TENURE_PROXY, as in http://USER:PASSWORD@HOST:PORT`)
        : new ProxyFailure(`${what}: check that it allows and reaches this host and port`);
}
