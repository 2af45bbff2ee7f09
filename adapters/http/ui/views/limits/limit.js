// One limit with its overrides: its use for each value, and the jobs that wait for it.

import { withParams } from "../../ask.js";
import { POLL_SECONDS, useAnswer } from "../../common/api.js";
import { useCursors, useDialog } from "../../common/hooks.js";
import { limitRoute, listPairs, quote } from "../../common/names.js";
import { Figures, firstNames, LimitLink } from "../../common/widgets.js";
import { about, count, number } from "../../format.js";
import { Empty, Pages, Table, Trouble } from "../../parts.js";
import { html } from "../../vendor/preact.js";
import { CancelButton } from "../locks/actions.js";
import { UsageTable, useUsage } from "./usage.js";

/** @import { Answer, Column, Limit as LimitBody, Ticket, TicketPage } from "../../common/api.js" */

const VALUES_SHOWN = 100;
const JOBS_PAGE = 50;

/** @param {number | null} max */
const maximum = (max) => (max === null ? "none" : number(max));

/** @param {{ name: string }} props The name of a limit, or `LIMIT/OVERRIDE`. */
export function Limit({ name }) {
  // "0" is the character after "/", so the range is that of the overrides.
  const selector = `_limit = ${quote(name)} or (_limit > ${quote(`${name}/`)} and _limit < ${quote(`${name}0`)})`;
  const answer = useUsage(selector);
  const { limits = [], values = [], hasMore } = answer.body ?? {};
  const limit = limits.find((other) => other.name === name);
  const overrides = limits.filter((other) => other !== limit);
  const [parent, override] = name.split("/");
  /** @param {"used" | "waiting"} field */
  const total = (field) => number(limits.reduce((sum, other) => sum + other[field], 0));
  return html`
    <nav class="trail" aria-label="Parent pages"><a href="#/limits">Limits</a>${override && html`<a href=${limitRoute(parent)}>${parent}</a>`}</nav>
    <h1 class="name">${name}</h1>
    <${Trouble} told=${answer} />
    ${answer.body && !limit && html`<${Empty}>There is no such limit.<//>`}
    ${limit && html`
      <${Figures} figures=${[
        [html`Maximum for each <code>${limit.group}</code>`, maximum(limit.max)],
        ["In use, all values", total("used")],
        ["Waiting", total("waiting")],
      ]} />
      <section>
        <h2>Use for each value</h2>
        ${values.length ? html`<${UsageTable} label="Use for each value" values=${values.slice(0, VALUES_SHOWN)} limit=${name} />`
          : html`<${Empty}>No job that you may see has a permit.<//>`}
        ${(hasMore || values.length > VALUES_SHOWN) && html`
          <p class="footnote">Only ${count(Math.min(values.length, VALUES_SHOWN), "value is", "values are")} shown, those with waiting jobs first.</p>`}
      </section>
      <${WaitingJobs} selector=${selector} />
      ${overrides.length > 0 && html`<${Overrides} overrides=${overrides} />`}`}`;
}

/** @param {{ selector: string }} props */
function WaitingJobs({ selector }) {
  const [cursors, setCursors] = useCursors(selector);
  const [dialog, openDialog] = useDialog();
  /** @type {Answer<TicketPage>} */
  const answer = useAnswer(withParams("/v1/tickets", { selector, limit: JOBS_PAGE, cursor: cursors.at(-1) }), { seconds: POLL_SECONDS });
  const { body } = answer;
  /** @type {Column<Ticket>[]} */
  const columns = [
    ["Job", ({ holder }) => holder, "main"],
    ["Value", ({ limit }) => limit && html`<code>${listPairs(limit.pairs)}</code>`],
    ["Blocked by", ({ blocked_by: blockers }) => firstNames(blockers.map(({ holder }) => holder))],
    ["Waiting for", ({ waiting_ms: ms }) => about(ms + answer.elapsedMs), "num"],
    ["", (ticket) => !ticket.session && html`<${CancelButton} waiter=${ticket} openDialog=${openDialog} />`, "act"],
  ];
  return html`<section>
    <h2>Waiting jobs</h2>
    <${Trouble} told=${answer} />
    ${body && (body.tickets.length
      ? html`<${Table} label="Waiting jobs" columns=${columns} rows=${body.tickets} keyOf=${(/** @type {Ticket} */ { ticket }) => ticket} />`
      : html`<${Empty}>No job that you may see waits.<//>`)}
    ${body && html`<${Pages} cursors=${cursors} next=${answer.isOld ? undefined : body.cursor} go=${setCursors} />`}
    ${dialog}
  </section>`;
}

/** @param {{ overrides: LimitBody[] }} props */
function Overrides({ overrides }) {
  /** @type {Column<LimitBody>[]} */
  const columns = [
    ["Override", ({ name }) => html`<${LimitLink} name=${name} />`, "main"],
    ["Group", ({ group }) => html`<code>${group}</code>`],
    ["Maximum", ({ max }) => maximum(max), "num"],
  ];
  return html`<section>
    <h2>Overrides</h2>
    <${Table} label="Overrides" columns=${columns} rows=${overrides} keyOf=${(/** @type {LimitBody} */ { name }) => name} />
  </section>`;
}
