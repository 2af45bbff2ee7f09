// Locks with a holder, a waiter or data, the contended ones first.

import { Silence, withParams } from "../../ask.js";
import { useAnswer } from "../../common/api.js";
import { blockedClients } from "../../common/claims.js";
import { useCursors } from "../../common/hooks.js";
import { html } from "../../common/html.js";
import { isPermitClaim, viewRoute } from "../../common/names.js";
import { about, count } from "../../format.js";
import { Empty, Field, LockLink, Pages, Table, Trouble } from "../../parts.js";
import { useState } from "../../vendor/preact.js";
import { describeHolders, describeQueue, describeTaints, LockState, timeLeft } from "./describe.js";
import { Folders, FolderTrail } from "./folders.js";

/** @import { Column, Lock, LockPage, Params, Request } from "../../common/api.js" */

const PAGE = 100;
const BASIC_FILTERS = [
  ["search", "Name or holder", "ci-runner-14"],
  ["prefix", "Begins with", "deploy/"],
];
const FURTHER_FILTERS = [
  ["selector", "Pairs", "env=prod and shard>=5u8"],
  ["labels", "Labels", "team=search"],
  ["sort", "Sorted by", "shard,-env"],
];

/** @param {{ params: Params }} props */
export function Locks({ params }) {
  const { search, prefix = "", selector, labels } = params;
  const isFiltered = Boolean(search || selector || labels);
  return html`
    ${prefix && html`<${FolderTrail} path=${prefix.replace(/\/$/, "")} />`}
    <h1>Locks${prefix.endsWith("/") && html` in <span class="name">${prefix}</span>`}</h1>
    <${Filters} params=${params} />
    ${!isFiltered && html`<${Folders} key=${`folders ${prefix}`} prefix=${prefix} />`}
    <${PagedLocks} key=${`list ${prefix}`} params=${params} />`;
}

/** @param {{ params: Params }} props */
function Filters({ params }) {
  const [isExpanded, setExpanded] = useState(false);
  const hasFurther = FURTHER_FILTERS.some(([name]) => params[name]);
  /** @param {string[]} filter */
  const field = ([name, label, hint]) => html`<${Field} key=${name} label=${label} hint=${hint} wide=${name === "search"} value=${params[name] ?? ""}
    onText=${(/** @type {string} */ text) => {
      // The fields stay when the user empties the last of them.
      if (hasFurther) setExpanded(true);
      location.hash = withParams("#/locks", { ...params, [name]: text });
    }} />`;
  return html`<search class="filters">
    ${BASIC_FILTERS.map(field)}
    ${isExpanded || hasFurther ? FURTHER_FILTERS.map(field) : html`<button onClick=${() => setExpanded(true)}>More filters</button>`}
  </search>`;
}

/**
 * The list as the server filters, sorts and pages it.
 * @param {{ params: Params }} props
 */
function PagedLocks({ params: { search = "", prefix, selector, labels, sort } }) {
  const [isSortTooSlow, setSortTooSlow] = useState(false);
  const filter = { search: searchWords(search), prefix, selector, labels, reserved: true, limit: PAGE };
  const order = sort || (isSortTooSlow ? undefined : "waiting()");
  const [cursors, setCursors] = useCursors(JSON.stringify([filter, order]));
  /**
   * A sorted list visits all locks. If it gets no answer, but the list by name does, there are too many.
   * @param {string} path
   * @param {Request} request
   * @returns {Promise<LockPage>}
   */
  const read = async (path, request) => {
    try {
      return await request(path);
    } catch (error) {
      if (!(error instanceof Silence) || sort || isSortTooSlow) throw error;
      await request(withParams("/v1/locks", filter));
      setSortTooSlow(true);
      throw error;
    }
  };
  const answer = useAnswer(withParams("/v1/locks", { ...filter, sort: order, cursor: cursors.at(-1) }), { read });
  const { body } = answer;
  const listed = withoutPermitClaims(body?.locks ?? [], selector);
  // The server's order also counts standbys and idle workers.
  const locks = order && !sort ? listed.toSorted((a, b) => blockedClients(b) - blockedClients(a)) : listed;
  return html`
    <${Trouble} told=${answer} />
    ${!order && html`<p class="notice">The locks are listed by name, because sorting them took too long. Open a folder, or see the contended ones in <a href=${viewRoute("waits")}>Waits</a>.</p>`}
    ${body && html`<div class="results" aria-busy=${answer.isOld}>
      <${LockTable} locks=${locks} elapsedMs=${answer.elapsedMs}>
        ${search || prefix || selector || labels ? "No lock matches." : "There are no locks with holders or waiting clients."}
      <//>
      <${Pages} cursors=${cursors} next=${answer.isOld ? undefined : body.cursor} go=${setCursors}>${count(locks.length, "lock")}<//>
    </div>`}`;
}

/**
 * A job under a limit holds the lock that counts the permits, and one for its own claim. The latter is
 * listed only if a selector asks for it, or if nothing else is.
 * @param {Lock[]} locks
 * @param {string} [selector]
 */
function withoutPermitClaims(locks, selector) {
  const others = locks.filter(({ lock }) => !isPermitClaim(lock));
  return others.length && !selector?.includes("_limits") ? others : locks;
}

/**
 * The words of a search, without the signs by which a name and its title differ.
 * @param {string} text
 */
const searchWords = (text) => text.normalize().replace(/["“”‘’·…=,]|(?<!\S)'|'(?!\S)/g, " ").trim();

/** @param {{ locks: Lock[], elapsedMs: number, children: unknown }} props `children` stand for an empty list. */
function LockTable({ locks, elapsedMs, children }) {
  if (!locks.length) return html`<${Empty}>${children}<//>`;
  /** @param {Lock} lock */
  const taintNote = (lock) => describeTaints(lock) && `${lock.state === "free" ? "" : "tainted: "}${describeTaints(lock)}`;
  /** @type {Column<Lock>[]} */
  const columns = [
    ["Lock", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["State", (lock) => html`<${LockState} lock=${lock} />`, "fit bare symbol"],
    ["Holder", (lock) => describeHolders(lock, elapsedMs, taintNote(lock)), "bare fill"],
    ["Held for", ({ holders: [first] }) => first && about(first.held_ms + elapsedMs), "num bare"],
    ["Ends in", ({ holders: [first] }) => first && timeLeft(first, elapsedMs), "num minor"],
    ["Queue", (lock) => describeQueue(lock, elapsedMs), "bare corner"],
  ];
  return html`<${Table} label="Locks" columns=${columns} rows=${locks} keyOf=${(/** @type {Lock} */ { lock }) => lock} />`;
}
