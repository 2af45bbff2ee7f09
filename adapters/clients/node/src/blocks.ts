// The blocks in which the calling code runs. They show when a claim would wait for its own caller.
import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";
import { TenureError } from "./errors.js";
import type { Grant } from "./lease.js";
import type { Lock } from "./lock.js";
import type { Log } from "./log.js";
import { covers, excludes } from "./modes.js";

/** What a claim for named locks asks for. */
export interface Wanted {
    /** The servers, the zone and the holder. Clients that agree in them count as one. */
    scope: string;
    /** The mode of each lock, by its name. */
    modes: ReadonlyMap<string, string>;
    /** One of the locks is enough. */
    isAny: boolean;
    semaphore: { permits: number; capacity: number } | undefined;
    /** The pairs for limits, as JSON. */
    limits: string | undefined;
    /** In milliseconds. */
    atLeast: number;
    lockDelay: number;
}

/** What a grant gives. A nested claim may use the servers' spelling of a name too. */
export function granted(wanted: Wanted, { lock, all = [] }: Grant): Wanted {
    const modes = new Set(wanted.modes.values());
    const parts = all.map((part) => [part.lock, part.mode] as const);
    // For `any` with several modes, the name may not show which one was granted.
    const mode = wanted.modes.get(lock) ?? (modes.size === 1 ? [...modes][0]! : "nl");
    return { ...wanted, modes: new Map([[lock, mode], ...(wanted.isAny ? [] : wanted.modes), ...parts]), isAny: false };
}

interface Block {
    /** The name of the function that awaits its work. No other block has it. */
    frame: string;
    /** It is removed when the block ends, because work that the block started keeps the context. */
    lock: Lock | undefined;
    wanted: Wanted | undefined;
}

const context = new AsyncLocalStorage<Block[]>();
let blockCount = 0;

function openBlocks(): Block[] {
    return context.getStore()?.filter(({ lock }) => lock) ?? [];
}

/** The lock of the innermost `withLock`, `wrap` or other block in which the caller runs. */
export function currentLock(): Lock | undefined {
    return openBlocks().at(-1)?.lock;
}

export function runBlock<T>(lock: Lock, wanted: Wanted | undefined, work: () => T | PromiseLike<T>): Promise<T> {
    const block: Block = { frame: `tenureBlock${++blockCount}`, lock, wanted };
    const run = async () => {
        try {
            return await context.run([...openBlocks(), block], work);
        } finally {
            block.lock = undefined;
        }
    };
    return Object.defineProperty(run, "name", { value: block.frame })();
}

/** The names of the async functions that await the caller, as far as V8's async stack trace shows them. */
function awaitingFrames(): string[] {
    const saved = {
        stackTraceLimit: Error.stackTraceLimit,
        prepareStackTrace: Reflect.get(Error, "prepareStackTrace"),
    };
    const prepareStackTrace = (_: Error, sites: NodeJS.CallSite[]) => sites.map((site) => site.getFunctionName());
    // Unlike an assignment, `Reflect.set` does not throw if `Error` is frozen.
    const configure = (settings: object) =>
        Object.entries(settings).map(([key, value]) => Reflect.set(Error, key, value));
    configure({ stackTraceLimit: Infinity, prepareStackTrace });
    const frames: unknown = new Error().stack;
    configure(saved);
    return Array.isArray(frames) ? (frames as string[]) : [];
}

interface OwnLock {
    frame: string;
    lock: Lock;
    has: Wanted;
}

/** The caller's locks in the same scope. */
function ownLocks({ scope }: Wanted): OwnLock[] {
    return openBlocks().flatMap(({ frame, lock, wanted }) =>
        lock?.held && wanted?.scope === scope ? { frame, lock, has: wanted } : [],
    );
}

/** Re-enters a lock of the caller's blocks that gives all that is wanted. Permits are never re-entered. */
export function reenter(wanted: Wanted, log: Log): Lock | undefined {
    if (wanted.semaphore) return undefined;
    const isEnough = (has: Wanted) =>
        !has.semaphore &&
        (wanted.limits === undefined || wanted.limits === has.limits) &&
        [...wanted.modes][wanted.isAny ? "some" : "every"](([name, mode]) => covers(has.modes.get(name) ?? "", mode));
    const outer = ownLocks(wanted).find(({ has }) => isEnough(has));
    if (!outer) return undefined;
    // A re-entry sends no request, so it cannot change the grant.
    for (const option of ["atLeast", "lockDelay"] as const) {
        if (wanted[option] > outer.has[option])
            log.warnOnce(`a re-entry cannot raise ${option}: set it on the outer claim`, outer.lock.name);
    }
    return outer.lock.enter();
}

/** The name of a lock because of which the claim cannot be granted while these locks are held. */
function blockedName({ modes, isAny, semaphore }: Wanted, own: OwnLock[]): string | undefined {
    const blocked = [...modes].filter(([name, mode]) => {
        const held = own.filter(({ has }) => has.modes.has(name)).map(({ has }) => has);
        if (!semaphore) return held.some((has) => !has.semaphore && excludes(has.modes.get(name)!, mode));
        const permits = held.reduce((sum, has) => sum + (has.semaphore?.permits ?? 0), 0);
        return permits > 0 && permits + semaphore.permits > semaphore.capacity;
    });
    return isAny && blocked.length < modes.size ? undefined : blocked[0]?.[0];
}

/** Refuses a claim that its own block awaits. Listeners and timers inherit the context too, and get a warning. */
export async function refuseDeadlock(wanted: Wanted, log: Log): Promise<void> {
    if (blockedName(wanted, ownLocks(wanted)) === undefined) return;
    await setImmediate(); // by then the callers await this claim, or the block has returned
    const [own, frames] = [ownLocks(wanted), awaitingFrames()];
    const awaiting = own.filter(({ frame }) => frames.includes(frame));
    const certain = blockedName(wanted, awaiting);
    if (certain !== undefined) {
        throw new TenureError(
            "deadlock",
            `the block that holds the lock ${certain} awaits another claim for it, which would wait forever: ` +
                "pass `reentrant: true` to enter the lock again",
        );
    }
    const likely = blockedName(wanted, own);
    if (likely === undefined) return;
    log.warnOnce(
        `the lock ${likely} is claimed by work that its own block started, and waits until that block ends: ` +
            "pass `reentrant: true` if the block needs this work, or else `wait` to silence this warning",
    );
}
