import { timerMillis } from "./time.js";

/** The callbacks of each signal. They share one listener, since Node.js warns about more than ten. */
const callbacksBySignal = new WeakMap<AbortSignal, Set<() => void>>();

function callbacksOf(signal: AbortSignal): Set<() => void> {
    const known = callbacksBySignal.get(signal);
    if (known) return known;
    const callbacks = new Set<() => void>();
    callbacksBySignal.set(signal, callbacks);
    signal.addEventListener("abort", () => callbacks.forEach((callback) => callback()), { once: true });
    return callbacks;
}

/** Calls `callback` when the signal aborts. Returns a function that unregisters it. */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
    const callbacks = callbacksOf(signal).add(callback);
    return () => callbacks.delete(callback);
}

/** An `AbortController` that makes its signal and its reason only when they are read. Both are costly. */
export class LazyAbort {
    #controller: AbortController | undefined;
    #makeReason: (() => unknown) | undefined;

    get isAborted(): boolean {
        return this.#makeReason !== undefined;
    }

    get signal(): AbortSignal {
        if (!this.#controller) {
            this.#controller = new AbortController();
            if (this.#makeReason) this.#controller.abort(this.#makeReason());
        }
        return this.#controller.signal;
    }

    abort(makeReason: () => unknown): void {
        if (this.isAborted) return;
        this.#makeReason = makeReason;
        this.#controller?.abort(makeReason());
    }
}

export interface WaitOptions {
    /** Each of them cancels the wait, which then rejects with its reason. */
    signals?: readonly AbortSignal[];
    /** The wait keeps no process alive. */
    background?: boolean;
}

export function throwIfAborted({ signals = [] }: WaitOptions): void {
    for (const signal of signals) signal.throwIfAborted();
}

/** The value of the first promise that settles within `ms`, else `undefined`. */
export async function within<T>(ms: number, promises: Promise<T>[], options: WaitOptions = {}): Promise<T | undefined> {
    throwIfAborted(options);
    let end!: () => void;
    const ended = new Promise<undefined>((resolve) => (end = () => resolve(undefined)));
    // After a blocked event loop, an answer that has arrived is read before the immediate runs.
    const timer = setTimeout(() => setImmediate(end), timerMillis(ms));
    if (options.background) timer.unref();
    const registrations = options.signals?.map((signal) => onAbort(signal, end)) ?? [];
    try {
        const value = await Promise.race([...promises, ended]);
        throwIfAborted(options);
        return value;
    } finally {
        clearTimeout(timer);
        for (const unregister of registrations) unregister();
    }
}

/** How long a program waits for a cleanup. */
export const CLEANUP_MS = 1000;
