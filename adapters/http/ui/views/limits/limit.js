// One limit with its overrides: its use for each value, and the jobs that wait for it.

import { useTickets } from "../../common/claims.js";
import { useDialog } from "../../common/hooks.js";
import { html } from "../../common/html.js";
import { describeValues, limitRoute, quote, viewRoute } from "../../common/names.js";
import { Figures, LimitLink } from "../../common/widgets.js";
import { about, count, number } from "../../format.js";
import { HistorySection } from "../../history/views.js";
import { ClientName, Empty, Table, Trouble } from "../../parts.js";
import { CancelButton } from "../locks/actions.js";
import { describeMaximum } from "./maximum.js";
import { UsageTable, useUsage } from "./usage.js";

/**
 * @import { Column, Limit as LimitBody, Params, Waiter } from "../../common/api.js"
 * @import { Usage } from "./usage.js"
 * @typedef {Waiter & { lock: string, position: number }} Job
 */

const ROWS_SHOWN = 100;

/** @param {{ name: string, params: Params }} props `name` is that of a limit, or `LIMIT/OVERRIDE`. */
export function Limit({ name, params }) {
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
    <nav class="trail" aria-label="Parent pages"><a href=${viewRoute("limits")}>Limits</a>${override && html`<a href=${limitRoute(parent)}>${parent}</a>`}</nav>
    <h1 class="name">${name}</h1>
    <div class="sections">
      <${Trouble} told=${answer} />
      ${answer.body && !limit && html`<${Empty}>There is no such limit.<//>`}
    </div>
    ${limit && html`
      <${Figures} figures=${[
        [html`Maximum for each <code>${limit.group}</code>`, describeMaximum(limit)],
        ["In use, all values", total("used")],
        ["Waiting", total("waiting")],
      ]} />
      <section>
        <h2>Use for each value</h2>
        ${values.length ? html`<${UsageTable} label="Use for each value" values=${values.slice(0, ROWS_SHOWN)} limit=${name} />`
          : html`<${Empty}>No job that you may see has a permit.<//>`}
        ${(hasMore || values.length > ROWS_SHOWN) && html`
          <p class="footnote">Only ${count(Math.min(values.length, ROWS_SHOWN), "value is", "values are")} shown, those with waiting jobs first.</p>`}
      </section>
      <${WaitingJobs} values=${values} elapsedMs=${answer.elapsedMs} />
      <div class="sections">${overrides.length > 0 && html`<${Overrides} overrides=${overrides} />`}</div>
      <${HistorySection} scope=${{ limit_name: name }} params=${params} hasTimeline />`}`;
}

/** @param {{ values: Usage[], elapsedMs: number }} props */
function WaitingJobs({ values, elapsedMs }) {
  const [dialog, openDialog] = useDialog();
  const tickets = useTickets().body?.tickets;
  const waiting = values.reduce((sum, value) => sum + value.waiting, 0);
  const jobs = values.flatMap(({ lock, waiters }) => waiters.map((waiter, ahead) => ({ ...waiter, lock, position: ahead + 1 })));
  const shown = jobs.sort((a, b) => b.waiting_ms - a.waiting_ms).slice(0, ROWS_SHOWN);
  /** @type {Column<Job>[]} */
  const columns = [
    ["Job", ({ holder }) => html`<${ClientName} name=${holder} />`, "main"],
    ["Value", ({ lock }) => html`<code>${describeValues(lock)}</code>`],
    ["Position", ({ position }) => position, "num"],
    ["Waiting for", ({ waiting_ms: ms }) => about(ms + elapsedMs), "num"],
    ["", (job) => html`<${CancelButton} lock=${job.lock} waiter=${job} tickets=${tickets} openDialog=${openDialog} />`, "act"],
  ];
  return html`<section>
    <h2>Waiting jobs</h2>
    ${shown.length
      ? html`<${Table} label="Waiting jobs" columns=${columns} rows=${shown} keyOf=${(/** @type {Job} */ { ticket }) => ticket} />`
      : html`<${Empty}>No job that you may see waits.<//>`}
    ${waiting > shown.length && html`<p class="footnote">These are ${shown.length} of ${count(waiting, "job")}. Open a value to see its queue.</p>`}
    ${dialog}
  </section>`;
}

/** @param {{ overrides: LimitBody[] }} props */
function Overrides({ overrides }) {
  /** @type {Column<LimitBody>[]} */
  const columns = [
    ["Override", ({ name }) => html`<${LimitLink} name=${name} />`, "main"],
    ["Group", ({ group }) => html`<code>${group}</code>`],
    ["Maximum", describeMaximum, "num"],
  ];
  return html`<section>
    <h2>Overrides</h2>
    <${Table} label="Overrides" columns=${columns} rows=${overrides} keyOf=${(/** @type {LimitBody} */ { name }) => name} />
  </section>`;
}
