// Small components of the views of locks, limits and queues.

import { number } from "../format.js";
import { Client, ClientName, LockLink } from "../parts.js";
import { html } from "./html.js";
import { describeValues, folderRoute, limitRoute, poolRoute, prefixPattern, sharedPrefix } from "./names.js";

/** How many names a cell lists. */
const NAMES_SHOWN = 3;

/**
 * @typedef {"warning" | "danger"} Tone
 * @typedef {[title: string, value: unknown, detail?: unknown, options?: { tone?: Tone | false, href?: string }]} Figure
 */

/** @param {{ figures: (Figure | false | undefined)[] }} props */
export const Figures = ({ figures }) => html`<dl class="figures">
  ${figures.filter((figure) => !!figure).map(([title, value, detail, { tone, href } = {}]) => html`<div>
    <dt>${href ? html`<a href=${href}>${title}</a>` : title}</dt>${" "}
    <dd class="value ${tone || ""}">${value}</dd>
    ${detail && html` <dd>${detail}</dd>`}
  </div> `)}
</dl>`;

/**
 * A bar that illustrates the numbers beside it.
 * @param {{ value: number, max: number, isWarning: boolean }} props
 */
export const Meter = ({ value, max, isWarning }) => html`<span class=${isWarning ? "meter warning" : "meter"}>
  <i style=${{ width: `${Math.min(100, (100 * value) / Math.max(1, max))}%` }}></i>
</span>`;

/**
 * A number that stands out unless it is zero.
 * @param {number} value
 * @param {Tone} [tone]
 */
export const emphasized = (value, tone) => (value ? html`<strong class=${tone}>${number(value)}</strong>` : 0);

/**
 * The first clients of a list, each once. The others leave out the folders and the user of the first.
 * @param {import("./api.js").Client[]} clients
 */
export function firstNames(clients, max = NAMES_SHOWN) {
  const distinct = [...new Map(clients.map((client) => [JSON.stringify([client.holder, client.user]), client])).values()];
  const shown = distinct.slice(0, max);
  const prefix = sharedPrefix(shown.map(({ holder }) => holder));
  const others = distinct.length - shown.length;
  const list = shown.map((client, index) => (index && prefix && client.user === shown[0].user
    ? html`, <${ClientName} name=${client.holder} text="…/${client.holder.slice(prefix.length)}" />`
    : html`${index > 0 && ", "}<${Client} ...${client} />`));
  return html`${list}${others > 0 && ` and ${others} more`}`;
}

/**
 * A link to a limit, and the values that are meant.
 * @param {{ name: string, pairs?: string }} props
 */
export function LimitLink({ name, pairs }) {
  const values = describeValues(pairs);
  return html`<a class="name" href=${limitRoute(name)} title=${pairs}>${name}${values && ` · ${values}`}</a>`;
}

/**
 * A link to the locks with a prefix.
 * @param {{ prefix: string }} props
 */
export const PrefixLink = ({ prefix }) => html`<a class="name" href=${folderRoute(prefix)}>${prefixPattern(prefix)}</a>`;

/**
 * What a claim waits for: a full limit, a pool, or locks.
 * @param {{ ticket: import("./api.js").Ticket }} props
 */
export function WaitTarget({ ticket: { limit, pool, locks } }) {
  if (pool?.labels) return html`<span class="soft">pool </span><a class="name" href=${poolRoute(pool.labels)}>${pool.title}</a>`;
  if (limit) return html`<span class="soft">limit </span><${LimitLink} ...${limit} />`;
  return html`<${LockLink} lock=${locks[0]} />${locks.length > 1 && ` and ${locks.length - 1} more`}`;
}
