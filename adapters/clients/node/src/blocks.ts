// The blocks in which the calling code runs. They show when a claim would wait for its own caller.
import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";
import { TenureError } from "./errors.js";
import type { Lock } from "./lock.js";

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

export interface Block {
    /** It is removed when the block ends, because work that the block started keeps the context. */
    lock: Lock | undefined;
    wanted: Wanted | undefined;
}

const context = new AsyncLocalStorage<Block[]>();

function openBlocks(): Block[] {
    return context.getStore()?.filter(({ lock }) => lock) ?? [];
}

/** The lock of the innermost `withLock`, `wrap` or other block in which the caller runs. */
export function currentLock(): Lock | undefined {
    return openBlocks().at(-1)?.lock;
}

export async function runBlock<T>(block: Block, work: () => T | PromiseLike<T>): Promise<T> {
    try {
        return await context.run([...openBlocks(), block], work);
    } finally {
        block.lock = undefined;
    }
}

/** The caller's locks in the same scope. */
function ownLocks({ scope }: Wanted): { lock: Lock; has: Wanted }[] {
    return openBlocks().flatMap(({ lock, wanted }) =>
        lock?.held && wanted?.scope === scope ? { lock, has: wanted } : [],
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

/** The name of a lock that cannot be granted before one of the caller's blocks ends. */
function blockedName(wanted: Wanted): string | undefined {
    const own = ownLocks(wanted);
    return wanted.names.find((name) => {
        const held = own.filter(({ has }) => has.names.includes(name)).map(({ has }) => has);
        if (!wanted.semaphore) return held.some((has) => !has.semaphore && !(has.shared && wanted.shared));
        const permits = held.reduce((sum, has) => sum + (has.semaphore?.permits ?? 0), 0);
        return permits > 0 && permits + wanted.semaphore.permits > wanted.semaphore.capacity;
    });
}

export async function refuseDeadlock(wanted: Wanted): Promise<void> {
    if (blockedName(wanted) === undefined) return;
    await setImmediate(); // a block that starts a claim and then returns does not wait for it
    const name = blockedName(wanted);
    if (name === undefined) return;
    throw new TenureError(
        "deadlock",
        `the lock ${name} is claimed inside a block that holds it, so the claim could wait forever: ` +
            "pass `reentrant: true` to enter it again, or `wait` if the block does not await this claim",
    );
}
