import { connect } from "node:net";
import { within } from "../abort.js";
import { now } from "../time.js";
import { TIMEOUT_MS } from "./schedule.js";
const HEAD_START_MS = 250;
export async function isOnlyLowerPortOpen(host, port, options) {
    const sockets = [];
    const accepts = (port) => new Promise((resolve) => {
        sockets.push(connect({ host, port }, () => resolve(true)).on("error", () => resolve(false)));
    });
    try {
        const began = now();
        const named = accepts(port);
        if (await within(HEAD_START_MS, [named], options))
            return false;
        const lower = accepts(port - 1);
        if (await within(TIMEOUT_MS.most, [named, lower.then(() => false)], options))
            return false;
        return (await within(now() - began + HEAD_START_MS, [lower], options)) ?? false;
    }
    finally {
        for (const socket of sockets)
            socket.destroy();
    }
}
