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
export function parseMillis(duration) {
    if (typeof duration === "number" && duration >= 0)
        return duration;
    let sum = 0;
    const text = String(duration).trim().toLowerCase();
    const rest = text.replace(PART, (_, count, unit) => {
        sum += Number(count) * (UNITS.get(unit) ?? NaN);
        return "";
    });
    return text === "0" || (text !== "" && rest === "" && !Number.isNaN(sum)) ? sum : undefined;
}
export function millis(name, duration) {
    const ms = parseMillis(duration);
    if (ms !== undefined)
        return ms;
    throw new RangeError(`${name} is "${duration}": give a number of milliseconds, or text with units, such as "1m30s"`);
}
export function ttlMillis(ttl) {
    if (/^\s*none\s*$/i.test(String(ttl)))
        return Infinity;
    const ms = timeoutMillis("ttl", ttl);
    if (ms < Infinity)
        return ms;
    throw new RangeError(`ttl is "${ttl}": the client renews a lock anyway, and "none" makes it outlast a crash`);
}
export function timeoutMillis(name, duration) {
    return /^\s*(forever|unlimited)\s*$/i.test(String(duration)) ? Infinity : millis(name, duration);
}
export function span(ms) {
    return `${Math.ceil(ms)}ms`;
}
export function timerMillis(ms) {
    return Math.min(Math.max(Math.ceil(ms), 1), 2 ** 31 - 1);
}
const STEP_MS = 50;
let last = { steady: performance.now(), wall: Date.now() };
let suspended = 0;
export function now() {
    const read = { steady: performance.now(), wall: Date.now() };
    const ahead = read.wall - last.wall - (read.steady - last.steady);
    if (ahead > STEP_MS)
        suspended += ahead;
    last = read;
    return read.steady + suspended;
}
const SUSPEND_CHECK_MS = 1000;
const resumeCallbacks = new Set();
let suspendCheck;
export function onResume(callback) {
    let known = suspended;
    resumeCallbacks.add(callback);
    suspendCheck ??= setInterval(() => {
        now();
        if (known === suspended)
            return;
        known = suspended;
        for (const each of resumeCallbacks)
            each();
    }, SUSPEND_CHECK_MS).unref();
    return () => {
        resumeCallbacks.delete(callback);
        if (resumeCallbacks.size > 0)
            return;
        clearInterval(suspendCheck);
        suspendCheck = undefined;
    };
}
