export { currentLock } from "./blocks.js";
export { Client } from "./client.js";
export { LockLost, NotAcquired, Owned, TenureError, Unavailable } from "./errors.js";
export { quote } from "./names.js";
