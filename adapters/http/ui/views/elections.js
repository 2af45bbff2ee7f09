// The elections that have standbys.

import { html } from "../common/html.js";
import { number } from "../format.js";
import { ClientName, LockLink, Table } from "../parts.js";

/**
 * @import { Column, Ticket } from "../common/api.js"
 * @typedef {{ lock: string, leader: string, standbys: number }} Election
 */

/**
 * @param {Ticket[]} standbys
 * @returns {Election[]}
 */
export function findElections(standbys) {
  return [...Map.groupBy(standbys, ({ locks }) => locks[0])].map(([lock, group]) => {
    const leader = group.flatMap(({ blocked_by: blockers }) => blockers).find(({ fence }) => fence);
    return { lock, leader: leader?.holder ?? "", standbys: group.length };
  });
}

/** @param {{ elections: Election[] }} props */
export function Elections({ elections }) {
  /** @type {Column<Election>[]} */
  const columns = [
    ["Lock", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["Leader", ({ leader }) => html`<${ClientName} name=${leader} />`],
    ["Standbys", ({ standbys }) => number(standbys), "num corner"],
  ];
  return html`<${Table} label="Elections" columns=${columns} rows=${elections} keyOf=${(/** @type {Election} */ { lock }) => lock} />`;
}
