// The free, taken and tainted devices of one pool.

import { withParams } from "../../ask.js";
import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { Figures } from "../../common/widgets.js";
import { count, number, time } from "../../format.js";
import { now } from "../../live.js";
import { Empty, LockLink, State, Table, Trouble } from "../../parts.js";
import { describeHolders, describeTaints, timeLeft } from "../locks/describe.js";

/**
 * @import { Answer, Column, Holder, Lock, LockPage } from "../../common/api.js"
 * @typedef {"free" | "taken" | "tainted"} Status
 */

/** The symbol of `State` for each status. */
const SYMBOLS = { free: "free", taken: "held", tainted: "lost" };

/**
 * A device counts as tainted also while a client holds it. One in its lock delay, or with a client
 * whose turn it is, is taken.
 * @param {Lock} lock
 * @returns {Status}
 */
function statusOf({ state, waiters, written, tainted_prefix: inherited }) {
  if (written?.taints || inherited) return "tainted";
  return state === "free" || (state === "kept" && waiters.every(({ tainted }) => tainted)) ? "free" : "taken";
}

/** @param {{ labels: string }} props `labels` is a selector. */
export function Devices({ labels }) {
  /** @type {Answer<LockPage>} */
  const answer = useAnswer(withParams("/v1/locks", { labels, limit: PAGE_MAX }));
  const { body, elapsedMs } = answer;
  const devices = body?.locks ?? [];
  /** @param {Status} status */
  const total = (status) => number(devices.filter((device) => statusOf(device) === status).length);
  /** @type {Column<Lock>[]} */
  const columns = [
    ["Device", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["State", (device) => html`<${State} kind=${SYMBOLS[statusOf(device)]}>${statusOf(device)}<//>`, "fit bare corner"],
    ["Holder", (device) => statusOf(device) !== "free" && describeHolders(device, elapsedMs), "bare"],
    ["Until", ({ holders: [first] }) => first && describeEnd(first, elapsedMs)],
    ["Taints", (device) => statusOf(device) === "tainted" && html`<code>${describeTaints(device)}</code>`],
  ];
  return html`
    <${Trouble} told=${answer} />
    ${body && !devices.length && html`<${Empty}>No lock that you may see has these labels.<//>`}
    ${body?.cursor && html`<p class="notice">Only the first ${count(devices.length, "device")} are listed and counted. Add a label to see the others.</p>`}
    ${devices.length > 0 && html`
      <${Figures} figures=${[["Free", total("free")], ["Taken", total("taken")], ["Tainted", total("tainted"), "", { tone: total("tainted") !== "0" && "danger" }]]} />
      <${Table} label="Devices" columns=${columns} rows=${devices} keyOf=${(/** @type {Lock} */ { lock }) => lock} />`}`;
}

/**
 * When a holder loses the device if it does not renew its lock.
 * @param {Holder} holder
 * @param {number} elapsedMs
 */
function describeEnd(holder, elapsedMs) {
  if (holder.remaining_ms === null) return "it is released";
  return html`${time(now() - elapsedMs + holder.remaining_ms)} <span class="soft">in ${timeLeft(holder, elapsedMs)}</span>`;
}
