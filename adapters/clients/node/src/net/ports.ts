import { type Socket, connect } from "node:net";
import { type WaitOptions, within } from "../abort.js";
import { now } from "../time.js";
import { TIMEOUT_MS } from "./schedule.js";

const HEAD_START_MS = 250;

/** Two ports race, since a firewall may drop the packets of either. The lower starts if `port` fails or is late. */
export async function isOnlyLowerPortOpen(host: string, port: number, options: WaitOptions): Promise<boolean> {
    const sockets: Socket[] = [];
    const accepts = (port: number) =>
        new Promise<boolean>((resolve) => {
            sockets.push(connect({ host, port }, () => resolve(true)).on("error", () => resolve(false)));
        });
    try {
        const began = now();
        const named = accepts(port);
        if (await within(HEAD_START_MS, [named], options)) return false;
        const lower = accepts(port - 1);
        if (await within(TIMEOUT_MS.most, [named, lower.then(() => false)], options)) return false;
        // An open port takes about as long as a refusal.
        return (await within(now() - began + HEAD_START_MS, [lower], options)) ?? false;
    } finally {
        for (const socket of sockets) socket.destroy();
    }
}
