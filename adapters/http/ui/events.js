// The events of locks as they happen, and those before the page was opened.

import { html } from "./common/html.js";
import { lockTitle, viewRoute } from "./common/names.js";
import { EventTable } from "./history/event-table.js";
import { EventsBefore } from "./history/past-events.js";
import { useLive } from "./live.js";
import { Empty, Field } from "./parts.js";
import { useState } from "./vendor/preact.js";

/// How many rows are drawn. The page History shows earlier events.
const SHOWN = 200;

export function Events({ params }) {
  const { events, hasGap, listeningSince } = useLive();
  const [stopped, stop] = useState(null);
  const wanted = params.with ?? "";
  const all = stopped ?? events;
  const matches = ({ lock, holder, event }) => [lock, lock && lockTitle(lock), holder, event].some((text) => text?.includes(wanted));
  const meant = all.filter(matches);
  const later = stopped && events.indexOf(stopped[0]);
  return html`
    <h1>Events</h1>
    <search class="filters">
      <${Field} label="Lock, holder or event" wide hint="deploy/" value=${wanted}
        onText=${(text) => (location.hash = viewRoute("events", { with: text }))} />
      <button aria-pressed=${Boolean(stopped)} onClick=${() => stop(stopped ? null : [...events])}>
        ${stopped ? `Continue${later > 0 ? ` (${later} new)` : ""}` : "Pause"}
      </button>
    </search>
    ${hasGap && html`<p class="notice">This list may lack some events, because the server no longer had them. See <a href=${viewRoute("history")}>History</a>.</p>`}
    ${meant.length ? html`<${EventTable} label="Events" events=${meant.slice(0, SHOWN)} />` : html`<${Empty}>No events since the dashboard was opened.<//>`}
    ${listeningSince && html`<section>
      <h2>Before the dashboard was opened</h2>
      <${EventsBefore} time=${listeningSince} filter=${wanted ? matches : undefined} />
    </section>`}`;
}
