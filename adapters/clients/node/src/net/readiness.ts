import { within } from "../abort.js";
import { now } from "../time.js";
import type { Server } from "./server.js";

/** The time to connect is short, because Node.js cannot exit while a socket connects, not even after `unref`. */
export const CHECK_MS = { connect: 1000, answer: 4000 };

/** Rejects unless the server is ready and belongs to the group. Returns the round trip, without the time to connect. */
export async function checkReady(server: Server, group: string, signal: AbortSignal): Promise<number> {
    const options = { signals: [signal], background: true };
    let sent = now();
    const exchange = server.send({
        method: "GET",
        path: "/readyz",
        isAnonymous: true,
        background: true,
        bypassesPool: server.place.role === "configured", // a renewal may need its idle connection
        onWrite: () => (sent = now()),
    });
    exchange.answer.catch(() => {}); // a closed client does not wait for it
    try {
        let answer = await within(CHECK_MS.connect, [exchange.answer], options);
        if (!exchange.isConnecting) answer ??= await within(CHECK_MS.answer, [exchange.answer], options);
        if (answer?.status !== 200 || answer.headers["tenure-group"] !== group)
            throw new Error(`it is not a ready server of the group ${group}`);
        return now() - sent;
    } finally {
        exchange.close();
    }
}
