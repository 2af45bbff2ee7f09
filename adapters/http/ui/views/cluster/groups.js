// The groups of a cluster. All of it stays hidden while there is only one.

import { zone } from "../../ask.js";
import { html } from "../../common/html.js";
import { viewRoute } from "../../common/names.js";
import { State, Table } from "../../parts.js";

/**
 * @import { Column } from "../../common/api.js"
 * @typedef {{ id: number, http: string }} Server
 * @typedef {{ id: number, name: string, state: string, own?: boolean, zones: string[], servers: Server[] }} Group
 * @typedef {{ zones: string[], source: number, target: number, state: string, detail?: string }} Move
 * @typedef {{ groups: Group[], last_move?: Move }} GroupList
 * @typedef {{ all: Group[], own: Group, owner?: Group, move?: Move }} Groups `own` is that of the server, and `owner` that of the page's zone.
 */

/** @type {Record<string, string | undefined>} */
const SIGNS = { started: "held", forgotten: "lost" };

/**
 * The groups, if there are several.
 * @param {GroupList} [list]
 * @returns {Groups | undefined}
 */
export function severalGroups(list) {
  const own = list?.groups.find((group) => group.own);
  if (!list || !own || list.groups.length < 2) return undefined;
  return { all: list.groups, own, owner: list.groups.find(({ zones }) => zones.includes(zone)), move: list.last_move };
}

/**
 * What follows the word "servers" to say which ones are meant.
 * @param {Group} [group]
 */
export const ofGroup = (group) => (group ? ` of group ${group.name}` : "");

/**
 * The group of the page's zone, unless that is the server's own.
 * @param {Groups} [groups]
 */
export const otherOwner = (groups) => (groups?.owner?.own ? undefined : groups?.owner);

/**
 * Says that the servers on the page are not those of its zone.
 * @param {{ groups?: Groups }} props
 */
export function OwnerNote({ groups }) {
  const owner = otherOwner(groups);
  if (!owner) return null;
  return html`<p class="footnote">The zone ${zone} belongs to group ${owner.name}. <a href=${viewRoute("cluster")}>Cluster</a> lists its servers.</p>`;
}

/** @param {{ groups: Groups }} props */
export function GroupTable({ groups }) {
  /** @type {Column<Group>[]} */
  const columns = [
    ["Group", ({ name, own }) => html`<span class="name">${name}</span>${own && html` <span class="soft">this server's</span>`}`, "main"],
    ["State", ({ state }) => html`<${State} kind=${SIGNS[state] ?? "kept"}>${state}<//>`, "bare"],
    ["Zones", ({ zones }) => list(zones.map((name) => html`<a class="name" href="?${new URLSearchParams({ zone: name })}#/overview">${name}</a>`))],
    ["Servers", ({ state, servers }) => list(servers.map(({ http }) => serverLink(http, state === "started")))],
  ];
  return html`<section>
    <h2>Groups</h2>
    <${MoveNote} groups=${groups} />
    <${Table} label="Groups" columns=${columns} rows=${groups.all} keyOf=${(/** @type {Group} */ { id }) => id} />
    <p class="footnote">The state does not tell whether a group answers. Open one of its servers, or run <code>tenure doctor</code>.</p>
  </section>`;
}

/** @param {unknown[]} entries */
const list = (entries) => (entries.length ? html`<span class="names">${entries}</span>` : html`<span class="soft">none</span>`);

/**
 * @param {string} http
 * @param {boolean} hasDashboard A server has none until its group has started.
 */
const serverLink = (http, hasDashboard) => (hasDashboard ? html`<a href="//${http}/ui${location.search}#/cluster">${http}</a>` : html`<span>${http}</span>`);

/** @param {{ groups: Groups }} props */
function MoveNote({ groups: { all, move } }) {
  if (!move || move.state === "done") return null;
  // Only `home` lists a group that has no zone yet.
  const target = all.find(({ id }) => id === move.target);
  const subject = `The move of ${move.zones.join(", ")} to ${target ? `group ${target.name}` : "a new group"}`;
  const text = move.state === "aborted" ? `was aborted: ${move.detail}` : `is ${move.state}. Its zones pause while they are copied`;
  return html`<p class="notice" role="status">${subject} ${text}.</p>`;
}
