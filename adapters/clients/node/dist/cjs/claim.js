"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.acquire = acquire;
exports.adopt = adopt;
// "Wait for a lock" of docs/RETRIES.md, and the adoption of a lock by its token.
const abort_js_1 = require("./abort.js");
const errors_js_1 = require("./errors.js");
const lease_js_1 = require("./lease.js");
const names_js_1 = require("./names.js");
const time_js_1 = require("./time.js");
const transport_js_1 = require("./transport.js");
/** The longest wait that the servers accept. */
const WAIT_MS_MAX = 86_400_000;
/** How long the client tries to withdraw a claim. */
const WITHDRAW_MS = 60_000;
/** A lock with `ttl=connection` looks like a lease with this ttl. Its server renews it within `renewal`. */
const CONNECTION_MS = { ttl: 10_000, renewal: 4000 };
/** Claims until the client has a lease. After a failure no ticket and no grant stays behind. */
async function acquire(transport, claim) {
    const end = (0, time_js_1.now)() + claim.wait;
    for (;;) {
        claim.signal?.throwIfAborted();
        transport.closed.throwIfAborted();
        const key = (0, transport_js_1.newKey)(Infinity); // the servers keep it while the claim waits or holds the lock
        const until = Math.min(end, (0, time_js_1.now)() + WAIT_MS_MAX);
        try {
            return await claimWithKey(transport, claim, key, until);
        }
        catch (error) {
            if (!isRefusal(error))
                await (0, abort_js_1.waitForCleanup)(withdraw(transport, claim, key));
            const hasMissedGrant = (0, errors_js_1.hasCode)(error, "over", "not-held", "lost") && (0, time_js_1.now)() < end + transport.patience;
            const mayWaitLonger = (0, errors_js_1.hasCode)(error, "wait-timeout", "no-item") && until < end;
            if (!hasMissedGrant && !mayWaitLonger)
                throw error;
        }
    }
}
/** Whether the error is a server's answer. */
function isRefusal(error) {
    return error instanceof errors_js_1.TenureError && error.problem !== undefined;
}
async function claimWithKey(transport, claim, key, until) {
    const { path, ttl, renews, mayHaveDelay, signal } = claim;
    const sent = (0, time_js_1.now)();
    // A wait of 0 would end with `held` instead of `wait-timeout`.
    const rest = () => (claim.wait > 0 ? Math.max(1, until - (0, time_js_1.now)()) : 0);
    const body = () => fieldsOf(claim, rest());
    const { body: grant } = await transport.send({ method: "POST", path, body, key, wait: rest(), signal });
    if (path.endsWith(":take") && !grant.item)
        throw new errors_js_1.LockLost("the attempt had ended when its answer arrived");
    const lease = new lease_js_1.Lease(transport, grant, { ttl, renews, mayHaveDelay }, sent);
    // Without renewals too, the time in the queue must not count against the ttl.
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
/**
 * Repeats a claim to learn its ticket or grant, and ends that. Hanging up is not enough: a claim with
 * a key keeps its position, and its grant.
 */
async function withdraw(transport, claim, key) {
    const cleanup = { isCleanup: true, background: true, patience: WITHDRAW_MS };
    const fields = { ...fieldsOf(claim, 0), async: true };
    const again = { method: "POST", path: claim.path, body: fields, key, acceptsTicket: true };
    for (;;) {
        const { body } = await transport.send({ ...again, ...cleanup });
        const target = "ticket" in body ? { path: `tickets/${body.ticket}` } : { path: (0, names_js_1.lockPath)(body.lock), token: body.token };
        try {
            await transport.send({ method: "DELETE", key: (0, transport_js_1.newKey)(), ...target, ...cleanup });
            return;
        }
        catch (error) {
            if (!(0, errors_js_1.hasCode)(error, "no-such-ticket"))
                throw error; // else it may have become a grant
        }
    }
}
function fieldsOf({ fields, ttl }, wait) {
    return { ...fields, ttl: ttl === Infinity ? "none" : (0, time_js_1.span)(ttl), wait: (0, time_js_1.span)(wait) };
}
/** Renews a lease, and refuses one that a server renews too: that ends without notice when a connection closes. */
async function takeOverRenewals(transport, request) {
    const renew = () => transport.send({ ...request, method: "PATCH", isRenewal: true });
    const first = await renew();
    if (first.body.ttl_ms !== CONNECTION_MS.ttl)
        return first;
    const signals = [transport.closed, ...(request.signal ? [request.signal] : [])];
    await (0, abort_js_1.within)(CONNECTION_MS.renewal, [], { signals });
    const second = await renew();
    if (second.body.renewal === (first.body.renewal ?? 0) + 1)
        return second;
    throw new errors_js_1.TenureError("not-leased", `the lock ${second.body.lock} cannot be adopted, because another process renews it: ` +
        "take it without ttl=connection, and with `renew: false`");
}
/** Takes over a grant by its token. A renewal proves that a lease holds, and `:verify` that a static lock does. */
async function adopt(transport, request, renews) {
    const leaseOf = ({ lock, fence }, ttl, isRenewed, sent) => new lease_js_1.Lease(transport, { lock, fence, token: request.token }, { ttl, renews: isRenewed, mayHaveDelay: true }, sent);
    try {
        const renewal = await takeOverRenewals(transport, request);
        const lease = leaseOf(renewal.body, renewal.body.ttl_ms, renews, renewal.sent);
        lease.onRenewed(renewal);
        return started(lease);
    }
    catch (error) {
        if (!(0, errors_js_1.hasCode)(error, "not-leased", "not-held") || !isRefusal(error))
            throw error;
    }
    const { body, sent } = await transport.send({
        ...request,
        method: "POST",
        path: `${request.path}:verify`,
    });
    if (!body.held)
        throw new errors_js_1.LockLost(`the lock ${body.lock} is not held with this token`);
    return started(leaseOf(body, body.remaining_ms ?? Infinity, false, sent));
}
