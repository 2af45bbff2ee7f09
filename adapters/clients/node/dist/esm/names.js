import { types } from "node:util";
export function quote(text) {
    const escaped = text.replace(/["\\]/g, "\\$&").replace(/\p{Cc}/gu, (c) => `\\u{${c.charCodeAt(0).toString(16)}}`);
    return `"${escaped}"`;
}
export function pairsJson(pairs) {
    const json = types.isMap(pairs) ? Object.fromEntries(pairs) : pairs;
    for (const [name, value] of typeof json === "object" && json ? Object.entries(json) : []) {
        if (value === undefined)
            throw new TypeError(`the pair ${name} is undefined: give it a value, or leave it out`);
    }
    return json;
}
export function nameText(name) {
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
export function lockPath(name) {
    return `locks/${encodeURIComponent(nameText(name))}`;
}
