/** Milliseconds, or text with units: `"250ms"`, `"30s"`, `"1m30s"`, `"9 min"`, `"1w"`. */
export type Duration = number | string;

export const DAY_MS = 86_400_000;
const SPELLINGS = {
    "ms msec msecs millis millisecond milliseconds": 1,
    "s sec secs second seconds": 1000,
    "m min mins minute minutes": 60_000,
    "h hr hrs hour hours": 3_600_000,
    "d day days": DAY_MS,
    "w week weeks": 7 * DAY_MS,
    "y year years": 365 * DAY_MS,
};
const UNITS = new Map(Object.entries(SPELLINGS).flatMap(([units, ms]) => units.split(" ").map((unit) => [unit, ms])));
const PART = /(\d+(?:\.\d+)?)\s*([a-z]+)\s*/g;

/** The milliseconds of a duration, if it is valid. */
export function parseMillis(duration: Duration): number | undefined {
    if (typeof duration === "number" && duration >= 0) return duration;
    let sum = 0;
    const text = String(duration).trim().toLowerCase();
    const rest = text.replace(PART, (_, count: string, unit: string) => {
        sum += Number(count) * (UNITS.get(unit) ?? NaN);
        return "";
    });
    return text === "0" || (text !== "" && rest === "" && !Number.isNaN(sum)) ? sum : undefined;
}

/** The milliseconds of the option `name`. */
export function millis(name: string, duration: Duration): number {
    const ms = parseMillis(duration);
    if (ms !== undefined) return ms;
    throw new RangeError(
        `${name} is "${duration}": give a number of milliseconds, or text with units, such as "1m30s"`,
    );
}

/** The milliseconds of a ttl. That of a static lock is `Infinity`. */
export function ttlMillis(ttl: Duration): number {
    if (/^\s*none\s*$/i.test(String(ttl))) return Infinity;
    const ms = timeoutMillis("ttl", ttl);
    if (ms < Infinity) return ms;
    throw new RangeError(`ttl is "${ttl}": the client renews a lock anyway, and "none" makes it outlast a crash`);
}

/** The milliseconds of the timeout `name`, which may also be `"forever"` or `"unlimited"`. */
export function timeoutMillis(name: string, duration: Duration): number {
    return /^\s*(forever|unlimited)\s*$/i.test(String(duration)) ? Infinity : millis(name, duration);
}

/** A time as the servers read it. */
export function span(ms: number): string {
    return `${Math.ceil(ms)}ms`;
}

/** A time that `setTimeout` accepts. */
export function timerMillis(ms: number): number {
    return Math.min(Math.max(Math.ceil(ms), 1), 2 ** 31 - 1);
}

/** A smaller difference between the two clocks is rounding, or a normal correction. */
const STEP_MS = 50;

let last = { steady: performance.now(), wall: Date.now() };
let suspended = 0;

/**
 * The milliseconds by which the client counts leases. The monotonic clock stands still while the
 * machine is suspended, so each forward step of the wall clock counts, too.
 */
export function now(): number {
    const read = { steady: performance.now(), wall: Date.now() };
    const ahead = read.wall - last.wall - (read.steady - last.steady);
    if (ahead > STEP_MS) suspended += ahead;
    last = read;
    return read.steady + suspended;
}

/** How often the client looks for a suspend. */
const SUSPEND_CHECK_MS = 1000;

const resumeCallbacks = new Set<() => void>();
let suspendCheck: NodeJS.Timeout | undefined;

/**
 * Calls `callback` within a second after each suspend of the machine, during which timers stand still.
 * All callbacks share one timer. Returns a function that unregisters the callback.
 */
export function onResume(callback: () => void): () => void {
    let known = suspended;
    resumeCallbacks.add(callback);
    suspendCheck ??= setInterval(() => {
        now();
        if (known === suspended) return;
        known = suspended;
        for (const each of resumeCallbacks) each();
    }, SUSPEND_CHECK_MS).unref();
    return () => {
        resumeCallbacks.delete(callback);
        if (resumeCallbacks.size > 0) return;
        clearInterval(suspendCheck);
        suspendCheck = undefined;
    };
}
