// The first page: the user's bookings, the free devices, what needs attention, the health of the servers and
// the recent activity. It leaves out what the user may not read, and what the zone does not use.

import { assess, ServerHealth } from "../../cluster.js";
import { isHidden, PAGE_MAX, POLL_SECONDS, useAnswer } from "../../common/api.js";
import { useClaims } from "../../common/claims.js";
import { ActionButton } from "../../common/dialog.js";
import { useDialog } from "../../common/hooks.js";
import { html } from "../../common/html.js";
import { queueRoute, shortenPath, viewRoute } from "../../common/names.js";
import { ownerName, permittedPatterns, permittedPrefixes } from "../../common/permissions.js";
import { emphasized, Figures, firstNames, WaitTarget } from "../../common/widgets.js";
import { about, count, number } from "../../format.js";
import { HistorySection } from "../../history/views.js";
import { ClientName, Empty, Table, Trouble } from "../../parts.js";
import { ofGroup, OwnerNote } from "../cluster/groups.js";
import { Elections, findElections } from "../elections.js";
import { isFull, UsageTable, useUsage } from "../limits/usage.js";
import { ItemLink } from "../queues/item-link.js";
import { channelSelector, describeFailure, describeState } from "../queues/items.js";
import { BookDialog } from "../sharing/booking.js";
import { FreezeDialog } from "../sharing/taints.js";
import { OwnBookings } from "./bookings.js";
import { findLongWaits, LONG_WAIT_MS, readQueues, ROWS_SHOWN } from "./findings.js";
import { FreeDevices } from "./free-devices.js";
import { Freezes } from "./freezes.js";

/**
 * @import { Answer, Column, Me, Params, Ticket } from "../../common/api.js"
 * @import { Figure, Tone } from "../../common/widgets.js"
 * @import { Groups } from "../cluster/groups.js"
 * @import { FailingQueue, LongWait, StuckQueue } from "./findings.js"
 */

/** @param {{ servers: Answer<unknown>, groups?: Groups, me?: Me, hasPools: boolean, params: Params }} props */
export function Overview({ servers, groups, me, hasPools, params }) {
  const [dialog, openDialog] = useDialog();
  const mayLock = permittedPatterns("lock").length > 0;
  const claims = useClaims();
  const usage = useUsage("_limit = any");
  const queues = useAnswer(`/v1/queues?limit=${PAGE_MAX}`, { seconds: POLL_SECONDS, read: readQueues });
  const answers = [claims, usage, queues].filter((answer) => !isHidden(answer));
  const unfinished = answers.find(({ problem }) => problem) ?? answers.find(({ body }) => !body);
  const blocked = claims.body?.blocked ?? [];
  const waits = findLongWaits(blocked, claims.elapsedMs);
  const elections = findElections(claims.body?.standbys ?? []);
  const full = usage.body?.values.filter(isFull) ?? [];
  const jobs = sumOf(full, "waiting");
  const failing = queues.body?.failing ?? [];
  const stuck = queues.body?.stuck ?? [];
  const health = servers.body ? assess(servers.body) : undefined;
  const figures = [
    figure("Long waits", waits.length, "warning", "waits", blocked.length ? count(blocked.length, "claim waits", "claims wait") : "no claim waits"),
    Boolean(usage.body?.limits.length) && figure("Full limits", full.length, jobs > 0 && "warning", "limits", jobs ? count(jobs, "job waits", "jobs wait") : "no job waits"),
    queues.body?.hasAny && figure("Failed items", sumOf(failing, "failed"), "danger", "queues", inQueues(failing)),
    queues.body?.hasAny && figure("Stuck items", sumOf(stuck, "items"), "warning", "queues", inQueues(stuck)),
    health && figure("Server problems", health.wrong.length, "danger", "cluster", `among ${count(health.servers.length, "server")}${ofGroup(groups?.own)}`),
  ];
  const repeatsSection = waits.length > 0 && figures.filter(Boolean).length === 1;
  return html`
    <div class="page-head">
      <h1>Overview</h1>
      ${permittedPrefixes("force").length > 0 && html`<${ActionButton} label="Freeze" dialog=${FreezeDialog} openDialog=${openDialog} />`}
      ${mayLock && html`<${ActionButton} label="Book" kind="primary" dialog=${BookDialog} openDialog=${openDialog} />`}
    </div>
    <div class="sections">${dialog}</div>
    <div class="sections">${mayLock && ownerName() && html`<${OwnBookings} owner=${ownerName()} claims=${claims} openDialog=${openDialog} />`}</div>
    <${Freezes} me=${me} openDialog=${openDialog} />
    <div class="sections">${hasPools && html`<${FreeDevices} tickets=${blocked} openDialog=${openDialog} />`}</div>
    ${unfinished && html`<${Trouble} told=${unfinished} />`}
    ${!answers.length && html`<${Empty}>You may not read any lock in this zone. An admin can allow it with <code>tenure user allow</code>.<//>`}
    ${answers.length > 0 && !unfinished && !repeatsSection && html`<div class="summary"><${Figures} figures=${figures} /></div>`}
    ${answers.some(({ body }) => body?.hasMore) && html`<p class="notice">There may be more. This page reads at most ${number(PAGE_MAX)} waiting claims, limits, values of limits and queues.</p>`}
    <${Section} title="Long waits" rows=${waits} view="waits" note="A claim has waited for ${about(LONG_WAIT_MS)} or more.">
      <${LongWaits} waits=${waits.slice(0, ROWS_SHOWN)} elapsedMs=${claims.elapsedMs} />
    <//>
    <${Section} title="Full limits" rows=${full} view="limits">
      <${UsageTable} label="Full limits" values=${full.slice(0, ROWS_SHOWN)} />
    <//>
    <${Section} title="Failed items" rows=${failing} view="queues">
      <${FailedItems} queues=${failing.slice(0, ROWS_SHOWN)} />
    <//>
    <${Section} title="Stuck items" rows=${stuck} view="queues">
      <${StuckItems} queues=${stuck.slice(0, ROWS_SHOWN)} elapsedMs=${queues.elapsedMs} />
    <//>
    <${Section} title="Elections" rows=${elections} view="waits" note="Standbys wait until their leader ends.">
      <${Elections} elections=${elections.slice(0, ROWS_SHOWN)} />
    <//>
    ${!isHidden(servers) && html`<section>
      <h2>Servers${ofGroup(groups?.own)}</h2>
      <${ServerHealth} told=${servers} />
      <${OwnerNote} groups=${groups} />
    </section>`}
    ${!isHidden(claims) && html`<${HistorySection} title="Activity" scope=${{ prefix: "" }} params=${params} />`}`;
}

/**
 * @template {string} Field
 * @param {Record<Field, number>[]} rows
 * @param {Field} field
 */
const sumOf = (rows, field) => rows.reduce((sum, row) => sum + row[field], 0);

/** @param {unknown[]} queues */
const inQueues = (queues) => `in ${queues.length ? count(queues.length, "queue") : "any queue"}`;

/**
 * A figure that leads to a view, and has its colour unless it is zero.
 * @type {(title: string, value: number, tone: Tone | false, view: string, detail: string) => Figure}
 */
const figure = (title, value, tone, view, detail) => [title, number(value), detail, { tone: value > 0 && tone, href: viewRoute(view) }];

/**
 * A section that appears only if it has rows, with a link to those that it leaves out.
 * @param {{ title: string, rows: unknown[], view: string, note?: string, children: unknown }} props
 */
function Section({ title, rows, view, note, children }) {
  if (!rows.length) return null;
  return html`<section class="finding">
    <div class="heading"><h2>${title}</h2>${note && html`<p class="soft">${note}</p>`}</div>
    ${children}
    ${rows.length > ROWS_SHOWN && html`<p class="footnote"><a href=${viewRoute(view)}>and ${number(rows.length - ROWS_SHOWN)} more</a></p>`}
  </section>`;
}

/** @param {{ waits: LongWait[], elapsedMs: number }} props */
function LongWaits({ waits, elapsedMs }) {
  /** @type {Column<LongWait>[]} */
  const columns = [
    ["Lock or limit", ({ longest }) => html`<${WaitTarget} ticket=${longest} />`, "main"],
    ["Blocked by", ({ longest }) => describeBlockers(longest), "fill"],
    ["Longest wait", ({ longest }) => html`${about(longest.waiting_ms + elapsedMs)} <span class="soft minor"><${ClientName} name=${longest.holder} /></span>`, "bare"],
    ["Waiting", ({ waiting }) => emphasized(waiting, "warning"), "num corner"],
  ];
  return html`<${Table} label="Long waits" columns=${columns} rows=${waits} keyOf=${(/** @type {LongWait} */ { id }) => id} />`;
}

/** @param {Ticket} ticket */
function describeBlockers({ blocked_by: blockers, tainted, pool, kept_for: earlier }) {
  if (earlier !== undefined && pool) return pool.state;
  if (pool?.isMostlyTainted) return html`<span class="danger">${pool.state}</span> ${blockers.length > 0 && html`<span class="note">the rest serves ${firstNames(blockers)}</span>`}`;
  if (pool) return html`${firstNames(blockers)} <span class="note">${pool.state}</span>`;
  const names = blockers.map((client) => (client.fence ? client : { holder: `${shortenPath(client.holder)} (ahead in the queue)` }));
  return tainted || names.length ? firstNames(tainted ? [{ holder: "a taint" }, ...names] : names) : html`<span class="soft">no client</span>`;
}

/** @param {{ queues: FailingQueue[] }} props */
function FailedItems({ queues }) {
  /** @type {Column<FailingQueue>[]} */
  const columns = [
    ["Queue", ({ queue }) => html`<a class="name" href=${queueRoute(queue, { state: "failed" })}>${queue}</a>`, "main"],
    ["Why the oldest failed", ({ oldestFailed }) => oldestFailed && describeFailure(oldestFailed), "bare"],
    ["Failed", ({ failed }) => emphasized(failed, "danger"), "num corner"],
  ];
  return html`<${Table} label="Failed items" columns=${columns} rows=${queues} keyOf=${(/** @type {FailingQueue} */ { queue }) => queue} />`;
}

/** @param {{ queues: StuckQueue[], elapsedMs: number }} props */
function StuckItems({ queues, elapsedMs }) {
  /** @param {StuckQueue} queue */
  const describeCause = ({ queue, blocker }) => (blocker ? html`item <${ItemLink} queue=${queue} item=${blocker.item} />
    ${blocker.last_failure ? html`, ${count(blocker.attempts, "attempt")}: ${describeFailure(blocker)}` : html` ${describeState(blocker, elapsedMs)}`}` : "no worker");
  /** @type {Column<StuckQueue>[]} */
  const columns = [
    ["Queue", ({ queue, blocker }) => html`<a class="name" href=${queueRoute(queue, { selector: blocker && channelSelector(blocker.channel) })}>${queue}</a>`, "main"],
    ["Cause", describeCause, "bare fill"],
    ["Age", ({ ageMs }) => about(ageMs + elapsedMs), "bare"],
    ["Items", ({ items }) => emphasized(items, "warning"), "num corner"],
  ];
  return html`<${Table} label="Stuck items" columns=${columns} rows=${queues} keyOf=${(/** @type {StuckQueue} */ { queue }) => queue} />`;
}
