// Which clients wait for others.

import { useClaims } from "./common/claims.js";
import { useWidth } from "./common/hooks.js";
import { escapeInvisible, html } from "./common/html.js";
import { clientTitle, describeValues, limitRoute, lockTitle, poolRoute, reservedText, shortenName, shortenPath, viewRoute } from "./common/names.js";
import { LimitLink, WaitTarget } from "./common/widgets.js";
import { about, count } from "./format.js";
import { blockedCount, connectedGroups, isClient, layOut, partiesOf } from "./graph.js";
import { Client, Empty, LockLink, lockRoute, Table, Trouble } from "./parts.js";
import { Elections, findElections } from "./views/elections.js";

const BOX = { minWidth: 204, height: 42 };
const ROW_HEIGHT = 50;
const COLUMN_GAP = 52;
/// How far each column is indented if the boxes stand below each other.
const INDENT = 22;
/// The space between the edge of a box and its text, and between two texts.
const EDGE = 11;
const GAP = 8;
/// The same fonts as in `views.css`.
const FONTS = { who: "550 12.5px system-ui", how: "12.5px system-ui", what: `11px ${getComputedStyle(document.documentElement).getPropertyValue("--mono")}` };
const LISTED = 8;

export function Waits() {
  const told = useClaims();
  const { blocked: tickets = [], standbys = [], idleWorkers: workers = 0, hasMore } = told.body ?? {};
  // A client to which its locks are offered waits for no other.
  const parties = partiesOf(tickets).filter(({ waits, keeps }) => waits.length || keeps.size);
  const grown = told.elapsedMs;
  return html`
    <h1>Waits</h1>
    <${Trouble} told=${told} />
    ${told.body && !tickets.length && html`<${Empty}>${standbys.length ? "Only standbys wait." : "No client waits."}<//>`}
    ${tickets.length > 0 && html`
      <p class="verdict">${count(tickets.length, "claim waits", "claims wait")}${hasMore ? " or more: these are the oldest" : ""}.</p>
      ${parties.length > 0 && html`<${Graph} parties=${parties} grown=${grown} />`}
      <div class="beside">
        <${Most} parties=${parties} />
        <${Longest} tickets=${tickets} grown=${grown} />
      </div>`}
    ${standbys.length > 0 && html`<section><h2>Elections</h2><${Elections} elections=${findElections(standbys)} /></section>`}
    ${workers > 0 && html`<p class="soft">${count(workers, "idle worker waits", "idle workers wait")} for the items of <a href=${viewRoute("queues")}>queues</a>.</p>`}`;
}

function Graph({ parties, grown }) {
  const [figure, width] = useWidth();
  const { boxes, lines, hidden } = layOut(parties);
  const texts = new Map(boxes.map((box) => [box, textsOf(box.parties, grown)]));
  const { frames, isStacked } = arrange(boxes, lines, texts, width);
  const height = Math.max(0, ...[...frames.values()].map(({ y }) => y + ROW_HEIGHT));
  const line = ({ from, to }) => (from.column <= to.column ? circle : isStacked ? elbow : curve)(frames.get(from), frames.get(to));
  return html`<figure class="graph" ref=${figure} role="region" aria-label="Graph of the waiting clients">
    <svg width=${width} height=${height} role="group" aria-label="${count(boxes.length, "box", "boxes")}, ${count(lines.length, "line")}">
      <marker id="to" viewBox="0 0 8 8" refX="2" refY="4" markerWidth="8" markerHeight="8" markerUnits="userSpaceOnUse" orient="auto"><path d="M0 0L8 4L0 8z" /></marker>
      ${width > 0 && lines.map(line)}
      ${width > 0 && boxes.map((box) => html`<${Box} party=${box.parties[0]} ...${texts.get(box)} ...${frames.get(box)} />`)}
    </svg>
    <figcaption class="soft">Clients on the left do not wait. A line leads from each waiting client to the client, pool or full limit that it waits for.
      ${hidden > 0 && ` ${count(hidden, "more is", "more are")} not drawn.`}</figcaption>
  </figure>`;
}

/// The position and width of each box. If the columns do not fit side by side, the boxes stand below
/// each other, indented by column.
function arrange(boxes, lines, texts, width) {
  const columns = Math.max(0, ...boxes.map(({ column }) => column)) + 1;
  const isStacked = spareWidth(columns, width) < 0;
  const stacked = (box, row) => [box, { x: box.column * INDENT, y: row * ROW_HEIGHT, width: width - box.column * INDENT }];
  const frames = isStacked ? boxes.map(stacked) : connectedGroups(boxes, lines).flatMap((group) => arrangeInColumns(group, texts, width));
  return { isStacked, frames: new Map(frames) };
}

const spareWidth = (columns, width) => width - columns * (BOX.minWidth + COLUMN_GAP) + COLUMN_GAP;

/// The columns of connected boxes share the width by the length of their texts.
function arrangeInColumns(boxes, texts, width) {
  const wanted = Array(Math.max(...boxes.map(({ column }) => column)) + 1).fill(0);
  for (const box of boxes) {
    const { name, what, how } = texts.get(box);
    const text = Math.max(widthOf(shortenPath(name), FONTS.who) + GAP + widthOf(how, FONTS.how), widthOf(what, FONTS.what));
    // In steps, so that the boxes stay in place while their times grow.
    wanted[box.column] = Math.max(wanted[box.column], Math.ceil((text + 2 * EDGE + 2 - BOX.minWidth) / 40) * 40);
  }
  const sum = (values) => values.reduce((all, value) => all + value, 0);
  const share = Math.min(1, spareWidth(wanted.length, width) / (sum(wanted) || 1));
  const widths = wanted.map((extra) => BOX.minWidth + Math.floor(extra * share));
  return boxes.map((box) => [box, { x: sum(widths.slice(0, box.column)) + box.column * COLUMN_GAP, y: box.row * ROW_HEIGHT, width: widths[box.column] }]);
}

/// A line from the left side of a waiting client to the right side of the one that blocks it.
function curve(from, to) {
  const [x1, y1, x2, y2] = [from.x + 1, from.y + BOX.height / 2, to.x + to.width, to.y + BOX.height / 2];
  const bend = COLUMN_GAP / 2;
  return html`<path d="M${x1} ${y1}C${x1 - bend} ${y1} ${x2 + bend} ${y2} ${x2 + 5} ${y2}" marker-end="url(#to)" />`;
}

/// The same line between boxes that stand below each other. It ends at the nearer edge.
function elbow(from, to) {
  const end = to.y < from.y ? to.y + BOX.height + 5 : to.y - 5;
  return html`<path d="M${from.x + 1} ${from.y + BOX.height / 2}H${to.x + INDENT / 2}V${end}" marker-end="url(#to)" />`;
}

/// In a cycle one line leads back, below the boxes.
function circle(from, to) {
  const [[x1, y1], [x2, y2]] = [from, to].map(({ x, y, width }) => [x + width / 2, y + BOX.height]);
  return html`<path class="circle" d="M${x1} ${y1}C${x1} ${y1 + 26} ${x2} ${y2 + 26} ${x2} ${y2 + 2}" />`;
}

/// The three texts of a box, and the page that it opens.
function textsOf(parties, grown) {
  const [party, ...others] = parties;
  const { limit, waits: [wait] } = party;
  const kept = blockedCount(party);
  const how = [wait && isClient(party) && about(party.ms + grown), kept > 0 && `${kept} behind`].filter(Boolean).join(", ");
  const name = others.length ? count(parties.length, "more", "more") : clientTitle({ ...party, holder: party.name });
  if (limit) return { name, how, what: `${limit.used} of ${limit.max} in use: ${describeValues(limit.pairs)}`, href: limitRoute(limit.name) };
  const { pool, lock } = party.pool ? party : (wait?.of ?? {});
  const demand = `${party.isSetAside ? "set aside: " : ""}wants ${party.wanted > 1 ? party.wanted : "a device"}`;
  if (pool) return { name, how, what: party.pool ? pool.commonState : `${demand} of the pool ${pool.title}`, href: pool.labels ? poolRoute(pool.labels) : lockRoute(lock) };
  const awaited = wait?.of.limit;
  if (awaited) return { name, how, what: `wants a permit of ${awaited.name}`, href: limitRoute(awaited.name) };
  const what = wait ? `wants ${describe(wait.lock)}` : `has ${[...party.has].map(describe).join(", ")}`;
  return { name, how, what, href: lockRoute(wait?.lock ?? [...party.has][0]) };
}

function describe(lock) {
  const limit = reservedText(lock, "_limit");
  return limit ? `a permit of ${limit}` : lockTitle(lock);
}

function Box({ party, name, what, how, href, x, y, width }) {
  const room = width - 2 - 2 * EDGE;
  return html`<a href=${href} class="box ${party.keeps.size ? "keeps" : ""} ${party.waits.length ? "waits" : ""} ${isClient(party) ? "" : "limit"}"
      transform="translate(${x + 1} ${y + 1})">
    <title>${name} ${what}, ${how}</title>
    <rect width=${width - 2} height=${BOX.height - 2} rx="6" />
    <text x=${EDGE} y="17" class="who">${cutName(shortenPath(name), room - widthOf(how, FONTS.how) - GAP)}</text>
    <text x=${EDGE + room} y="17" class="how">${how}</text>
    <text x=${EDGE} y="32" class="what">${cut(what, room, FONTS.what)}</text>
  </a>`;
}

const pen = document.createElement("canvas").getContext("2d");

function widthOf(text, font) {
  pen.font = font;
  return pen.measureText(escapeInvisible(text)).width;
}

const cutName = (name, width) => shortenName(name, (text) => widthOf(text, FONTS.who) <= width) || cut(name, width, FONTS.who);

/// As much of a text as fits. The end of a name says more than its middle.
function cut(text, width, font) {
  const letters = [...text];
  const without = (count) => {
    const begin = Math.ceil(((letters.length - count) * 2) / 3);
    return `${letters.slice(0, begin).join("")}…${letters.slice(begin + count).join("")}`;
  };
  if (widthOf(text, font) <= width) return text;
  let [few, enough] = [0, letters.length];
  while (enough - few > 1) {
    const some = (few + enough) >> 1;
    if (widthOf(without(some), font) <= width) enough = some;
    else few = some;
  }
  return without(enough);
}

function linkTo(lock) {
  const limit = reservedText(lock, "_limit");
  return limit ? html`<${LimitLink} name=${limit} pairs=${lock} />` : html`<${LockLink} lock=${lock} />`;
}

function Most({ parties }) {
  const rows = parties.filter(isClient).map((party) => ({ ...party, kept: blockedCount(party) })).filter(({ kept }) => kept);
  rows.sort((a, b) => b.kept - a.kept);
  const columns = [
    ["Client", ({ name, user, owner }) => html`<${Client} holder=${name} user=${user} owner=${owner} />`, "main"],
    ["Holds", ({ has }) => html`<span class="names">${[...has].slice(0, 2).map(linkTo)}</span>`],
    ["Blocks", ({ kept }) => html`<strong>${kept}</strong>`, "num corner"],
  ];
  return html`<section><h2>Most blocking clients</h2>
    <${Table} label="Most blocking clients" columns=${columns} rows=${rows.slice(0, LISTED)} keyOf=${({ id }) => id} /></section>`;
}

function Longest({ tickets, grown }) {
  const rows = tickets.toSorted((a, b) => b.waiting_ms - a.waiting_ms).slice(0, LISTED);
  const columns = [
    ["Client", (ticket) => html`<${Client} ...${ticket} />`, "main"],
    ["Lock or limit", (ticket) => html`<${WaitTarget} ticket=${ticket} />`, "bare"],
    ["Waiting for", ({ waiting_ms: ms }) => about(ms + grown), "num bare corner"],
  ];
  return html`<section><h2>Longest waits</h2>
    <${Table} label="Longest waits" columns=${columns} rows=${rows} keyOf=${({ ticket }) => ticket} /></section>`;
}
