"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.ProxyRejection = exports.ProxyFailure = void 0;
exports.openTunnel = openTunnel;
// A connection through a forward proxy, with errors that tell its refusals from those of the server.
const node_http_1 = require("node:http");
const address_js_1 = require("../settings/address.js");
/** The proxy has not connected the client to the server. */
class ProxyFailure extends Error {
}
exports.ProxyFailure = ProxyFailure;
/** The proxy wants other credentials. */
class ProxyRejection extends ProxyFailure {
}
exports.ProxyRejection = ProxyRejection;
/** Asks the proxy at the other end of `socket` to connect it to `url`. */
function openTunnel(socket, proxy, url) {
    const path = `${url.hostname}:${(0, address_js_1.portOf)(url)}`;
    const headers = { Host: path, Connection: "keep-alive", ...proxy.headers() };
    return new Promise((resolve, reject) => {
        (0, node_http_1.request)({ method: "CONNECT", path, headers, createConnection: () => socket })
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
/** Tinyproxy answers 401 to a wrong password. */
function refusalOf(status) {
    const what = `the proxy answers ${status}`;
    return status === 407 || status === 401
        ? new ProxyRejection(`${what}: check the credentials in TENURE_PROXY, as in http://USER:PASSWORD@HOST:PORT`)
        : new ProxyFailure(`${what}: check that it allows and reaches this host and port`);
}
