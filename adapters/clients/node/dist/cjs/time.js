"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.DAY_MS = void 0;
exports.parseMillis = parseMillis;
exports.millis = millis;
exports.ttlMillis = ttlMillis;
exports.timeoutMillis = timeoutMillis;
exports.span = span;
exports.timerMillis = timerMillis;
exports.now = now;
exports.onResume = onResume;
exports.DAY_MS = 86_400_000;
const SPELLINGS = {
    "ms msec msecs millis millisecond milliseconds": 1,
    "s sec secs second seconds": 1000,
    "m min mins minute minutes": 60_000,
    "h hr hrs hour hours": 3_600_000,
    "d day days": exports.DAY_MS,
    "w week weeks": 7 * exports.DAY_MS,
    "y year years": 365 * exports.DAY_MS,
};
const UNITS = new Map(Object.entries(SPELLINGS).flatMap(([units, ms]) => units.split(" ").map((unit) => [unit, ms])));
const PART = /(\d+(?:\.\d+)?)\s*([a-z]+)\s*/g;
/** The milliseconds of a duration, if it is valid. */
function parseMillis(duration) {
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
/** The milliseconds of the option `name`. */
function millis(name, duration) {
    const ms = parseMillis(duration);
    if (ms !== undefined)
        return ms;
    throw new RangeError(`${name} is "${duration}": give a number of milliseconds, or text with units, such as "1m30s"`);
}
/** The milliseconds of a ttl. That of a static lock is `Infinity`. */
function ttlMillis(ttl) {
    if (/^\s*none\s*$/i.test(String(ttl)))
        return Infinity;
    const ms = timeoutMillis("ttl", ttl);
    if (ms < Infinity)
        return ms;
    throw new RangeError(`ttl is "${ttl}": the client renews a lock anyway, and "none" makes it outlast a crash`);
}
/** The milliseconds of the timeout `name`, which may also be `"forever"` or `"unlimited"`. */
function timeoutMillis(name, duration) {
    return /^\s*(forever|unlimited)\s*$/i.test(String(duration)) ? Infinity : millis(name, duration);
}
/** A time as the servers read it. */
function span(ms) {
    return `${Math.ceil(ms)}ms`;
}
/** A time that `setTimeout` accepts. */
function timerMillis(ms) {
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
function now() {
    const read = { steady: performance.now(), wall: Date.now() };
    const ahead = read.wall - last.wall - (read.steady - last.steady);
    if (ahead > STEP_MS)
        suspended += ahead;
    last = read;
    return read.steady + suspended;
}
/** How often the client looks for a suspend. */
const SUSPEND_CHECK_MS = 1000;
const resumeCallbacks = new Set();
let suspendCheck;
/**
 * Calls `callback` within a second after each suspend of the machine, during which timers stand still.
 * All callbacks share one timer. Returns a function that unregisters the callback.
 */
function onResume(callback) {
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
