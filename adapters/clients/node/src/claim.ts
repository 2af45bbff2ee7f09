import { randomUUID } from "node:crypto";
import { LockLost, TenureError, hasCode } from "./errors.js";
import { Lease } from "./lease.js";
import type { AcquireLocksRequest, GrantBody, TakeItemRequest, TicketBody } from "./openapi.js";
import { briefly, now, span } from "./time.js";
import { type Transport, lockPath } from "./transport.js";

/** The longest wait that the servers accept. */
const WAIT_MS_MAX = 86_400_000;
/** How long the client tries to withdraw a claim. */
const WITHDRAW_MS = 60_000;

export interface Terms {
    path: string;
    fields: AcquireLocksRequest | TakeItemRequest;
    ttl: number;
    wait: number;
    renews: boolean;
    signal: AbortSignal | undefined;
}

/** Claims until the client has a lease. After a failure no ticket and no grant stays behind. */
export async function acquire(transport: Transport, terms: Terms): Promise<Lease> {
    const end = now() + terms.wait;
    for (;;) {
        terms.signal?.throwIfAborted();
        const key = randomUUID();
        const until = Math.min(end, now() + WAIT_MS_MAX);
        try {
            return await claim(transport, terms, key, until);
        } catch (error) {
            const isRefused = error instanceof TenureError && error.problem !== undefined;
            if (!isRefused) await briefly(withdraw(transport, terms, key));
            // The grant ended before the client could use it, or the longest wait is over.
            const isMissed = hasCode(error, "over", "not-held", "lost") && now() < end + transport.patience;
            if (!isMissed && !(until < end && hasCode(error, "wait-timeout", "no-item"))) throw error;
        }
    }
}

async function claim(transport: Transport, terms: Terms, key: string, until: number): Promise<Lease> {
    const { path, ttl, renews, signal } = terms;
    const sent = now();
    const wait = () => Math.max(0, until - now());
    const body = () => fieldsOf(terms, wait());
    const answer = await transport.send<GrantBody>({ method: "POST", path, body, key, wait: wait(), signal });
    if (path.endsWith(":take") && !answer.body.item)
        throw new LockLost("the attempt had ended when its answer arrived");
    const lease = new Lease(transport, answer.body, ttl, sent);
    await lease.start(renews, signal);
    if (!lease.holds()) throw lease.signal.reason;
    return lease;
}

/**
 * Repeats a claim to learn its ticket or grant, and ends that. Hanging up is not enough: a claim with
 * a key keeps its position, and its grant.
 */
async function withdraw(transport: Transport, terms: Terms, key: string): Promise<void> {
    const quietly = { background: true, patience: WITHDRAW_MS };
    const again = {
        method: "POST",
        path: terms.path,
        body: { ...fieldsOf(terms, 0), async: true },
        key,
        takesTicket: true,
    } as const;
    for (;;) {
        const { body } = await transport.send<GrantBody | TicketBody>({ ...again, ...quietly });
        const undo =
            "ticket" in body ? { path: `/tickets/${body.ticket}` } : { path: lockPath(body.lock), token: body.token };
        try {
            await transport.send({ method: "DELETE", ...undo, ...quietly });
            return;
        } catch (error) {
            if (!hasCode(error, "no-such-ticket")) throw error; // else it may have become a grant
        }
    }
}

function fieldsOf({ fields, ttl }: Terms, wait: number): Terms["fields"] {
    return { ...fields, ttl: span(ttl), wait: span(wait) };
}
