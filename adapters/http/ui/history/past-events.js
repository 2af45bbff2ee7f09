// A list of past events from the history, the newest first.

import { withParams } from "../ask.js";
import { PAGE_MAX, useAnswer } from "../common/api.js";
import { useCursors } from "../common/hooks.js";
import { html } from "../common/html.js";
import { Empty, Trouble } from "../parts.js";
import { useMemo } from "../vendor/preact.js";
import { EventTable } from "./event-table.js";
import { useHistory } from "./requests.js";

/** @import { Answer } from "../common/api.js" */
/** @import { LockEvent } from "./event-table.js" */
/** @import { Result, Scope } from "./requests.js" */
/** @typedef {(event: LockEvent) => boolean} Filter */

const PAGE = 25;

/**
 * @param {object} props
 * @param {Scope} props.scope
 * @param {{ from?: string, to?: string }} props.query
 * @param {boolean} props.isLive
 * @param {string} [props.version] a change of it reads the events anew
 * @param {Filter} [props.filter] the server cannot apply it, so a page with one reads more events
 * @param {unknown} [props.children] shown instead if the history has nothing, as when it is turned off
 */
export function PastEvents({ scope, query, isLive, version, filter, children }) {
  const limit = filter ? PAGE_MAX : PAGE;
  const [cursors, setCursors] = useCursors(JSON.stringify([scope, query, limit]));
  const options = { isLive: isLive && !cursors.length, version, list: { name: "events", max: limit } };
  /** @type {Result<{ events: LockEvent[] }>} */
  const result = useHistory("/v1/history", scope, { ...query, newest: true, limit, cursor: cursors.at(-1) }, options);
  const { body } = result;
  if (!body) return html`<${Trouble} told=${result} />`;
  const { cursor: next, complete } = body;
  if (children && !body.events.length && !next && !cursors.length && !complete) return children;
  const events = filter ? body.events.filter(filter) : body.events;
  return html`
    <${Trouble} told=${result} />
    ${events.length > 0 && html`<${EventTable} label="Past events" events=${events} hasLock=${scope.lock === undefined && !scope.item} hasItem=${!scope.item} />`}
    ${!events.length && html`<${Empty}>${next ? "No events in the part that was searched. Older ones may exist." : complete ? "No events." : "No events are known."}<//>`}
    ${(next || cursors.length > 0) && html`<nav class="pages" aria-label="Pages of events">
      <button disabled=${!cursors.length} onClick=${() => setCursors(cursors.slice(0, -1))}>Newer</button>
      <button disabled=${!next || result.isOld} onClick=${() => next && setCursors([...cursors, next])}>Older</button>
    </nav>`}`;
}

/**
 * The events before a time of the browser's clock.
 * @param {{ time: number, filter?: Filter }} props
 */
export function EventsBefore({ time, filter }) {
  // An age does not depend on the difference between the clocks.
  const to = useMemo(() => `${Math.max(1, Date.now() - time)}ms`, [time, Boolean(filter)]);
  const isEarlier = (/** @type {LockEvent} */ event) => Number(event.time) <= time && (filter?.(event) ?? true);
  return html`<${PastEvents} scope=${{}} query=${{ to }} isLive=${false} filter=${filter}><${RememberedEvents} scope=${{}} filter=${isEarlier} /><//>`;
}

/**
 * The latest events in the memory of the server.
 * @param {{ scope: Scope, filter?: Filter }} props
 */
export function RememberedEvents({ scope, filter = () => true }) {
  /** @type {Answer<{ events: (LockEvent & { age_ms: number })[] }> & { at?: number }} */
  const answer = useAnswer(withParams("/v1/events", { ...scope, reserved: true, limit: 4 * PAGE }));
  if (!answer.body) return html`<${Trouble} told=${answer} />`;
  const events = answer.body.events.map((event) => ({ ...event, time: Number(answer.at) - event.age_ms })).filter(filter).reverse();
  if (!events.length) return html`<${Empty}>No events are known.<//>`;
  return html`<p class="soft">The history has no events. These are the latest in the memory of the server.</p>
    <${EventTable} label="Past events" events=${events} hasLock=${scope.lock === undefined} />`;
}
