"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.newKey = newKey;
const node_crypto_1 = require("node:crypto");
const time_js_1 = require("../time.js");
/** The servers remember an `Idempotency-Key` for a minute, and a request takes effect within 10 s. */
const KEY_MS = 49_000;
function newKey(lifetime = KEY_MS) {
    return { value: (0, node_crypto_1.randomUUID)(), expires: (0, time_js_1.now)() + lifetime, uncertain: 0 };
}
