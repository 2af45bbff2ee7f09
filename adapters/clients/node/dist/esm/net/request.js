import { randomUUID } from "node:crypto";
import { now } from "../time.js";
const KEY_MS = 49_000;
export function newKey(lifetime = KEY_MS) {
    return { value: randomUUID(), expires: now() + lifetime, uncertain: 0 };
}
