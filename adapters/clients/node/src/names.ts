import { types } from "node:util";
import type { AcquireLocksRequest } from "./openapi.js";

/** A value of a pair is text. A number or a boolean stands for its spelling. */
export type Value = string | number | boolean;

/** Pairs as an object or a `Map`, or as text in Tenure's syntax: `repo="web", user="ann"`. */
export type Pairs = NonNullable<AcquireLocksRequest["limits"]> | ReadonlyMap<string, Value>;

/** The name of a lock: a path, or pairs. Text in braces or quotes is read in Tenure's syntax. */
export type Name = string | Readonly<Record<string, Value>> | ReadonlyMap<string, Value>;

/** Puts any text in quotes, for use as a lock name, or as a value in a selector. */
export function quote(text: string): string {
    const escaped = text.replace(/["\\]/g, "\\$&").replace(/\p{Cc}/gu, (c) => `\\u{${c.charCodeAt(0).toString(16)}}`);
    return `"${escaped}"`;
}

/** The pairs for a JSON request. It would silently drop `undefined`, and the content of a `Map`. */
export function pairsJson<Given>(pairs: Given): Exclude<Given, ReadonlyMap<string, unknown>> {
    const json: unknown = types.isMap(pairs) ? Object.fromEntries(pairs as Iterable<[string, unknown]>) : pairs;
    for (const [name, value] of typeof json === "object" && json ? Object.entries(json) : []) {
        if (value === undefined) throw new TypeError(`the pair ${name} is undefined: give it a value, or leave it out`);
    }
    return json as Exclude<Given, ReadonlyMap<string, unknown>>;
}

/** The name in Tenure's syntax. Older servers get it in a path, where `.` and `..` need quotes. */
export function nameText(name: Name): string {
    if (typeof name === "string" && name !== "") return /^\.\.?$/.test(name) ? quote(name) : name;
    const pairs = typeof name === "object" && name && !Array.isArray(name) ? Object.entries(pairsJson(name)) : [];
    if (pairs.length === 0) throw new TypeError("the name of a lock must be a string or pairs, and not empty");
    const texts = pairs.map(([key, value]) => {
        if (!["string", "number", "boolean"].includes(typeof value))
            throw new TypeError(`the pair ${key} must be a string, a number or a boolean`);
        return `${quote(key)}=${quote(String(value))}`;
    });
    return `{${texts.sort().join(", ")}}`;
}

/** The path of a lock within its zone. */
export function lockPath(name: Name): string {
    return `locks/${encodeURIComponent(nameText(name))}`;
}
