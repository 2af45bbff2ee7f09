// The frame around the views: the current address, the connection to the server, and the colours.

import { zone } from "./ask.js";
import { Cluster } from "./cluster.js";
import { isHidden, PAGE_MAX } from "./common/api.js";
import { escapeInvisible, html } from "./common/html.js";
import { lockTitle, setKnownLimits, viewRoute } from "./common/names.js";
import { setCurrentUser, userZones } from "./common/permissions.js";
import { Tabs } from "./common/tabs.js";
import { Events } from "./events.js";
import { time } from "./format.js";
import { History } from "./history/views.js";
import { useAsk, useLive } from "./live.js";
import { Lock } from "./lock.js";
import { Login, useMe, User } from "./login.js";
import { remember } from "./memory.js";
import { Sessions } from "./sessions.js";
import { render, useEffect, useState } from "./vendor/preact.js";
import { ofGroup, otherOwner, severalGroups } from "./views/cluster/groups.js";
import { Limit } from "./views/limits/limit.js";
import { Locks } from "./views/locks/list.js";
import { Overview } from "./views/overview/overview.js";
import { HAS_LABELS } from "./views/pools/labels.js";
import { Pools } from "./views/pools/pools.js";
import { Queue } from "./views/queues/queue.js";
import { Waits } from "./waits.js";
import { Limits, Queues, useHasAny } from "./work.js";

const VIEWS = { overview: Overview, locks: Locks, pools: Pools, history: History, waits: Waits, limits: Limits, queues: Queues, sessions: Sessions, events: Events, cluster: Cluster };
const TITLES = { overview: "Overview", pools: "Pools", locks: "Locks", history: "History", waits: "Waits", limits: "Limits", queues: "Queues", sessions: "Sessions", events: "Events", cluster: "Cluster" };
/// The pages of one lock, limit or queue, by the view that lists them.
const DETAILS = { locks: Lock, limits: Limit, queues: Queue };

/// The current view, and the name of what it shows: `#/locks?prefix=deploy/`, `#/lock/NAME`.
function place() {
  const [path, query] = location.hash.slice(2).split("?");
  const [first, ...rest] = path.split("/");
  const isDetail = Object.hasOwn(DETAILS, `${first}s`);
  const view = isDetail ? `${first}s` : Object.hasOwn(VIEWS, first) ? first : "overview";
  return { view, name: isDetail ? plain(rest.join("/")) : "", params: Object.fromEntries(new URLSearchParams(query)) };
}

/// Decodes a part of the address. People may type one with invalid escapes.
function plain(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function usePlace() {
  const [here, go] = useState(place);
  useEffect(() => {
    const moved = () => go(place());
    addEventListener("hashchange", moved);
    return () => removeEventListener("hashchange", moved);
  }, []);
  return here;
}

function App() {
  const { stranger, visit } = useLive();
  if (!stranger) return html`<${Frame} key=${visit} />`;
  return html`<header><${Mark} /><${Colours} /></header><${Login} why=${stranger.why} />`;
}

const Mark = () => html`<a class="mark" href=${viewRoute("overview")}><img src="ui/mark.svg" alt="" width="26" height="26" />Tenure</a>`;

function Frame() {
  const { view, name, params } = usePlace();
  const { goneSince, outage } = useLive();
  const servers = useAsk("/v1/servers", view === "cluster" || view === "overview" ? 3 : 15, false);
  const groupList = useAsk("/v1/groups?stale=true", 5, false).body;
  const groups = severalGroups(groupList);
  const me = useMe();
  setCurrentUser(me);
  const View = name ? DETAILS[view] : VIEWS[view];
  const limits = useAsk(`/v1/limits?limit=${PAGE_MAX}&stale=true`, 15, false).body?.limits ?? [];
  setKnownLimits(limits);
  const title = name ? lockTitle(name) : TITLES[view];
  const hasAny = { pools: useHasAny("locks", { labels: HAS_LABELS }), limits: limits.length > 0, queues: useHasAny("queues"), cluster: !isHidden(servers) };
  const offered = Object.entries(TITLES).filter(([other]) => other === view || (hasAny[other] ?? true));
  useEffect(() => {
    document.title = `${escapeInvisible(title)} · Tenure`;
  }, [title]);
  useEffect(() => openOwnZone(me), [me]);
  return html`
    <a class="skip" href="#main" onClick=${skip}>Skip to the content</a>
    <header>
      <${Mark} />
      <${Tabs} views=${offered} current=${view} />
      <${Zones} me=${me} groupList=${groupList} />
      <${User} name=${me?.user} />
      <${Pulse} />
      <${Colours} />
    </header>
    ${goneSince && html`<${Gone} since=${goneSince} servers=${servers.body?.servers ?? []} groups=${groups} />`}
    ${outage && !goneSince && html`<${Outage} ...${outage} />`}
    <main id="main" tabindex="-1" class=${goneSince || (outage && view !== "cluster") ? "old" : ""}>
      <${View} key=${name} name=${name} params=${params} servers=${servers} groups=${groups} me=${me} hasPools=${hasAny.pools} />
    </main>`;
}

/// Takes a user who has no right in the zone `default` to the first zone with one, unless the address
/// names a zone.
function openOwnZone(me) {
  const zones = me?.rights.map((right) => right.zone) ?? [];
  if (new URLSearchParams(location.search).has("zone") || !zones.length || zones.includes("default") || zones.includes("*")) return;
  location.replace(`?${new URLSearchParams({ zone: zones[0] })}${location.hash}`);
}

/// The address contains the view, so a normal link to a part of the page would leave the view.
function skip(event) {
  event.preventDefault();
  document.getElementById("main").focus();
}

/// The choice of the zone, unless `default` is the only one, with the group of each if there are several.
/// A user who may not see all zones gets those of the user's own rights.
function Zones({ me, groupList }) {
  const names = [...new Set([...(groupList?.groups.flatMap(({ zones }) => zones) ?? []), ...userZones()])];
  if (!(me || groupList) || names.every((name) => name === "default")) return null;
  const go = (event) => (location.search = new URLSearchParams({ zone: event.target.value }));
  const groupOf = (name) => severalGroups(groupList)?.all.find(({ zones }) => zones.includes(name));
  return html`<select aria-label="Zone" value=${zone} onChange=${go}>
    ${names.map((name) => html`<option value=${name}>${name}${groupOf(name) && ` (${groupOf(name).name})`}</option>`)}
  </select>`;
}

/// Shows whether the page is up to date.
function Pulse() {
  const { goneSince, hears } = useLive();
  const [kind, text] = goneSince ? ["gone", "disconnected"] : hears ? ["live", "live"] : ["quiet", "no events"];
  return html`<span class="pulse ${kind}" role="status" title=${location.host}><i></i>${text}</span>`;
}

/// Offers the other servers of the same group, and those of the zone's group.
function Gone({ since, servers, groups }) {
  const owner = otherOwner(groups);
  const linkIn = (group) => (server) => html` <a href="${location.protocol}//${server.http}/ui${location.search}${location.hash}">server ${server.id}${ofGroup(group)}</a>`;
  const others = [...(owner?.servers ?? []).map(linkIn(owner)), ...servers.filter((server) => server.http !== location.host).map(linkIn(groups?.own))];
  return html`<aside class="gone" role="alert">
    <strong>The server at ${location.host} has not answered since ${time(since)}.</strong>
    ${" "}This page shows the state of that time, and tries again until the server answers.
    ${others.length > 0 && html`<span> Other servers:${others}</span>`}
  </aside>`;
}

const Outage = ({ since, why }) => html`<aside class="gone" role="alert">
  <strong>The zone ${zone} has not been available since ${time(since)}.</strong>
  ${" "}This page shows its state of that time, and tries again. Reason: ${why}
</aside>`;

function Colours() {
  const root = document.documentElement;
  const wished = root.dataset.theme ?? (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light");
  const [theme, set] = useState(wished);
  const turn = () => {
    const next = theme === "dark" ? "light" : "dark";
    root.dataset.theme = next;
    remember("theme", next);
    set(next);
  };
  return html`<button class="colours" aria-label="Dark colours" aria-pressed=${theme === "dark"} onClick=${turn}><i></i></button>`;
}

render(html`<${App} />`, document.getElementById("app"));
