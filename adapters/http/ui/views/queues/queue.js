// One work queue: its numbers, its history, its channels and its items.

import { withParams } from "../../ask.js";
import { PAGE_MAX, POLL_SECONDS, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { queueRoute, quote, viewRoute } from "../../common/names.js";
import { emphasized, Figures } from "../../common/widgets.js";
import { about, count, number } from "../../format.js";
import { EventsOfRange, HistorySection } from "../../history/views.js";
import { Field, Table } from "../../parts.js";
import { queuePath } from "./actions.js";
import { Item as ItemView } from "./item.js";
import { channelName, channelSelector, describeState, Items } from "./items.js";

/**
 * @import { Answer, Column, Item, ItemPage, Params, QueuePage } from "../../common/api.js"
 * @typedef {{ pairs: string, items: Item[], failed: number }} Channel
 */

const CHANNELS_SHOWN = 5;

/** @param {{ name: string, params: Params }} props */
export function Queue({ name, params }) {
  return params.item ? html`<${ItemView} key=${params.item} queue=${name} item=${params.item} />` : html`<${WholeQueue} name=${name} params=${params} />`;
}

/** @param {{ name: string, params: Params }} props */
function WholeQueue({ name, params }) {
  const { state, selector } = params;
  /** @type {Answer<QueuePage>} */
  const { body, elapsedMs } = useAnswer(withParams("/v1/queues", { selector: `_queue = ${quote(name)}` }), { seconds: POLL_SECONDS });
  const queue = body?.queues[0];
  return html`
    <nav class="trail" aria-label="Parent pages"><a href=${viewRoute("queues")}>Queues</a></nav>
    <h1 class="name">${name}</h1>
    <div class="sections">${queue && html`<${Figures} figures=${[
      ["Depth", number(queue.depth)],
      ["Oldest item", queue.oldest_ms === null ? "–" : about(queue.oldest_ms + elapsedMs)],
      ["Taken", number(queue.taken)],
      ["Failed", number(queue.failed), undefined, queue.failed > 0 ? { tone: "danger", href: queueRoute(name, { state: "failed" }) } : {}],
      ["Idle workers", number(queue.workers)],
    ]} />`}</div>
    <${HistorySection} title="Activity" scope=${{ queue: name }} oldestItemMs=${queue?.depth ? queue.oldest_ms : 0} params=${params} />
    <search class="filters">
      <${Field} label="Channels with these pairs" hint="image=cat.png" wide value=${selector ?? ""}
        onText=${(/** @type {string} */ text) => (location.hash = queueRoute(name, { ...params, selector: text }))} />
    </search>
    <div class="sections">${!state && html`<${Channels} queue=${name} params=${params} />`}</div>
    <${Items} queue=${name} params=${params} />
    <${EventsOfRange} scope=${{ queue: name }} params=${params} />`;
}

/**
 * The channels with the most failures and items. The server lists only items, so these are the
 * channels of its first page.
 * @param {{ queue: string, params: Params }} props
 */
function Channels({ queue, params }) {
  const { selector } = params;
  /** @type {Answer<ItemPage>} */
  const { body, isOld, elapsedMs } = useAnswer(withParams(`${queuePath(queue)}/items`, { selector, limit: PAGE_MAX }), { seconds: POLL_SECONDS });
  if (isOld || !body?.items.length) return null;
  /** @type {Channel[]} */
  const channels = [...Map.groupBy(body.items, ({ channel = "" }) => channel)]
    .map(([pairs, items]) => ({ pairs, items, failed: items.filter(({ state }) => state === "failed").length }))
    .sort((a, b) => b.failed - a.failed || b.items.length - a.items.length);
  /** @param {Channel} channel */
  const currentItem = ({ items }) => ["taken", "retrying", "waiting", "delayed"].map((wanted) => items.find(({ state }) => state === wanted)).find(Boolean) ?? items[0];
  /** @type {Column<Channel>[]} */
  const columns = [
    ["Channel", ({ pairs }) => html`<a class="name" href=${queueRoute(queue, { ...params, selector: channelSelector(pairs) })}>${channelName(pairs)}</a>`, "main"],
    ["State", (channel) => describeState(currentItem(channel), elapsedMs), "bare corner"],
    ["Items", ({ items }) => number(items.length), "num"],
    ["Failed", ({ failed }) => emphasized(failed), "num"],
    ["Oldest item", ({ items }) => about(items[0].age_ms + elapsedMs), "num"],
  ];
  const notes = [
    channels.length > CHANNELS_SHOWN && `These are ${CHANNELS_SHOWN} of ${count(channels.length, "channel")}. Type pairs above to find the others.`,
    body.cursor && `Only the oldest ${count(body.items.length, "item")} are counted.`,
  ].filter(Boolean);
  return html`<section>
    <h2>Channels</h2>
    <${Table} label="Channels" columns=${columns} rows=${channels.slice(0, CHANNELS_SHOWN)} keyOf=${(/** @type {Channel} */ { pairs }) => pairs} />
    ${notes.length > 0 && html`<p class="footnote">${notes.join(" ")}</p>`}
  </section>`;
}
