"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.acquire = acquire;
exports.adoptExclusively = adoptExclusively;
exports.adopt = adopt;
// "Wait for a lock" of docs/internals/retries.md, and the adoption of a lock by its token.
const abort_js_1 = require("./abort.js");
const errors_js_1 = require("./errors.js");
const lease_js_1 = require("./lease.js");
const time_js_1 = require("./time.js");
const request_js_1 = require("./net/request.js");
/** The longest wait that the servers accept. */
const WAIT_MS_MAX = 30 * time_js_1.DAY_MS;
/** The same while a server is older than version 0.5. */
const SHORT_WAIT_MS_MAX = time_js_1.DAY_MS;
/** How long a call that has failed waits for its withdrawal. */
const WITHDRAWAL_MS = 100;
/** How long after a `timeout` the servers may end the wait. With the withdrawal it stays below a second. */
const VERDICT_MS = 850;
/** How long a claim waits for its attachment. */
const ATTACH_MS = 2000;
/** A lock with `ttl=connection` looks like a lease with this ttl. Its server renews it within `renewal`. */
const CONNECTION_MS = { ttl: 10_000, renewal: 4000 };
/** Claims until the client has a lease. After a failure no ticket and no grant stays behind. */
async function acquire(transport, withdrawals, given) {
    const { timeout } = given;
    const wait = Math.min(given.wait, timeout);
    const verdict = wait > 0 || timeout === 0 ? VERDICT_MS : 0;
    const claim = { ...given, wait, deadline: (0, time_js_1.now)() + Math.max(timeout, wait + verdict) };
    const end = (0, time_js_1.now)() + wait;
    for (;;) {
        claim.signal?.throwIfAborted();
        transport.closed.throwIfAborted();
        const key = (0, request_js_1.newKey)(Infinity); // the servers keep it while the claim waits or holds the lock
        const isLong = end - (0, time_js_1.now)() > SHORT_WAIT_MS_MAX;
        const isWithinWait = (0, time_js_1.now)() < end; // if so, a pause of the process does not make this claim the last
        try {
            return await claimWithKey(transport, claim, key, end);
        }
        catch (error) {
            const hasMissedGrant = (0, errors_js_1.hasCode)(error, "over", "not-held", "lost") && (isWithinWait || (0, time_js_1.now)() < end + transport.patience);
            const mayWaitLonger = (0, errors_js_1.hasCode)(error, "wait-timeout", "no-item") && isLong && (0, time_js_1.now)() < end;
            // The next claim must not find the missed grant in its way.
            const patience = hasMissedGrant ? Math.min(abort_js_1.CLEANUP_MS, claim.deadline - (0, time_js_1.now)()) : WITHDRAWAL_MS;
            if (!isRefusal(error))
                await (0, abort_js_1.within)(patience, [withdrawals.add(key, claim.ttl === Infinity)]);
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
    const { path, ttl, renews, mayHaveDelay, timeout, atLeast, signal, deadline } = claim;
    let sent = Infinity;
    // A wait of 0 would end with `held` instead of `wait-timeout`.
    const rest = () => (claim.wait > 0 ? Math.max(1, until - (0, time_js_1.now)()) : 0);
    let isLong = rest() > SHORT_WAIT_MS_MAX;
    const body = () => {
        sent = Math.min(sent, (0, time_js_1.now)()); // the time before its first turn does not count against the lease
        const wait = (0, time_js_1.span)(Math.min(rest(), isLong ? WAIT_MS_MAX : SHORT_WAIT_MS_MAX));
        return { ...claim.fields, ttl: ttl === Infinity ? "none" : (0, time_js_1.span)(ttl), wait };
    };
    const send = () => transport.send({ method: "POST", path, body, key, wait: rest(), signal, deadline });
    const { body: grant } = await send().catch((error) => {
        const mayBeTooLong = error instanceof errors_js_1.TenureError && (error.problem?.field === "wait" || error.code === "invalid");
        if (!isLong || !mayBeTooLong)
            throw error;
        isLong = false;
        return send(); // with the same key, since a newer server may have queued the claim
    });
    if (path.endsWith(":take") && !grant.item)
        throw new errors_js_1.LockLost("the attempt had ended when its answer arrived");
    const lease = new lease_js_1.Lease(transport, grant, { ttl, renews, mayHaveDelay, timeout, atLeast }, sent);
    // Without renewals too, the time in the queue must not count against the ttl.
    const mayRenew = renews || claim.wait > 0 || lease.untilLoss <= 0;
    if (mayRenew && lease.untilRenewal <= 0)
        await lease.renew({ signal, deadline });
    return claim.releaseOnExit ? attached(started(lease), claim) : started(lease);
}
async function attached(lease, { signal, deadline }) {
    // Without renewals, the wait must leave time for the work.
    const patience = Math.min(ATTACH_MS, deadline - (0, time_js_1.now)(), lease.terms.renews ? Infinity : lease.untilLoss / 2);
    await (0, abort_js_1.within)(patience, [lease.attach()], { signals: signal ? [signal] : [] }).catch((reason) => {
        lease.stop();
        throw reason;
    });
    lease.throwIfLost();
    return lease;
}
function started(lease) {
    lease.start();
    lease.throwIfLost();
    return lease;
}
/** Exchanges a grant for one with a new token and fence. Only a retry has the same key, and gets it again. */
async function adoptExclusively(transport, request, renews) {
    const sent = (0, time_js_1.now)();
    try {
        const exchange = { ...request, method: "PATCH", body: { adopt: true }, key: (0, request_js_1.newKey)(Infinity) };
        const { body: grant } = await transport.send(exchange);
        const ttl = grant.ttl_ms ?? Infinity;
        const lease = new lease_js_1.Lease(transport, grant, { ttl, renews: renews && ttl < Infinity, mayHaveDelay: true }, sent);
        if (lease.untilRenewal <= 0)
            await lease.renew({ signal: request.signal });
        return started(lease);
    }
    catch (cause) {
        if (!(0, errors_js_1.hasCode)(cause, "not-held", "over"))
            throw cause;
        throw new errors_js_1.LockLost("the grant of this token has ended, or another process has adopted it", { cause });
    }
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
