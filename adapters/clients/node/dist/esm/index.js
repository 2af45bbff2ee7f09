export { currentLock } from "./blocks.js";
export { Client } from "./client.js";
export { LockLost, NotAcquired, TenureError, Unavailable } from "./errors.js";
export { quote } from "./names.js";
