import type { AcquireLocksRequest } from "./openapi.js";

/** The mode of a lock. `exclusive` is `ex`, and `shared` is `pr`. */
export type Mode = NonNullable<AcquireLocksRequest["mode"]>;

/** The modes that another holder may have at the same time. */
const COMPATIBLE: Record<string, string[] | undefined> = {
    nl: ["nl", "cr", "cw", "pr", "pw", "ex"],
    cr: ["nl", "cr", "cw", "pr", "pw"],
    cw: ["nl", "cr", "cw"],
    pr: ["nl", "cr", "pr"],
    pw: ["nl", "cr"],
    ex: ["nl"],
};

function short(mode: string): string {
    return { exclusive: "ex", shared: "pr" }[mode] ?? mode;
}

/** An unknown mode excludes nothing here. The servers refuse it. */
export function excludes(held: string, wanted: string): boolean {
    return COMPATIBLE[short(wanted)]?.includes(short(held)) === false;
}

/** Whether `held` excludes all that `wanted` does. */
export function covers(held: string, wanted: string): boolean {
    return COMPATIBLE[short(held)]?.every((other) => COMPATIBLE[short(wanted)]?.includes(other)) ?? false;
}
