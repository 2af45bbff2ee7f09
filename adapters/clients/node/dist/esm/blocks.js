import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";
import { TenureError } from "./errors.js";
const context = new AsyncLocalStorage();
let blockCount = 0;
function openBlocks() {
    return context.getStore()?.filter(({ lock }) => lock) ?? [];
}
export function currentLock() {
    return openBlocks().at(-1)?.lock;
}
export function runBlock(lock, wanted, work) {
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
function awaitingFrames() {
    const saved = {
        stackTraceLimit: Error.stackTraceLimit,
        prepareStackTrace: Reflect.get(Error, "prepareStackTrace"),
    };
    const prepareStackTrace = (_, sites) => sites.map((site) => site.getFunctionName());
    const configure = (settings) => Object.entries(settings).map(([key, value]) => Reflect.set(Error, key, value));
    configure({ stackTraceLimit: Infinity, prepareStackTrace });
    const frames = new Error().stack;
    configure(saved);
    return Array.isArray(frames) ? frames : [];
}
function ownLocks({ scope }) {
    return openBlocks().flatMap(({ frame, lock, wanted }) => lock?.held && wanted?.scope === scope ? { frame, lock, has: wanted } : []);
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
function blockedName(wanted, own) {
    return wanted.names.find((name) => {
        const held = own.filter(({ has }) => has.names.includes(name)).map(({ has }) => has);
        if (!wanted.semaphore)
            return held.some((has) => !has.semaphore && !(has.shared && wanted.shared));
        const permits = held.reduce((sum, has) => sum + (has.semaphore?.permits ?? 0), 0);
        return permits > 0 && permits + wanted.semaphore.permits > wanted.semaphore.capacity;
    });
}
export async function refuseDeadlock(wanted, log) {
    if (blockedName(wanted, ownLocks(wanted)) === undefined)
        return;
    await setImmediate();
    const [own, frames] = [ownLocks(wanted), awaitingFrames()];
    const awaiting = own.filter(({ frame }) => frames.includes(frame));
    const certain = blockedName(wanted, awaiting);
    if (certain !== undefined) {
        throw new TenureError("deadlock", `the block that holds the lock ${certain} awaits another claim for it, which would wait forever: ` +
            "pass `reentrant: true` to enter the lock again");
    }
    const likely = blockedName(wanted, own);
    if (likely === undefined)
        return;
    log.warnOnce(`the lock ${likely} is claimed by work that its own block started, and waits until that block ends: ` +
        "pass `reentrant: true` if the block needs this work, or else `wait` to silence this warning");
}
