/** Calls `callback` when the signal aborts. Returns a function that unregisters it. */
export declare function onAbort(signal: AbortSignal, callback: () => void): () => void;
/** An `AbortController` that makes its signal and its reason only when they are read. Both are costly. */
export declare class LazyAbort {
    #private;
    get isAborted(): boolean;
    get signal(): AbortSignal;
    abort(makeReason: () => unknown): void;
}
export interface WaitOptions {
    /** Each of them cancels the wait, which then rejects with its reason. */
    signals?: readonly AbortSignal[];
    /** The wait keeps no process alive. */
    background?: boolean;
}
export declare function throwIfAborted({ signals }: WaitOptions): void;
/** The value of the first promise that settles within `ms`, else `undefined`. */
export declare function within<T>(ms: number, promises: Promise<T>[], options?: WaitOptions): Promise<T | undefined>;
/** How long a program waits for a cleanup. */
export declare const CLEANUP_MS = 1000;
