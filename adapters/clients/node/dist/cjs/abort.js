"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.CLEANUP_MS = exports.LazyAbort = void 0;
exports.onAbort = onAbort;
exports.throwIfAborted = throwIfAborted;
exports.within = within;
const time_js_1 = require("./time.js");
/** The callbacks of each signal. They share one listener, since Node.js warns about more than ten. */
const callbacksBySignal = new WeakMap();
function callbacksOf(signal) {
    const known = callbacksBySignal.get(signal);
    if (known)
        return known;
    const callbacks = new Set();
    callbacksBySignal.set(signal, callbacks);
    signal.addEventListener("abort", () => callbacks.forEach((callback) => callback()), { once: true });
    return callbacks;
}
/** Calls `callback` when the signal aborts. Returns a function that unregisters it. */
function onAbort(signal, callback) {
    const callbacks = callbacksOf(signal).add(callback);
    return () => callbacks.delete(callback);
}
/** An `AbortController` that makes its signal and its reason only when they are read. Both are costly. */
class LazyAbort {
    #controller;
    #makeReason;
    get isAborted() {
        return this.#makeReason !== undefined;
    }
    get signal() {
        if (!this.#controller) {
            this.#controller = new AbortController();
            if (this.#makeReason)
                this.#controller.abort(this.#makeReason());
        }
        return this.#controller.signal;
    }
    abort(makeReason) {
        if (this.isAborted)
            return;
        this.#makeReason = makeReason;
        this.#controller?.abort(makeReason());
    }
}
exports.LazyAbort = LazyAbort;
function throwIfAborted({ signals = [] }) {
    for (const signal of signals)
        signal.throwIfAborted();
}
/** The value of the first promise that settles within `ms`, else `undefined`. */
async function within(ms, promises, options = {}) {
    throwIfAborted(options);
    let end;
    const ended = new Promise((resolve) => (end = () => resolve(undefined)));
    // After a blocked event loop, an answer that has arrived is read before the immediate runs.
    const timer = setTimeout(() => setImmediate(end), (0, time_js_1.timerMillis)(ms));
    if (options.background)
        timer.unref();
    const registrations = options.signals?.map((signal) => onAbort(signal, end)) ?? [];
    try {
        const value = await Promise.race([...promises, ended]);
        throwIfAborted(options);
        return value;
    }
    finally {
        clearTimeout(timer);
        for (const unregister of registrations)
            unregister();
    }
}
/** How long a program waits for a cleanup. */
exports.CLEANUP_MS = 1000;
