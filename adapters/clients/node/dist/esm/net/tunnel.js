import { request } from "node:http";
import { portOf } from "../settings/address.js";
export class ProxyFailure extends Error {
}
export class ProxyRejection extends ProxyFailure {
}
export function openTunnel(socket, proxy, url) {
    const path = `${url.hostname}:${portOf(url)}`;
    const headers = { Host: path, Connection: "keep-alive", ...proxy.headers() };
    return new Promise((resolve, reject) => {
        request({ method: "CONNECT", path, headers, createConnection: () => socket })
            .on("error", ({ message }) => reject(new ProxyFailure(message)))
            .on("connect", ({ statusCode }) => {
            if (statusCode === 200)
                return resolve(socket);
            socket.destroy();
            reject(refusalOf(statusCode));
        })
            .end();
    });
}
function refusalOf(status) {
    const what = `the proxy answers ${status}`;
    return status === 407 || status === 401
        ? new ProxyRejection(`${what}: check the credentials in TENURE_PROXY, as in http://USER:PASSWORD@HOST:PORT`)
        : new ProxyFailure(`${what}: check that it allows and reaches this host and port`);
}
