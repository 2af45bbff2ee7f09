// "Wait for a lock" of docs/internals/retries.md, and the adoption of a lock by its token.
import { CLEANUP_MS, within } from "./abort.js";
import { LockLost, TenureError, hasCode } from "./errors.js";
import { Lease, type LeaseTerms } from "./lease.js";
import type { AcquireLocksRequest, GrantBody, RenewedBody, TakeItemRequest } from "./openapi.js";
import type { Answer } from "./net/outcome.js";
import { DAY_MS, now, span } from "./time.js";
import { type Key, newKey } from "./net/request.js";
import type { Transport } from "./net/transport.js";
import type { Withdrawals } from "./withdrawals.js";

/** The longest wait that the servers accept. */
const WAIT_MS_MAX = 30 * DAY_MS;
/** The same while a server is older than version 0.5. */
const SHORT_WAIT_MS_MAX = DAY_MS;
/** How long a call that has failed waits for its withdrawal. */
const WITHDRAWAL_MS = 100;
/** How long after a `timeout` the servers may end the wait. With the withdrawal it stays below a second. */
const VERDICT_MS = 850;
/** How long a claim waits for its attachment. */
const ATTACH_MS = 2000;
/** A lock with `ttl=connection` looks like a lease with this ttl. Its server renews it within `renewal`. */
const CONNECTION_MS = { ttl: 10_000, renewal: 4000 };

export interface Claim extends LeaseTerms {
    path: string;
    fields: AcquireLocksRequest | TakeItemRequest;
    wait: number;
    timeout: number;
    releaseOnExit: boolean;
    signal: AbortSignal | undefined;
}

/** Claims until the client has a lease. After a failure no ticket and no grant stays behind. */
export async function acquire(transport: Transport, withdrawals: Withdrawals, given: Claim): Promise<Lease> {
    const { timeout } = given;
    const wait = Math.min(given.wait, timeout);
    const verdict = wait > 0 || timeout === 0 ? VERDICT_MS : 0;
    const claim = { ...given, wait, deadline: now() + Math.max(timeout, wait + verdict) };
    const end = now() + wait;
    for (;;) {
        claim.signal?.throwIfAborted();
        transport.closed.throwIfAborted();
        const key = newKey(Infinity); // the servers keep it while the claim waits or holds the lock
        const isLong = end - now() > SHORT_WAIT_MS_MAX;
        const isWithinWait = now() < end; // if so, a pause of the process does not make this claim the last
        try {
            return await claimWithKey(transport, claim, key, end);
        } catch (error) {
            const hasMissedGrant =
                hasCode(error, "over", "not-held", "lost") && (isWithinWait || now() < end + transport.patience);
            const mayWaitLonger = hasCode(error, "wait-timeout", "no-item") && isLong && now() < end;
            // The next claim must not find the missed grant in its way.
            const patience = hasMissedGrant ? Math.min(CLEANUP_MS, claim.deadline - now()) : WITHDRAWAL_MS;
            if (!isRefusal(error)) await within(patience, [withdrawals.add(key, claim.ttl === Infinity)]);
            if (!hasMissedGrant && !mayWaitLonger) throw error;
        }
    }
}

/** Whether the error is a server's answer. */
function isRefusal(error: unknown): boolean {
    return error instanceof TenureError && error.problem !== undefined;
}

async function claimWithKey(
    transport: Transport,
    claim: Claim & { deadline: number },
    key: Key,
    until: number,
): Promise<Lease> {
    const { path, ttl, renews, mayHaveDelay, timeout, atLeast, signal, deadline } = claim;
    let sent = Infinity;
    // A wait of 0 would end with `held` instead of `wait-timeout`.
    const rest = () => (claim.wait > 0 ? Math.max(1, until - now()) : 0);
    let isLong = rest() > SHORT_WAIT_MS_MAX;
    const body = () => {
        sent = Math.min(sent, now()); // the time before its first turn does not count against the lease
        const wait = span(Math.min(rest(), isLong ? WAIT_MS_MAX : SHORT_WAIT_MS_MAX));
        return { ...claim.fields, ttl: ttl === Infinity ? "none" : span(ttl), wait };
    };
    const send = () => transport.send<GrantBody>({ method: "POST", path, body, key, wait: rest(), signal, deadline });
    const { body: grant } = await send().catch((error: unknown) => {
        const mayBeTooLong =
            error instanceof TenureError && (error.problem?.field === "wait" || error.code === "invalid");
        if (!isLong || !mayBeTooLong) throw error;
        isLong = false;
        return send(); // with the same key, since a newer server may have queued the claim
    });
    if (path.endsWith(":take") && !grant.item) throw new LockLost("the attempt had ended when its answer arrived");
    const lease = new Lease(transport, grant, { ttl, renews, mayHaveDelay, timeout, atLeast }, sent);
    // Without renewals too, the time in the queue must not count against the ttl.
    const mayRenew = renews || claim.wait > 0 || lease.untilLoss <= 0;
    if (mayRenew && lease.untilRenewal <= 0) await lease.renew({ signal, deadline });
    return claim.releaseOnExit ? attached(started(lease), claim) : started(lease);
}

async function attached(lease: Lease, { signal, deadline }: Claim & { deadline: number }): Promise<Lease> {
    // Without renewals, the wait must leave time for the work.
    const patience = Math.min(ATTACH_MS, deadline - now(), lease.terms.renews ? Infinity : lease.untilLoss / 2);
    await within(patience, [lease.attach()], { signals: signal ? [signal] : [] }).catch((reason: unknown) => {
        lease.stop();
        throw reason;
    });
    lease.throwIfLost();
    return lease;
}

function started(lease: Lease): Lease {
    lease.start();
    lease.throwIfLost();
    return lease;
}

export interface Verified {
    lock: string;
    fence: number;
    held: boolean;
    revoked_ms?: number;
    remaining_ms?: number | null;
}

interface Adoption {
    path: string;
    token: string;
    signal: AbortSignal | undefined;
}

/** Exchanges a grant for one with a new token and fence. Only a retry has the same key, and gets it again. */
export async function adoptExclusively(transport: Transport, request: Adoption, renews: boolean): Promise<Lease> {
    const sent = now();
    try {
        const exchange = { ...request, method: "PATCH", body: { adopt: true }, key: newKey(Infinity) } as const;
        const { body: grant } = await transport.send<GrantBody>(exchange);
        const ttl = grant.ttl_ms ?? Infinity;
        const lease = new Lease(transport, grant, { ttl, renews: renews && ttl < Infinity, mayHaveDelay: true }, sent);
        if (lease.untilRenewal <= 0) await lease.renew({ signal: request.signal });
        return started(lease);
    } catch (cause) {
        if (!hasCode(cause, "not-held", "over")) throw cause;
        throw new LockLost("the grant of this token has ended, or another process has adopted it", { cause });
    }
}

/** Renews a lease, and refuses one that a server renews too: that ends without notice when a connection closes. */
async function takeOverRenewals(transport: Transport, request: Adoption): Promise<Answer<RenewedBody>> {
    const renew = () => transport.send<RenewedBody>({ ...request, method: "PATCH", isRenewal: true });
    const first = await renew();
    if (first.body.ttl_ms !== CONNECTION_MS.ttl) return first;
    const signals = [transport.closed, ...(request.signal ? [request.signal] : [])];
    await within(CONNECTION_MS.renewal, [], { signals });
    const second = await renew();
    if (second.body.renewal === (first.body.renewal ?? 0) + 1) return second;
    throw new TenureError(
        "not-leased",
        `the lock ${second.body.lock} cannot be adopted, because another process renews it: ` +
            "take it without ttl=connection, and with `renew: false`",
    );
}

/** Takes over a grant by its token. A renewal proves that a lease holds, and `:verify` that a static lock does. */
export async function adopt(transport: Transport, request: Adoption, renews: boolean): Promise<Lease> {
    const leaseOf = ({ lock, fence }: Verified | RenewedBody, ttl: number, isRenewed: boolean, sent: number) =>
        new Lease(
            transport,
            { lock, fence, token: request.token },
            { ttl, renews: isRenewed, mayHaveDelay: true },
            sent,
        );
    try {
        const renewal = await takeOverRenewals(transport, request);
        const lease = leaseOf(renewal.body, renewal.body.ttl_ms, renews, renewal.sent);
        lease.onRenewed(renewal);
        return started(lease);
    } catch (error) {
        if (!hasCode(error, "not-leased", "not-held") || !isRefusal(error)) throw error;
    }
    const { body, sent } = await transport.send<Verified>({
        ...request,
        method: "POST",
        path: `${request.path}:verify`,
    });
    if (!body.held) throw new LockLost(`the lock ${body.lock} is not held with this token`);
    return started(leaseOf(body, body.remaining_ms ?? Infinity, false, sent));
}
