// The status of the servers. Problems come first, in words.

import { html } from "./common/html.js";
import { viewRoute } from "./common/names.js";
import { Figures } from "./common/widgets.js";
import { about, bytes, count, number } from "./format.js";
import { useLive } from "./live.js";
import { State, Table, Trouble } from "./parts.js";
import { GroupTable, ofGroup } from "./views/cluster/groups.js";

/// How many entries of the log a server may lag without a warning. Some are always on their way.
const BEHIND = 1000;
/// The clock difference for a warning. Leases do not depend on these clocks, but people compare
/// logs by them.
const CLOCK_MS = 1000;
const SLOW_SYNC_MS = 100;
const FREE_BYTES = 2e9;

const STATES = { leader: "leads", follower: "follows", candidate: "election" };

export function Cluster({ servers: told, groups }) {
  useLive();
  if (!told.body) return html`<h1>Cluster</h1><${Trouble} told=${told} />`;
  const { servers, leader, best, wrong } = assess(told.body);
  const columns = [
    ["Server", (server) => html`<a class="name" href="//${server.http}/ui${location.search}">${server.id}</a> <span class="soft">${server.location || server.http}</span>`, "main"],
    ["State", stateOf, "bare corner"],
    ["Behind", ({ status }) => amount(status.applied, () => behind(status, best)), "num"],
    ["Configuration", ({ status }) => amount(status.change, number), "num minor"],
    ["Elections won", ({ status }) => amount(status.elections_won, number), "num minor"],
    ["Syncs", ({ status }) => amount(status.syncs, number), "num minor"],
    ["Mean sync", ({ status }) => amount(status.sync_ms, (ms) => `${ms.toFixed(1)} ms`), "num"],
    ["Log", ({ status }) => amount(status.disk?.log_bytes, bytes), "num minor"],
    ["Free disk", ({ status }) => amount(status.disk?.free_bytes, bytes), "num"],
    ["Clock", ({ status }) => amount(status.clock_ms, () => offset(status, best)), "num minor"],
    ["Uptime", ({ status }) => amount(status.uptime_ms, about), "num minor"],
  ];
  return html`
    <h1>Cluster</h1>
    ${groups && html`<p class="soft">This server is in group <strong>${groups.own.name}</strong>. The problems and figures concern only that group.</p>`}
    <${Verdict} wrong=${wrong} leader=${leader} servers=${servers} />
    <${Totals} status=${best} />
    <section>
      <h2>Servers${ofGroup(groups?.own)}</h2>
      <${Table} label="Servers" columns=${columns} rows=${servers} keyOf=${(server) => server.id} />
    </section>
    ${groups && html`<${GroupTable} groups=${groups} />`}`;
}

/// The problems of the servers and the state of each, without their numbers.
export function ServerHealth({ told }) {
  if (!told.body) return html`<${Trouble} told=${told} />`;
  const { servers, leader, wrong } = assess(told.body);
  return html`
    <${Verdict} wrong=${wrong} leader=${leader} servers=${servers} />
    <nav class="chips servers" aria-label="Servers">
      ${servers.map((server) => html`<a href=${viewRoute("cluster")}>Server ${server.id} ${stateOf(server)}</a>`)}
    </nav>`;
}

/// The servers, their leader, the most recent status, and the problems in words.
export function assess(body) {
  const servers = body.servers.map((server) => ({ ...server, status: server.status ?? {} }));
  const leader = servers.find((server) => server.status.state === "leader");
  const best = leader?.status ?? newest(servers);
  const wrong = servers.flatMap((server) => troublesOf(server, best));
  if (!leader) wrong.unshift("There is no leader. Until a majority of the servers is connected, no lock can be granted, renewed or released.");
  return { servers, leader, best, wrong };
}

/// The server that knows most, while there is no leader.
function newest(servers) {
  return servers.map((server) => server.status).reduce((a, b) => ((b.applied ?? -1) > (a.applied ?? -1) ? b : a));
}

function Verdict({ wrong, leader, servers }) {
  if (!wrong.length) {
    return html`<p class="verdict good">No problems. Server ${leader.id} leads${servers.length > 1 ? `, with ${count(servers.length - 1, "other")}` : ""}.</p>`;
  }
  return html`<ul class="verdict bad" aria-label="Problems">${wrong.map((text) => html`<li>${text}</li>`)}</ul>`;
}

function troublesOf({ id, error, status }, best) {
  const name = `Server ${id}`;
  if (error) return [`${name} does not answer: ${error}.`];
  const { disk, sync_ms: sync, change, hash } = status;
  const lag = best.decided - status.applied;
  const apart = Math.abs(status.clock_ms - best.clock_ms);
  return [
    disk?.full && `${name} has a full disk, and refuses new locks. Free space on it.`,
    disk && !disk.full && disk.free_bytes < FREE_BYTES && `${name} has only ${bytes(disk.free_bytes)} free on its disk.`,
    change === best.change && hash !== best.hash && `${name} has another configuration with the same number, and must not serve. Check its log.`,
    change < best.change && `${name} has an older configuration, ${number(change)}; the newest is ${number(best.change)}.`,
    lag > BEHIND && `${name} is ${count(lag, "entry", "entries")} behind.`,
    sync > SLOW_SYNC_MS && `${name} has a slow disk: a sync takes ${Math.round(sync)} ms.`,
    apart > CLOCK_MS && `${name} has a clock that differs by ${about(apart)} from the leader's. Leases are not affected, but times in logs are.`,
  ].filter(Boolean);
}

/// A dash stands for a value that the server did not report.
const amount = (value, show) => (value === undefined ? html`<span class="soft">–</span>` : show(value));

function stateOf({ error, role, status }) {
  if (error) return html`<${State} kind="lost">no answer<//>`;
  const kind = status.state === "leader" ? "held leader" : status.state === "follower" ? "held" : "kept";
  return html`<${State} kind=${kind}>${STATES[status.state] ?? status.state}${role === "voter" ? "" : `, ${role}`}<//>`;
}

const behind = (status, best) => number(Math.max(0, best.decided - status.applied));

function offset(status, best) {
  const ms = status.clock_ms - best.clock_ms;
  return `${ms < 0 ? "−" : ms > 0 ? "+" : ""}${Math.abs(ms) < 1000 ? `${Math.abs(ms)} ms` : about(Math.abs(ms))}`;
}

function Totals({ status }) {
  const figures = [["Locks in use", status.locks], ["Grants to holders", status.grants], ["Waiting claims", status.tickets], ["Sessions", status.sessions], ["Epoch", status.epoch]];
  return html`<${Figures} figures=${figures.map(([title, value]) => [title, amount(value, number)])} />`;
}
