// One item of a work queue: its state and data while it is in the queue, and its attempts and events.

import { withParams } from "../../ask.js";
import { PAGE_MAX, POLL_SECONDS, useAnswer } from "../../common/api.js";
import { useDialog } from "../../common/hooks.js";
import { html } from "../../common/html.js";
import { queueRoute, viewRoute } from "../../common/names.js";
import { about, span } from "../../format.js";
import { Outcome } from "../../history/claim-details.js";
import { claimOf, durationOf } from "../../history/claims.js";
import { IncompleteNote } from "../../history/coverage.js";
import { PastEvents } from "../../history/past-events.js";
import { serverNow, useHistory } from "../../history/requests.js";
import { formatDateTime } from "../../history/times.js";
import { Empty, Name, State, Table, Trouble } from "../../parts.js";
import { useEffect, useState } from "../../vendor/preact.js";
import { ItemActions, queuePath } from "./actions.js";
import { channelName, channelSelector, dataOf, describeAttempts, describeFailure, describeState } from "./items.js";

/**
 * @import { Column, Item as ItemBody, ItemPage, Request } from "../../common/api.js"
 * @import { Claim, ClaimBody } from "../../history/claims.js"
 * @import { LockEvent } from "../../history/event-table.js"
 * @import { Result } from "../../history/requests.js"
 */

const ATTEMPTS_MAX = 200;
/** The server lists items only by channel. The search for one ends after this many pages. */
const PAGES_MAX = 10;
/** Among this many of its latest events is the one by which an item left its queue. */
const EVENTS_READ = 10;

/** @param {{ queue: string, item: string }} props */
export function Item({ queue, item }) {
  // The stream of events has no changes of items, so the history is read again when the state changes.
  const [version, setVersion] = useState("");
  const scope = { queue, item };
  /** @type {Result<{ events: LockEvent[] }>} */
  const latest = useHistory("/v1/history", scope, { newest: true }, { isLive: true, version, list: { name: "events", max: EVENTS_READ } });
  return html`
    <nav class="trail" aria-label="Parent pages"><a href=${viewRoute("queues")}>Queues</a><a href=${queueRoute(queue)}>${queue}</a></nav>
    <h1>Item <span class="name">${item}</span></h1>
    ${!latest.isOld && html`<${CurrentState} queue=${queue} item=${item} events=${latest.body?.events ?? []} onChange=${setVersion} />`}
    <${Attempts} queue=${queue} item=${item} version=${version} />
    <section><h2>Events</h2><${PastEvents} scope=${scope} query=${{}} version=${version} isLive /></section>`;
}

/** @param {{ queue: string, item: string, events: LockEvent[], onChange: (version: string) => void }} props `events` are its latest */
function CurrentState({ queue, item, events, onChange }) {
  const [dialog, openDialog] = useDialog();
  const channel = events.find(({ lock }) => lock)?.lock;
  const path = withParams(`${queuePath(queue)}/items`, { selector: channel && channelSelector(channel), limit: PAGE_MAX });
  const answer = useAnswer(path, { seconds: POLL_SECONDS, read: (first, request) => findItem(item, first, request) });
  const { found, hasMore } = answer.body ?? {};
  useEffect(() => onChange(found ? `${found.state} ${found.attempts}` : ""), [found?.state, found?.attempts]);
  const end = events.find(({ event }) => event === "done" || event === "dropped");
  return html`
    <${Trouble} told=${answer} />
    ${found && html`<section class="toolbar">
      <${Facts} item=${found} elapsedMs=${answer.elapsedMs} />
      <p class="acts"><${ItemActions} item=${found} openDialog=${openDialog} /></p>
    </section>`}
    ${answer.body && !found && html`<${Absence} end=${end} channel=${channel} hasMore=${hasMore} />`}
    ${dialog}`;
}

/**
 * @param {string} id
 * @param {string} path of the first page of a list of items
 * @param {Request} request
 * @returns {Promise<{ found?: ItemBody, hasMore: boolean }>}
 */
async function findItem(id, path, request) {
  for (let pages = 1, next = path; ; pages++) {
    /** @type {ItemPage} */
    const { items, cursor } = await request(next);
    const found = items.find(({ item }) => item === id);
    if (found || !cursor || pages === PAGES_MAX) return { found, hasMore: Boolean(cursor) };
    next = `${path}&${new URLSearchParams({ cursor })}`;
  }
}

/** @param {{ item: ItemBody, elapsedMs: number }} props */
function Facts({ item, elapsedMs }) {
  const data = dataOf(item);
  const facts = [
    ["State", describeState(item, elapsedMs)],
    ["Channel", html`<a class="name" href=${queueRoute(item.queue, { selector: channelSelector(item.channel) })}>${channelName(item.channel)}</a>`],
    ["Age", about(item.age_ms + elapsedMs)],
    ["Attempts", describeAttempts(item)],
    ["Last failure", describeFailure(item)],
    ["Data", data && html`<code>${data}</code>`],
  ];
  return html`<dl class="written">${facts.filter(([, text]) => text).map(([title, text]) => html`<dt>${title}</dt><dd>${text}</dd>`)}</dl>`;
}

/**
 * What became of an item that was not found in its queue.
 * @param {{ end?: LockEvent, channel?: string, hasMore: boolean }} props
 */
function Absence({ end, channel, hasMore }) {
  if (!end) return html`<${Empty}>${hasMore ? "The item is not among the oldest ones that this page reads." : "The item is not in the queue."}<//>`;
  const who = end.event === "done" ? end.holder : (end.by ?? end.user);
  return html`<dl class="written">
    <dt>State</dt><dd><${State} kind="free">${end.event}<//> <span class="soft">at ${formatDateTime(new Date(end.time).getTime())}${who && ` by ${who}`}</span></dd>
    <dt>Channel</dt><dd><code>${channelName(channel)}</code></dd>
  </dl>`;
}

/** @param {{ queue: string, item: string, version: string }} props */
function Attempts({ queue, item, version }) {
  /** @type {Result<{ grants: ClaimBody[] }>} */
  const result = useHistory("/v1/history/grants", { queue, item }, {}, { isLive: true, version, list: { name: "grants", max: ATTEMPTS_MAX } });
  const { body } = result;
  const attempts = body?.grants.map(claimOf) ?? [];
  /** @type {Column<Claim>[]} */
  const columns = [
    ["Attempt", ({ attempt }) => attempt, "fit"],
    ["Worker", ({ holder }) => html`<${Name} name=${holder} />`, "main"],
    attempts.some(({ user }) => user) && ["User", ({ user }) => user, "fit"],
    ["Began", ({ from }) => formatDateTime(from), "fit"],
    ["Took", (claim) => span(durationOf(claim, serverNow())), "fit"],
    ["Outcome", (claim) => html`<${Outcome} claim=${claim} />`, "bare"],
  ];
  return html`<section>
    <h2>Attempts</h2>
    <${Trouble} told=${result} />
    ${body && attempts[0]?.attempt !== 1 && html`<${IncompleteNote} answer=${body} from=${0}>Attempts may be missing.<//>`}
    ${attempts.length > 0 && html`<${Table} label="Attempts" columns=${columns} rows=${attempts} keyOf=${(/** @type {Claim} */ { key }) => key} />`}
    ${body && !attempts.length && html`<${Empty}>No attempt is known.<//>`}
    ${body?.hasMore && html`<p class="footnote">These are the first ${attempts.length}. The events below have the latest.</p>`}
  </section>`;
}
