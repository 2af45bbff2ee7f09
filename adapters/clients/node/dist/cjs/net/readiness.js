"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.CHECK_MS = void 0;
exports.checkReady = checkReady;
const abort_js_1 = require("../abort.js");
const time_js_1 = require("../time.js");
/** The time to connect is short, because Node.js cannot exit while a socket connects, not even after `unref`. */
exports.CHECK_MS = { connect: 1000, answer: 4000 };
/** Rejects unless the server is ready and belongs to the group. Returns the round trip, without the time to connect. */
async function checkReady(server, group, signal) {
    const options = { signals: [signal], background: true };
    let sent = (0, time_js_1.now)();
    const exchange = server.send({
        method: "GET",
        path: "/readyz",
        isAnonymous: true,
        background: true,
        bypassesPool: server.place.role === "configured", // a renewal may need its idle connection
        onWrite: () => (sent = (0, time_js_1.now)()),
    });
    exchange.answer.catch(() => { }); // a closed client does not wait for it
    try {
        let answer = await (0, abort_js_1.within)(exports.CHECK_MS.connect, [exchange.answer], options);
        if (!exchange.isConnecting)
            answer ??= await (0, abort_js_1.within)(exports.CHECK_MS.answer, [exchange.answer], options);
        if (answer?.status !== 200 || answer.headers["tenure-group"] !== group)
            throw new Error(`it is not a ready server of the group ${group}`);
        return (0, time_js_1.now)() - sent;
    }
    finally {
        exchange.close();
    }
}
