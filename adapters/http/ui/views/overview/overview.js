// The first page: what needs attention, then the health of the servers and the recent activity. It
// leaves out what the user may not read.

import { assess, ServerHealth } from "../../cluster.js";
import { isHidden, PAGE_MAX, POLL_SECONDS, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { isIdleWorker, queueRoute } from "../../common/names.js";
import { emphasized, firstNames, WaitTarget } from "../../common/widgets.js";
import { about, count, number } from "../../format.js";
import { HistorySection } from "../../history/views.js";
import { Empty, Table, Trouble } from "../../parts.js";
import { ofGroup, OwnerNote } from "../cluster/groups.js";
import { isFull, UsageTable, useUsage } from "../limits/usage.js";
import { describeFailure } from "../queues/items.js";
import { findLongWaits, LONG_WAIT_MS, readFailingQueues, ROWS_SHOWN } from "./findings.js";
import { Freezes } from "./freezes.js";

/**
 * @import { Answer, Column, Me, Params, Ticket, TicketPage } from "../../common/api.js"
 * @import { Groups } from "../cluster/groups.js"
 * @import { FailingQueue, LongWait } from "./findings.js"
 */

/** @param {{ servers: Answer<unknown>, groups?: Groups, me?: Me, params: Params }} props */
export function Overview({ servers, groups, me, params }) {
  /** @type {Answer<TicketPage>} */
  const tickets = useAnswer(`/v1/tickets?limit=${PAGE_MAX}`);
  const usage = useUsage("_limit = any");
  const failures = useAnswer(`/v1/queues?limit=${PAGE_MAX}`, { seconds: POLL_SECONDS, read: readFailingQueues });
  const answers = [tickets, usage, failures].filter((answer) => !isHidden(answer));
  const unfinished = answers.find(({ problem }) => problem) ?? answers.find(({ body }) => !body);
  const claims = tickets.body?.tickets.filter((ticket) => !isIdleWorker(ticket)) ?? [];
  const waits = findLongWaits(claims, tickets.elapsedMs);
  const full = usage.body?.values.filter(isFull) ?? [];
  const jobs = full.reduce((sum, { waiting }) => sum + waiting, 0);
  const queues = failures.body?.queues ?? [];
  const failed = queues.reduce((sum, queue) => sum + queue.failed, 0);
  const health = servers.body ? assess(servers.body) : undefined;
  const isPartial = tickets.body?.cursor || usage.body?.hasMore || failures.body?.hasMore;
  return html`
    <h1>Overview</h1>
    <${Freezes} me=${me} />
    ${unfinished && html`<${Trouble} told=${unfinished} />`}
    ${!answers.length && html`<${Empty}>You may not read any lock in this zone. An admin can allow it with <code>tenure user allow</code>.<//>`}
    ${answers.length > 0 && !unfinished && html`<dl class="summary">
      <${Tile} title="Long waits" value=${waits.length} tone="warning" href="#/waits">${claims.length ? `${count(claims.length, "claim waits", "claims wait")} in all` : "no claim waits"}<//>
      <${Tile} title="Full limits" value=${full.length} tone="warning" href="#/limits">${jobs ? count(jobs, "job waits", "jobs wait") : "no job waits"}<//>
      <${Tile} title="Failed items" value=${failed} tone="danger" href="#/queues">in ${failed ? count(queues.length, "queue") : "any queue"}<//>
      ${health && html`<${Tile} title="Server problems" value=${health.wrong.length} tone="danger" href="#/cluster">among ${count(health.servers.length, "server")}${ofGroup(groups?.own)}<//>`}
    </dl>`}
    ${isPartial && html`<p class="notice">There may be more. This page reads at most ${number(PAGE_MAX)} waiting claims, limits, values of limits and queues.</p>`}
    <${Section} title="Long waits" rows=${waits} href="#/waits" note="A claim has waited for ${about(LONG_WAIT_MS)} or more.">
      <${LongWaits} waits=${waits.slice(0, ROWS_SHOWN)} elapsedMs=${tickets.elapsedMs} />
    <//>
    <${Section} title="Full limits" rows=${full} href="#/limits">
      <${UsageTable} label="Full limits" values=${full.slice(0, ROWS_SHOWN)} />
    <//>
    <${Section} title="Failed items" rows=${queues} href="#/queues">
      <${FailedItems} queues=${queues.slice(0, ROWS_SHOWN)} />
    <//>
    ${!isHidden(servers) && html`<section>
      <h2>Servers${ofGroup(groups?.own)}</h2>
      <${ServerHealth} told=${servers} />
      <${OwnerNote} groups=${groups} />
    </section>`}
    ${!isHidden(tickets) && html`<${HistorySection} title="Activity" scope=${{ prefix: "" }} params=${params} />`}`;
}

/** @param {{ title: string, value: number, tone: string, href: string, children: unknown }} props */
const Tile = ({ title, value, tone, href, children }) => html`<div class=${value ? tone : ""}>
  <dt><a href=${href}>${title}</a></dt>
  <dd class="value">${number(value)}</dd>
  <dd class="soft">${children}</dd>
</div>`;

/**
 * A section that appears only if it has rows, with a link to those that it leaves out.
 * @param {{ title: string, rows: unknown[], href: string, note?: string, children: unknown }} props
 */
function Section({ title, rows, href, note, children }) {
  if (!rows.length) return null;
  return html`<section>
    <div class="heading"><h2>${title}</h2>${note && html`<p class="soft">${note}</p>`}</div>
    ${children}
    ${rows.length > ROWS_SHOWN && html`<p class="footnote"><a href=${href}>and ${number(rows.length - ROWS_SHOWN)} more</a></p>`}
  </section>`;
}

/** @param {{ waits: LongWait[], elapsedMs: number }} props */
function LongWaits({ waits, elapsedMs }) {
  /** @type {Column<LongWait>[]} */
  const columns = [
    ["Lock or limit", ({ longest }) => html`<${WaitTarget} ticket=${longest} />`, "main"],
    ["Blocked by", ({ longest }) => describeBlockers(longest)],
    ["Longest wait", ({ longest }) => html`${about(longest.waiting_ms + elapsedMs)} <span class="soft">${longest.holder}</span>`],
    ["Waiting", ({ waiting }) => emphasized(waiting), "num"],
  ];
  return html`<${Table} label="Long waits" columns=${columns} rows=${waits} keyOf=${(/** @type {LongWait} */ { id }) => id} />`;
}

/** @param {Ticket} ticket */
function describeBlockers({ blocked_by: blockers, tainted }) {
  const names = blockers.map(({ holder, fence }) => (fence ? holder : `${holder} (ahead in the queue)`));
  return firstNames(tainted ? ["a taint", ...names] : names) || html`<span class="soft">no client</span>`;
}

/** @param {{ queues: FailingQueue[] }} props */
function FailedItems({ queues }) {
  /** @type {Column<FailingQueue>[]} */
  const columns = [
    ["Queue", ({ queue }) => html`<a class="name" href=${queueRoute(queue, { state: "failed" })}>${queue}</a>`, "main"],
    ["Why the oldest failed", ({ oldestFailed }) => oldestFailed && describeFailure(oldestFailed)],
    ["Failed", ({ failed }) => emphasized(failed), "num"],
  ];
  return html`<${Table} label="Failed items" columns=${columns} rows=${queues} keyOf=${(/** @type {FailingQueue} */ { queue }) => queue} />`;
}
