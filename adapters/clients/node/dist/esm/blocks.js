import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";
import { TenureError } from "./errors.js";
const context = new AsyncLocalStorage();
function openBlocks() {
    return context.getStore()?.filter(({ lock }) => lock) ?? [];
}
export function currentLock() {
    return openBlocks().at(-1)?.lock;
}
export async function runBlock(block, work) {
    try {
        return await context.run([...openBlocks(), block], work);
    }
    finally {
        block.lock = undefined;
    }
}
function ownLocks({ scope }) {
    return openBlocks().flatMap(({ lock, wanted }) => lock?.held && wanted?.scope === scope ? { lock, has: wanted } : []);
}
export function coveringLock(wanted) {
    if (wanted.semaphore)
        return undefined;
    const covers = (has) => !has.semaphore &&
        (wanted.shared || !has.shared) &&
        (wanted.limits === undefined || wanted.limits === has.limits) &&
        wanted.names.every((name) => has.names.includes(name));
    return ownLocks(wanted).find(({ has }) => covers(has))?.lock;
}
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
export async function refuseDeadlock(wanted) {
    if (blockedName(wanted) === undefined)
        return;
    await setImmediate();
    const name = blockedName(wanted);
    if (name === undefined)
        return;
    throw new TenureError("deadlock", `the lock ${name} is claimed inside a block that holds it, so the claim could wait forever: ` +
        "pass `reentrant: true` to enter it again, or `wait` if the block does not await this claim");
}
