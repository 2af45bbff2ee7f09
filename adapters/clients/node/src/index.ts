/// <reference lib="esnext.disposable" preserve="true" />
export { currentLock } from "./blocks.js";
export type { Booking } from "./bookings.js";
export { Client } from "./client.js";
export type { Group, Names } from "./client.js";
export type { Mode } from "./modes.js";
export { LockLost, NotAcquired, Owned, TenureError, Unavailable } from "./errors.js";
export type { Code } from "./errors.js";
export type { Item, Leadership, Lock } from "./lock.js";
export type { Logger } from "./log.js";
export { quote } from "./names.js";
export type { Name, Pairs } from "./names.js";
export type * from "./options.js";
export type { OwnedLock } from "./owned.js";
export type { ClientOptions } from "./settings/settings.js";
export type { Holder, Leader, LockState } from "./state.js";
export type { Duration } from "./time.js";
