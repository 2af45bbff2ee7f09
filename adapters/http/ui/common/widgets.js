// Small components of the views of locks, limits and queues.

import { number } from "../format.js";
import { LockLink } from "../parts.js";
import { html } from "./html.js";
import { describeValues, folderRoute, limitRoute, prefixPattern } from "./names.js";

/** How many names a cell lists. */
const NAMES_SHOWN = 3;

/** @param {{ figures: [title: string, value: unknown][] }} props */
export const Figures = ({ figures }) => html`<dl class="figures">
  ${figures.map(([title, value]) => html`<div><dt>${title}</dt><dd>${value}</dd></div>`)}
</dl>`;

/**
 * A number that stands out unless it is zero.
 * @param {number} value
 */
export const emphasized = (value) => (value ? html`<strong>${number(value)}</strong>` : 0);

/**
 * The first names of a list, each once.
 * @param {string[]} names
 */
export function firstNames(names) {
  const distinct = [...new Set(names)];
  const others = distinct.length - NAMES_SHOWN;
  return `${distinct.slice(0, NAMES_SHOWN).join(", ")}${others > 0 ? ` and ${others} more` : ""}`;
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
 * What a claim waits for: a full limit, or locks.
 * @param {{ ticket: import("./api.js").Ticket }} props
 */
export function WaitTarget({ ticket: { limit, locks } }) {
  if (limit) return html`<span class="soft">limit </span><${LimitLink} ...${limit} />`;
  return html`<${LockLink} lock=${locks[0]} />${locks.length > 1 && ` and ${locks.length - 1} more`}`;
}
