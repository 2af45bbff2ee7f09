// The free, taken and tainted devices of one pool, the jobs that wait for them, and their history.

import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { useTickets } from "../../common/claims.js";
import { useDialog } from "../../common/hooks.js";
import { html } from "../../common/html.js";
import { pairsOf, plainValue, poolTitle } from "../../common/names.js";
import { Figures, WaitTarget } from "../../common/widgets.js";
import { about, count, number } from "../../format.js";
import { HistorySection } from "../../history/views.js";
import { Client, Empty, LockLink, State, Table, Trouble } from "../../parts.js";
import { describeEnd, describeHolders } from "../locks/describe.js";
import { BookButton, BookingActions } from "../sharing/booking.js";
import { RepairButton, taintsOf, TaintText, useTaintOrigins } from "../sharing/taints.js";
import { CancelBookingButton, describeStart, isOwnWaitingBooking } from "../sharing/waiting-booking.js";
import { candidatesOf, devicesPath, readDevices } from "./labels.js";
import { describeDelay, statusOf } from "./status.js";

/**
 * @import { Column, Lock, Params, Ticket } from "../../common/api.js"
 * @import { Status } from "./status.js"
 */

/** The symbol of `State` for each status. */
const SYMBOLS = { free: "free", kept: "kept", taken: "held", tainted: "lost" };
const JOBS_SHOWN = 20;

/** @param {{ labels: string, params: Params }} props `labels` is a selector. */
export function Devices({ labels, params }) {
  const answer = useAnswer(devicesPath(labels), { read: readDevices });
  const { body, elapsedMs } = answer;
  const devices = body?.locks ?? [];
  const names = new Set(devices.map(({ lock }) => lock));
  const tickets = useTickets();
  const claims = tickets.body?.tickets ?? [];
  const jobs = claims.filter((ticket) => poolTitle(ticket.labels ?? "") === poolTitle(labels) || candidatesOf(ticket).some((lock) => names.has(lock)));
  const origins = useTaintOrigins({ labels }, devices.flatMap((device) => taintsOf(device)));
  const [dialog, openDialog] = useDialog();
  /** @param {Status} status */
  const total = (status) => number(devices.filter((device) => statusOf(device) === status).length);
  /** @param {Lock} device */
  const otherLabels = ({ written }) => [...pairsOf(written?.labels ?? "")].map(([name, value]) => `${name}=${plainValue(value)}`).filter((label) => label !== poolTitle(labels));
  /** @type {Column<Lock>[]} */
  const columns = [
    ["Device", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["State", (device) => html`<${State} kind=${SYMBOLS[statusOf(device)]}>${statusOf(device)}<//>`, "fit bare corner"],
    devices.some((device) => otherLabels(device).length) && ["Labels", (device) => otherLabels(device).map((label) => html`<code>${label}</code> `), "bare labels"],
    ["Who and why", (device) => html`${describeUse(device, claims, elapsedMs)}
      ${taintsOf(device).map((taint) => html`<div><${TaintText} taint=${taint} origins=${origins} /></div>`)}`, "bare reason"],
    ["Until", ({ holders: [first] }) => first && describeEnd(first, elapsedMs)],
    ["", (device) => html`${device.holders.map((holder) => html`<${BookingActions} lock=${device.lock} holder=${holder} openDialog=${openDialog} />`)}
      <${BookButton} devices=${[device]} tickets=${claims} openDialog=${openDialog} />
      <${RepairButton} lock=${device} isInList openDialog=${openDialog} />`, "act"],
  ];
  return html`
    <div class="sections">
      <${Trouble} told=${answer} />
      ${body && !devices.length && html`<${Empty}>No lock that you may see has these labels.<//>`}
      ${devices.length > PAGE_MAX && html`<p class="notice">Only the first ${count(PAGE_MAX, "device")} are listed${body?.cursor && `, and ${number(devices.length)} counted`}. Add a label to see the others.</p>`}
    </div>
    ${devices.length > 0 && html`
      <div class="pool-summary">
        <${Figures} figures=${[
          ["Free", total("free")],
          total("kept") !== "0" && ["Kept", total("kept"), "", { tone: "warning" }],
          ["Taken", total("taken")],
          ["Tainted", total("tainted"), "", { tone: total("tainted") !== "0" && "danger" }],
          ["Waiting", tickets.body ? `${number(jobs.length)}${tickets.body.cursor ? "+" : ""}` : "–", "", { tone: jobs.length > 0 && "warning" }],
        ]} />
      </div>
      <section class="devices">
        <div class="page-head"><h2>Devices</h2>
          <${BookButton} devices=${devices} labels=${labels} tickets=${claims} kind="primary" openDialog=${openDialog} />
        </div>
        <${Table} label="Devices" columns=${columns} rows=${devices.slice(0, PAGE_MAX)} keyOf=${(/** @type {Lock} */ { lock }) => lock} />
      </section>
      <div class="sections">${jobs.length > 0 && html`<${WaitingJobs} jobs=${jobs} elapsedMs=${tickets.elapsedMs} openDialog=${openDialog} />`}</div>
      <${HistorySection} scope=${{ labels }} params=${params} hasTimeline />`}
    ${dialog}`;
}

/** @type {(device: Lock, claims: Ticket[], elapsedMs: number) => unknown} */
function describeUse(device, claims, elapsedMs) {
  const keeper = device.state === "kept" && claims.find(({ kept_locks: kept }) => kept?.includes(device.lock));
  if (keeper) return html`for <${Client} ...${keeper} />, which needs ${count(keeper.count ?? 1, "device")}`;
  return statusOf(device) !== "free" && describeHolders(device, elapsedMs);
}

/** @param {{ jobs: Ticket[], elapsedMs: number, openDialog: import("../../common/hooks.js").OpenDialog }} props */
function WaitingJobs({ jobs, elapsedMs, openDialog }) {
  /** @type {Column<Ticket>[]} */
  const columns = [
    ["Job", (job) => html`<${Client} ...${job} />`, "main"],
    ["Wants", (job) => (job.count ? count(job.count, "device") : html`<${WaitTarget} ticket=${job} />`)],
    ["Position", ({ position, set_aside: reason }) => !reason && position],
    jobs.some(({ detached }) => detached) && ["Earliest start", (job) => describeStart(job, elapsedMs)],
    jobs.some(describeDelay) && ["Cause", describeDelay, "bare soft"],
    ["Waiting for", ({ waiting_ms: ms }) => about(ms + elapsedMs), "num bare corner"],
    jobs.some(isOwnWaitingBooking) && ["", (job) => isOwnWaitingBooking(job) && html`<${CancelBookingButton} ticket=${job} openDialog=${openDialog} />`, "act"],
  ];
  return html`<section>
    <h2>Waiting jobs</h2>
    <${Table} label="Waiting jobs" columns=${columns} rows=${jobs.slice(0, JOBS_SHOWN)} keyOf=${(/** @type {Ticket} */ { ticket }) => ticket} />
    ${jobs.length > JOBS_SHOWN && html`<p class="footnote">and ${number(jobs.length - JOBS_SHOWN)} more</p>`}
  </section>`;
}
