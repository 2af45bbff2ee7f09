import { within } from "../abort.js";
import { now } from "../time.js";
export const CHECK_MS = { connect: 1000, answer: 4000 };
export async function checkReady(server, group, signal) {
    const options = { signals: [signal], background: true };
    let sent = now();
    const exchange = server.send({
        method: "GET",
        path: "/readyz",
        isAnonymous: true,
        background: true,
        bypassesPool: server.place.role === "configured",
        onWrite: () => (sent = now()),
    });
    exchange.answer.catch(() => { });
    try {
        let answer = await within(CHECK_MS.connect, [exchange.answer], options);
        if (!exchange.isConnecting)
            answer ??= await within(CHECK_MS.answer, [exchange.answer], options);
        if (answer?.status !== 200 || answer.headers["tenure-group"] !== group)
            throw new Error(`it is not a ready server of the group ${group}`);
        return now() - sent;
    }
    finally {
        exchange.close();
    }
}
