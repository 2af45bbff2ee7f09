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
const BAR_PX_MIN = 3;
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

/**
 * The first holder releases the lock, the second waits and expires, the third is forced, the fourth holds it, and the fifth waits.
 * Another client gives up while the fourth holds it.
 */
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
  await assert.rejects(server.take("shop/till", { holder: "impatient", wait: "50ms" }));
  await server.wait("shop/till", { holder: "fifth" });
}

/** Opens a view anew, so that nothing of the previous test is left on it. */
async function show(route, on = page) {
  await on.evaluate(() => (location.hash = "#/sessions"));
  await on.getByRole("heading", { name: "Sessions", level: 1 }).waitFor();
  await on.evaluate((hash) => (location.hash = hash), `#/${route}`);
}

/** The name of a bar begins with its label, if it has room for one. */
const bar = (name, on = page) => on.getByRole("region", { name: "Timeline" }).getByRole("button", { name: name.source ? new RegExp(name.source.replace("^", "(^|: )")) : name });
const row = (table, name, on = page) => on.getByRole("table", { name: table }).getByRole("row", { name });
const details = (text) => page.getByRole("region", { name: /^Details of/ }).filter({ hasText: text });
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
  await bar(/^second waited .*, granted$/).waitFor();
  await bar(/^second held .*, expired$/).locator(".end-mark.clock").waitFor();
  await bar(/^third held .*, force-unlocked by .*: it hangs$/).locator(".end-mark.cross").waitFor();
  await bar(/^fourth held .*, still held$/).and(page.locator(".living")).waitFor();
  await bar(/^impatient waited .*, timed out$/).locator(".end-mark.clock").waitFor();
  await bar(/^fifth waited .*, still waiting$/).waitFor();
  await row("Past events", new RegExp(`^${localTime(Date.parse(grants.first.began)).slice(0, 19)} first ann got the lock`)).waitFor();
  await row("Past events", "impatient wait timed out").waitFor();
  assert.equal(await row("Past events", /second.* wait(ing| granted)/).count(), 0, "a grant is the end of its wait");

  const granted = Date.parse(grants.second.began);
  await show(`${TILL}?from=${iso(granted - 1000)}&to=${iso(granted - 1)}`);
  await bar(/^second waited/).waitFor();

  await show("lock/later");
  await page.getByText("No grants in this range.").waitFor();
  await server.take("later", { holder: "carol", ttl: "1h" });
  await bar(/^carol held later/).waitFor();
});

test("a field keeps the focus while holders and waiters come and go", async () => {
  await show("lock/revolving");
  await page.getByText("no client waits").waitFor();
  await page.getByLabel("At this time", { exact: true }).focus();
  const { token } = await server.take("revolving", { holder: "guest", ttl: "1h" });
  await row(/^Holders$/, "guest").waitFor();
  const next = server.take("revolving", { holder: "next", ttl: "1h", wait: "1h" });
  await row("Queue", "next").waitFor();
  await server.ask("DELETE", "/v1/locks/revolving", {}, { "lock-token": token });
  await server.ask("DELETE", "/v1/locks/revolving", {}, { "lock-token": (await next).token });
  await page.getByRole("table", { name: "Holders", exact: true }).waitFor({ state: "detached" });
  await bar(/^next held .*released$/).waitFor();
  assert.equal(await page.evaluate(() => document.activeElement.placeholder), "yesterday 14:03");
});

test("an exclusive lock has one lane with all its holds, however many clients wait", async () => {
  for (let quiet = 0; quiet < 7; quiet++) await server.take(`rollout/quiet-${quiet}`, { ttl: "1h" });
  const release = ({ token }) => server.ask("DELETE", "/v1/locks/rollout/prod", {}, { "lock-token": token });
  const first = await server.take("rollout/prod", { holder: "job-0", ttl: "1h" });
  const jobs = Array.from({ length: 8 }, (_, job) => server.take("rollout/prod", { holder: `job-${job + 1}`, ttl: "1h", wait: "1h" }).then(release));
  await until(async () => (await server.ask("GET", "/v1/locks/rollout/prod")).waiting === 8);
  await Promise.all([release(first), ...jobs]);
  await show("history?prefix=rollout/");
  const contended = page.locator(".timeline-row", { hasText: "rollout/prod" });
  await contended.getByText("5 more waits").waitFor();
  assert.equal(await contended.locator(".timeline-lane").first().locator(".timeline-hold").count(), 9);
});

test("a grant is the only event at the end of its wait, also in the stream", async () => {
  await show("events?with=relay");
  const { token } = await server.take("relay", { holder: "ahead", ttl: "1h" });
  const behind = server.take("relay", { holder: "behind", ttl: "1h", wait: "1h" });
  await row(/^Events/, "behind waits").waitFor();
  await Promise.all([behind, server.ask("DELETE", "/v1/locks/relay", {}, { "lock-token": token })]);
  await row(/^Events/, "behind got the lock").waitFor();
  assert.equal(await row(/^Events/, "behind").count(), 2);
});

test("a bar lies where its times are, and tells its details", async () => {
  const length = Date.parse(grants.second.ended) - Date.parse(grants.second.began);
  await show(`${TILL}?${aroundSecond(length)}`);
  const hold = bar(/^second held/);
  // The tables above the timeline move it when they appear.
  await row("Queue", "fifth").waitFor();
  await hold.hover();
  await page.getByRole("tooltip").filter({ hasText: new RegExp(`second.*expired.*${grants.second.fence}`) }).waitFor();
  const [axis, held, waited] = await Promise.all([page.locator(".timeline-axis"), hold, bar(/^second waited/)].map((part) => part.boundingBox()));
  const wait = Math.max(BAR_PX_MIN, (Math.min(grants.second.waited_ms, length) / length / 2) * axis.width);
  const errors = [held.x - axis.x - axis.width / 2, held.width - axis.width / 2, waited.width - wait];
  assert.ok(errors.every((error) => Math.abs(error) < 1) && waited.y >= held.y + held.height, `pixels off: ${errors}`);
  await paramsAfter(() => page.locator(".timeline-axis").click({ position: { x: axis.width * 0.75, y: 10 } }));
  await row("Holders at this time", /^second .* expired$/).waitFor();
});

test("a bar opens to its details by mouse, touch and keyboard", async () => {
  await show(`${TILL}?${aroundSecond(500)}`);
  await row("Queue", "fifth").waitFor();
  const expired = new RegExp(`^second.*Granted ${localTime(Date.parse(grants.second.began)).slice(0, 19)}.*Waited.*Outcome expired Fence ${grants.second.fence}`);
  for (const press of ["click", "tap"]) {
    await bar(/^second held/)[press]();
    await details(expired).getByRole("button", { name: "Close" })[press]();
    await details().waitFor({ state: "detached" });
  }
  assert.equal(params().at, undefined, "a bar chooses no moment");

  await show(TILL);
  await bar(/^fourth held/).waitFor();
  const press = async (...keys) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  await page.getByRole("group", { name: /^Timeline/ }).focus();
  await press("Tab", "Enter");
  await details(/^first.*User ann.*Outcome released/).waitFor();
  await press("ArrowRight", "ArrowRight", "Space");
  await details(/^third.*Outcome force-unlocked .*Reason it hangs/).waitFor();
  await press("ArrowDown", "Enter");
  await page.getByRole("region", { name: "Details of the wait" }).waitFor();
  await press("Escape");
  await details().waitFor({ state: "detached" });
  await bar(/^third held/).press("Enter");
  const { from } = await paramsAfter(() => details(/^third/).getByRole("button", { name: "Zoom to it" }).click());
  assert.ok(from, "the range is that of the grant");
});

test("the server filters the timeline, the figures and the events by holder and user", async () => {
  await show("history?prefix=shop/");
  for (const [field, text, holder] of [["Holder contains", "THIR", "third"], ["User", "ann", "first"]]) {
    await paramsAfter(() => page.getByLabel(field, { exact: true }).fill(text));
    await bar(/^fourth held/).waitFor({ state: "detached" });
    await bar(new RegExp(`^${holder} held`)).waitFor();
    await figures(/Grants 1 /).waitFor();
    await row("Past events", "fourth").first().waitFor({ state: "detached" });
    await paramsAfter(() => page.getByLabel(field, { exact: true }).fill(""));
    await bar(/^fourth held/).waitFor();
  }
});

test("buttons, keys, the mouse and fingers move the range in the address", async () => {
  await show("history?prefix=shop/");
  assert.equal((await paramsAfter(() => page.getByRole("button", { name: "Zoom in" }).click())).from, "30m");
  assert.deepEqual(await paramsAfter(() => page.getByRole("button", { name: "24 h" }).click()), { prefix: "shop/", from: "24h" });

  await page.getByRole("button", { name: "Other" }).click();
  await page.getByLabel("From", { exact: true }).fill("2020-03-01 21:30");
  await page.getByLabel("To", { exact: true }).fill("2020-03-01 13:30");
  await page.keyboard.press("Enter");
  await page.getByRole("alert").filter({ hasText: "ends before it begins" }).waitFor();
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
  for (const text of [localTime(moment), ` "${iso(moment).toLowerCase()}" `, `${iso(moment - 3_600_000).slice(0, -1)}-01:00`, `${moment}`]) {
    assert.equal((await paramsAfter(() => typeMoment(text))).at, iso(moment), text);
    await row("Holders at this time", /^second shop\/till/).waitFor();
    assert.equal(await row("Holders at this time", "shop/").count(), 1);
    await page.getByRole("button", { name: "Clear" }).click();
    await page.getByRole("table", { name: "Holders at this time" }).waitFor({ state: "detached" });
  }
  for (const [text, message] of [["teatime", "“teatime”: expected a time"], ["2020-02-31 10:00", "no such date"], ["2999-01-01", "in the future"]]) {
    await typeMoment(text);
    await page.getByRole("alert").filter({ hasText: message }).waitFor();
  }
  assert.match((await paramsAfter(() => typeMoment("now"))).at, /^[^/]+Z$/);
  await row("Waiters at this time", /^fifth .* still waiting$/).waitFor();
  const { at, from, to } = await paramsAfter(() => typeMoment("Yesterday  14:03"));
  assert.match(at, /T08:33Z$/);
  assert.ok(from < at && at < to, "the range moves to the moment");
  await page.getByText(/ 14:03:00 to 14:03:59 Asia\/\w+ \(GMT\+5:30\)$/).waitFor();
  await page.getByText("No client held any of these locks at this time.").waitFor();
  await row("Holder after", /^first shop\/till/).waitFor();

  assert.equal((await paramsAfter(() => typeMoment("2020-03-01"))).at, "2020-02-29T18:30:00Z/2020-03-01T18:29:59.999Z");
  await page.getByText(/^2020-03-01 00:00:00 to 23:59:59 Asia/).waitFor();
});

test("the address takes ages and ISO times, and a time that occurs twice is shown with its offset", async () => {
  const context = await browser.newContext({ timezoneId: "Europe/Berlin" });
  const berlin = await context.newPage();
  // Any file of the dashboard may import its modules.
  await berlin.goto(`${server.base}/ui/vendor/LICENSES.txt`);
  const [ranges, minutes] = await berlin.evaluate(async (now) => {
    const [{ formatPeriod }, { readRange }] = await Promise.all([import("/ui/history/times.js"), import("/ui/history/range.js")]);
    return [
      ["2h", "2026-11-01T11:00:00 01:00", "teatime"].map((to) => readRange({ to }, now)),
      ["2026-10-25T00:30Z", "2026-10-25T01:30Z", "2026-10-25T02:30Z"].map(Date.parse).map((from) => formatPeriod({ from, to: from + 59_999 })),
    ];
  }, Date.parse("2026-12-01T12:00:00Z"));
  assert.deepEqual(ranges.slice(0, 2).map(({ query }) => query), [{ from: "3h", to: "2h" }, { from: "2026-11-01T09:00:00Z", to: "2026-11-01T10:00:00Z" }]);
  assert.match(ranges[2].problem, /^“teatime” in the address is neither/);
  assert.deepEqual(minutes, ["2026-10-25 02:30 +02:00", "2026-10-25 02:30 +01:00", "2026-10-25 03:30"]);
  await context.close();
});

const isGrantSearch = (url) => url.pathname === "/v1/history/grants";

test("a search may take longer than other requests", async () => {
  const slow = await openPage(browser, server, "sessions");
  await slow.route(isGrantSearch, (route) => setTimeout(() => route.continue().catch(() => {}), 6000));
  await show("history?prefix=shop/", slow);
  await bar(/^second held/, slow).waitFor();
  await slow.context().close();
});

test("a search ends when its view is left", async () => {
  const slow = await openPage(browser, server, "sessions");
  const isSearch = (request) => isGrantSearch(new URL(request.url()));
  await slow.route(isGrantSearch, () => {});
  await Promise.all([slow.waitForRequest(isSearch), show("history?prefix=shop/", slow)]);
  await Promise.all([slow.waitForEvent("requestfailed", isSearch), show("sessions", slow)]);
  await slow.context().close();
});

test("a healthy cluster is not called incomplete before its events arrive, nor after they are back", async () => {
  const context = await browser.newContext();
  const fresh = await context.newPage();
  const isStream = (url) => url.pathname === "/v1/events" && url.searchParams.has("heartbeat");
  let holdStream;
  const stream = new Promise((resolve) => (holdStream = resolve));
  await fresh.route(isStream, holdStream, { times: 1 });
  await fresh.goto(`${server.base}/ui#/history?prefix=shop/`);
  await bar(/^second held/, fresh).waitFor();
  const note = fresh.getByText("cannot confirm them with a majority");
  assert.equal(await note.count(), 0);

  await fresh.route(isStream, (route) => route.abort());
  await Promise.all([fresh.waitForRequest(/\/healthz$/), (await stream).abort()]);
  // This server has its majority, so its next entry, at any moment, would complete even a stale answer.
  await fresh.route((url) => url.pathname.startsWith("/v1/history") && url.searchParams.has("stale"), async (route) => {
    const response = await route.fetch();
    await route.fulfill({ response, json: { ...(await response.json()), complete: false } });
  });
  await show(`history?prefix=shop/&from=${grants.first.began}&to=${iso(Date.now() - 1)}`, fresh);
  await note.waitFor();
  await fresh.unroute(isStream);
  await note.waitFor({ state: "detached" });
  await fresh.unrouteAll({ behavior: "ignoreErrors" });
  await context.close();
});

test("statistics and charts count the grants, waits and losses of a prefix", async () => {
  await show("history?prefix=shop/");
  await Promise.all([bar(/^first held/).waitFor(), bar(/^fifth waited/).waitFor()]);
  await figures(/Grants 4 .*Failed waits 1 1 timed out Longest wait \d.*Longest hold \d.*median.*Expired 1 .*Forced 1/).waitFor();
  await row("Locks that cost the most waiting", /^shop\/till/).waitFor();
  await chart("Grants", /per min.*grants [1-4] failed waits 1$/).waitFor();
  await chart("Wait time", /longest \d/).waitFor();
  await chart("Queue depth", /waiting claims 1$/).waitFor();

  const area = await chart("Grants").locator(".u-over").boundingBox();
  await page.mouse.move(area.x + area.width * 0.25, area.y + 20);
  await chart("Grants", /grants 0 failed waits 0$/).waitFor();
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
  await figures(/Pushed 3 /).waitFor();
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
  await bar(`${MARKUP} held ${lock}`).hover();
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
  await Promise.all([row("Holders at this time", "second"), row("Past events", "second").first(), bar(/^second held/), chart("Grants")].map((part) => part.waitFor()));
  await bar(/^second held/).press("Enter");
  await details().waitFor();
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
  await page.getByText("This range has more than the timeline can draw").waitFor();
  await page.getByText("1,984 more locks").waitFor();
  assert.equal(await bar(/^bulk held/).count(), 16);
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
  await page.getByRole("img", { name: /^No history from/ }).waitFor();
  await page.getByText(/The history is incomplete.*Bars may be missing/).waitFor();
  await page.getByText(/The history is incomplete.*Holders and waiters at this time may be missing/).waitFor();
  assert.equal(await page.getByText("No client held").count(), 0);
  await row("Past events", "carol got the lock").waitFor();
});
