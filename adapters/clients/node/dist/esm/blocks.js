import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";
import { TenureError } from "./errors.js";
import { covers, excludes } from "./modes.js";
export function granted(wanted, { lock, all = [] }) {
    const modes = new Set(wanted.modes.values());
    const parts = all.map((part) => [part.lock, part.mode]);
    const mode = wanted.modes.get(lock) ?? (modes.size === 1 ? [...modes][0] : "nl");
    return { ...wanted, modes: new Map([[lock, mode], ...(wanted.isAny ? [] : wanted.modes), ...parts]), isAny: false };
}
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
export function reenter(wanted, log) {
    if (wanted.semaphore)
        return undefined;
    const isEnough = (has) => !has.semaphore &&
        (wanted.limits === undefined || wanted.limits === has.limits) &&
        [...wanted.modes][wanted.isAny ? "some" : "every"](([name, mode]) => covers(has.modes.get(name) ?? "", mode));
    const outer = ownLocks(wanted).find(({ has }) => isEnough(has));
    if (!outer)
        return undefined;
    for (const option of ["atLeast", "lockDelay"]) {
        if (wanted[option] > outer.has[option])
            log.warnOnce(`a re-entry cannot raise ${option}: set it on the outer claim`, outer.lock.name);
    }
    return outer.lock.enter();
}
function blockedName({ modes, isAny, semaphore }, own) {
    const blocked = [...modes].filter(([name, mode]) => {
        const held = own.filter(({ has }) => has.modes.has(name)).map(({ has }) => has);
        if (!semaphore)
            return held.some((has) => !has.semaphore && excludes(has.modes.get(name), mode));
        const permits = held.reduce((sum, has) => sum + (has.semaphore?.permits ?? 0), 0);
        return permits > 0 && permits + semaphore.permits > semaphore.capacity;
    });
    return isAny && blocked.length < modes.size ? undefined : blocked[0]?.[0];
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
