// The overview, the search for locks, and the pages of limits and queues. To save time the tests
// share one server, and most of them one page. Each changes only its own locks and items.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { Server } from "./servers.mjs";
import { open as openShop } from "./shop.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const AXE = readFileSync(new URL("node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const MARKUP = '<img src=x onerror="document.title=1">, a=}\\';
const DESKTOP = { width: 1280, height: 800 };
const PHONE = { width: 390, height: 844 };

let browser, server, page;
before(async () => {
  [browser, server] = await Promise.all([launch(), new Server({ port: PORT }).start()]);
  await openShop(server);
  page = await openPage(browser, server, "");
});
afterEach(() => assert.deepEqual(page.errors.splice(0), []));
after(async () => {
  await browser?.close();
  await server?.remove();
});

const show = (route, on = page) => on.evaluate((hash) => (location.hash = hash), `#/${route}`);
const table = (name, on = page) => on.getByRole("table", { name, exact: true });
const row = (tableName, name, on = page) => table(tableName, on).getByRole("row", { name });
const folders = (on = page) => on.getByRole("navigation", { name: "Folders", exact: true });
const push = (queue, form) => server.ask("POST", `/v1/queues/${queue}/items`, form);
const itemsOf = async (queue) => (await server.ask("GET", `/v1/queues/${queue}/items?limit=1000`)).items;

/// Waits until the main cells of a table have these texts, in this order.
async function expectRows(name, texts, on = page) {
  const hasTexts = ([label, expected]) => {
    const cells = document.querySelectorAll(`table[aria-label="${label}"] td.main`);
    return JSON.stringify([...cells].map((cell) => cell.textContent)) === expected;
  };
  await on.waitForFunction(hasTexts, [name, JSON.stringify(texts)]).catch(async (error) => {
    assert.deepEqual(await table(name, on).locator("td.main").allTextContents(), texts);
    throw error;
  });
}

/// Confirms the open dialog, waits for its result, and closes it.
async function confirm(label, result) {
  await page.getByRole("dialog").getByRole("button", { name: label }).click();
  await closeAfter(result);
}

async function closeAfter(result, on = page) {
  await on.getByRole("dialog").getByText(result).waitFor();
  await on.getByRole("button", { name: "Close" }).click();
  await on.locator("dialog").waitFor({ state: "detached" });
}

async function pushFailed(queue, channel, { data = "", holder = "worker", reason = "broken" } = {}) {
  const { item } = await push(queue, { channel, data, attempts: 1 });
  const { location, token } = await server.ask("POST", `/v1/queues/${queue}:take`, { holder });
  await server.ask("POST", `${location}:fail`, { reason }, { "lock-token": token });
  return item;
}

function claimPermit(limits, holder) {
  return server.ask("POST", "/v1/locks", { limits, holder, ttl: "1h", wait: "1h", async: true }, { "idempotency-key": crypto.randomUUID() });
}

async function openAs(user, route, ...rights) {
  const authorization = `Bearer ${await server.tenure("user", "add", user, ...rights)}`;
  return openPage(browser, server, route, { extraHTTPHeaders: { authorization } });
}

test("locks are listed by contention, and have folders", async () => {
  await show("locks");
  await table("Locks").waitFor();
  assert.equal(await table("Locks").locator("td.main").first().textContent(), "deploy/storefront");
  await folders().getByRole("link", { name: "deploy/ 1 lock 12 waiting" }).waitFor();
  await folders().getByRole("link", { name: "db/ 1 lock 2 waiting" }).click();
  await page.getByRole("heading", { name: "Locks in db/" }).waitFor();
  await folders().getByRole("link", { name: "orders/ 1 lock 2 waiting" }).click();
  await page.getByRole("heading", { name: "Locks in db/orders/" }).waitFor();
  await expectRows("Locks", ["db/orders/migrate"]);
  await page.getByRole("navigation", { name: "Parent folders" }).getByRole("link", { name: "Locks" }).click();
  await folders().getByRole("link", { name: "gpu/ 6 locks 1 waiting" }).waitFor();
});

test("locks are listed by name if the sorted list gets no answer", async () => {
  const isSorted = (url) => url.searchParams.get("prefix") === "gpu/" && url.searchParams.has("sort");
  await page.route(isSorted, (route) => route.abort("timedout"));
  await show("locks?prefix=gpu/");
  await page.getByText("The locks are listed by name").waitFor();
  await expectRows("Locks", [1, 2, 3, 4, 5, 6].map((gpu) => `gpu/${gpu}`));
  await page.unroute(isSorted);
});

test("the search finds locks by name, holder or waiter, however it is typed", async () => {
  await show("locks");
  const searches = { " BILLING-": ["cron/exchange-rates", "cron/invoices"], '"invoices"  billing': ["cron/invoices"], "notebook-ines": ["gpu/3"] };
  for (const [text, locks] of Object.entries(searches)) {
    await page.getByLabel("Name or holder").fill(text);
    await expectRows("Locks", locks);
  }
});

test("a limit shows its use for each value, and its waiting jobs can be cancelled", async () => {
  await show("limits");
  await page.getByRole("link", { name: "builds-per-repo", exact: true }).click();
  await expectRows("Use for each value", ["storefront", "payments", "search by builds-per-repo/search", "docs"]);
  await row("Use for each value", /^storefront 3 of 3 2 .*jobs\/8121/).waitFor();
  await row("Use for each value", /^search .* 5 of 8 /).waitFor();
  await claimPermit("repo=payments", "impatient");
  await row("Waiting jobs", "impatient payments 1").getByRole("button", { name: "Cancel wait" }).click();
  await confirm("Cancel the wait", "Cancelled. impatient has left the queue.");
  await expectRows("Waiting jobs", [8124, 8125].map((job) => `gitlab/shop/storefront/jobs/${job}`));
  await table("Overrides").getByRole("link").click();
  await expectRows("Use for each value", ["search"]);
  await table("Use for each value").getByRole("link").click();
  await page.getByRole("link", { name: "statistics of the limit builds-per-repo/search" }).waitFor();
  assert.equal(await page.getByRole("region", { name: "Timeline" }).count(), 0);
});

test("a limit counts more holders than the server lists", async () => {
  await server.ask("PUT", "/v1/limits/wide", { group: "wide", max: 500 });
  await Promise.all(Array.from({ length: 120 }, (_, job) => claimPermit("wide=yes", `job-${job}`)));
  await show("limit/wide");
  await row("Use for each value", "120 of 500").waitFor();
});

test("the graph shows a full limit as the blocker, with whole names, and fits a phone", async () => {
  await server.ask("POST", "/v1/queues/empty:take", { wait: "1h", async: true }, { "idempotency-key": "idle" });
  await show("waits");
  await page.getByText("1 idle worker waits").waitFor();
  const left = async (name) => (await page.locator(".graph .box", { has: page.getByText(name, { exact: true }) }).boundingBox()).x;
  const chain = ["gitlab/shop/storefront/jobs/8121", "limit builds-per-repo", "gitlab/shop/storefront/jobs/8124"];
  const [holder, limit, job] = [await left(chain[0]), await left(chain[1]), await left(chain[2])];
  assert.ok(holder < limit && limit < job, `${[holder, limit, job]} are in the order of who waits for whom`);
  await page.setViewportSize(PHONE);
  await page.waitForFunction(() => [...document.querySelectorAll(".graph .box")].every((box) => box.getBoundingClientRect().right <= innerWidth));
  await page.setViewportSize(DESKTOP);
});

test("a lock can be revoked, and a wait cancelled unless it belongs to a session", async () => {
  await server.take("busy", { holder: "slow", ttl: "10m" });
  await server.wait("busy", { holder: "plain" });
  await (await server.session("in-session")).wait("busy", {});
  await show("lock/busy");
  await page.getByRole("button", { name: "Revoke" }).click();
  await page.getByLabel("Reason").fill("maintenance");
  await page.getByText(/for the rest of its lease, (9|10) min/).waitFor();
  assert.deepEqual(await page.getByRole("dialog").getByRole("option").allTextContents(), ["Until its lease ends", "15 minutes", "1 hour"]);
  await page.getByLabel("Time to finish").selectOption("1 hour");
  await confirm("Revoke the lock", "Revoked. slow loses the lock in 1 h at the latest.");
  await row("Holders", "slow revoked").waitFor();
  await row("Queue", "in-session").getByRole("button").click();
  await closeAfter("only its own client can cancel it");
  await row("Queue", "plain").getByRole("button").click();
  await page.getByRole("dialog").getByRole("button", { name: "Cancel the wait" }).click();
  await expectRows("Queue", ["in-session"]);
  await closeAfter("Cancelled.");
  assert.equal(await page.evaluate(() => document.activeElement.id), "main", "the button that opened the dialog is gone");
  await show("lock/db%2Forders%2Fmigrate");
  await row("Holders", "schema-bot").getByRole("button", { name: "Force-unlock" }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Revoke" }).count(), 0, "this lock never expires");
});

test("a queue shows its channels and failures, and filters its items", async () => {
  await push("mails", { channel: "to=ann,copy=yes" });
  await show("queues");
  await page.getByRole("link", { name: "mails" }).click();
  await row("Channels", /^to=ines taken by mailer-2 2 0/).waitFor();
  await row("Items", /to=omar failed 1 of 1 .* timed out mailer-1, exit status 3/).waitFor();
  await page.getByRole("button", { name: "24 h" }).click();
  await page.getByText("Last 24 h").waitFor();
  await table("Channels").getByRole("link", { name: "to=ann", exact: true }).click();
  await expectRows("Items", ["to=ann", "to=ann"]);
  await page.getByRole("link", { name: "failed", exact: true }).click();
  await expectRows("Items", ["to=ann"]);
  assert.match(page.url(), /from=24h/, "the filters keep the range");
});

test("failed items are retried and dropped, alone or all that match", async () => {
  const [retried, dropped] = [await pushFailed("chores", "n=first"), await pushFailed("chores", "n=second")];
  // More than one request changes.
  await Promise.all(Array.from({ length: 101 }, (_, n) => pushFailed("chores", `kind=bulk,n=${n}`)));
  await pushFailed("chores", "kind=old");
  const { item: waiting } = await push("chores", { channel: "kind=old" });
  await show("queue/chores?state=failed");
  await row("Items", "n=first").getByRole("button", { name: "Retry" }).click();
  await confirm("Retry the item", `Retried item ${retried}.`);
  await row("Items", "n=second").getByRole("button", { name: "Drop" }).click();
  await confirm("Drop the item", `Dropped item ${dropped}.`);
  await show("queue/chores?selector=kind=old");
  await expectRows("Items", ["kind=old", "kind=old"]);
  await page.getByRole("button", { name: "Drop all failed" }).click();
  await confirm("Drop the items", "Dropped 1 item.");
  await show("queue/chores?state=failed");
  await row("Items", "kind=bulk").first().waitFor();
  await page.getByRole("button", { name: "Retry all failed" }).click();
  await confirm("Retry the items", "Retried 101 items.");
  const items = await itemsOf("chores");
  assert.deepEqual(items.map(({ state }) => state), Array(103).fill("waiting"));
  assert.deepEqual([retried, dropped, waiting].map((id) => items.some(({ item }) => item === id)), [true, false, true]);
});

test("a time has its date unless it is of today", async () => {
  const [old, isTodayPlain] = await page.evaluate(async () => {
    const { time } = await import("/ui/format.js");
    const now = new Date();
    // Midnight may pass between the two readings of the clock.
    return [time(new Date(2024, 2, 9, 14, 3, 20)), /^\d\d:\d\d:\d\d$/.test(time(now)) || now.getDate() !== new Date().getDate()];
  });
  assert.deepEqual([old, isTodayPlain], ["2024-03-09 14:03:20", true]);
});

test("the overview names long waits with their blockers, full limits and failed items", async () => {
  await show("");
  await row("Long waits", /^db\/orders\/migrate schema-bot@ops-2 .* order-api-1 2$/).waitFor();
  await expectRows("Full limits", ["builds-per-repo · storefront", "builds-per-repo · payments"]);
  await page.getByText("No problems. Server 1 leads.").waitFor();
  await table("Stuck items").waitFor();
  assert.deepEqual(await page.locator("main > section h2").allTextContents(), ["Long waits", "Full limits", "Failed items", "Stuck items", "Elections", "Servers"]);
  await row("Failed items", "mails 550 mailbox full mailer-1, exit status 3 2").getByRole("link").click();
  await expectRows("Items", ["to=ann", "to=omar"]);
});

test("a user with narrow rights lands on what it may see, without an error", async () => {
  const own = await openAs("ci", "", "--allow", "lock deploy/*");
  await expectRows("Long waits", ["deploy/storefront"], own);
  await own.getByRole("link", { name: "Cluster" }).waitFor({ state: "detached" });
  await own.locator(".summary").waitFor();
  await own.getByRole("region", { name: "Statistics" }).waitFor();
  assert.deepEqual(await own.locator("main > section h2").allTextContents(), ["Long waits"]);
  assert.equal(await own.getByRole("alert").count(), 0);
  await table("Long waits", own).getByRole("link").click();
  await table("Queue", own).waitFor();
  assert.equal(await own.getByRole("button", { name: "Cancel wait" }).count(), 0);
  assert.deepEqual(own.errors, []);
  await own.context().close();
});

test("names are text in each view", async () => {
  const value = JSON.stringify(MARKUP);
  // The server prints a path that begins with a quote in quotes.
  await server.take(JSON.stringify(`"${MARKUP}/a`), { holder: MARKUP, ttl: "1h" });
  await server.ask("PUT", "/v1/limits/markup", { group: "tag", max: 1 });
  for (const holder of [MARKUP, `${MARKUP} 2`]) await claimPermit(`tag=${value}`, holder);
  await pushFailed("markup", `label=${value}`, { data: MARKUP.repeat(3), holder: MARKUP, reason: MARKUP });
  const views = {
    "": () => row("Failed items", `markup ${MARKUP} ${MARKUP} 1`),
    "limit/markup": () => row("Waiting jobs", `${MARKUP} 2 ${value} 1`),
    "queue/markup": () => row("Channels", `label=${value} failed`),
    locks: () => folders().getByRole("link", { name: `"${MARKUP}/ 1` }),
  };
  for (const [route, content] of Object.entries(views)) {
    await show(route);
    await content().waitFor();
    assert.equal(await page.locator("main img").count(), 0, route);
  }
  await views.locks().click();
  await expectRows("Locks", [JSON.stringify(`"${MARKUP}/a`)]);

  // A joiner is invisible after a letter of ASCII, but shapes a Persian word.
  await server.take("rtl/\u202eevil", { holder: "a\u200d \u0647\u200c\u0627", ttl: "1h" });
  await show("locks?prefix=rtl/");
  await table("Locks").getByRole("link", { name: "rtl/\\u202eevil" }).click();
  await page.getByRole("button", { name: "Force-unlock" }).click();
  assert.equal(await page.locator("dialog h2").textContent(), "Take rtl/\\u202eevil from a\\u200d \u0647\u200c\u0627?");
  await page.getByLabel("Reason").fill("mis\u200bleading");
  await confirm("Take the lock", "Taken.");
  await row("Past events", "mis\\u200bleading").waitFor();
  assert.doesNotMatch(await page.title() + await page.locator("main").textContent(), /[\u202e\u200b]/);
});

test("axe finds nothing serious, and nothing is wider than a phone", async () => {
  const views = { "": ["Failed items", "Full limits"], "limit/builds-per-repo": ["Waiting jobs"], "queue/mails": ["Channels", "Items"], "lock/gpu%2F3": ["Queue"] };
  for (const [colorScheme, viewport] of [["dark", PHONE], ["light", DESKTOP]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(viewport);
    await page.evaluate(AXE);
    for (const [route, tables] of Object.entries(views)) {
      await show(route);
      for (const name of tables) await table(name).waitFor();
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), viewport.width, route);
      if (route.startsWith("lock/")) await page.getByRole("button", { name: "Revoke" }).click();
      const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
      const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
      assert.deepEqual(serious.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(" ")}`), [], `${route}, ${colorScheme}`);
    }
    await page.keyboard.press("Escape");
  }
});

test("a user lands in its own zone, where a large folder hides no other and the search covers all locks", async () => {
  await server.ask("PUT", "/v1/zones/large");
  const take = async (locks) => {
    const body = JSON.stringify({ all: locks.map((lock) => ({ lock })), ttl: "1h" });
    assert.ok((await fetch(`${server.base}/v1/zones/large/locks`, { method: "POST", headers: { "content-type": "application/json" }, body })).ok);
  };
  for (let batch = 0; batch < 20; batch++) {
    await Promise.all(Array.from({ length: 32 }, (_, claim) => take(Array.from({ length: 16 }, (_, n) => `cart/${batch}-${claim}-${n}`))));
  }
  await take(["stock/perth", "stock/oslo"]);
  const own = await openAs("visitor", "locks", "--allow", "read *", "--zone", "large");
  await folders(own).getByRole("link", { name: /^cart\/ [\d,]+\+ locks$/ }).waitFor();
  await folders(own).getByRole("link", { name: "stock/ 2" }).waitFor();
  await own.getByLabel("Name or holder").fill("perth");
  await expectRows("Locks", ["stock/perth"], own);
  assert.equal(await own.getByRole("alert").count(), 0);
  assert.deepEqual(own.errors, []);
  await own.context().close();
});
