// The blocks in which the calling code runs. They show when a claim would wait for its own caller.
import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";
import { TenureError } from "./errors.js";
import type { Lock } from "./lock.js";
import type { Log } from "./log.js";

/** What a claim for named locks asks for. */
export interface Wanted {
    /** The servers, the zone and the holder. Clients that agree in them count as one. */
    scope: string;
    names: string[];
    shared: boolean;
    semaphore: { permits: number; capacity: number } | undefined;
    /** The pairs for limits, as JSON. */
    limits: string | undefined;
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

/** A lock of the caller's blocks that gives all that is wanted. Permits are never re-entered. */
export function coveringLock(wanted: Wanted): Lock | undefined {
    if (wanted.semaphore) return undefined;
    const covers = (has: Wanted) =>
        !has.semaphore &&
        (wanted.shared || !has.shared) &&
        (wanted.limits === undefined || wanted.limits === has.limits) &&
        wanted.names.every((name) => has.names.includes(name));
    return ownLocks(wanted).find(({ has }) => covers(has))?.lock;
}

/** The name of a lock that cannot be granted while these locks are held. */
function blockedName(wanted: Wanted, own: OwnLock[]): string | undefined {
    return wanted.names.find((name) => {
        const held = own.filter(({ has }) => has.names.includes(name)).map(({ has }) => has);
        if (!wanted.semaphore) return held.some((has) => !has.semaphore && !(has.shared && wanted.shared));
        const permits = held.reduce((sum, has) => sum + (has.semaphore?.permits ?? 0), 0);
        return permits > 0 && permits + wanted.semaphore.permits > wanted.semaphore.capacity;
    });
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
