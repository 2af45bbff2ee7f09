// "At this time": the holders of a lock or a prefix at one moment.

import { html } from "../common/html.js";
import { count, span } from "../format.js";
import { LockLink, Table, Trouble } from "../parts.js";
import { useLayoutEffect, useState } from "../vendor/preact.js";
import { IncompleteNote } from "./coverage.js";
import { describeEnd, describeMode } from "./grants.js";
import { MomentField } from "./moment-field.js";
import { movePeriod, paramsOfPeriod, setParams } from "./range.js";
import { serverNow, useHistory } from "./requests.js";
import { describeInvalidMoment, formatDateTime, formatMoment, formatRfc3339, parseMoment } from "./times.js";

/** @import { Grant } from "./grants.js" */
/** @import { Range } from "./range.js" */
/** @import { Result, Scope } from "./requests.js" */
/** @typedef {{ text: string, moment?: number, problem?: string }} Choice */

const HOLDERS_MAX = 100;

/**
 * @param {string} text
 * @param {number} now
 * @returns {Choice}
 */
export function readMoment(text, now) {
  if (!text.trim()) return { text: "" };
  const moment = parseMoment(text, now);
  if (moment === undefined) return { text, problem: describeInvalidMoment(text, now) };
  if (moment > now) return { text, problem: `${formatMoment(moment)} is in the future. Choose an earlier time.` };
  return { text: formatMoment(moment), moment };
}

/** @param {{ scope: Scope, choice: Choice, range: Range }} props `choice` is the one in the address */
export function HoldersAtMoment({ scope, choice: current, range }) {
  const [{ text, problem }, setDraft] = useState(current);
  useLayoutEffect(() => setDraft(current), [current.text, current.problem]);
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const now = serverNow();
    const choice = readMoment(text, now);
    setDraft(choice);
    if (choice.problem) return;
    if (choice.moment === undefined) return setParams({ at: undefined });
    const isShown = choice.moment >= range.from && (choice.moment <= range.to || !range.query.to);
    const shift = (choice.moment - range.from) / (range.to - range.from) - 0.5;
    setParams({ at: formatRfc3339(choice.moment), ...(!isShown && paramsOfPeriod(movePeriod(range, { shift }, now), now)) });
  };
  return html`<div class="holders-at">
    <form aria-label="Holders at a time" onSubmit=${submit}>
      <${MomentField} label="At this time" hint="yesterday 14:03" text=${text} onText=${(/** @type {string} */ typed) => setDraft({ text: typed })} />
      <button>Show holders</button>
      ${current.text ? html`<button type="button" onClick=${() => setParams({ at: undefined })}>Clear</button>`
        : html`<span class="soft">Or click on the timeline. Drag it to move; pinch, or scroll with Ctrl, to zoom.</span>`}
    </form>
    ${problem && html`<p class="trouble" role="alert">${problem}</p>`}
    ${current.moment !== undefined && !problem && html`<${Holders} key=${JSON.stringify([scope, current.moment])} scope=${scope} moment=${current.moment} />`}
  </div>`;
}

/** @param {{ scope: Scope, moment: number }} props */
function Holders({ scope, moment }) {
  // The holders do not change, but a grant that still lives may end.
  const [isLive, setLive] = useState(false);
  /** @type {Result<{ grants: Grant[] }>} */
  const result = useHistory("/v1/history/grants", scope, { at: formatRfc3339(moment) }, { isLive, list: { name: "grants", max: HOLDERS_MAX } });
  const { body } = result;
  useLayoutEffect(() => setLive(Boolean(body?.grants.some(({ ended }) => !ended))), [body]);
  if (!body) return html`<${Trouble} told=${result} />`;
  const { grants } = body;
  /** @type {(false | [string, (grant: Grant) => unknown, string?])[]} */
  const columns = [
    scope.lock === undefined && ["Lock", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["Holder", ({ holder }) => holder, scope.lock === undefined ? "" : "main"],
    grants.some(({ user }) => user) && ["User", ({ user }) => user],
    grants.some(({ mode }) => mode !== "exclusive") && ["Mode", describeMode],
    ["Fence", ({ fence }) => html`<code>${fence}</code>`, "fit"],
    ["Granted", ({ began }) => formatDateTime(Date.parse(began)), "fit"],
    ["Held for", ({ began, ended }) => span((ended ? Date.parse(ended) : serverNow()) - Date.parse(began)), "fit"],
    ["End", describeEnd],
  ];
  const isCertain = body.complete && !body.hasMore;
  return html`<div aria-live="polite">
      <${IncompleteNote} answer=${body} from=${moment}>Holders at this time may be missing.<//>
      ${!grants.length && isCertain && html`<p>No client held ${scope.lock === undefined ? "any of these locks" : "this lock"} at ${formatMoment(moment)}.</p>`}
      ${body.hasMore && html`<p class="notice">The search stopped after ${count(grants.length, "holder")}, and there may be more. <code>tenure history --at</code> lists all.</p>`}
    </div>
    ${grants.length > 0 && html`<${Table} label="Holders at this time" columns=${columns} rows=${grants} keyOf=${(/** @type {Grant} */ grant) => `${grant.fence} ${grant.lock}`} />`}`;
}
