// A company's day from 09:00 to 15:00 UTC, played against a real server within seconds: deployments,
// cron jobs, elections, builds under a limit, a mail queue with failures, bookings, one past incident
// and five that last.
//
// The server's wall clock jumps from one minute of the plan to the next. Leases and waits take real
// time, so the claims that are alive at the end report an age of seconds. The order and the outcomes
// are always the same. If the machine stalls, the waits of the incident may end some minutes early.

import assert from "node:assert/strict";
import { WallClock } from "./clock.mjs";
import { Server } from "./servers.mjs";

const MIDNIGHT = Date.parse("2026-03-10T00:00:00Z");
const minuteOf = (/** @type {string} */ clock) => Number(clock.slice(0, 2)) * 60 + Number(clock.slice(3));
const [START, END] = [minuteOf("09:00"), minuteOf("15:00")];
/** The server remembers 256 steps of its clock. So until noon, things happen only every five minutes. */
const NOON = minuteOf("12:00");

/**
 * A time of the day in RFC 3339.
 * @param {string} clock such as `14:03`
 */
export const timeOfDay = (clock) => new Date(MIDNIGHT + minuteOf(clock) * 60_000).toISOString();

const jobUrl = (/** @type {string} */ repo, /** @type {number} */ job) => `https://gitlab.example.com/shop/${repo}/-/jobs/${job}`;

/** A holder is stuck from 14:03:08 to 14:26. Nine deployments ask from 14:04 on, and each gives up after ten minutes. */
export const INCIDENT = {
  lock: "deploy/payments/production",
  holder: jobUrl("payments", 881977),
  victims: Array.from({ length: 9 }, (_, index) => jobUrl("payments", 881980 + 3 * index)),
  operator: "olga",
  reason: "runner 14 was preempted by its provider, see INC-2291",
};
/** At the end of the day, three deployments wait for this one. */
export const BLOCKED = { lock: "deploy/storefront/production", holder: jobUrl("storefront", 882514) };
/** Each has a leader and two standbys, at the lock `leader/NAME`. */
export const ELECTIONS = ["billing-scheduler", "mail-dispatcher", "outbox-relay", "search-indexer", "stock-importer"];
/** Who suffers from the incidents that last at the end of the day. */
export const VICTIMS = {
  booking: [882101, 882188].map((job) => jobUrl("checkout-api", job)),
  freeze: [882301, 882317, 882342, 882366].map((job) => jobUrl("mobile", job)),
  pool: [882402, 882409, 882415].map((job) => jobUrl("mobile", job)),
  rate: ["sync-1", "sync-2", "sync-3", "sync-4"],
  item: ["invoice 5002", "invoice 5003", "invoice 5004"],
};
export const MAIL_FAILURES = ["550 5.2.2 mailbox full", "TimeoutError: connection to smtp-2.internal:587 timed out after 30 s"];

/** The real time that the incident allows for each of its minutes: this at least, and this many times what earlier minutes took. */
const INCIDENT_MINUTE_MS = 120;
const INCIDENT_MARGIN = 2.5;
const REPOS = ["storefront", "payments", "search", "checkout-api"];
const USERS = { ci: "lock *", cron: "lock cron/*", [INCIDENT.operator]: "admin", ann: "lock staging/*", bob: "lock staging/*", mei: "lock staging/*", rita: "force deploy/*", lab: "lock dev/*" };

/** A server with a clock of its own, and the plan of its day. */
class Company extends Server {
  /** @type {{ minute: number, act: () => Promise<unknown> }[]} */
  #plan = [];
  #seed = 1;
  #job = 880_000;
  /** @type {Record<string, Record<string, string>>} The headers of each user. */
  users = {};

  constructor(options) {
    const clock = new WallClock(MIDNIGHT + (START - 1) * 60_000);
    super({ ...options, env: clock.env });
    this.clock = clock;
  }

  async remove() {
    await super.remove();
    this.clock.remove();
  }

  /** The next of a fixed series of whole numbers from `low` to `high`. */
  random(low, high) {
    this.#seed = (this.#seed * 48_271) % 2_147_483_647;
    return low + (this.#seed % (high - low + 1));
  }

  nextJob(repo) {
    return jobUrl(repo, (this.#job += this.random(1, 9)));
  }

  /** Plans an action. Those of one minute happen in the order of these calls. */
  at(minute, act) {
    if (minute <= END) this.#plan.push({ minute: minute < NOON ? Math.ceil(minute / 5) * 5 : minute, act });
  }

  async play() {
    for (const { minute, act } of this.#plan.toSorted((a, b) => a.minute - b.minute)) {
      const second = (minute * 7 + 17) % 30;
      const time = MIDNIGHT + minute * 60_000 + second * 1000;
      if (time > this.clock.now()) {
        this.clock.set(time);
        // The server ignores a reading of its clock during which it was interrupted. This gives it further ones.
        await this.ask("GET", "/v1/locks/clock");
      }
      await act();
    }
  }

  /** Returns once the claim is granted or in the queue. `granted` is the promise of its grant. */
  async claim(lock, form, user) {
    const path = lock ? `/v1/locks/${encodeURIComponent(lock)}` : "/v1/locks";
    const headers = { ...this.users[user], "idempotency-key": crypto.randomUUID() };
    const send = (more) => this.ask("POST", path, { ttl: "2h", wait: "2h", ...form, ...more }, headers);
    const answer = await send({ async: true });
    const granted = (answer.token ? Promise.resolve(answer) : send()).then((grant) => ({ location: path, ...grant }));
    // Some claims still wait when the server stops.
    granted.catch(() => {});
    return { granted };
  }

  /** Plans a request below `/v1/`. */
  post(clock, path, form, user) {
    this.at(minuteOf(clock), () => this.ask("POST", `/v1/${path}`, form, this.users[user]));
  }

  /** Plans a claim that the server refuses with this code. */
  refuse(minute, code, lock, form) {
    this.at(minute, () => assert.rejects(this.claim(lock, form, "ci"), new RegExp(`"code":"${code}"`)));
  }

  /** Plans a claim that asks at one minute, and releases its lock at another. It must have the lock by then. */
  hold(asks, ends, lock, form, user) {
    let claim;
    this.at(asks, async () => (claim = await this.claim(lock, form, user)));
    this.at(ends, async () => {
      const { location, token } = await claim.granted;
      await this.ask("DELETE", location, {}, { ...this.users[user], "lock-token": token });
    });
  }
}

/**
 * Starts a server, and plays the day. Its clock runs on from 15:00.
 * @param {{ port: number, servers?: number, quietLocks?: number }} options `quietLocks` are held all day, below `cart/`.
 */
export async function startCompany({ quietLocks = 0, ...options }) {
  const company = new Company(options);
  try {
    await company.start();
    for (const [user, right] of Object.entries(USERS)) {
      company.users[user] = { authorization: `Bearer ${await company.tenure("user", "add", user, "--allow", right)}` };
    }
    await takeQuietLocks(company, quietLocks);
    for (const plan of [planElections, planCronJobs, planDeployments, planIncident, planBuilds, planMails, planDevices, planSessions]) plan(company);
    for (const plan of [planBookings, planFreeze, planBrokenPool, planThrottledTenant, planPoisonedItem]) plan(company);
    await company.play();
    return company;
  } catch (error) {
    await company.remove();
    throw error;
  }
}

/**
 * @param {Company} company
 * @param {number} total
 */
async function takeQuietLocks(company, total) {
  const [locksPerClaim, claimsAtOnce] = [60, 16];
  let taken = 0;
  await Promise.all(Array.from({ length: claimsAtOnce }, async () => {
    while (taken < total) {
      const all = Array.from({ length: Math.min(locksPerClaim, total - taken) }, () => ({ lock: `cart/${100_000 + taken++}` }));
      const body = JSON.stringify({ all, holder: "cart-service", ttl: "24h" });
      const answer = await fetch(`${company.base}/v1/locks`, { method: "POST", headers: { "content-type": "application/json" }, body });
      const text = await answer.text();
      if (!answer.ok) throw new Error(text);
    }
  }));
}

/** @param {Company} company */
function planElections(company) {
  for (const [index, service] of ELECTIONS.entries()) {
    for (const [replica, suffix] of ["tn9c6", "mjg4d", "s6zk9"].entries()) {
      const form = { holder: `${service}-7d9f8b6c5d-${suffix}`, value: `10.0.${index}.${17 + replica}:8080`, ttl: "24h", wait: "24h" };
      company.at(START, () => (replica ? company.wait(`leader/${service}`, form) : company.take(`leader/${service}`, form)));
    }
  }
}

/** @param {Company} company */
function planCronJobs(company) {
  for (const [name, every, lasts] of [["send-reminders", 10, 1], ["exchange-rates", 30, 2], ["invoices", 60, 12]]) {
    for (let minute = START; minute <= END; minute += every) {
      company.hold(minute, minute + lasts, `cron/${name}`, { holder: `cron-${company.random(1, 3)}.internal pid ${company.random(2000, 9999)}` }, "cron");
    }
  }
  // This job dies, and its lease expires.
  company.at(minuteOf("13:30"), () => company.claim("cron/backup", { holder: "cron-2.internal pid 6709", ttl: "500ms" }, "cron"));
  company.hold(minuteOf("13:45"), minuteOf("13:58"), "cron/backup", { holder: "cron-3.internal pid 4118" }, "cron");
}

/** @param {Company} company */
function planDeployments(company) {
  const quiet = { [INCIDENT.lock]: [minuteOf("13:40"), minuteOf("14:30")], [BLOCKED.lock]: [minuteOf("14:20"), END] };
  for (const repo of REPOS) {
    for (const [stage, pause] of [["staging", 35], ["production", 60]]) {
      const lock = `deploy/${repo}/${stage}`;
      const [quietFrom, quietTo] = quiet[lock] ?? [];
      for (let asks = START + company.random(0, pause), free = 0; asks < END; asks += company.random(3, pause)) {
        if (asks >= quietFrom && asks <= quietTo) continue;
        free = Math.max(asks, free) + company.random(4, 9);
        company.hold(asks, free, lock, { holder: company.nextJob(repo) }, "ci");
      }
    }
  }
  company.hold(minuteOf("14:41"), Infinity, BLOCKED.lock, { holder: BLOCKED.holder }, "ci");
  for (const late of [4, 9, 15]) company.hold(minuteOf("14:41") + late, Infinity, BLOCKED.lock, { holder: jobUrl("storefront", 882520 + late) }, "ci");
}

/** @param {Company} company */
function planIncident(company) {
  const { lock, holder, victims, operator, reason } = INCIDENT;
  const begins = minuteOf("14:03");
  const minutesMeasured = 40;
  let fence, measuredFrom, beganAt, minuteMs;
  company.at(begins - minutesMeasured, async () => (measuredFrom = performance.now()));
  company.at(begins, async () => {
    ({ fence } = await (await company.claim(lock, { holder }, "ci")).granted);
    beganAt = performance.now();
    minuteMs = Math.max(INCIDENT_MINUTE_MS, (INCIDENT_MARGIN * (beganAt - measuredFrom)) / minutesMeasured);
  });
  for (const [index, victim] of victims.entries()) {
    let claim;
    company.at(begins + 1 + index, async () => {
      const waitMs = Math.ceil(Math.max(5 * minuteMs, beganAt + (12 + index) * minuteMs - performance.now()));
      claim = await company.claim(lock, { holder: victim, wait: `${waitMs}ms` }, "ci");
    });
    company.at(begins + 11 + index, () => claim.granted.catch(() => {}));
  }
  const path = `/v1/locks/${encodeURIComponent(lock)}:force-unlock`;
  company.at(minuteOf("14:26"), () => company.ask("POST", path, { fence, hard: true, reason }, company.users[operator]));
  company.hold(minuteOf("14:24"), minuteOf("14:30"), lock, { holder: jobUrl("payments", 882031) }, "ci");
}

/** @param {Company} company */
function planBuilds(company) {
  const max = 3;
  company.at(START, () => company.ask("PUT", "/v1/limits/builds-per-repo", { group: "repo", max }));
  company.at(START, () => company.ask("PUT", "/v1/limits/exports-per-customer", { group: "customer,kind=export", max: 2 }));
  const build = (asks, ends, repo) => company.hold(asks, ends, undefined, { limits: `repo=${repo}`, holder: company.nextJob(repo) }, "ci");
  for (const repo of REPOS) {
    // When each permit is free again.
    const free = Array(max).fill(0);
    for (let asks = NOON + company.random(0, 9); asks < END - 30; asks += company.random(1, 16)) {
      free.sort((a, b) => a - b)[0] = Math.max(asks, free[0]) + company.random(8, 20);
      build(asks, Math.min(free[0], END - 8), repo);
    }
  }
  for (const [repo, jobs] of [["storefront", 5], ["search", 2]]) {
    for (let job = 0; job < jobs; job++) build(END - 6 + job, Infinity, repo);
  }
}

/** @param {Company} company */
function planMails(company) {
  const push = (queue, form) => company.ask("POST", `/v1/queues/${queue}/items`, form);
  const mail = (order, more) => ({ channel: `customer=c${order % 1000}`, data: JSON.stringify({ template: "receipt", order, locale: "en-AU" }), ...more });
  const attempt = async ({ channel }, reason) => {
    const { location, token } = await company.ask("POST", "/v1/queues/mails:take", { holder: `mailer-${company.random(1, 2)}`, selector: channel, wait: "30s" });
    await company.ask("POST", `${location}:${reason ? "fail" : "done"}`, reason ? { reason, exit_status: 75 } : {}, { "lock-token": token });
  };
  const [mailboxFull, serverDown] = MAIL_FAILURES;
  for (let minute = NOON, order = 70_100; minute < END - 8; minute += 4, order += company.random(1, 9)) {
    // The pause before a second attempt takes real time, which passes during the incident.
    const isDown = minute >= minuteOf("13:48") && minute < minuteOf("14:04");
    const form = mail(order, { attempts: isDown ? 2 : 1 });
    company.at(minute, () => push("mails", form));
    company.at(minute + 1, () => attempt(form, isDown ? serverDown : minute % 36 === 0 && mailboxFull));
    if (isDown) company.at(minute + 28, () => attempt(form, minute % 8 === 0 && serverDown));
  }
  for (const late of [3, 2, 1]) company.at(END - late, () => push("mails", mail(70_900 - late)));
  company.at(END, () => company.ask("POST", "/v1/queues/mails:take", { holder: "mailer-2", ttl: "1h" }));
  // No worker takes these.
  for (let image = 0; image < 12; image++) company.at(END - 40 + 3 * image, () => push("thumbnails", { channel: `product=p${4100 + image}`, data: "width=640" }));
}

/** @param {Company} company */
function planDevices(company) {
  const write = (gpu, form) => company.ask("POST", `/v1/locks/gpu%2F${gpu}:write`, form);
  for (let gpu = 1; gpu <= 6; gpu++) company.at(START, () => write(gpu, { labels: "kind=a100" }));
  for (const [gpu, holder] of ["ranking model", "fraud model", "notebook"].entries()) {
    company.at(NOON + 25 * gpu, () => company.take(`gpu/${gpu + 1}`, { holder, owner: ["ines", "omar", "li"][gpu], ttl: "8h" }));
  }
  company.at(NOON, () => write(6, { taints: "broken=fan" }));
}

/**
 * A migration holds up the orders, and they hold up the checkout.
 * @param {Company} company
 */
function planSessions(company) {
  const clients = [["schema-bot", "db/orders/schema"], ["order-api-1", "orders/ledger", "db/orders/schema"], ["checkout-1", "checkout/eu", "orders/ledger"], ["stock-sync", "stock/perth", "orders/ledger"]];
  for (const [name, holds, wants] of clients) {
    company.at(END, async () => {
      const session = await company.session(name);
      await session.take(holds, {});
      if (wants) await session.wait(wants, {});
    });
  }
}

/**
 * People share five systems. Bob forgets the booking of the one that pipelines need.
 * @param {Company} company
 */
function planBookings(company) {
  for (let system = 1; system <= 5; system++) company.post("09:00", `locks/staging/${system}:label`, { set: "env=staging" });
  const book = (system, user, holder, from, to, more) => company.hold(minuteOf(from), to ? minuteOf(to) : Infinity, `staging/${system}`, { holder, owner: user, ...more }, user);
  book(1, "bob", "load test", "09:20", "", { ttl: "3d", value: "branch feature/checkout" });
  book(2, "mei", "release candidate", "09:45", "12:10");
  book(2, "ann", "customer demo", "13:05", "", { ttl: "3h" });
  book(3, "ann", "payment tests", "10:15", "11:50");
  book(3, "mei", "search ranking", "12:30", "", { ttl: "19h" });
  book(4, "bob", "schema migration", "11:00", "13:20");
  company.post("12:40", "locks/staging/5:taint", { set: 'broken="disk full"' }, "mei");
  for (const [index, holder] of VICTIMS.booking.entries()) company.hold(minuteOf("13:10") + 25 * index, Infinity, "staging/1", { holder }, "ci");
}

/** @param {Company} company */
function planFreeze(company) {
  company.hold(minuteOf("13:32"), minuteOf("13:39"), "deploy/mobile/production", { holder: jobUrl("mobile", 881902) }, "ci");
  company.post("13:45", "locks:taint", { prefix: "deploy/mobile/", set: 'freeze="store review"' }, "rita");
  for (const [index, holder] of VICTIMS.freeze.entries()) company.refuse(minuteOf("14:28") + 6 * index, "tainted", "deploy/mobile/production", { holder });
}

/** @param {Company} company */
function planBrokenPool(company) {
  const pool = { any: "first", labels: "kind=android" };
  for (let phone = 1; phone <= 8; phone++) {
    company.post("09:00", `locks/dev/pixel-${phone}:label`, { set: pool.labels }, "lab");
    company.hold(NOON + 5 * phone, NOON + 40 + 7 * phone, `dev/pixel-${phone}`, { holder: jobUrl("mobile", 881700 + phone) }, "lab");
    if (phone < 8) company.post("14:28", `locks/dev/pixel-${phone}:taint`, { set: 'broken="usb hub"' }, "lab");
  }
  for (const [index, holder] of [jobUrl("mobile", 882390), ...VICTIMS.pool].entries()) company.hold(minuteOf("14:30") + 3 * index, Infinity, undefined, { ...pool, holder }, "lab");
}

/** @param {Company} company */
function planThrottledTenant(company) {
  const call = { limits: "tenant=acme", wait: "0s" };
  company.at(START, () => company.ask("PUT", "/v1/limits/api-calls", { group: "tenant", max: 2, per: "1h" }));
  for (const holder of ["import-1", "import-2"]) company.hold(minuteOf("14:46"), minuteOf("14:46"), undefined, { ...call, holder }, "ci");
  for (const [index, holder] of VICTIMS.rate.entries()) company.refuse(minuteOf("14:48") + index, "limited", undefined, { ...call, holder });
}

/** @param {Company} company */
function planPoisonedItem(company) {
  const take = () => company.ask("POST", "/v1/queues/invoices:take", { holder: "billing-1", wait: "30s", ttl: "1h" });
  for (const data of ["invoice 5001", ...VICTIMS.item]) company.post("13:55", "queues/invoices/items", { channel: "customer=c17", data, attempts: "none" });
  company.at(minuteOf("13:56"), async () => {
    const { location, token } = await take();
    await company.ask("POST", `${location}:fail`, { reason: "KeyError: vat_id" }, { "lock-token": token });
  });
  company.at(END, take);
}
