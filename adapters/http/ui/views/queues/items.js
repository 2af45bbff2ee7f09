// The items of a work queue, with their failures.

import { withParams } from "../../ask.js";
import { POLL_SECONDS, useAnswer } from "../../common/api.js";
import { useCursors, useDialog } from "../../common/hooks.js";
import { html } from "../../common/html.js";
import { describePairs, pairsOf, queueRoute } from "../../common/names.js";
import { about, count } from "../../format.js";
import { Empty, Name, Pages, State, Table, Trouble } from "../../parts.js";
import { FailedItemsActions, ItemActions, mayChangeItem, queuePath } from "./actions.js";
import { ItemLink } from "./item-link.js";

/** @import { Answer, Column, Item, ItemPage, Params } from "../../common/api.js" */

const PAGE = 25;
/** Longer data is folded. */
const DATA_SHOWN = 60;
/**
 * The symbol of each state.
 * @type {Record<string, string>}
 */
const STATES = { waiting: "free", delayed: "delayed", retrying: "kept", taken: "held", failed: "lost" };

/** @param {{ queue: string, params: Params }} props */
export function Items({ queue, params }) {
  const { state, selector } = params;
  const [cursors, setCursors] = useCursors(JSON.stringify([state, selector]));
  const [dialog, openDialog] = useDialog();
  /** @type {Answer<ItemPage>} */
  const answer = useAnswer(withParams(`${queuePath(queue)}/items`, { state, selector, limit: PAGE, cursor: cursors.at(-1) }), { seconds: POLL_SECONDS });
  // Rows of another filter must not stand under buttons that act on this one.
  const page = answer.isOld ? undefined : answer.body;
  const items = page?.items ?? [];
  /** @type {Column<Item>[]} */
  const columns = [
    ["Item", ({ item }) => html`<${ItemLink} queue=${queue} item=${item} />`, "fit"],
    ["Channel", ({ channel }) => html`<code><${Name} name=${channelName(channel)} /></code>`, "main"],
    ["State", (item) => describeState(item, answer.elapsedMs), "item-state bare corner"],
    ["Attempts", describeAttempts, "num"],
    ["Age", ({ age_ms: ms }) => about(ms + answer.elapsedMs), "num"],
    ["Data", describeData, "minor"],
    items.some(({ last_failure: failure }) => failure) && ["Last failure", describeFailure, "bare item-failure"],
    ["", (item) => html`<${ItemActions} item=${item} openDialog=${openDialog} />`, "act"],
  ];
  return html`<section>
    <h2>Items</h2>
    <div class="toolbar">
      <nav class="chips" aria-label="States">
        ${["", ...Object.keys(STATES)].map((name) => html`
          <a href=${queueRoute(queue, { ...params, state: name })} aria-current=${name === (state ?? "") ? "true" : undefined}>${name || "all"}</a>`)}
      </nav>
      ${items.some((item) => item.state === "failed" && mayChangeItem(item)) && html`
        <p class="acts"><${FailedItemsActions} queue=${queue} selector=${selector} openDialog=${openDialog} /></p>`}
    </div>
    <${Trouble} told=${{ ...answer, body: page }} />
    ${items.length > 0 && html`<${Table} label="Items" columns=${columns} rows=${items} keyOf=${(/** @type {Item} */ { item }) => item} />`}
    ${page && !items.length && html`<${Empty}>${state || selector ? "No item matches." : "There are no items."}<//>`}
    ${page && html`<${Pages} cursors=${cursors} next=${page.cursor} go=${setCursors}>${items.length > 0 && count(items.length, "item")}<//>`}
    ${dialog}
  </section>`;
}

/** @param {string} [channel] */
export const channelName = (channel) => describePairs(channel) || "default channel";

/**
 * The selector for exactly one channel, without those that have further pairs.
 * @param {string} [channel] its pairs, or its lock
 */
export function channelSelector(channel = "") {
  const pairs = [...pairsOf(channel)].filter(([name]) => name !== "_queue");
  return [...pairs.map((pair) => pair.join("=")), `_pairs = ${pairs.length}`].join(", ");
}

/** @param {Item} item */
export const describeAttempts = ({ attempts, attempts_max: max }) => (max === null ? `${attempts}` : `${attempts} of ${max}`);

/** @param {Item} item */
export const dataOf = ({ data, data_hex: hex }) => data ?? `0x${hex}`;

/**
 * @param {Item} item
 * @param {number} elapsedMs
 */
export function describeState({ state, holder, remaining_ms: ms = 0 }, elapsedMs) {
  const left = about(Math.max(0, ms - elapsedMs));
  const note = { taken: `by ${holder}`, delayed: `for ${left}`, retrying: `in ${left}` }[state];
  return html`<${State} kind=${STATES[state]}>${state}<//>${note && html` <span class="soft">${note}</span>`}`;
}

/** @param {Item} item */
export function describeFailure({ last_failure: failure }) {
  if (!failure) return null;
  const source = [failure.worker, failure.exit_status !== undefined && `exit status ${failure.exit_status}`];
  return html`${failure.reason} <span class="note">${source.filter(Boolean).join(", ")}</span>`;
}

/** @param {Item} item */
function describeData(item) {
  const text = dataOf(item);
  const letters = [...text];
  if (letters.length <= DATA_SHOWN) return text ? html`<code>${text}</code>` : null;
  return html`<details class="data"><summary><code>${letters.slice(0, DATA_SHOWN).join("")}…</code></summary><code>${text}</code></details>`;
}
