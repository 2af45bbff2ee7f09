/// <reference lib="esnext.disposable" preserve="true" />
export { Client } from "./client.js";
export { LockLost, NotAcquired, TenureError, Unavailable } from "./errors.js";
