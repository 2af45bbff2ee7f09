// The timeline, the charts, the statistics and the past events. The tests share one server and one
// page, whose time zone is not UTC.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { Server, until } from "./servers.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const AXE = readFileSync(new URL("node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const MARKUP = '<img src=x onerror="document.title=1">';
const DESKTOP = { width: 1280, height: 1000 };
const ZONE_OFFSET_MS = 5.5 * 3_600_000;
const TILL = "lock/shop%2Ftill";

let browser, server, page, annHeaders;
/** The grants of shop/till, by holder. */
let grants;
before(async () => {
  [browser, server] = await Promise.all([launch(), new Server({ port: PORT }).start()]);
  annHeaders = { authorization: `Bearer ${await server.tenure("user", "add", "ann", "--allow", "lock shop/*")}` };
  await useTill();
  await server.take("bank/vault", { holder: "teller", ttl: "1h" });
  grants = Object.fromEntries((await server.ask("GET", "/v1/history/grants?lock=shop/till&from=1h")).grants.map((grant) => [grant.holder, grant]));
  page = await openPage(browser, server, "sessions", { viewport: DESKTOP, timezoneId: "Asia/Kolkata", hasTouch: true });
});
afterEach(() => assert.deepEqual(page.errors.splice(0), []));
after(async () => {
  await browser?.close();
  await server?.remove();
});

/** The first holder releases the lock, the second waits and expires, the third is forced, the fourth holds it, and the fifth waits. */
async function useTill() {
  const path = "/v1/locks/shop/till";
  const first = await server.ask("POST", path, { holder: "first", ttl: "1h" }, annHeaders);
  const second = server.take("shop/till", { holder: "second", ttl: "500ms", wait: "1m" });
  await until(async () => (await server.ask("GET", path)).waiters[0]?.waiting_ms > 20);
  await server.ask("DELETE", path, {}, { ...annHeaders, "lock-token": first.token });
  await second;
  const third = await server.take("shop/till", { holder: "third", ttl: "1h", wait: "1m" });
  await server.ask("POST", `${path}:force-unlock`, { fence: third.fence, hard: true, by: "olga", reason: "it hangs" });
  await server.take("shop/till", { holder: "fourth", ttl: "1h", wait: "1m" });
  await server.wait("shop/till", { holder: "fifth" });
}

/** Opens a view anew, so that nothing of the previous test is left on it. */
async function show(route, on = page) {
  await on.evaluate(() => (location.hash = "#/sessions"));
  await on.getByRole("heading", { name: "Sessions", level: 1 }).waitFor();
  await on.evaluate((hash) => (location.hash = hash), `#/${route}`);
}

const bar = (name, on = page) => on.getByRole("region", { name: "Timeline" }).getByRole("img", { name });
const row = (table, name, on = page) => on.getByRole("table", { name: table }).getByRole("row", { name });
const figures = (text, on = page) => on.getByRole("region", { name: "Statistics" }).filter({ hasText: text });
const chart = (name, text) => page.getByRole("figure", { name }).filter({ hasText: text });
const params = () => Object.fromEntries(new URLSearchParams(page.url().split("?")[1]));
const iso = (ms) => new Date(ms).toISOString();
const localTime = (ms) => iso(ms + ZONE_OFFSET_MS).slice(0, -1).replace("T", " ");
/** A range in the past that is filled by the grant of the second holder, with this margin. */
const aroundSecond = (margin) => `from=${iso(Date.parse(grants.second.began) - margin)}&to=${grants.second.ended}`;

/** Does something that changes the address, and returns the new parameters. */
async function paramsAfter(act) {
  const address = page.url();
  await act();
  await page.waitForURL((url) => url.href !== address);
  return params();
}

async function typeMoment(text) {
  await page.getByLabel("At this time", { exact: true }).fill(text);
  await page.keyboard.press("Enter");
}

test("the timeline of a lock has each holder, its wait and its end, and follows the lock", async () => {
  await show(TILL);
  await bar(/^first held shop\/till for [^,]*, released$/).waitFor();
  await bar(/^second held .* after a wait of .*, expired$/).locator(".end-mark.expired").waitFor();
  await bar(/^third held .*, force-unlocked by .*: it hangs$/).locator(".end-mark.forced").waitFor();
  await bar(/^fourth held .*, still held$/).locator(".living").waitFor();
  await bar(/^fifth has been waiting/).waitFor();
  await row("Past events", new RegExp(`^${localTime(Date.parse(grants.first.began)).slice(0, 19)} first ann got the lock`)).waitFor();

  const granted = Date.parse(grants.second.began);
  await show(`${TILL}?from=${iso(granted - 1000)}&to=${iso(granted - 1)}`);
  await bar(/^second held/).locator(".timeline-wait").waitFor({ state: "attached" });

  await show("lock/later");
  await page.getByText("No grants in this range.").waitFor();
  await server.take("later", { holder: "carol", ttl: "1h" });
  await bar(/^carol held later/).waitFor();
});

test("a bar lies where its times are, and tells its details", async () => {
  const length = Date.parse(grants.second.ended) - Date.parse(grants.second.began);
  await show(`${TILL}?${aroundSecond(length)}`);
  const hold = bar(/^second held/).locator(".timeline-hold");
  // The tables above the timeline move it when they appear.
  await row("Queue", "fifth").waitFor();
  await hold.hover();
  await page.getByRole("tooltip").filter({ hasText: new RegExp(`second.*expired.*${grants.second.fence}`) }).waitFor();
  const [axis, held, waited] = await Promise.all([page.locator(".timeline-axis"), hold, bar(/^second held/).locator(".timeline-wait")].map((part) => part.boundingBox()));
  const expected = { start: axis.x + axis.width / 2, width: axis.width / 2, wait: (Math.min(grants.second.waited_ms, length) / length / 2) * axis.width };
  const errors = [held.x - expected.start, held.width - expected.width, waited.x + waited.width - expected.start, waited.width - expected.wait];
  assert.ok(errors.every((error) => Math.abs(error) < 1), `pixels off: ${errors}`);
  await paramsAfter(() => hold.click());
  await row("Holders at this time", /^second .* expired$/).waitFor();
});

test("buttons, keys, the mouse and fingers move the range in the address", async () => {
  await show("history?prefix=shop/");
  assert.equal((await paramsAfter(() => page.getByRole("button", { name: "Zoom in" }).click())).from, "30m");
  assert.deepEqual(await paramsAfter(() => page.getByRole("button", { name: "24 h" }).click()), { prefix: "shop/", from: "24h" });

  await page.getByRole("button", { name: "Other" }).click();
  await page.getByLabel("From", { exact: true }).fill("2020-03-01 21:30");
  await page.getByLabel("To", { exact: true }).fill("2020-03-01 13:30");
  await page.keyboard.press("Enter");
  await page.getByText("The range ends before it begins.").waitFor();
  await page.getByLabel("From", { exact: true }).fill("2020-03-01 5:30");
  const hours = async (act) => {
    const { from, to } = await paramsAfter(act);
    const [start, end] = [from, to].map((time) => Math.round((Date.parse(time) - Date.parse("2020-03-01T00:00:00Z")) / 360_000) / 10);
    await page.locator(".range-title", { hasText: localTime(Date.parse(from)).slice(0, 19) }).waitFor();
    return `${start} to ${end}`;
  };
  assert.equal(await hours(() => page.keyboard.press("Enter")), "0 to 8");
  const plot = page.getByRole("group", { name: /^Timeline/ });
  assert.equal(await hours(() => plot.press("ArrowRight")), "2 to 10");
  assert.equal(await hours(() => plot.press("+")), "4 to 8");

  const axis = await page.locator(".timeline-axis").boundingBox();
  const point = (fraction) => ({ x: axis.x + axis.width * fraction, y: axis.y + axis.height + 10 });
  const moveTo = (fraction) => page.mouse.move(point(fraction).x, point(fraction).y);
  await moveTo(0.25);
  await page.mouse.down();
  assert.equal(await hours(() => moveTo(0.75)), "2 to 6");
  await page.mouse.up();
  assert.equal(params().at, undefined, "a drag chooses no moment");
  await page.keyboard.down("Control");
  assert.equal(await hours(() => page.mouse.wheel(0, 200)), "-1 to 7");
  await page.keyboard.up("Control");

  const devtools = await page.context().newCDPSession(page);
  const touch = (type, ...fractions) => devtools.send("Input.dispatchTouchEvent", { type, touchPoints: fractions.map((fraction, id) => ({ ...point(fraction), id })) });
  await touch("touchStart", 0.25, 0.5);
  assert.equal(await hours(() => touch("touchMove", 0.25, 0.75)), "0 to 4");
  await touch("touchEnd");
});

test("a typed moment lists its holders, however it is written", async () => {
  const moment = Date.parse(grants.second.began) + 100;
  await show("history?prefix=shop/");
  for (const text of [localTime(moment), ` "${iso(moment).toLowerCase()}" `, `${iso(moment - 3_600_000).slice(0, -1)}-01:00`, `@${moment / 1000}`]) {
    assert.equal(Date.parse((await paramsAfter(() => typeMoment(text))).at), moment, text);
    await row("Holders at this time", /^shop\/till second/).waitFor();
    assert.equal(await row("Holders at this time", "shop/").count(), 1);
    await page.getByRole("button", { name: "Clear" }).click();
    await page.getByRole("table", { name: "Holders at this time" }).waitFor({ state: "detached" });
  }
  for (const [text, message] of [["2020-02-31 10:00", "is not a time"], ["teatime", "“teatime” is not a time"], ["2999-01-01", "is in the future"]]) {
    await typeMoment(text);
    await page.getByRole("alert").filter({ hasText: message }).waitFor();
  }
  const { at, from, to } = await paramsAfter(() => typeMoment("Yesterday  14:03"));
  assert.match(at, /T08:33:00Z$/);
  assert.ok(from < at && at < to, "the range moves to the moment");
  await page.getByText(/^No client held any of these locks at .* 14:03:00\.$/).waitFor();
});

test("times are read as people write them, also where the clocks change", async () => {
  const context = await browser.newContext({ timezoneId: "Europe/Berlin" });
  const berlin = await context.newPage();
  // Any file of the dashboard may import its modules.
  await berlin.goto(`${server.base}/ui/vendor/LICENSES.txt`);
  const now = Date.parse("2026-12-01T12:00:00Z");
  const moments = {
    "-5m": "2026-12-01 12:55:00",
    "yesterday at 14:03 GMT": "2026-11-30 15:03:00",
    "2026-11-01T03:16:00 01:00": "2026-11-01 03:16:00",
    "2026-10-25T01:30Z": "2026-10-25 02:30:00 +01:00",
    "2026-10-25 02:30:00 +02:00": "2026-10-25 02:30:00 +02:00",
    "2026-10-25 02:30": "“2026-10-25 02:30” occurs twice, because the clocks go back. Write 2026-10-25 02:30:00 +02:00 or 2026-10-25 02:30:00 +01:00.",
    "2026-03-29 02:30": "“2026-03-29 02:30” does not occur, because the clocks skip it. Choose an earlier or later time.",
  };
  const [read, queries] = await berlin.evaluate(async ([texts, time]) => {
    const [{ readMoment }, { readRange }] = await Promise.all([import("/ui/history/holders.js"), import("/ui/history/range.js")]);
    return [texts.map((text) => readMoment(text, time)), ["2h", "2026-11-01T10:00Z"].map((to) => readRange({ to }, time).query)];
  }, [Object.keys(moments), now]);
  assert.deepEqual(read.map(({ text, problem }) => problem ?? text), Object.values(moments));
  assert.deepEqual(queries, [{ from: "3h", to: "2h" }, { from: "2026-11-01T09:00:00Z", to: "2026-11-01T10:00:00Z" }]);
  await context.close();
});

test("statistics and charts count the grants, waits and losses of a prefix", async () => {
  await show("history?prefix=shop/");
  await Promise.all([bar(/^first held/).waitFor(), bar(/^fifth has/).waitFor()]);
  await figures(/Grants 4 .*Median wait \d.*p99.*Median hold \d.*p99.*Expired 1 .*Forced 1/).waitFor();
  await row("Locks that cost the most waiting", /^shop\/till/).waitFor();
  await chart("Grants", /per min.*grants [1-4]$/).waitFor();
  await chart("Wait time", /median \d.*p99 \d/).waitFor();
  await chart("Queue depth", /waiting claims 1$/).waitFor();

  const area = await chart("Grants").locator(".u-over").boundingBox();
  await page.mouse.move(area.x + area.width * 0.25, area.y + 20);
  await chart("Grants", /grants 0$/).waitFor();
  await page.mouse.down();
  await page.mouse.move(area.x + area.width * 0.75, area.y + 20, { steps: 2 });
  const { from, to } = await paramsAfter(() => page.mouse.up());
  assert.equal(Math.round((Date.parse(to) - Date.parse(from)) / 300_000), 6, "half of the hour is chosen");
  await figures(/Grants 0 /).waitFor();
});

test("the overview, a limit and a queue have their own statistics, also in another zone", async () => {
  const zone = "/v1/zones/work";
  await server.ask("PUT", zone);
  await server.ask("PUT", `${zone}/limits/builds`, { group: "repo", max: 5 });
  for (const repo of ["web", "api"]) await server.ask("POST", `${zone}/locks`, { limits: `repo="${repo}"`, ttl: "1h" });
  for (const n of [1, 2, 3]) await server.ask("POST", `${zone}/queues/mails/items`, { channel: `n=${n}u8` });
  await server.ask("POST", `${zone}/queues/mails:take`, { ttl: "1h" });
  await page.goto(`${server.base}/ui?zone=work#/limit/builds`);
  await figures(/Grants 2 /).waitFor();
  await show("queue/mails");
  await figures(/Grants 1 /).waitFor();
  await chart("Queue depth", /items 3$/).waitFor();
  await show("overview");
  await figures(/Grants 3 /).waitFor();
  await show("events");
  await row("Past events", "item pushed").first().waitFor();
  await page.goto(`${server.base}/ui#/sessions`);
});

test("names are text, and long ones fit on a phone", async () => {
  const lock = `<b>${MARKUP}`.padEnd(128, "_x2v9q");
  await server.take(lock, { holder: MARKUP, ttl: "1h" });
  await page.setViewportSize({ width: 390, height: 844 });
  await show("history?prefix=<b>&at=now");
  await row("Holders at this time", lock).getByText(MARKUP, { exact: true }).waitFor();
  await row("Past events", lock).getByText(MARKUP, { exact: true }).waitFor();
  await chart("Grants").waitFor();
  await bar(`${MARKUP} held ${lock}`).locator(".timeline-hold").hover();
  await page.getByRole("tooltip").getByText(MARKUP, { exact: true }).waitFor();
  assert.equal(await page.locator("main img").count(), 0);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390);
  await page.setViewportSize(DESKTOP);
});

test("a user sees the history only of the locks that it may read", async () => {
  const narrow = await openPage(browser, server, "history?at=now", { extraHTTPHeaders: annHeaders });
  await bar(/^fourth held shop\/till/, narrow).waitFor();
  await row("Holders at this time", "shop/till", narrow).waitFor();
  await row("Past events", "shop/till", narrow).first().waitFor();
  await figures(/Grants 4 /, narrow).waitFor();
  assert.doesNotMatch(await narrow.locator("main").innerHTML(), /bank|teller/);
  await show("lock/bank%2Fvault", narrow);
  await narrow.getByText("may not read").first().waitFor();
  assert.doesNotMatch(await narrow.locator("main").innerHTML(), /teller/);
  assert.deepEqual(narrow.errors, []);
  await narrow.context().close();
});

test("nothing serious for axe, light and dark", async () => {
  await show(`history?prefix=shop/&${aroundSecond(500)}&at=${grants.second.began}`);
  await Promise.all([row("Holders at this time", "second"), row("Past events", "second").first(), bar(/^second/), chart("Grants")].map((part) => part.waitFor()));
  await page.getByRole("button", { name: "Other" }).click();
  await page.evaluate(AXE);
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate(() => window.axe.run());
    const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
    assert.deepEqual(serious.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(" ")}`), [], colorScheme);
  }
});

test("the timeline says what it does not draw, and events have pages", async () => {
  for (let claim = 0; claim < 41; claim++) {
    const all = Array.from({ length: 50 }, (_, index) => ({ lock: `many/${claim}/${index}` }));
    const body = JSON.stringify({ all, holder: "bulk", ttl: "1h" });
    assert.ok((await fetch(`${server.base}/v1/locks`, { method: "POST", headers: { "content-type": "application/json" }, body })).ok);
  }
  await show("history?prefix=many/");
  await page.getByText("It shows the first 2,000 grants").waitFor();
  await page.getByText("1,984 more bars have no room").waitFor();
  assert.equal(await bar(/^bulk held/).count(), 16);
  await page.locator(".timeline-hold.others").waitFor();
  await row("Past events", "many/40/").first().waitFor();
  const newest = await row("Past events", "many/").first().getByRole("link").textContent();
  await page.getByRole("button", { name: "Older", exact: true }).click();
  await page.getByRole("table", { name: "Past events" }).getByRole("link", { name: newest, exact: true }).waitFor({ state: "detached" });
  assert.equal(await row("Past events", "many/40/").count(), 25);
});

// This test is the last, because it ends the history of the server.
test("without history no page claims that a lock was free", async () => {
  const noteOf = (coverage) => page.evaluate(async (coverage) => {
    const [{ IncompleteNote }, { render }] = await Promise.all([import("/ui/history/coverage.js"), import("/ui/vendor/preact.js")]);
    const box = document.createElement("div");
    render(IncompleteNote({ answer: { complete: false, coverage }, from: 0 }), box);
    return box.textContent;
  }, coverage);
  assert.match(await noteOf({ gaps: [] }), /incomplete\. This server may lack the latest events/);
  const unreliable = [{ from: "2026-01-01T10:00:00Z", to: "2026-01-01T11:00:00Z" }];
  assert.match(await noteOf({ gaps: [], unreliable }), /incomplete\. A clock was set back, so holders from .+ to .+ may be wrong\. $/);

  await server.tenure("config", "set", "history_age=0");
  await until(async () => !(await server.ask("GET", "/v1/history/grants?lock=unrecorded&from=1h")).complete);
  await server.take("unrecorded", { holder: "carol", ttl: "1h" });
  await show("lock/unrecorded?at=30m");
  await bar(/^No history from/).waitFor();
  await page.getByText(/The history is incomplete.*Bars may be missing/).waitFor();
  await page.getByText(/The history is incomplete.*Holders at this time may be missing/).waitFor();
  assert.equal(await page.getByText("No client held").count(), 0);
  await row("Past events", "carol got the lock").waitFor();
});
