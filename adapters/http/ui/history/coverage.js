// What the history lacks: the time before its beginning, and its gaps.

import { html } from "../common/html.js";
import { count } from "../format.js";
import { formatDateTime } from "./times.js";

/** @import { Period } from "./range.js" */
/** @import { Answer } from "./requests.js" */

/**
 * The parts of a period without history.
 * @param {Answer} answer
 * @param {Period} period
 * @returns {Period[]}
 */
export function missingPeriods({ coverage }, period) {
  const gaps = coverage.gaps.map(({ from, to }) => ({ from: Date.parse(from), to: Date.parse(to) }));
  const all = coverage.from ? [{ from: -Infinity, to: Date.parse(coverage.from) }, ...gaps] : gaps;
  return all
    .filter(({ from, to }) => from < period.to && to > period.from)
    .map(({ from, to }) => ({ from: Math.max(from, period.from), to: Math.min(to, period.to) }));
}

/**
 * Says that an answer is incomplete, and why. A gap after `from` counts even if it is also after
 * the period, because a grant is recorded with its end.
 * @param {{ answer: Answer, from: number, children?: unknown }} props
 */
export function IncompleteNote({ answer: { complete, coverage }, from, children }) {
  if (complete) return null;
  const gaps = coverage.gaps.filter(({ to }) => Date.parse(to) >= from);
  const date = (/** @type {string} */ text) => formatDateTime(Date.parse(text));
  const reasons = [
    coverage.from && Date.parse(coverage.from) > from && `It begins at ${date(coverage.from)}.`,
    gaps.length > 0 && `It has ${gaps.length === 1 ? "a gap" : `${count(gaps.length, "gap")}, the first`} from ${date(gaps[0].from)} to ${date(gaps[0].to)}.`,
    ...(coverage.unreliable ?? []).map((it) => `A clock was set back, so holders from ${date(it.from)} to ${date(it.to)} may be wrong.`),
  ].filter(Boolean);
  // Without a majority the server answers from its own log, which may end before the period does.
  if (!reasons.length) reasons.push("This server may lack the latest events, because it cannot confirm them with a majority.");
  const reason = coverage.off ? "It is turned off, or some servers run a version without it." : reasons.join(" ");
  return html`<p class="notice"><strong>The history is incomplete.</strong> ${reason} ${children}</p>`;
}
