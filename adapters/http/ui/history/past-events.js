// A list of past events from the history, the newest first.

import { withParams } from "../ask.js";
import { useAnswer } from "../common/api.js";
import { useCursors } from "../common/hooks.js";
import { EventList, EventName, eventDetails } from "../events.js";
import { span } from "../format.js";
import { Empty, LockLink, Table, Trouble } from "../parts.js";
import { html } from "../vendor/preact.js";
import { useHistory } from "./requests.js";
import { formatDateTime, formatExactly } from "./times.js";

/** @import { Result, Scope } from "./requests.js" */
/**
 * @typedef {object} PastEvent
 * @property {string} event
 * @property {string} time
 * @property {string} [lock]
 * @property {string} [holder]
 * @property {string} [user]
 * @property {number} [waited_ms]
 * @property {number} [held_ms]
 * @property {number | string} [item]
 * @property {string} [detail]
 */

const PAGE = 25;

/** @param {{ scope: Scope, query?: { from?: string, to?: string }, isLive?: boolean }} props */
export function PastEvents({ scope, query = {}, isLive = true }) {
  const [cursors, turnTo] = useCursors(JSON.stringify([scope, query]));
  const options = { isLive: isLive && !cursors.length, list: { name: "events", max: PAGE } };
  /** @type {Result<{ events: PastEvent[] }>} */
  const result = useHistory("/v1/history", scope, { ...query, newest: true, cursor: cursors.at(-1) }, options);
  const { body } = result;
  if (!body) return html`<${Trouble} told=${result} />`;
  const { events, next } = body;
  if (!events.length && !next && !cursors.length && !body.complete && !query.from) return html`<${RememberedEvents} scope=${scope} />`;
  return html`
    <${Trouble} told=${result} />
    ${events.length > 0 && html`<${EventTable} events=${events} hasLock=${scope.lock === undefined} />`}
    ${!events.length && html`<${Empty}>${next ? "No events in the part that was searched. Older ones may exist." : body.complete ? "No events." : "No events are known."}<//>`}
    ${(next || cursors.length > 0) && html`<nav class="pages event-pages" aria-label="Pages of events">
      <button disabled=${!cursors.length} onClick=${() => turnTo(cursors.slice(0, -1))}>Newer</button>
      <button disabled=${!next || result.isOld} onClick=${() => turnTo([...cursors, next ?? ""])}>Older</button>
    </nav>`}`;
}

/** @param {{ events: PastEvent[], hasLock: boolean }} props */
function EventTable({ events, hasLock }) {
  /** @type {(false | [string, (event: PastEvent) => unknown, string?])[]} */
  const columns = [
    ["Time", ({ time }) => html`<time datetime=${time} title=${formatExactly(Date.parse(time))}>${formatDateTime(Date.parse(time))}</time>`, "fit soft bare"],
    hasLock && ["Lock", ({ lock }) => lock && html`<${LockLink} lock=${lock} />`, "main"],
    ["Client", ({ holder }) => holder, hasLock ? "bare" : "main"],
    events.some(({ user }) => user) && ["User", ({ user }) => user],
    ["Event", ({ event }) => html`<${EventName} event=${event} />`, "bare"],
    ["Details", (event) => html`<span class="soft">${detailsOf(event)}</span>`, "bare"],
  ];
  return html`<${Table} label="Past events" columns=${columns} rows=${events} keyOf=${(/** @type {PastEvent} */ event) => events.indexOf(event)} />`;
}

/** @param {PastEvent} event */
function detailsOf(event) {
  const { item, detail, waited_ms: waited, held_ms: held } = event;
  const durations = [waited && `waited ${span(waited)}`, held !== undefined && `held ${span(held)}`];
  return [item !== undefined && `item ${item}`, detail, ...durations, eventDetails(/** @type {any} */ (event))].filter(Boolean).join(", ");
}

/**
 * The events in the memory of a server whose history has none.
 * @param {{ scope: Scope }} props
 */
function RememberedEvents({ scope }) {
  /** @type {import("../common/api.js").Answer<{ events: object[] }> & { at?: number }} */
  const result = useAnswer(withParams("/v1/events", { ...scope, reserved: true, limit: PAGE }));
  if (!result.body) return html`<${Trouble} told=${result} />`;
  return html`
    ${result.body.events.length > 0 && html`<p class="soft">The history has no events. These are from the memory of the server.</p>`}
    <${EventList} events=${result.body.events.toReversed()} at=${result.at} />`;
}
