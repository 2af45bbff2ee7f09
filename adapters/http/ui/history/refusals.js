// The claims of a range that a taint, a limit or a gate refused, at once or while they waited.

import { html } from "../common/html.js";
import { describePairs } from "../common/names.js";
import { emphasized, firstNames, LimitLink } from "../common/widgets.js";
import { number, time } from "../format.js";
import { LockLink, Table } from "../parts.js";

/** @import { Claim } from "./claims.js" */
/** @typedef {{ lock: string, code: string, user?: string, reason: string, count: number, last: string, holders: string[] }} Refusal */

const BRIEF_ROWS = 5;

/** @param {Refusal} refusal A run that a newer one has overtaken is no failure. */
export const isSkip = ({ code }) => code === "fence-behind";

/** @param {Refusal} refusal */
function describeCause({ code, reason }) {
  if (code === "limited") return html`<span class="soft">limit </span><${LimitLink} name=${reason} />`;
  if (code === "queued") return html`${reason} <span class="note">while waiting</span>`;
  return code === "tainted" ? html`<code>${describePairs(reason) || reason}</code>` : html`<span class="soft">skipped, older than ${reason}</span>`;
}

/**
 * The statistics count these as failed waits.
 * @param {Claim[]} waits
 * @returns {Refusal[]}
 */
function refusalsOfWaits(waits) {
  const groups = Map.groupBy(waits.filter(({ outcome }) => outcome === "refused"), ({ lock, user, reason }) => JSON.stringify([lock, user, reason]));
  return [...groups.values()].map((group) => {
    const { lock, user, reason = "", ended = "" } = group[group.length - 1];
    return { lock, user, reason, code: "queued", count: group.length, last: ended, holders: group.map(({ holder }) => holder) };
  });
}

/** @param {{ statistics: import("./statistics.js").Statistics, waits?: Claim[], isBrief: boolean }} props */
export function Refusals({ statistics: { refused = 0, refusals = [], refusals_partial: isPartial }, waits = [], isBrief }) {
  const listed = isBrief ? refusals.filter((refusal) => !isSkip(refusal)).slice(0, BRIEF_ROWS) : refusals;
  const rows = [...listed, ...refusalsOfWaits(waits)];
  const unlisted = listed.reduce((rest, { count }) => rest - count, refused);
  /** @type {import("../common/api.js").Column<Refusal>[]} */
  const columns = [
    ["Lock", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["Cause", describeCause, "bare"],
    rows.some(({ user }) => user) && ["User", ({ user }) => user],
    ["Latest clients", ({ holders }) => firstNames(holders.map((holder) => ({ holder })), isBrief ? undefined : Infinity), "bare"],
    ["Last", ({ last }) => time(Date.parse(last)), "num minor"],
    ["Refused", (refusal) => emphasized(refusal.count, isSkip(refusal) ? undefined : "danger"), "num corner"],
  ];
  return (rows.length > 0 || isPartial) && html`<section>
    <h2>Refused claims</h2>
    <${Table} label="Refused claims" columns=${columns} rows=${rows} keyOf=${(/** @type {Refusal} */ { lock, user, reason }) => `${lock} ${user} ${reason}`} />
    ${unlisted > 0 && html`<p class="footnote">and ${number(unlisted)} more, refused or skipped</p>`}
    ${isPartial && html`<p class="footnote">Some may be missing: there were too many refusals to record each with its lock.</p>`}
  </section>`;
}
