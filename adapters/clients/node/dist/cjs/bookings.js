"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.book = book;
exports.cancel = cancel;
const request_js_1 = require("./net/request.js");
const time_js_1 = require("./time.js");
async function book(transport, path, terms) {
    const { ttl, wait = Infinity, signal, ...rest } = terms;
    const waits = (0, time_js_1.timeoutMillis)("wait", wait);
    const times = { ttl: (0, time_js_1.span)((0, time_js_1.millis)("ttl", ttl)), wait: waits < Infinity ? (0, time_js_1.span)(waits) : undefined };
    const body = { detached: true, ...rest, ...times };
    const request = { method: "POST", path, body, key: (0, request_js_1.newKey)(), signal, acceptsTicket: true };
    const { body: answer } = await transport.send(request);
    if ("fence" in answer)
        return { queued: false, name: answer.lock, fence: answer.fence };
    return { queued: true, ticket: answer.ticket, position: answer.position };
}
async function cancel(transport, body, signal) {
    const request = { method: "DELETE", path: "bookings", body, key: (0, request_js_1.newKey)(), signal };
    const { cancelled, released } = (await transport.send(request)).body;
    return cancelled || released;
}
