import { CLEANUP_MS, within } from "./abort.js";
import { LockLost, TenureError, hasCode } from "./errors.js";
import { Lease } from "./lease.js";
import { DAY_MS, now, span } from "./time.js";
import { newKey } from "./net/request.js";
const WAIT_MS_MAX = 30 * DAY_MS;
const SHORT_WAIT_MS_MAX = DAY_MS;
const WITHDRAWAL_MS = 100;
const VERDICT_MS = 850;
const ATTACH_MS = 2000;
const CONNECTION_MS = { ttl: 10_000, renewal: 4000 };
export async function acquire(transport, withdrawals, given) {
    const { timeout } = given;
    const wait = Math.min(given.wait, timeout);
    const verdict = wait > 0 || timeout === 0 ? VERDICT_MS : 0;
    const claim = { ...given, wait, deadline: now() + Math.max(timeout, wait + verdict) };
    const end = now() + wait;
    for (;;) {
        claim.signal?.throwIfAborted();
        transport.closed.throwIfAborted();
        const key = newKey(Infinity);
        const isLong = end - now() > SHORT_WAIT_MS_MAX;
        const isWithinWait = now() < end;
        try {
            return await claimWithKey(transport, claim, key, end);
        }
        catch (error) {
            const hasMissedGrant = hasCode(error, "over", "not-held", "lost") && (isWithinWait || now() < end + transport.patience);
            const mayWaitLonger = hasCode(error, "wait-timeout", "no-item") && isLong && now() < end;
            const patience = hasMissedGrant ? Math.min(CLEANUP_MS, claim.deadline - now()) : WITHDRAWAL_MS;
            if (!isRefusal(error))
                await within(patience, [withdrawals.add(key, claim.ttl === Infinity)]);
            if (!hasMissedGrant && !mayWaitLonger)
                throw error;
        }
    }
}
function isRefusal(error) {
    return error instanceof TenureError && error.problem !== undefined;
}
async function claimWithKey(transport, claim, key, until) {
    const { path, ttl, renews, mayHaveDelay, timeout, atLeast, signal, deadline } = claim;
    let sent = Infinity;
    const rest = () => (claim.wait > 0 ? Math.max(1, until - now()) : 0);
    let isLong = rest() > SHORT_WAIT_MS_MAX;
    const body = () => {
        sent = Math.min(sent, now());
        const wait = span(Math.min(rest(), isLong ? WAIT_MS_MAX : SHORT_WAIT_MS_MAX));
        return { ...claim.fields, ttl: ttl === Infinity ? "none" : span(ttl), wait };
    };
    const send = () => transport.send({ method: "POST", path, body, key, wait: rest(), signal, deadline });
    const { body: grant } = await send().catch((error) => {
        const mayBeTooLong = error instanceof TenureError && (error.problem?.field === "wait" || error.code === "invalid");
        if (!isLong || !mayBeTooLong)
            throw error;
        isLong = false;
        return send();
    });
    if (path.endsWith(":take") && !grant.item)
        throw new LockLost("the attempt had ended when its answer arrived");
    const lease = new Lease(transport, grant, { ttl, renews, mayHaveDelay, timeout, atLeast }, sent);
    const mayRenew = renews || claim.wait > 0 || lease.untilLoss <= 0;
    if (mayRenew && lease.untilRenewal <= 0)
        await lease.renew({ signal, deadline });
    return claim.releaseOnExit ? attached(started(lease), claim) : started(lease);
}
async function attached(lease, { signal, deadline }) {
    const patience = Math.min(ATTACH_MS, deadline - now(), lease.terms.renews ? Infinity : lease.untilLoss / 2);
    await within(patience, [lease.attach()], { signals: signal ? [signal] : [] }).catch((reason) => {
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
export async function adoptExclusively(transport, request, renews) {
    const sent = now();
    try {
        const exchange = { ...request, method: "PATCH", body: { adopt: true }, key: newKey(Infinity) };
        const { body: grant } = await transport.send(exchange);
        const ttl = grant.ttl_ms ?? Infinity;
        const lease = new Lease(transport, grant, { ttl, renews: renews && ttl < Infinity, mayHaveDelay: true }, sent);
        if (lease.untilRenewal <= 0)
            await lease.renew({ signal: request.signal });
        return started(lease);
    }
    catch (cause) {
        if (!hasCode(cause, "not-held", "over"))
            throw cause;
        throw new LockLost("the grant of this token has ended, or another process has adopted it", { cause });
    }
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
