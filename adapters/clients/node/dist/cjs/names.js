"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.quote = quote;
exports.pairsJson = pairsJson;
exports.nameText = nameText;
exports.lockPath = lockPath;
const node_util_1 = require("node:util");
/** Puts any text in quotes, for use as a lock name, or as a value in a selector. */
function quote(text) {
    const escaped = text.replace(/["\\]/g, "\\$&").replace(/\p{Cc}/gu, (c) => `\\u{${c.charCodeAt(0).toString(16)}}`);
    return `"${escaped}"`;
}
/** The pairs for a JSON request. It would silently drop `undefined`, and the content of a `Map`. */
function pairsJson(pairs) {
    const json = node_util_1.types.isMap(pairs) ? Object.fromEntries(pairs) : pairs;
    for (const [name, value] of typeof json === "object" && json ? Object.entries(json) : []) {
        if (value === undefined)
            throw new TypeError(`the pair ${name} is undefined: give it a value, or leave it out`);
    }
    return json;
}
/** The name in Tenure's syntax. Older servers get it in a path, where `.` and `..` need quotes. */
function nameText(name) {
    if (typeof name === "string" && name !== "")
        return /^\.\.?$/.test(name) ? quote(name) : name;
    const pairs = typeof name === "object" && name && !Array.isArray(name) ? Object.entries(pairsJson(name)) : [];
    if (pairs.length === 0)
        throw new TypeError("the name of a lock must be a string or pairs, and not empty");
    const texts = pairs.map(([key, value]) => {
        if (!["string", "number", "boolean"].includes(typeof value))
            throw new TypeError(`the pair ${key} must be a string, a number or a boolean`);
        return `${quote(key)}=${quote(String(value))}`;
    });
    return `{${texts.sort().join(", ")}}`;
}
/** The path of a lock within its zone. */
function lockPath(name) {
    return `locks/${encodeURIComponent(nameText(name))}`;
}
