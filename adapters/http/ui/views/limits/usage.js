// The use of limits for each value. The server counts each value in a lock, such as
// `{_limit="per-repo", repo="web"}`.

import { withParams } from "../../ask.js";
import { PAGE_MAX, POLL_SECONDS, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { describeValues, listPairs, reservedText } from "../../common/names.js";
import { emphasized, firstNames, LimitLink, Meter } from "../../common/widgets.js";
import { number } from "../../format.js";
import { lockRoute, Table } from "../../parts.js";
import { describeMaximum } from "./maximum.js";

/**
 * @import { Client, Column, LimitPage, LockPage, Request, Waiter } from "../../common/api.js"
 * @typedef {{
 *   lock: string, limit: string, max: number | null, per_ms?: number, used: number, waiting: number, holders: Client[], waiters: Waiter[],
 * }} Usage
 */

/** The most holders, present and former, that the server lists for one lock. */
const HOLDERS_LISTED_MAX = 100;

/** @param {Usage} usage */
export const isFull = ({ used, max, waiting }) => waiting > 0 || (max !== null && used >= max);

/**
 * The values in use of the limits that match `selector`: those with the most waiting jobs first, then
 * the fullest.
 * @param {string} selector
 */
export function useUsage(selector) {
  const path = withParams("/v1/limits", { selector, limit: PAGE_MAX });
  return useAnswer(path, { seconds: POLL_SECONDS, read: (_, request) => readUsage(selector, path, request) });
}

/**
 * @param {string} selector
 * @param {string} limitsPath
 * @param {Request} request
 */
async function readUsage(selector, limitsPath, request) {
  /** @type {LimitPage} */
  const { limits, cursor } = await request(limitsPath);
  // The sorted list visits all locks, so it is not requested while no limit is in use.
  if (!limits.some(({ used, waiting }) => used || waiting)) return { limits, values: [], hasMore: Boolean(cursor) };
  /** @type {LockPage} */
  const page = await request(withParams("/v1/locks", { selector, sort: "waiting()", limit: PAGE_MAX }));
  const limitsByName = new Map(limits.map((limit) => [limit.name, limit]));
  /** @type {Usage[]} */
  const values = [];
  for (const { lock, holders, lost = [], waiters, waiting } of page.locks) {
    const limit = limitsByName.get(reservedText(lock, "_limit") ?? "");
    if (!limit) continue;
    // The permits of a rate have no holder. They count as lost until their period ends.
    const grants = [...holders, ...lost];
    const listed = grants.reduce((sum, { permits = 1 }) => sum + permits, 0);
    const used = grants.length < HOLDERS_LISTED_MAX ? listed : await readUsedPermits(limit.name, lock, request) ?? listed;
    values.push({ lock, limit: limit.name, max: limit.max, per_ms: limit.per_ms, used, waiting, waiters, holders: limit.per_ms ? grants : holders });
  }
  /** @param {Usage} usage */
  const share = ({ used, max }) => (max === null ? 0 : used / Math.max(1, max));
  values.sort((a, b) => b.waiting - a.waiting || share(b) - share(a) || b.used - a.used);
  return { limits, values, hasMore: Boolean(cursor || page.cursor) };
}

/**
 * @param {string} limit
 * @param {string} lock
 * @param {Request} request
 */
async function readUsedPermits(limit, lock, request) {
  /** @type {LimitPage} */
  const { limits } = await request(withParams("/v1/limits", { pairs: listPairs(lock) }));
  return limits.find(({ name }) => name === limit)?.used;
}

/**
 * @param {object} props
 * @param {string} props.label
 * @param {Usage[]} props.values
 * @param {string} [props.limit] The limit whose page shows the table. Its name is left out.
 */
export function UsageTable({ label, values, limit }) {
  /** @param {Usage} usage */
  const title = ({ lock, limit: name }) => {
    if (!limit) return html`<${LimitLink} name=${name} pairs=${lock} />`;
    return html`<a class="name" href=${lockRoute(lock)} title=${lock}>${describeValues(lock)}</a>${name !== limit && html` <span class="note">by ${name}</span>`}`;
  };
  /** @type {Column<Usage>[]} */
  const columns = [
    [limit ? "Value" : "Limit", title, "main"],
    ["In use", (usage) => html`<${UsageBar} usage=${usage} />`, "usage bare"],
    ["Waiting", ({ waiting }) => emphasized(waiting, "warning"), "num corner"],
    ["Holders", ({ holders }) => firstNames(holders), limit ? "bare" : "minor"],
  ];
  return html`<${Table} label=${label} columns=${columns} rows=${values} keyOf=${(/** @type {Usage} */ { lock }) => lock} />`;
}

/** @param {{ usage: Usage }} props */
function UsageBar({ usage }) {
  const { used, max } = usage;
  if (max === null) return number(used);
  return html`<${Meter} value=${used} max=${max} isWarning=${usage.waiting > 0} />${number(used)} of ${describeMaximum(usage)}`;
}
