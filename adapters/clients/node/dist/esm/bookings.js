import { newKey } from "./net/request.js";
import { millis, span, timeoutMillis } from "./time.js";
export async function book(transport, path, terms) {
    const { ttl, wait = Infinity, signal, ...rest } = terms;
    const waits = timeoutMillis("wait", wait);
    const times = { ttl: span(millis("ttl", ttl)), wait: waits < Infinity ? span(waits) : undefined };
    const body = { detached: true, ...rest, ...times };
    const request = { method: "POST", path, body, key: newKey(), signal, acceptsTicket: true };
    const { body: answer } = await transport.send(request);
    if ("fence" in answer)
        return { queued: false, name: answer.lock, fence: answer.fence };
    return { queued: true, ticket: answer.ticket, position: answer.position };
}
export async function cancel(transport, body, signal) {
    const request = { method: "DELETE", path: "bookings", body, key: newKey(), signal };
    const { cancelled, released } = (await transport.send(request)).body;
    return cancelled || released;
}
