// The claims of a range that a taint, a limit or a gate refused at once.

import { html } from "../common/html.js";
import { describePairs } from "../common/names.js";
import { emphasized, firstNames, LimitLink } from "../common/widgets.js";
import { number, time } from "../format.js";
import { LockLink, Table } from "../parts.js";

/** @typedef {{ lock: string, code: string, user?: string, reason: string, count: number, last: string, holders: string[] }} Refusal */

const BRIEF_ROWS = 5;

/** @param {Refusal} refusal A run that a newer one has overtaken is no failure. */
export const isSkip = ({ code }) => code === "fence-behind";

/** @param {Refusal} refusal */
function describeCause({ code, reason }) {
  if (code === "limited") return html`<span class="soft">limit </span><${LimitLink} name=${reason} />`;
  return code === "tainted" ? html`<code>${describePairs(reason) || reason}</code>` : html`<span class="soft">skipped, older than ${reason}</span>`;
}

/** @param {{ statistics: import("./statistics.js").Statistics, isBrief: boolean }} props */
export function Refusals({ statistics: { refused = 0, refusals = [] }, isBrief }) {
  const rows = isBrief ? refusals.filter((refusal) => !isSkip(refusal)).slice(0, BRIEF_ROWS) : refusals;
  const unlisted = rows.reduce((rest, { count }) => rest - count, refused);
  /** @type {import("../common/api.js").Column<Refusal>[]} */
  const columns = [
    ["Lock", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["Cause", describeCause, "bare"],
    rows.some(({ user }) => user) && ["User", ({ user }) => user],
    ["Latest clients", ({ holders }) => firstNames(holders.map((holder) => ({ holder })), isBrief ? undefined : Infinity), "bare"],
    ["Last", ({ last }) => time(Date.parse(last)), "num minor"],
    ["Refused", (refusal) => emphasized(refusal.count, isSkip(refusal) ? undefined : "danger"), "num corner"],
  ];
  return rows.length > 0 && html`<section>
    <h2>Refused claims</h2>
    <${Table} label="Refused claims" columns=${columns} rows=${rows} keyOf=${(/** @type {Refusal} */ { lock, user, reason }) => `${lock} ${user} ${reason}`} />
    ${unlisted > 0 && html`<p class="footnote">and ${number(unlisted)} more, refused or skipped</p>`}
  </section>`;
}
