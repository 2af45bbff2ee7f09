import type { AcquireLocksRequest } from "./openapi.js";
/** The mode of a lock. `exclusive` is `ex`, and `shared` is `pr`. */
export type Mode = NonNullable<AcquireLocksRequest["mode"]>;
/** An unknown mode excludes nothing here. The servers refuse it. */
export declare function excludes(held: string, wanted: string): boolean;
/** Whether `held` excludes all that `wanted` does. */
export declare function covers(held: string, wanted: string): boolean;
