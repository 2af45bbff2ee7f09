import { waitForCleanup, within } from "./abort.js";
import { LockLost, TenureError, hasCode } from "./errors.js";
import { Lease } from "./lease.js";
import { lockPath } from "./names.js";
import { now, span } from "./time.js";
import { newKey } from "./transport.js";
const WAIT_MS_MAX = 86_400_000;
const WITHDRAW_MS = 60_000;
const CONNECTION_MS = { ttl: 10_000, renewal: 4000 };
export async function acquire(transport, claim) {
    const end = now() + claim.wait;
    for (;;) {
        claim.signal?.throwIfAborted();
        transport.closed.throwIfAborted();
        const key = newKey(Infinity);
        const until = Math.min(end, now() + WAIT_MS_MAX);
        try {
            return await claimWithKey(transport, claim, key, until);
        }
        catch (error) {
            if (!isRefusal(error))
                await waitForCleanup(withdraw(transport, claim, key));
            const hasMissedGrant = hasCode(error, "over", "not-held", "lost") && now() < end + transport.patience;
            const mayWaitLonger = hasCode(error, "wait-timeout", "no-item") && until < end;
            if (!hasMissedGrant && !mayWaitLonger)
                throw error;
        }
    }
}
function isRefusal(error) {
    return error instanceof TenureError && error.problem !== undefined;
}
async function claimWithKey(transport, claim, key, until) {
    const { path, ttl, renews, mayHaveDelay, signal } = claim;
    const sent = now();
    const rest = () => (claim.wait > 0 ? Math.max(1, until - now()) : 0);
    const body = () => fieldsOf(claim, rest());
    const { body: grant } = await transport.send({ method: "POST", path, body, key, wait: rest(), signal });
    if (path.endsWith(":take") && !grant.item)
        throw new LockLost("the attempt had ended when its answer arrived");
    const lease = new Lease(transport, grant, { ttl, renews, mayHaveDelay }, sent);
    const mayRenew = renews || claim.wait > 0 || lease.untilLoss <= 0;
    if (mayRenew && lease.untilRenewal <= 0)
        await lease.renew({ signal });
    return started(lease);
}
function started(lease) {
    lease.start();
    lease.signal.throwIfAborted();
    return lease;
}
async function withdraw(transport, claim, key) {
    const cleanup = { isCleanup: true, background: true, patience: WITHDRAW_MS };
    const fields = { ...fieldsOf(claim, 0), async: true };
    const again = { method: "POST", path: claim.path, body: fields, key, acceptsTicket: true };
    for (;;) {
        const { body } = await transport.send({ ...again, ...cleanup });
        const target = "ticket" in body ? { path: `tickets/${body.ticket}` } : { path: lockPath(body.lock), token: body.token };
        try {
            await transport.send({ method: "DELETE", key: newKey(), ...target, ...cleanup });
            return;
        }
        catch (error) {
            if (!hasCode(error, "no-such-ticket"))
                throw error;
        }
    }
}
function fieldsOf({ fields, ttl }, wait) {
    return { ...fields, ttl: ttl === Infinity ? "none" : span(ttl), wait: span(wait) };
}
async function takeOverRenewals(transport, request) {
    const renew = () => transport.send({ ...request, method: "PATCH", isRenewal: true });
    const first = await renew();
    if (first.body.ttl_ms !== CONNECTION_MS.ttl)
        return first;
    const signals = [transport.closed, ...(request.signal ? [request.signal] : [])];
    await within(CONNECTION_MS.renewal, [], { signals });
    const second = await renew();
    if (second.body.renewal === (first.body.renewal ?? 0) + 1)
        return second;
    throw new TenureError("not-leased", `the lock ${second.body.lock} cannot be adopted, because another process renews it: ` +
        "take it without ttl=connection, and with `renew: false`");
}
export async function adopt(transport, request, renews) {
    const leaseOf = ({ lock, fence }, ttl, isRenewed, sent) => new Lease(transport, { lock, fence, token: request.token }, { ttl, renews: isRenewed, mayHaveDelay: true }, sent);
    try {
        const renewal = await takeOverRenewals(transport, request);
        const lease = leaseOf(renewal.body, renewal.body.ttl_ms, renews, renewal.sent);
        lease.onRenewed(renewal);
        return started(lease);
    }
    catch (error) {
        if (!hasCode(error, "not-leased", "not-held") || !isRefusal(error))
            throw error;
    }
    const { body, sent } = await transport.send({
        ...request,
        method: "POST",
        path: `${request.path}:verify`,
    });
    if (!body.held)
        throw new LockLost(`the lock ${body.lock} is not held with this token`);
    return started(leaseOf(body, body.remaining_ms ?? Infinity, false, sent));
}
