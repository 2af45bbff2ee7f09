// Clients that keep many locks alive with one session.

import { withParams } from "./ask.js";
import { html } from "./common/html.js";
import { lockTitle, viewRoute } from "./common/names.js";
import { Meter } from "./common/widgets.js";
import { about, count } from "./format.js";
import { now, useAsk, useLive } from "./live.js";
import { Empty, Field, LockLink, Name, Pages, Table, Trouble } from "./parts.js";
import { useState } from "./vendor/preact.js";

const PAGE = 100;

export function Sessions({ params }) {
  useLive();
  const prefix = params.prefix ?? "";
  const [{ cursors, of }, turn] = useState({ cursors: [], of: "" });
  const pages = of === prefix ? cursors : [];
  const told = useAsk(withParams("/v1/sessions", { prefix, limit: PAGE, cursor: pages.at(-1) }));
  // A session contains only the numbers of its tickets. This list contains their locks.
  const tickets = useAsk("/v1/tickets?limit=1000").body?.tickets ?? [];
  const locksOf = new Map(tickets.map(({ ticket, locks }) => [ticket, locks]));
  const sessions = told.body?.sessions ?? [];
  const grown = now() - told.at;
  const left = ({ remaining_ms: ms }) => Math.max(0, ms - grown);
  const columns = [
    ["Client", ({ identifier, session }) => html`<span title=${session}>${identifier ? html`<${Name} name=${identifier} />` : html`<code>…${session.slice(-8)}</code>`}</span>`, "main"],
    ["Holds", ({ locks }) => names(locks)],
    ["Waits for", ({ tickets: own }) => own.length > 0 && names(own.flatMap((ticket) => locksOf.get(ticket) ?? [`ticket ${ticket}`]))],
    ["Last heard", ({ last_heard_ms: ms }) => (ms === undefined ? "unknown" : `${about(ms + grown)} ago`), "num minor"],
    ["Ends in", (session) => html`<${Left} ms=${left(session)} of=${session.ttl_ms} />`, "num bare corner time-left"],
  ];
  return html`
    <h1>Sessions</h1>
    <search class="filters">
      <${Field} label="Client begins with" wide hint="web-" value=${prefix}
        onText=${(text) => (location.hash = viewRoute("sessions", { prefix: text }))} />
    </search>
    <${Trouble} told=${told} />
    ${sessions.length > 0 && html`<${Table} label="Sessions" columns=${columns} rows=${sessions} keyOf=${({ session }) => session} />`}
    ${told.body && !sessions.length && html`<${Empty}>${prefix ? "No client has such a name." : "There are no sessions. Locks that were taken without one are under Locks."}<//>`}
    ${told.body && html`<${Pages} cursors=${pages} next=${told.isOld ? undefined : told.body.cursor} go=${(next) => turn({ cursors: next, of: prefix })}>
      ${count(sessions.length, "session")}
    <//>`}`;
}

function names(all) {
  const locks = [...new Map(all.map((lock) => [lockTitle(lock), lock])).values()];
  if (!locks.length) return html`<span class="soft">nothing</span>`;
  return html`<span class="names">${locks.slice(0, 3).map((lock) => html`<${LockLink} lock=${lock} />`)}
    ${locks.length > 3 && html`<span class="soft">and ${locks.length - 3}${all.length >= 10 ? " or more" : " more"}</span>`}</span>`;
}

/// The remaining time until the client must send a keep-alive.
function Left({ ms, of }) {
  return html`${about(ms)}<${Meter} value=${ms} max=${of} isWarning=${ms < of / 4} />`;
}
