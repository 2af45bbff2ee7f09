// People with narrow permissions share a lab with jobs, on three servers. They use phones.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { Server, until } from "./servers.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const AXE = readFileSync(new URL("node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const PHONE = { width: 390, height: 844 };
const PHONES = Array.from({ length: 12 }, (_, index) => `dev/${index + 1}`);

const users = {};
let browser, server, page;
before(async () => {
  [browser, server] = await Promise.all([launch(), new Server({ port: PORT, servers: 3 }).start()]);
  for (const [user, verb] of Object.entries({ ann: "lock", bob: "lock", ci: "lock", rita: "force" })) {
    users[user] = { authorization: `Bearer ${await server.tenure("user", "add", user, "--allow", `${verb} staging/*`, "--allow", `${verb} dev/*`)}` };
  }
  await post("ci", "locks/staging/1:label", { set: "env=staging" });
  await Promise.all(PHONES.map((lock, index) => post("ci", `locks/${lock}:label`, { set: `kind=android, os=${9 + (index % 6)}, rack=r${Math.floor(index / 2)}` })));
});
afterEach(() => assert.deepEqual(page.errors.splice(0), []));
after(async () => {
  await browser?.close();
  await server?.remove();
});

const post = (user, path, form, key = crypto.randomUUID()) => server.ask("POST", `/v1/${path}`, form, { ...users[user], "idempotency-key": key });
const read = (path) => server.ask("GET", `/v1/${path}`);
const show = (route) => page.evaluate((hash) => (location.hash = hash), `#/${route}`);
const click = (within, name) => within.getByRole("button", { name, exact: true }).click();
const card = (list, hasText) => page.getByRole("list", { name: list }).getByRole("listitem").filter({ hasText });
const row = (table, name) => page.getByRole("table", { name: table, exact: true }).getByRole("row", { name });

async function closePage() {
  assert.deepEqual(page?.errors ?? [], []);
  await page?.context().close();
}

async function openAs(user, route = "") {
  await closePage();
  page = await openPage(browser, server, route, { viewport: PHONE, timezoneId: "UTC", extraHTTPHeaders: users[user] });
}

async function confirm(label, result) {
  await click(page.getByRole("dialog"), label);
  await page.getByRole("dialog").getByText(result).waitFor();
  await page.keyboard.press("Escape");
  await page.locator("dialog").waitFor({ state: "detached" });
}

async function expectAccessible() {
  await page.evaluate(AXE);
  const { violations } = await page.evaluate(() => window.axe.run("main", { resultTypes: ["violations"] }));
  assert.deepEqual(violations.filter(({ impact }) => impact !== "minor").map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html)}`), []);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), PHONE.width);
}

test("Bob queues and closes his browser, all servers restart, and he gets the system before a later job", async () => {
  await post("ann", "locks/staging/1", { ttl: "3d", owner: "Ann Lee", holder: "load test" });
  await openAs("bob", "lock/staging%2F1");
  await click(page, "Book when free …");
  await page.getByLabel("Reason").fill("demo");
  await click(page.getByRole("dialog"), "1 d");
  await confirm("Book when free", "You have position 1");
  await row("Queue", /bob · demo Earliest start \w+,? \d+ \w+ \d\d:\d\d.* Cancel/).waitFor();
  await show("");
  await card("Your bookings", /staging\/1 demo.*earliest start .*\d\d:\d\d · for 1 d.*position 1/).waitFor();
  await closePage();
  const claimAsJob = () => post("ci", "locks/staging/1", { holder: "nightly", ttl: "1h", wait: "1h", async: true }, "nightly");
  await claimAsJob();

  await server.stop();
  await server.start();
  assert.equal((await claimAsJob()).position, 2);
  await openAs("ann", "lock/staging%2F1");
  const { events } = await read("history?lock=staging/1&user=ann&from=1h");
  await row("Holders", new RegExp(`Since [-\\d ]*${events[0].time.slice(11, 19)}`)).waitFor();
  await click(page, "Release …");
  await confirm("Release", "Released staging/1.");
  await until(async () => (await read("locks/staging/1")).holders.length);
  const { holders, waiters } = await read("locks/staging/1");
  assert.deepEqual([holders.map(({ user }) => user), waiters.map(({ user }) => user)], [["bob"], ["ci"]]);
  await openAs("bob");
  await card("Your bookings", /staging\/1 demo.*until .* in (1 d|23 h)/).waitFor();
  // After 10 s, the job would be a long wait, and change the first page for the next tests.
  await server.ask("DELETE", `/v1/tickets/${waiters[0].ticket}`, {}, users.ci);
});

test("a booking that was revoked or taken says by whom and why, until it is dismissed", async () => {
  const { fence } = await post("bob", "locks/staging/2", { ttl: "1d", owner: "bob", holder: "migration" });
  await post("rita", "locks/staging/2:revoke", { fence, reason: "maintenance" });
  await card("Your bookings", /staging\/2.*until.*revoked by .*rita.*“maintenance”/).waitFor();
  await post("rita", "locks/staging/2:force-unlock", { fence, hard: true, reason: "urgent hotfix" });
  const lost = card("Your bookings", /staging\/2.*force-unlocked by .*rita.*“urgent hotfix”/);
  await lost.waitFor();
  await page.reload();
  await lost.waitFor();
  await expectAccessible();
  await click(lost, "Dismiss");
  await card("Your bookings", "staging/2").waitFor({ state: "detached" });
});

test("the first page shows what is free, and every pool lists its devices with their labels in natural order", async () => {
  await card("Free devices", /kind=android 12 of 12 free.*dev\/1 dev\/2 dev\/3/).waitFor();
  await page.locator(".summary").waitFor();
  assert.deepEqual(await page.locator(".summary dt").allTextContents(), ["Long waits"]);
  // With pages of five locks, the staging system is on the third.
  await page.route(/\/v1\/locks\?labels=/, (route) => route.continue({ url: route.request().url().replace("limit=1000", "limit=5") }));
  await page.getByRole("link", { name: "Pools", exact: true }).click();
  await page.getByRole("link", { name: "env=staging 1 device" }).waitFor();
  await row("Devices", "dev/2 free os=10 rack=r0").waitFor();
  assert.deepEqual(await page.locator(".devices td.main").allTextContents(), PHONES);
  assert.deepEqual(await page.locator('optgroup[label="os"] option').allTextContents(), [9, 10, 11, 12, 13, 14].map((os) => `os=${os} (2)`));
  await page.getByLabel("All pools").selectOption({ label: "rack=r5 (2)" });
  await row("Devices", "dev/12 free kind=android os=14").waitFor();
});

/** Ann books one of the two devices of a rack, and then a job asks for both. */
async function claimRack(labels, ttl, holder) {
  await post("ann", "locks", { any: "first", labels, ttl, owner: "ann", holder: "debugging" });
  const claim = await post("ci", "locks", { any: "first", labels, count: 2, holder, wait: "1h", async: true });
  await show(`pools?labels=${labels}`);
  return claim;
}

test("a device is free while a job is set aside", async () => {
  await claimRack("rack=r0", "3d", "weekly");
  await row("Waiting jobs", /weekly.*later claims go first/).waitFor();
  await click(row("Devices", "dev/2 free"), "Book …");
  await page.getByLabel("Reason").fill("screenshots");
  await confirm("Book", "dev/2 is yours");
});

test("views name the job for which a free device is kept, and a late cancellation says that the wait is over", async () => {
  const { ticket } = await claimRack("rack=r1", "1h", "matrix");
  await row("Devices", /dev\/4 kept .* for matrix \(user ci\) ?, which needs 2 devices/).waitFor();
  await click(page.locator(".page-head"), "Book when free …");
  await page.getByLabel("Reason").fill("camera");
  await confirm("Book when free", "You have position 2");
  await row("Waiting jobs", /bob · camera.*kept for matrix/).waitFor();
  await expectAccessible();
  await show("waits");
  await page.locator(".graph .limit", { hasText: "kept for matrix" }).waitFor();
  await show("");
  await click(card("Your bookings", /pool rack=r1.*kept for matrix/), "Cancel …");
  await server.ask("DELETE", `/v1/tickets/${ticket}`, {}, users.ci);
  await until(async () => (await read("locks/dev/4")).holders.length);
  await confirm("Cancel the booking", "this booking no longer waits");
  await card("Your bookings", /dev\/4 camera.*until/).waitFor();
});

test("each end that Bob did not ask for is on his first page, with its reason", async () => {
  await post("ci", "locks/staging/7:label", { set: "env=spare" });
  const held = ["staging/5", "staging/6", "staging/7"];
  await Promise.all(held.map((lock) => post("ann", `locks/${lock}`, { ttl: "1d", owner: "ann" })));
  const book = (path, form) => post("bob", path, { owner: "bob", detached: true, ttl: "1d", ...form });
  await book("locks/staging/5", { holder: "overnight", ttl: "500ms" });
  const cancelled = await book("locks/staging/6", { holder: "preview" });
  await book("locks", { holder: "smoke", labels: "env=spare", any: "first" });
  await book("locks/staging/7", { holder: "upgrade" });
  await server.ask("DELETE", `/v1/tickets/${cancelled.ticket}`, {}, users.rita);
  await book("locks/staging/6", { holder: "impatient", wait: "500ms" });
  const withdrawn = await book("locks", { holder: "withdrawn", labels: "rack=r0", any: "first" });
  await server.ask("DELETE", `/v1/tickets/${withdrawn.ticket}`, {}, users.bob);
  for (const lock of ["staging/5", "staging/7"]) await server.ask("DELETE", `/v1/locks/${lock}?owner=ann`, {}, users.ann);
  await until(async () => (await read("locks/staging/5")).state === "free" && (await read("locks/staging/6")).waiting === 0);
  await openAs("bob");
  for (const text of [/overnight.*expired after/, /preview.*cancelled by rita/, /upgrade.*refused.*owner/, /impatient.*timed out/]) await card("Your bookings", text).waitFor();
  assert.equal(await card("Your bookings", "withdrawn").count(), 0);
  await expectAccessible();
  await page.getByRole("button", { name: /^Dismiss all/ }).click();
  await card("Your bookings", "overnight").waitFor({ state: "detached" });
});

test("a job has no end, a booking behind it no start, and the first page shows each kind of device", async () => {
  await Promise.all([13, 14].map((number) => post("ci", `locks/dev/${number}:label`, { set: `kind=ios, os=17, rack=r${number - 9}` })));
  const { token } = await post("ci", "locks/dev/13", { holder: "soak-test", ttl: "10m" });
  await server.ask("PATCH", "/v1/locks/dev/13", {}, { ...users.ci, "lock-token": token });
  await post("bob", "locks/dev/13", { owner: "bob", holder: "layout", detached: true, ttl: "1h" });
  await card("Free devices", /kind=ios 1 of 2 free/).waitFor();
  await card("Your bookings", /layout.*earliest start unknown/).waitFor();
  await show("pools?labels=kind=ios");
  await row("Devices", /soak-test.*the job ends · running for/).waitFor();
  await show("waits");
  await page.locator(".graph", { hasText: "set aside: wants 2 of" }).waitFor();
});
