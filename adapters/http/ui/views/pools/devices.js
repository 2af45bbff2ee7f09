// The free, taken and tainted devices of one pool, the jobs that wait for them, and their history.

import { withParams } from "../../ask.js";
import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { ActionButton } from "../../common/dialog.js";
import { useDialog } from "../../common/hooks.js";
import { html } from "../../common/html.js";
import { Figures, WaitTarget } from "../../common/widgets.js";
import { about, count, number } from "../../format.js";
import { HistorySection } from "../../history/views.js";
import { Client, Empty, LockLink, State, Table, Trouble } from "../../parts.js";
import { describeEnd, describeHolders } from "../locks/describe.js";
import { BookDialog, BookingActions, mayBook } from "../sharing/booking.js";
import { RepairButton, taintsOf, TaintText, useTaintOrigins } from "../sharing/taints.js";
import { candidatesOf } from "./labels.js";

/**
 * @import { Answer, Column, Lock, LockPage, Params, Ticket, TicketPage } from "../../common/api.js"
 * @typedef {"free" | "taken" | "tainted"} Status
 */

/** The symbol of `State` for each status. */
const SYMBOLS = { free: "free", taken: "held", tainted: "lost" };
const JOBS_SHOWN = 20;

/**
 * A device counts as tainted also while a client holds it. One in its lock delay, or with a client
 * whose turn it is, is taken.
 * @param {Lock} lock
 * @returns {Status}
 */
function statusOf({ state, waiters, written, tainted_prefix: inherited }) {
  if (written?.taints || inherited) return "tainted";
  return state === "free" || (state === "kept" && waiters.every(({ tainted }) => tainted)) ? "free" : "taken";
}

/** @param {{ labels: string, params: Params }} props `labels` is a selector. */
export function Devices({ labels, params }) {
  /** @type {Answer<LockPage>} */
  const answer = useAnswer(withParams("/v1/locks", { labels, limit: PAGE_MAX }));
  const { body, elapsedMs } = answer;
  const devices = body?.locks ?? [];
  const names = new Set(devices.map(({ lock }) => lock));
  /** @type {Answer<TicketPage>} */
  const tickets = useAnswer(`/v1/tickets?limit=${PAGE_MAX}`);
  const jobs = tickets.body?.tickets.filter((ticket) => candidatesOf(ticket).some((lock) => names.has(lock))) ?? [];
  const origins = useTaintOrigins({ labels }, devices.flatMap((device) => taintsOf(device)));
  const [dialog, openDialog] = useDialog();
  /** @param {Status} status */
  const total = (status) => number(devices.filter((device) => statusOf(device) === status).length);
  /** @type {Column<Lock>[]} */
  const columns = [
    ["Device", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["State", (device) => html`<${State} kind=${SYMBOLS[statusOf(device)]}>${statusOf(device)}<//>`, "fit bare corner"],
    ["Who and why", (device) => html`${statusOf(device) !== "free" && describeHolders(device, elapsedMs)}
      ${taintsOf(device).map((taint) => html`<div><${TaintText} taint=${taint} origins=${origins} /></div>`)}`, "bare reason"],
    ["Until", ({ holders: [first] }) => first && describeEnd(first, elapsedMs)],
    ["", (device) => html`${device.holders.map((holder) => html`<${BookingActions} lock=${device.lock} holder=${holder} openDialog=${openDialog} />`)}
      ${mayBook(device) && html`<${ActionButton} label="Book" dialog=${BookDialog} lock=${device.lock} openDialog=${openDialog} />`}
      <${RepairButton} lock=${device} isInList openDialog=${openDialog} />`, "act"],
  ];
  return html`
    <div class="sections">
      <${Trouble} told=${answer} />
      ${body && !devices.length && html`<${Empty}>No lock that you may see has these labels.<//>`}
      ${body?.cursor && html`<p class="notice">Only the first ${count(devices.length, "device")} are listed and counted. Add a label to see the others.</p>`}
    </div>
    ${devices.length > 0 && html`
      <div class="pool-summary">
        <${Figures} figures=${[
          ["Free", total("free")],
          ["Taken", total("taken")],
          ["Tainted", total("tainted"), "", { tone: total("tainted") !== "0" && "danger" }],
          ["Waiting", tickets.body ? `${number(jobs.length)}${tickets.body.cursor ? "+" : ""}` : "–", "", { tone: jobs.length > 0 && "warning" }],
        ]} />
      </div>
      <section class="devices">
        <div class="page-head"><h2>Devices</h2>
          ${devices.some(mayBook) && html`<${ActionButton} label="Book any device" kind="primary" dialog=${BookDialog} labels=${labels} openDialog=${openDialog} />`}
        </div>
        <${Table} label="Devices" columns=${columns} rows=${devices} keyOf=${(/** @type {Lock} */ { lock }) => lock} />
      </section>
      <div class="sections">${jobs.length > 0 && html`<${WaitingJobs} jobs=${jobs} elapsedMs=${tickets.elapsedMs} />`}</div>
      <${HistorySection} scope=${{ labels }} params=${params} hasTimeline />`}
    ${dialog}`;
}

/** @param {{ jobs: Ticket[], elapsedMs: number }} props */
function WaitingJobs({ jobs, elapsedMs }) {
  /** @type {Column<Ticket>[]} */
  const columns = [
    ["Job", (job) => html`<${Client} ...${job} />`, "main"],
    ["Wants", (job) => (job.count ? count(job.count, "device") : html`<${WaitTarget} ticket=${job} />`)],
    ["Waiting for", ({ waiting_ms: ms }) => about(ms + elapsedMs), "num bare corner"],
  ];
  return html`<section>
    <h2>Waiting jobs</h2>
    <${Table} label="Waiting jobs" columns=${columns} rows=${jobs.slice(0, JOBS_SHOWN)} keyOf=${(/** @type {Ticket} */ { ticket }) => ticket} />
    ${jobs.length > JOBS_SHOWN && html`<p class="footnote">and ${number(jobs.length - JOBS_SHOWN)} more</p>`}
  </section>`;
}
