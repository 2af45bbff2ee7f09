"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isOnlyLowerPortOpen = isOnlyLowerPortOpen;
const node_net_1 = require("node:net");
const abort_js_1 = require("../abort.js");
const time_js_1 = require("../time.js");
const schedule_js_1 = require("./schedule.js");
const HEAD_START_MS = 250;
/** Two ports race, since a firewall may drop the packets of either. The lower starts if `port` fails or is late. */
async function isOnlyLowerPortOpen(host, port, options) {
    const sockets = [];
    const accepts = (port) => new Promise((resolve) => {
        sockets.push((0, node_net_1.connect)({ host, port }, () => resolve(true)).on("error", () => resolve(false)));
    });
    try {
        const began = (0, time_js_1.now)();
        const named = accepts(port);
        if (await (0, abort_js_1.within)(HEAD_START_MS, [named], options))
            return false;
        const lower = accepts(port - 1);
        if (await (0, abort_js_1.within)(schedule_js_1.TIMEOUT_MS.most, [named, lower.then(() => false)], options))
            return false;
        // An open port takes about as long as a refusal.
        return (await (0, abort_js_1.within)((0, time_js_1.now)() - began + HEAD_START_MS, [lower], options)) ?? false;
    }
    finally {
        for (const socket of sockets)
            socket.destroy();
    }
}
