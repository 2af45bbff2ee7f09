import { timerMillis } from "./time.js";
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
export function onAbort(signal, callback) {
    const callbacks = callbacksOf(signal).add(callback);
    return () => callbacks.delete(callback);
}
export class LazyAbort {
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
export function throwIfAborted({ signals = [] }) {
    for (const signal of signals)
        signal.throwIfAborted();
}
export async function within(ms, promises, options = {}) {
    throwIfAborted(options);
    let end;
    const ended = new Promise((resolve) => (end = () => resolve(undefined)));
    const timer = setTimeout(() => setImmediate(end), timerMillis(ms));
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
export const CLEANUP_MS = 1000;
