// Limits and work queues. The stream of events leaves out their locks, so these views ask regularly.

import { withParams } from "./ask.js";
import { about, count, number } from "./format.js";
import { now, useAsk, useLive } from "./live.js";
import { Empty, Pages, Table, Trouble } from "./parts.js";
import { html, useState } from "./vendor/preact.js";

const PAGE = 100;
/// The pause between two requests of a view, in seconds.
const PAUSE_S = 2;

/// Whether the zone has any `limits`, or any `queues`.
export const useHasAny = (list) => useAsk(`/v1/${list}?limit=1&stale=true`, 15, false).body?.[list].length > 0;

const marked = (value) => (value ? html`<strong>${number(value)}</strong>` : 0);

export function Limits() {
  const columns = () => [
    ["Limit", ({ name }) => name, "main"],
    ["Group", ({ group }) => html`<code>${group}</code>`],
    ["Maximum", ({ max }) => (max === null ? "none" : number(max)), "num"],
    ["In use", ({ used }) => number(used), "num"],
    ["Waiting", ({ waiting }) => marked(waiting), "num"],
  ];
  return html`<${List} title="Limits" one="limit" columns=${columns} keyOf=${({ name }) => name}>
    The maximum holds for each combination of values. The other numbers are sums over all values.
  <//>`;
}

export function Queues() {
  const columns = (grown) => [
    ["Queue", ({ queue }) => queue, "main"],
    ["Depth", ({ depth }) => number(depth), "num"],
    ["Oldest item", ({ oldest_ms: ms }) => ms !== null && about(ms + grown), "num"],
    ["Taken", ({ taken }) => number(taken), "num"],
    ["Failed", ({ failed }) => marked(failed), "num"],
    ["Idle workers", ({ workers }) => number(workers), "num"],
  ];
  return html`<${List} title="Queues" one="queue" columns=${columns} keyOf=${({ queue }) => queue}>
    The depth counts the items that wait, are delayed or will be retried.
  <//>`;
}

/// A list that the server returns in pages. `columns` gets the age of the answer.
function List({ title, one, columns, keyOf, children }) {
  useLive();
  const list = title.toLowerCase();
  const [cursors, go] = useState([]);
  const told = useAsk(withParams(`/v1/${list}`, { limit: PAGE, cursor: cursors.at(-1) }), PAUSE_S);
  const rows = told.body?.[list] ?? [];
  return html`
    <h1>${title}</h1>
    <${Trouble} told=${told} />
    ${rows.length > 0 && html`
      <p class="soft">${children}</p>
      <${Table} label=${title} columns=${columns(now() - told.at)} rows=${rows} keyOf=${keyOf} />`}
    ${told.body && !rows.length && html`<${Empty}>There are no ${list}.<//>`}
    ${told.body && html`<${Pages} cursors=${cursors} next=${told.isOld ? undefined : told.body.cursor} go=${go}>${count(rows.length, one)}<//>`}`;
}
