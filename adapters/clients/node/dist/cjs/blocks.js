"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.granted = granted;
exports.currentLock = currentLock;
exports.runBlock = runBlock;
exports.reenter = reenter;
exports.refuseDeadlock = refuseDeadlock;
// The blocks in which the calling code runs. They show when a claim would wait for its own caller.
const node_async_hooks_1 = require("node:async_hooks");
const promises_1 = require("node:timers/promises");
const errors_js_1 = require("./errors.js");
const modes_js_1 = require("./modes.js");
/** What a grant gives. A nested claim may use the servers' spelling of a name too. */
function granted(wanted, { lock, all = [] }) {
    const modes = new Set(wanted.modes.values());
    const parts = all.map((part) => [part.lock, part.mode]);
    // For `any` with several modes, the name may not show which one was granted.
    const mode = wanted.modes.get(lock) ?? (modes.size === 1 ? [...modes][0] : "nl");
    return { ...wanted, modes: new Map([[lock, mode], ...(wanted.isAny ? [] : wanted.modes), ...parts]), isAny: false };
}
const context = new node_async_hooks_1.AsyncLocalStorage();
let blockCount = 0;
function openBlocks() {
    return context.getStore()?.filter(({ lock }) => lock) ?? [];
}
/** The lock of the innermost `withLock`, `wrap` or other block in which the caller runs. */
function currentLock() {
    return openBlocks().at(-1)?.lock;
}
function runBlock(lock, wanted, work) {
    const block = { frame: `tenureBlock${++blockCount}`, lock, wanted };
    const run = async () => {
        try {
            return await context.run([...openBlocks(), block], work);
        }
        finally {
            block.lock = undefined;
        }
    };
    return Object.defineProperty(run, "name", { value: block.frame })();
}
/** The names of the async functions that await the caller, as far as V8's async stack trace shows them. */
function awaitingFrames() {
    const saved = {
        stackTraceLimit: Error.stackTraceLimit,
        prepareStackTrace: Reflect.get(Error, "prepareStackTrace"),
    };
    const prepareStackTrace = (_, sites) => sites.map((site) => site.getFunctionName());
    // Unlike an assignment, `Reflect.set` does not throw if `Error` is frozen.
    const configure = (settings) => Object.entries(settings).map(([key, value]) => Reflect.set(Error, key, value));
    configure({ stackTraceLimit: Infinity, prepareStackTrace });
    const frames = new Error().stack;
    configure(saved);
    return Array.isArray(frames) ? frames : [];
}
/** The caller's locks in the same scope. */
function ownLocks({ scope }) {
    return openBlocks().flatMap(({ frame, lock, wanted }) => lock?.held && wanted?.scope === scope ? { frame, lock, has: wanted } : []);
}
/** Re-enters a lock of the caller's blocks that gives all that is wanted. Permits are never re-entered. */
function reenter(wanted, log) {
    if (wanted.semaphore)
        return undefined;
    const isEnough = (has) => !has.semaphore &&
        (wanted.limits === undefined || wanted.limits === has.limits) &&
        [...wanted.modes][wanted.isAny ? "some" : "every"](([name, mode]) => (0, modes_js_1.covers)(has.modes.get(name) ?? "", mode));
    const outer = ownLocks(wanted).find(({ has }) => isEnough(has));
    if (!outer)
        return undefined;
    // A re-entry sends no request, so it cannot change the grant.
    for (const option of ["atLeast", "lockDelay"]) {
        if (wanted[option] > outer.has[option])
            log.warnOnce(`a re-entry cannot raise ${option}: set it on the outer claim`, outer.lock.name);
    }
    return outer.lock.enter();
}
/** The name of a lock because of which the claim cannot be granted while these locks are held. */
function blockedName({ modes, isAny, semaphore }, own) {
    const blocked = [...modes].filter(([name, mode]) => {
        const held = own.filter(({ has }) => has.modes.has(name)).map(({ has }) => has);
        if (!semaphore)
            return held.some((has) => !has.semaphore && (0, modes_js_1.excludes)(has.modes.get(name), mode));
        const permits = held.reduce((sum, has) => sum + (has.semaphore?.permits ?? 0), 0);
        return permits > 0 && permits + semaphore.permits > semaphore.capacity;
    });
    return isAny && blocked.length < modes.size ? undefined : blocked[0]?.[0];
}
/** Refuses a claim that its own block awaits. Listeners and timers inherit the context too, and get a warning. */
async function refuseDeadlock(wanted, log) {
    if (blockedName(wanted, ownLocks(wanted)) === undefined)
        return;
    await (0, promises_1.setImmediate)(); // by then the callers await this claim, or the block has returned
    const [own, frames] = [ownLocks(wanted), awaitingFrames()];
    const awaiting = own.filter(({ frame }) => frames.includes(frame));
    const certain = blockedName(wanted, awaiting);
    if (certain !== undefined) {
        throw new errors_js_1.TenureError("deadlock", `the block that holds the lock ${certain} awaits another claim for it, which would wait forever: ` +
            "pass `reentrant: true` to enter the lock again");
    }
    const likely = blockedName(wanted, own);
    if (likely === undefined)
        return;
    log.warnOnce(`the lock ${likely} is claimed by work that its own block started, and waits until that block ends: ` +
        "pass `reentrant: true` if the block needs this work, or else `wait` to silence this warning");
}
