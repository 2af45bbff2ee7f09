import type { AcquireLocksRequest } from "./openapi.js";
/** A value of a pair is text. A number or a boolean stands for its spelling. */
export type Value = string | number | boolean;
/** Pairs as an object or a `Map`, or as text in Tenure's syntax: `repo="web", user="ann"`. */
export type Pairs = NonNullable<AcquireLocksRequest["limits"]> | ReadonlyMap<string, Value>;
/** The name of a lock: a path, or pairs. Text in braces or quotes is read in Tenure's syntax. */
export type Name = string | Readonly<Record<string, Value>> | ReadonlyMap<string, Value>;
/** Puts any text in quotes, for use as a lock name, or as a value in a selector. */
export declare function quote(text: string): string;
/** The pairs for a JSON request. It would silently drop `undefined`, and the content of a `Map`. */
export declare function pairsJson<Given>(pairs: Given): Exclude<Given, ReadonlyMap<string, unknown>>;
/** The name in Tenure's syntax. Older servers get it in a path, where `.` and `..` need quotes. */
export declare function nameText(name: Name): string;
/** The path of a lock within its zone. */
export declare function lockPath(name: Name): string;
