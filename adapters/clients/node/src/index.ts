/// <reference lib="esnext.disposable" preserve="true" />
export { Client } from "./client.js";
export type {
    Cancellable,
    ClaimOptions,
    Leader,
    LimitsOptions,
    LockOptions,
    PushOptions,
    TakeOptions,
} from "./client.js";
export { LockLost, NotAcquired, TenureError, Unavailable } from "./errors.js";
export type { Code } from "./errors.js";
export type { Item, Leadership, Lock } from "./lock.js";
export type { ClientOptions } from "./settings.js";
export type { Duration } from "./time.js";
