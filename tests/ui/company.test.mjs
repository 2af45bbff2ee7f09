// The overview, the lists and the frame, with the names and volumes of a company's day. The tests share
// one server and one page.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { BLOCKED, ELECTIONS, INCIDENT, MAIL_FAILURES, startCompany, timeOfDay, VICTIMS } from "./company.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const DESKTOP = { width: 1280, height: 800 };
const PHONE = { width: 390, height: 844 };
const LEADER_LOCKS = ELECTIONS.map((service) => `leader/${service}`);

let browser, company, page;
before(async () => {
  browser = await launch();
  company = await startCompany({ port: PORT });
  page = await openPage(browser, company, "cluster", { timezoneId: "UTC" });
});
afterEach(async () => {
  await page.setViewportSize(DESKTOP);
  assert.deepEqual(page.errors.splice(0), []);
});
after(async () => {
  await browser?.close();
  await company?.remove();
});

const show = (route) => page.evaluate((hash) => (location.hash = hash), `#/${route}`);
const table = (name) => page.getByRole("table", { name, exact: true });
const row = (tableName, name) => table(tableName).getByRole("row", { name });
const titles = (name) => table(name).locator("td.main").allTextContents();
const tabs = () => page.getByRole("navigation", { name: "Views" });

/** Runs in the page. The words in the tables that stand on more than one line, except in the data of items. */
function findBrokenWords() {
  const broken = [];
  for (const cell of document.querySelectorAll('td:not([data-title="Data"])')) {
    const texts = document.createTreeWalker(cell, NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
      for (const { 0: word, index } of texts.currentNode.data.matchAll(/\w+/g)) {
        const range = new Range();
        range.setStart(texts.currentNode, index);
        range.setEnd(texts.currentNode, index + word.length);
        if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) broken.push(word);
      }
    }
  }
  return broken;
}

test("the day has its incident", async () => {
  const { grants } = await company.ask("GET", `/v1/history/grants?lock=${INCIDENT.lock}&at=${timeOfDay("14:10")}`);
  assert.deepEqual(grants.map(({ holder, by, reason }) => [holder, by, reason]), [[INCIDENT.holder, INCIDENT.operator, INCIDENT.reason]]);
  const { waits } = await company.ask("GET", `/v1/history/waits?lock=${INCIDENT.lock}&from=${timeOfDay("14:03")}&to=${timeOfDay("14:23")}`);
  assert.deepEqual(waits.map(({ holder, outcome }) => [holder, outcome]), INCIDENT.victims.map((victim) => [victim, "timed_out"]));
});

test("a title has no encoding", async () => {
  const expected = {
    '{_limit="builds-per-repo", repo="web"}': "builds-per-repo · web",
    '{_limits=1u32, repo="web", user="ann"}': "builds-per-repo · web, user=ann",
    '{_limits=1u32, customer="c7", kind="export"}': "exports-per-customer · c7, export",
    '{_limits=1u32, customer="c7", kind="import"}': "permits · customer=c7, kind=import",
    '{_queue="mails", to="a, b"}': 'mails · to="a, b"',
    '{_queue="mails", _take="oldest"}': "mails · idle workers",
    '{_prefix="deploy/"}': "freeze · deploy/*",
    '{env="prod", shard=5u8}': "env=prod, shard=5",
    "deploy/a=1u8": "deploy/a=1u8",
  };
  await tabs().getByRole("link", { name: "Limits" }).waitFor();
  const found = await page.evaluate(async (locks) => locks.map((await import("/ui/common/names.js")).lockTitle), Object.keys(expected));
  assert.deepEqual(found, Object.values(expected));
});

test("a name is cut at its separators, and loses the prefix that it shares", async () => {
  const found = await page.evaluate(async (url) => {
    const { sharedPrefix, shortenName } = await import("/ui/common/names.js");
    const cut = (name, length, prefix) => shortenName(name, (text) => text.length <= length, prefix);
    const prefix = sharedPrefix([url, url.replace("payments", "paypal")]);
    return [prefix, sharedPrefix([url, url]), cut(url, 99, prefix), ...[14, 6, 5].map((length) => cut(url, length)), cut("search-indexer-7d9f8b6c5d-tn9c6", 24)];
  }, INCIDENT.holder);
  assert.deepEqual(found, ["https://gitlab.example.com/shop/", "", "payments/-/jobs/881977", "…/jobs/881977", "881977", "", "search-indexer-…-tn9c6"]);
});

test("Locks lists a job once, and blocked clients before standbys", async () => {
  await show("locks");
  await row("Locks", /^builds-per-repo · storefront .* 3 of 3 permits .* 2 waiting/).waitFor();
  await row("Locks", /^leader\/outbox-relay .* 2 standbys$/).waitFor();
  const locks = await titles("Locks");
  assert.equal(locks.filter((title) => title.endsWith("· storefront")).length, 1);
  assert.ok(locks.indexOf("db/orders/schema") < locks.indexOf(LEADER_LOCKS[0]), `${locks}`);
  assert.deepEqual(locks.filter((title) => /[{"]/.test(title)), []);
});

test("the search finds a title, and a name that was cut", async () => {
  await show("locks");
  for (const [text, title] of [["builds-per-repo · search", "builds-per-repo · search"], ["…/storefront/-/jobs/882514", BLOCKED.lock]]) {
    await page.getByLabel("Name or holder").fill(text);
    await page.waitForFunction((only) => [...document.querySelectorAll("td.main")].map((cell) => cell.textContent).join() === only, title);
  }
});

test("the rows of the previous search are marked until the server has answered", async () => {
  await show("locks?search=ledger");
  await row("Locks", /^orders\/ledger/).waitFor();
  const isSearch = (url) => url.searchParams.get("search") === "perth";
  let answer;
  const isAnswered = new Promise((resolve) => (answer = resolve));
  await page.route(isSearch, (route) => isAnswered.then(() => route.continue()));
  await page.getByLabel("Name or holder").fill("perth");
  await page.locator('.results[aria-busy="true"]').waitFor();
  answer();
  await page.locator('.results[aria-busy="false"]', { hasText: "stock/perth" }).waitFor();
});

test("the range stays in the address from page to page", async () => {
  const range = { from: timeOfDay("14:00"), to: timeOfDay("14:30"), at: timeOfDay("14:10") };
  await show(`sessions?${new URLSearchParams(range)}`);
  await table("Sessions").waitFor();
  await tabs().getByRole("link", { name: "Locks" }).click();
  await page.getByRole("navigation", { name: "Folders", exact: true }).getByRole("link", { name: "deploy/" }).click();
  await table("Locks").getByRole("link", { name: BLOCKED.lock }).click();
  await page.getByRole("heading", { name: BLOCKED.lock }).waitFor();
  await tabs().getByRole("link", { name: "History" }).click();
  await page.getByRole("heading", { name: "History", level: 1 }).waitFor();
  assert.equal(await page.evaluate(() => location.hash), `#/history?${new URLSearchParams(range)}`);
});

test("a phone has four tabs and a menu, and two lines for a lock", async () => {
  await page.setViewportSize(PHONE);
  await show("locks");
  await row("Locks", /^leader\/outbox-relay/).waitFor();
  const lines = await row("Locks", /^orders\/ledger/).getByRole("cell").evaluateAll((cells) => {
    const tops = cells.map((cell) => cell.getBoundingClientRect().top);
    return tops.filter((top, index) => !tops.slice(0, index).some((other) => Math.abs(top - other) < 10)).length;
  });
  assert.equal(lines, 2);
  assert.deepEqual(await tabs().getByRole("link").allTextContents(), ["Overview", "Pools", "Locks", "History"]);
  await tabs().getByRole("button", { name: "More" }).click();
  await tabs().getByRole("link", { name: "Waits" }).click();
  await table("Longest waits").waitFor();
  assert.equal(await tabs().getByRole("link").count(), 4, "the menu is closed");
});

test("no name breaks inside a word, and no page is wider than its screen", async () => {
  const views = { locks: "Locks", waits: "Longest waits", [`lock/${encodeURIComponent(INCIDENT.lock)}`]: "Past events", "queue/mails": "Items" };
  for (const [route, name] of Object.entries(views)) {
    await show(route);
    await table(name).waitFor();
    for (const viewport of [DESKTOP, { width: 1110, height: 800 }, PHONE]) {
      await page.setViewportSize(viewport);
      // Charts follow the new width a moment later.
      await page.waitForFunction((width) => document.documentElement.scrollWidth === width, viewport.width);
      assert.deepEqual(await page.evaluate(findBrokenWords), [], `${route} at ${viewport.width}`);
    }
  }
});

test("Waits shows standbys apart", async () => {
  await show("waits");
  await table("Elections").waitFor();
  assert.deepEqual(await titles("Elections"), LEADER_LOCKS);
  assert.doesNotMatch(await page.locator(".graph").textContent(), /leader\//);
});

test("the overview shows a blocked deployment beside five elections, failed items, and items without a worker", async () => {
  await show("overview");
  await row("Long waits", /^deploy\/storefront\/production gitlab\.example\.com\/ ?…\/storefront\/-\/jobs\/882514 .* 3$/).waitFor();
  assert.deepEqual((await titles("Long waits")).filter((title) => LEADER_LOCKS.includes(title)), []);
  assert.deepEqual(await titles("Elections"), LEADER_LOCKS);
  await row("Failed items", `mails ${MAIL_FAILURES[0]}`).waitFor();
  await row("Stuck items", /^thumbnails no worker .* 12$/).waitFor();
  await row("Stuck items", /^invoices/).waitFor();
  assert.deepEqual(await titles("Stuck items"), ["thumbnails", "invoices"]);
  await page.locator(".summary div:has(> .danger)", { hasText: "Failed items" }).waitFor();
});

const freeze = (hasText) => page.getByRole("list", { name: "Freezes" }).getByRole("listitem").filter({ hasText });

for (const [incident, findCause, link, tableName, victims] of [
  ["forgotten booking", () => row("Long waits", "staging/1 bob · load test"), "staging/1", "Queue", VICTIMS.booking],
  ["forgotten freeze", () => freeze('deploy/mobile/* freeze="store review" set by rita, today 13:45'), "Who was refused", "Refused claims", VICTIMS.freeze],
  ["broken pool", () => row("Long waits", /^pool kind=android 7 of 8 tainted: broken="usb hub" the rest serves gitlab\.example\.com\/ ?shop\/mobile\/-\/jobs\/882390/), "kind=android", "Waiting jobs", VICTIMS.pool],
  ["throttled tenant", () => row("Full limits", "api-calls · acme 2 of 2 per 1h"), "api-calls", "Refused claims", VICTIMS.rate],
  ["poisoned item", () => row("Stuck items", /^invoices item \d+ ?, 2 attempts: KeyError: vat_id .* 4$/), "invoices", "Items", VICTIMS.item],
]) {
  test(`the first page names the cause of a ${incident}, and one click its victims`, async () => {
    await show("overview");
    await findCause().getByRole("link", { name: link }).click();
    await page.getByRole("heading", { name: "Overview" }).waitFor({ state: "detached" });
    for (const victim of victims) await row(tableName, victim.split("/").at(-1)).waitFor();
  });
}

test("a starving pool does not blame its last device, and its history has each wait once", async () => {
  await show("waits");
  await page.locator(".graph .limit", { hasText: "pool kind=android 7 of 8 tainted" }).waitFor();
  assert.doesNotMatch(await page.locator("main").textContent(), /pixel-8|882390/);
  await show(`pools?labels=kind=android&from=${timeOfDay("14:45")}&to=${timeOfDay("14:55")}`);
  // The wait and the hold began at 14:33 and 14:30, and grow while the tests run.
  await page.getByRole("region", { name: "Statistics" }).filter({ hasText: /Utilisation 1[23]% 8[78]% closed.*Longest wait [2-5]\d min.*Longest hold [2-5]\d min/ }).waitFor();
  await page.getByRole("button", { name: 'closed by broken="usb hub", still in force' }).nth(6).waitFor();
  assert.equal(await page.getByRole("button", { name: "waited for" }).count(), VICTIMS.pool.length);
});

test("a frozen lock and a used rate do not look free in the past", async () => {
  await show(`lock/deploy%2Fmobile%2Fproduction?at=${timeOfDay("14:30")}`);
  await row("Closed at this time", 'freeze="store review" rita 2026-03-10 13:45').waitFor();
  await page.getByRole("button", { name: 'closed by freeze="store review"' }).waitFor();
  assert.equal(await page.getByText("No client held").count(), 0);
  await show(`limit/api-calls?at=${timeOfDay("14:50")}`);
  await row("Closed at this time", "used permit of import-1").waitFor();
  await show("overview");
  await row("Refused claims", /^api-calls · acme limit api-calls ci .* 4$/).waitFor();
});
