// One lock: its holders, its queue, its data and its history.

import { addressOf } from "./ask.js";
import { useTickets } from "./common/claims.js";
import { useDialog } from "./common/hooks.js";
import { html } from "./common/html.js";
import { limitRoute, lockTitle, pathOf, queueRoute, reservedText, viewRoute } from "./common/names.js";
import { about, count, sharing, time } from "./format.js";
import { useHistory } from "./history/requests.js";
import { HistorySection } from "./history/views.js";
import { now, useAsk, useLive } from "./live.js";
import { Client, ClientName, Name, Table, Trouble } from "./parts.js";
import { CancelButton, HolderActions } from "./views/locks/actions.js";
import { describeEnd, LockState, timeLeft } from "./views/locks/describe.js";
import { FolderTrail } from "./views/locks/folders.js";
import { describeDelay } from "./views/pools/status.js";
import { BookButton } from "./views/sharing/booking.js";
import { RepairButton, taintsOf, TaintText, useTaintOrigins } from "./views/sharing/taints.js";
import { describeStart } from "./views/sharing/waiting-booking.js";

export function Lock({ name: lock, params }) {
  useLive();
  const told = useAsk(addressOf(lock));
  const [dialog, openDialog] = useDialog();
  const { body } = told;
  const claims = useTickets(pathOf(lock));
  const tickets = claims.body?.tickets ?? [];
  const grown = now() - told.at;
  const limit = reservedText(body?.lock ?? lock, "_limit");
  return html`
    <${Trail} lock=${lock} />
    <h1 class="name" title=${lock}><${Name} name=${lockTitle(lock)} /></h1>
    <div class="sections">
      <${Trouble} told=${told} />
      ${body && html`
        <div class="page-head">
          <p class="verdict"><${LockState} lock=${body} /> <span class="soft">· ${body.waiting > 0 ? `${body.waiting} waiting` : "no client waits"}</span></p>
          <${RepairButton} lock=${body} openDialog=${openDialog} />
          <${BookButton} devices=${[body]} tickets=${tickets} kind="primary" openDialog=${openDialog} />
        </div>
        <${Taints} lock=${body} />
        <${Holders} lock=${body.lock} holders=${body.holders} lost=${body.lost ?? []} answeredAt=${told.at} grown=${grown} openDialog=${openDialog} />
        ${body.waiting > 0 && html`<${Line} body=${body} claims=${claims} grown=${grown} openDialog=${openDialog} />`}
        <${Written} body=${body} />`}
    </div>
    ${limit ? html`<${CounterHistory} limit=${limit} />` : html`<${HistorySection} scope=${{ lock }} params=${params} hasTimeline />`}
    ${dialog}`;
}

function Taints({ lock }) {
  const origins = useTaintOrigins({ lock: lock.lock }, taintsOf(lock));
  const taints = taintsOf(lock, origins);
  return taints.length > 0 && html`<div class="notice">
    ${taints.map((taint) => html`<p><${TaintText} taint=${taint} origins=${origins} /></p>`)}
    <p class="note">Only claims that tolerate these taints get this lock.</p>
  </div>`;
}

/**
 * The history records the claims that a limit counts, but not the locks in which it counts them.
 * @param {{ limit: string }} props
 */
const CounterHistory = ({ limit }) => html`<section>
  <h2>History</h2>
  <p>This lock only counts permits, and has no history of its own. See the <a href=${limitRoute(limit)}>statistics of the limit ${limit}</a>.</p>
</section>`;

/// Links to what the lock belongs to: a limit, a work queue, or folders.
function Trail({ lock }) {
  const [limit, queue] = [reservedText(lock, "_limit"), reservedText(lock, "_queue")];
  if (!limit && !queue) return html`<${FolderTrail} path=${pathOf(lock) ?? ""} />`;
  return html`<nav class="trail" aria-label="Parent pages">
    ${limit ? html`<a href=${viewRoute("limits")}>Limits</a><a href=${limitRoute(limit)}>${limit}</a>` : html`<a href=${viewRoute("queues")}>Queues</a><a href=${queueRoute(queue)}>${queue}</a>`}
  </nav>`;
}

function Holders({ lock, holders, lost, answeredAt, grown, openDialog }) {
  const columns = [
    ["Holder", ({ holder, revoked_ms: revoked }) => html`<${ClientName} name=${holder} text=${holder} />${revoked !== undefined && html` <span class="warning">revoked</span>`}`, "main"],
    holders.some(({ user }) => user) && ["User", ({ user }) => user],
    holders.some(({ user, owner }) => owner && owner !== user) && ["Owner", ({ owner }) => owner],
    ["Mode", sharing],
    ["Fence", ({ fence }) => html`<code>${fence}</code>`, "num"],
    ["Since", (holder) => html`<${Since} lock=${lock} holder=${holder} answeredAt=${answeredAt} isOnly=${holders.length === 1} />`, "num"],
    ["Held for", ({ held_ms: held }) => about(held + grown), "num"],
    holders.some(({ owner }) => owner) ? ["Until", (holder) => describeEnd(holder, grown)] : ["Lease left", (holder) => timeLeft(holder, grown), "num"],
    holders.some(({ session }) => session) && ["Session", ({ session }) => session && html`<code title=${session}>…${session.slice(-8)}</code>`],
    ["", (holder) => html`<${HolderActions} lock=${lock} holder=${holder} openDialog=${openDialog} />`, "act"],
  ];
  const effect = reservedText(lock, "_limit") ? "counts towards the limit" : "no longer holds the lock. A lock delay or a minimum time keeps it closed";
  if (!holders.length && !lost.length) return null;
  return html`<section>
    <h2>Holders</h2>
    ${holders.length > 0 && html`<${Table} label="Holders" columns=${columns} rows=${holders} keyOf=${({ fence }) => fence} />`}
    ${lost.map(({ holder, lock_delay_remaining_ms: left }) => html`
      <p>${holder} ${effect} for another ${about(Math.max(0, left - grown))}.</p>`)}
  </section>`;
}

/// The age of a grant leaves out outages, so the start of a booking comes from the history if that has it.
function Since({ lock, holder, answeredAt, isOnly }) {
  const { body } = useHistory("/v1/history", { lock }, isOnly && holder.owner ? { fence: holder.fence, from: "30d", limit: 1 } : undefined, { isLive: false });
  const grant = body?.events.find(({ event }) => event === "granted");
  return time(grant ? Date.parse(grant.time) : answeredAt - holder.held_ms);
}

function Line({ body, claims, grown, openDialog }) {
  const tickets = claims.body?.tickets;
  const waiters = body.waiters.map((waiter, before) => ({ ...tickets?.find(({ ticket }) => ticket === waiter.ticket), ...waiter, place: waiter.claim_position || before + 1 }));
  const columns = [
    ["Position", ({ place, set_aside: reason }) => !reason && place, "fit"],
    ["Client", (waiter) => html`<${Client} ...${waiter} text=${waiter.holder} />${describeDelay(waiter) && html` <span class="warning">${describeDelay(waiter)}</span>`}`, "main"],
    waiters.some(({ detached }) => detached) && ["Earliest start", (waiter) => describeStart(waiter, claims.elapsedMs)],
    ["Mode", sharing],
    ["Waiting for", ({ waiting_ms: ms }) => about(ms + grown), "num"],
    body.waiters.some(({ priority }) => priority) && ["Priority", ({ priority }) => priority, "num"],
    ["", (waiter) => html`<${CancelButton} lock=${body.lock} waiter=${waiter} tickets=${tickets} openDialog=${openDialog} />`, "act"],
  ];
  const hidden = body.waiting - waiters.length;
  return html`<section>
    <h2>Queue</h2>
    <${Table} label="Queue" columns=${columns} rows=${waiters} keyOf=${({ ticket }) => ticket} />
    ${hidden > 0 && html`<p class="soft">and ${count(hidden, "more", "more")}</p>`}
  </section>`;
}

function Written({ body: { written, gate } }) {
  if (!written?.value && !written?.labels && gate === undefined) return null;
  const rows = [["Value", written?.value], ["Labels", written?.labels], ["Gate", gate]];
  return html`<section>
    <h2>Data</h2>
    <dl class="written">${rows.filter(([, text]) => text).map(([title, text]) => html`<dt>${title}</dt><dd><code>${text}</code></dd>`)}</dl>
  </section>`;
}
