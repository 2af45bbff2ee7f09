// What the current user may do, so that the page offers nothing else. The server checks each request anyway.

import { zone } from "../ask.js";
import { recall } from "../memory.js";
import { pairsOf, pathOf } from "./names.js";

/** @import { Client, Me } from "./api.js" */

/** @type {Me | undefined} */
let me;

/** @param {Me} [user] An unknown user may do nothing. */
export const setCurrentUser = (user) => void (me = user);

/** A server that requires no key may know no user. */
export const userName = () => me?.user ?? undefined;

/** The zones in which the user has a permission, and that of the page. */
export const userZones = () => [...new Set([...(me?.zones ?? []), zone])];

/** The owner of the user's bookings: the user's name, or else the name that was last typed in this browser. */
export const ownerName = () => /** @type {string} */ (me ? (me.user ?? recall("owner") ?? "") : "");

/** @param {Client} client A known user may book under any owner. */
export const isOwnBooking = ({ user, owner }) => user === userName() && (user ? Boolean(owner) : owner === ownerName());

/** @param {"lock" | "force"} verb */
export const permittedPatterns = (verb) => (me?.rights ?? [])
  .filter((right) => [verb, "admin"].includes(right.verb) && [zone, "*"].includes(right.zone))
  .map(({ locks }) => locks);

/** @param {"lock" | "force"} verb */
export const permittedPrefixes = (verb) => permittedPatterns(verb).flatMap((pattern) => (pattern.endsWith("*") ? (pathOf(pattern.slice(0, -1)) ?? []) : []));

/** @type {(verb: "lock" | "force", prefix: string) => boolean} */
export const isPrefixPermitted = (verb, prefix) => permittedPrefixes(verb).some((permitted) => prefix.startsWith(permitted));

/**
 * @param {"lock" | "force"} verb
 * @param {string} lock as the server prints it
 */
export function isPermitted(verb, lock) {
  const path = pathOf(lock);
  const patterns = permittedPatterns(verb);
  if (path !== undefined) return isPrefixPermitted(verb, path) || patterns.some((pattern) => pathOf(pattern) === path);
  const pairs = pairsOf(lock);
  const hasPairsOf = (/** @type {string} */ pattern) => [...pairsOf(pattern)].every(([name, value]) => pairs.get(name) === value);
  return patterns.some((pattern) => pattern === "*" || pattern === lock || (pattern.endsWith("*}") && hasPairsOf(pattern)));
}
