// Limits and work queues. The stream of events leaves out their locks, so these views ask regularly.

import { withParams } from "./ask.js";
import { POLL_SECONDS } from "./common/api.js";
import { html } from "./common/html.js";
import { queueRoute } from "./common/names.js";
import { emphasized, LimitLink } from "./common/widgets.js";
import { about, count, number } from "./format.js";
import { now, useAsk, useLive } from "./live.js";
import { Empty, Pages, Table, Trouble } from "./parts.js";
import { useState } from "./vendor/preact.js";
import { describeMaximum } from "./views/limits/maximum.js";

const PAGE = 100;

/// Whether the zone has any `locks`, `limits` or `queues` that match the filter.
export const useHasAny = (list, filter = {}) => useAsk(withParams(`/v1/${list}`, { ...filter, limit: 1, stale: true }), 15, false).body?.[list].length > 0;

export function Limits() {
  const columns = () => [
    ["Limit", ({ name }) => html`<${LimitLink} name=${name} />`, "main"],
    ["Group", ({ group }) => html`<code>${group}</code>`],
    ["Maximum for each value", describeMaximum, "num"],
    ["In use, all values", ({ used }) => number(used), "num"],
    ["Waiting", ({ waiting }) => emphasized(waiting), "num"],
  ];
  return html`<${List} title="Limits" one="limit" columns=${columns} keyOf=${({ name }) => name}>
    Open a limit to see its use for each value, and the jobs that wait.
  <//>`;
}

export function Queues() {
  const columns = (grown) => [
    ["Queue", ({ queue }) => html`<a class="name" href=${queueRoute(queue)}>${queue}</a>`, "main"],
    ["Depth", ({ depth }) => number(depth), "num"],
    ["Oldest item", ({ oldest_ms: ms }) => ms !== null && about(ms + grown), "num"],
    ["Taken", ({ taken }) => number(taken), "num"],
    ["Failed", ({ failed }) => emphasized(failed, "danger"), "num"],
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
  const told = useAsk(withParams(`/v1/${list}`, { limit: PAGE, cursor: cursors.at(-1) }), POLL_SECONDS);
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
