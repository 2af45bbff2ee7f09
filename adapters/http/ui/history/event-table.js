// A table of events, from the history or from the stream.

import { html } from "../common/html.js";
import { sharing, span } from "../format.js";
import { ClientName, LockLink, State, Table } from "../parts.js";
import { ItemLink } from "../views/queues/item-link.js";
import { markOf, outcomeText, plainReason } from "./claims.js";
import { formatDateTime, formatExactly } from "./times.js";

/** @import { Column } from "../common/api.js" */
/**
 * @typedef {object} LockEvent
 * @property {string} event
 * @property {string | number} time in RFC 3339, or in milliseconds since 1970
 * @property {string} [at]
 * @property {string} [lock]
 * @property {string} [holder]
 * @property {string} [user]
 * @property {string} [mode]
 * @property {number} [permits]
 * @property {number} [capacity]
 * @property {number} [fence]
 * @property {string} [by]
 * @property {string} [reason]
 * @property {number} [waited_ms]
 * @property {number} [held_ms]
 * @property {string} [outcome]
 * @property {number | string} [item]
 * @property {number} [attempt]
 * @property {string} [detail]
 */

/**
 * The text and the sign for each event.
 * @type {Record<string, [string, string] | undefined>}
 */
const WORDS = {
  waits: ["waits", "kept"],
  left: ["stopped waiting", "free"],
  granted: ["got the lock", "held"],
  released: ["released it", "free"],
  converted: ["changed its mode", "held"],
  replaced: ["got a new grant", "held"],
  revoked: ["revoked by an operator", "kept"],
  expired: ["expired", "lost"],
  forced: ["taken by an operator", "lost"],
  killed: ["session ended by an operator", "lost"],
  freed: ["lock delay ended", "free"],
  written: ["wrote data", "free"],
  pushed: ["item pushed", "free"],
  done: ["item done", "held"],
  failed: ["item failed", "lost"],
  retried: ["item retried", "kept"],
  dropped: ["item dropped", "free"],
  limit_changed: ["limit changed", "free"],
  configured: ["configuration changed", "free"],
};

/**
 * The text and the sign of an event. Its outcome says more than its kind.
 * @param {LockEvent} event
 * @returns {[string, string?]}
 */
function wordsOf({ event, outcome, attempt }) {
  if (event === "granted" && attempt) return ["attempt began", "held"];
  if (!outcome || outcome === event || outcome === "unknown") return WORDS[event] ?? [event];
  const subject = event === "left" ? "wait " : outcome === "done" || outcome === "failed" ? "attempt " : "";
  return [subject + outcomeText(outcome), markOf({ outcome }) ? "lost" : "free"];
}

/**
 * Leaves out the end of each wait that led to a grant, which has an event of its own. Where an event
 * has no outcome, as in the stream, that grant is in the same entry of the log.
 * @param {LockEvent[]} events
 */
function withoutGrantedWaits(events) {
  const keyOf = (/** @type {LockEvent} */ { at, lock, holder }) => JSON.stringify([at?.split(".")[0], lock, holder]);
  const grants = new Set(events.filter(({ event }) => event === "granted").map(keyOf));
  return events.filter((event) => event.event !== "left" || (event.outcome !== "granted" && (markOf(event) || !grants.has(keyOf(event)))));
}

/** @param {{ label: string, events: LockEvent[], hasLock?: boolean, hasItem?: boolean }} props */
export function EventTable({ label, events, hasLock = true, hasItem = true }) {
  /** @type {Column<LockEvent>[]} */
  const columns = [
    ["Time", ({ time }) => html`<${Time} date=${new Date(time)} />`, "fit soft bare"],
    hasLock && ["Lock", ({ lock }) => lock && html`<${LockLink} lock=${lock} />`, "main"],
    ["Client", ({ holder }) => holder && html`<${ClientName} name=${holder} />`, hasLock ? "bare" : "main"],
    events.some(({ user }) => user) && ["User", ({ user }) => user],
    ["Event", (event) => html`<${State} kind=${wordsOf(event)[1]}>${wordsOf(event)[0]}<//>`, "bare"],
    ["Details", (event) => html`<span class="soft">${detailsOf(hasItem ? event : { ...event, item: undefined })}</span>`, "bare"],
  ];
  return html`<${Table} label=${label} columns=${columns} rows=${withoutGrantedWaits(events)} keyOf=${(/** @type {LockEvent} */ { at }) => at} />`;
}

/** @param {{ date: Date }} props */
const Time = ({ date }) => html`<time datetime=${date.toISOString()} title=${formatExactly(date.getTime())}>${formatDateTime(date.getTime())}</time>`;

/** @param {LockEvent} event */
function detailsOf({ event, lock = "", mode, permits, capacity, fence, by, reason, item, attempt, detail, waited_ms: waited, held_ms: held }) {
  return [
    item !== undefined && html`item <${ItemLink} lock=${lock} item=${item} />`,
    attempt && `attempt ${attempt}`,
    detail,
    reason ? [by, plainReason(reason)].filter(Boolean).join(": ") : by && `by ${by}`,
    mode !== "exclusive" && event !== "written" && sharing({ mode, permits, capacity }),
    waited && `waited ${span(waited)}`,
    held !== undefined && `held ${span(held)}`,
    fence && `fence ${fence}`,
  ].filter(Boolean).flatMap((part, index) => (index ? [", ", part] : [part]));
}
