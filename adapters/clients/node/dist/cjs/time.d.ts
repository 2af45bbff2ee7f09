/** Milliseconds, or text with units: `"250ms"`, `"30s"`, `"1m30s"`, `"9 min"`, `"1w"`. */
export type Duration = number | string;
export declare const DAY_MS = 86400000;
/** The milliseconds of a duration, if it is valid. */
export declare function parseMillis(duration: Duration): number | undefined;
/** The milliseconds of the option `name`. */
export declare function millis(name: string, duration: Duration): number;
/** The milliseconds of a ttl. That of a static lock is `Infinity`. */
export declare function ttlMillis(ttl: Duration): number;
/** The milliseconds of the timeout `name`, which may also be `"forever"` or `"unlimited"`. */
export declare function timeoutMillis(name: string, duration: Duration): number;
/** A time as the servers read it. */
export declare function span(ms: number): string;
/** A time that `setTimeout` accepts. */
export declare function timerMillis(ms: number): number;
/**
 * The milliseconds by which the client counts leases. The monotonic clock stands still while the
 * machine is suspended, so each forward step of the wall clock counts, too.
 */
export declare function now(): number;
/**
 * Calls `callback` within a second after each suspend of the machine, during which timers stand still.
 * All callbacks share one timer. Returns a function that unregisters the callback.
 */
export declare function onResume(callback: () => void): () => void;
