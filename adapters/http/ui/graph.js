// Draws which clients wait for others, in columns. On the left are clients that wait for no other,
// and to the right of each those that it blocks.

/// How many similar clients are drawn: those that block no other, and wait for the same ones. One
/// box stands for the rest.
const ALIKE_MAX = 3;
/// The maximum number of boxes.
const BOXES_MAX = 80;
/// How many columns are drawn. An operator resolves a longer chain at its beginning.
const COLUMNS_MAX = 5;
/// The gap between two clients that wait for no other, in rows.
const BETWEEN = 0.4;

/// The clients that wait or block others. A client that does both is a single party, so that there
/// are chains. All others have one party for each claim, so that no line crosses the picture. A
/// full limit or a pool is a party too, between its holders and the jobs that wait for it.
export function partiesOf(tickets) {
  const blockers = new Set(tickets.flatMap(({ blocked_by: by }) => by.map(idOf)));
  const parties = new Map();
  const party = (id, name) => {
    if (!parties.has(id)) parties.set(id, { id, name, waits: [], keeps: new Set(), has: new Set(), ms: 0 });
    return parties.get(id);
  };
  const block = (waiter, blocker, lock) => {
    blocker.keeps.add(waiter);
    waiter.waits.push({ of: blocker, lock });
  };
  for (const { ticket, holder, user, owner, session, locks, limit, pool, count, set_aside: setAside, blocked_by: by, waiting_ms: ms } of tickets) {
    // A client without a session is identified by its name and user. If two clients have the same and
    // one blocks the other, they are two parties.
    const id = idOf({ holder, user, session });
    const isBoth = blockers.has(id) && !by.some((other) => idOf(other) === id);
    const waiter = Object.assign(party(isBoth ? id : `ticket ${ticket}`, holder), { user, owner, wanted: count, isSetAside: Boolean(setAside) });
    waiter.ms = Math.max(waiter.ms, ms);
    const full = limit ? party(`limit ${limit.name} ${limit.pairs}`, `limit ${limit.name}`) : pool && party(`pool ${pool.title}`, `pool ${pool.title}`);
    if (full) {
      Object.assign(full, { limit, pool, lock: locks[0], ms: Math.max(full.ms, ms) });
      block(waiter, full, locks[0]);
    }
    // The holders of the last working devices are not the cause.
    if (pool?.isMostlyTainted) continue;
    // Earlier jobs of the same pool would close a cycle that is no deadlock.
    for (const other of by.filter(({ fence }) => fence || !pool)) {
      const blocker = Object.assign(party(idOf(other), other.holder), { user: other.user, owner: other.owner });
      if (other.fence) blocker.has.add(other.lock);
      if (!blocker.keeps.has(full)) block(full ?? waiter, blocker, other.lock);
    }
  }
  return [...parties.values()];
}

export const isClient = ({ limit, pool }) => !limit && !pool;

const idOf = ({ session, holder, user }) => session ?? `name ${user} ${holder}`;

/// All clients that a client blocks, also indirectly.
function behind(party, seen = new Set()) {
  for (const waiter of party.keeps) {
    if (seen.has(waiter)) continue;
    seen.add(waiter);
    behind(waiter, seen);
  }
  return seen;
}

/// How many clients a party blocks, also indirectly.
export const blockedCount = (party) => [...behind(party)].filter(isClient).length;

/// Boxes with a `column` and a `row`, and the lines between them. There is no space for the
/// `hidden` clients.
export function layOut(parties) {
  const columns = new Map();
  parties.forEach((party) => columnOf(party, columns));
  const under = new Map(parties.map((party) => [party, []]));
  const roots = parties.filter((party) => {
    const next = nextTo(party, columns);
    if (next) under.get(next).push(party);
    return !next && party.keeps.size;
  });
  roots.sort((a, b) => behind(b).size - behind(a).size);
  const boxes = [];
  let row = 0;
  for (const root of roots) {
    if (boxes.length >= BOXES_MAX) break;
    row = place(root, 0, row) + BETWEEN;
  }
  const drawn = new Map(boxes.flatMap((box) => box.parties.map((party) => [party, box])));
  return { boxes, lines: linesOf(boxes, drawn), hidden: parties.length - drawn.size };

  /// Places a client and all clients under it, from this row on. Returns the first free row.
  function place(party, column, row) {
    const own = under.get(party).sort((a, b) => b.ms - a.ms);
    boxes.push({ parties: [party], column, row });
    if (column === COLUMNS_MAX - 1) return row + 1;
    const leaves = Map.groupBy(own.filter(({ keeps }) => !keeps.size), ({ waits }) => waits[0].lock);
    let next = row;
    for (const alike of leaves.values()) {
      const few = alike.slice(0, ALIKE_MAX).map((waiter) => [waiter]);
      const rest = alike.slice(ALIKE_MAX);
      for (const parties of rest.length ? [...few, rest] : few) boxes.push({ parties, column: column + 1, row: next++ });
    }
    for (const waiter of own.filter(({ keeps }) => keeps.size)) next = place(waiter, column + 1, next);
    return Math.max(next, row + 1);
  }
}

/// How many clients are between a client and one that waits for no other. In a cycle any client may
/// be the first.
function columnOf(party, columns) {
  if (!columns.has(party)) {
    columns.set(party, 0);
    const before = party.waits.map(({ of }) => columnOf(of, columns) + 1);
    columns.set(party, Math.max(0, ...before));
  }
  return columns.get(party);
}

/// The client beside which a client is drawn. It is one of those for which that client waits.
function nextTo(party, columns) {
  const column = columns.get(party);
  return party.waits.find(({ of }) => columns.get(of) === column - 1)?.of;
}

function linesOf(boxes, drawn) {
  const lines = new Map();
  for (const box of boxes) {
    for (const { of } of box.parties.flatMap((party) => party.waits)) {
      const to = drawn.get(of);
      if (to) lines.set(`${boxes.indexOf(box)} ${boxes.indexOf(to)}`, { from: box, to });
    }
  }
  return [...lines.values()];
}

/// The groups of boxes that lines connect.
export function connectedGroups(boxes, lines) {
  const groups = new Map(boxes.map((box) => [box, [box]]));
  for (const { from, to } of lines) {
    if (groups.get(from) === groups.get(to)) continue;
    const joined = [...groups.get(from), ...groups.get(to)];
    for (const box of joined) groups.set(box, joined);
  }
  return [...new Set(groups.values())];
}
