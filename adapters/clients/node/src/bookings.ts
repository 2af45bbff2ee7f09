// Bookings that wait without a client.
import type { Pairs } from "./names.js";
import { newKey } from "./net/request.js";
import type { Transport } from "./net/transport.js";
import type { GrantBody } from "./openapi.js";
import type { PoolBookingOptions } from "./options.js";
import { millis, span, timeoutMillis } from "./time.js";

/** A booking as it was made: granted, or in the wait queue. */
export type Booking =
    { queued: false; name: string; fence: number } | { queued: true; ticket: string; position: number };

type Terms = PoolBookingOptions & { holder: string; labels?: Pairs };

export async function book(transport: Transport, path: string, terms: Terms): Promise<Booking> {
    const { ttl, wait = Infinity, signal, ...rest } = terms;
    const waits = timeoutMillis("wait", wait);
    const times = { ttl: span(millis("ttl", ttl)), wait: waits < Infinity ? span(waits) : undefined };
    const body = { detached: true, ...rest, ...times };
    const request = { method: "POST", path, body, key: newKey(), signal, acceptsTicket: true } as const;
    const { body: answer } = await transport.send<GrantBody | { ticket: string; position: number }>(request);
    if ("fence" in answer) return { queued: false, name: answer.lock, fence: answer.fence };
    return { queued: true, ticket: answer.ticket, position: answer.position };
}

export async function cancel(transport: Transport, body: object, signal?: AbortSignal): Promise<boolean> {
    const request = { method: "DELETE", path: "bookings", body, key: newKey(), signal } as const;
    const { cancelled, released } = (await transport.send<{ cancelled: boolean; released: boolean }>(request)).body;
    return cancelled || released;
}
