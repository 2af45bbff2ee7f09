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
function openBlocks() {
    return context.getStore()?.filter(({ lock }) => lock) ?? [];
}
/** The lock of the innermost `withLock`, `wrap` or other block in which the caller runs. */
function currentLock() {
    return openBlocks().at(-1)?.lock;
}
async function runBlock(block, work) {
    try {
        return await context.run([...openBlocks(), block], work);
    }
    finally {
        block.lock = undefined;
    }
}
/** The caller's locks in the same scope. */
function ownLocks({ scope }) {
    return openBlocks().flatMap(({ lock, wanted }) => lock?.held && wanted?.scope === scope ? { lock, has: wanted } : []);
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
/** The name of a lock that cannot be granted before one of the caller's blocks ends. */
function blockedName(wanted) {
    const own = ownLocks(wanted);
    return wanted.names.find((name) => {
        const held = own.filter(({ has }) => has.names.includes(name)).map(({ has }) => has);
        if (!wanted.semaphore)
            return held.some((has) => !has.semaphore && !(has.shared && wanted.shared));
        const permits = held.reduce((sum, has) => sum + (has.semaphore?.permits ?? 0), 0);
        return permits > 0 && permits + wanted.semaphore.permits > wanted.semaphore.capacity;
    });
}
async function refuseDeadlock(wanted) {
    if (blockedName(wanted) === undefined)
        return;
    await (0, promises_1.setImmediate)(); // a block that starts a claim and then returns does not wait for it
    const name = blockedName(wanted);
    if (name === undefined)
        return;
    throw new errors_js_1.TenureError("deadlock", `the lock ${name} is claimed inside a block that holds it, so the claim could wait forever: ` +
        "pass `reentrant: true` to enter it again, or `wait` if the block does not await this claim");
}
