"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.currentLock = currentLock;
exports.runBlock = runBlock;
exports.coveringLock = coveringLock;
exports.refuseDeadlock = refuseDeadlock;
// The blocks in which the calling code runs. They show when a claim would wait for its own caller.
const node_async_hooks_1 = require("node:async_hooks");
const promises_1 = require("node:timers/promises");
const errors_js_1 = require("./errors.js");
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
/** A lock of the caller's blocks that gives all that is wanted. Permits are never re-entered. */
function coveringLock(wanted) {
    if (wanted.semaphore)
        return undefined;
    const covers = (has) => !has.semaphore &&
        (wanted.shared || !has.shared) &&
        (wanted.limits === undefined || wanted.limits === has.limits) &&
        wanted.names.every((name) => has.names.includes(name));
    return ownLocks(wanted).find(({ has }) => covers(has))?.lock;
}
/** The name of a lock that cannot be granted while these locks are held. */
function blockedName(wanted, own) {
    return wanted.names.find((name) => {
        const held = own.filter(({ has }) => has.names.includes(name)).map(({ has }) => has);
        if (!wanted.semaphore)
            return held.some((has) => !has.semaphore && !(has.shared && wanted.shared));
        const permits = held.reduce((sum, has) => sum + (has.semaphore?.permits ?? 0), 0);
        return permits > 0 && permits + wanted.semaphore.permits > wanted.semaphore.capacity;
    });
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
