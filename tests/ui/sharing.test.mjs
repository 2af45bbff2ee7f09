// Bookings, pools, freezes and rates. The tests share one server and one page, and each changes only
// its own locks.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { startNginx } from "./nginx.mjs";
import { Server } from "./servers.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const AXE = readFileSync(new URL("node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const DESKTOP = { width: 1280, height: 800 };
const PHONE = { width: 390, height: 844 };

let browser, server, page;
before(async () => {
  [browser, server] = await Promise.all([launch(), new Server({ port: PORT }).start()]);
  page = await openPage(browser, server, "");
});
afterEach(() => assert.deepEqual(page.errors.splice(0), []));
after(async () => {
  await browser?.close();
  await server?.remove();
});

const show = (route) => page.evaluate((hash) => (location.hash = hash), `#/${route}`);
const table = (name, on = page) => on.getByRole("table", { name, exact: true });
const row = (tableName, name, on = page) => table(tableName, on).getByRole("row", { name });
const freezes = (hasText, on = page) => on.getByRole("list", { name: "Freezes" }).locator("p", { hasText });
const lockPath = (lock) => `/v1/locks/${encodeURIComponent(lock)}`;
const write = (lock, form) => server.ask("POST", `${lockPath(lock)}:write`, form);
const freeze = (prefix, taints) => server.ask("POST", "/v1/locks:write", { prefix, taints });
const expectCounts = (free, taken, tainted) => page.locator(".figures", { hasText: new RegExp(`^Free ${free} +Taken ${taken} +Tainted ${tainted} `) }).waitFor();

/** Adds a user, and returns the headers of its requests. */
async function addUser(name, ...rights) {
  return { authorization: `Bearer ${await server.tenure("user", "add", name, ...rights.flatMap((right) => ["--allow", right]))}` };
}

test("a booking shows its reason, user and owner, and is found by them", async () => {
  const ann = await addUser("ann", "lock staging/*", "lock {team=qa, *}");
  await server.ask("POST", lockPath("staging/1"), { ttl: "8h", holder: "load test", owner: "night-shift" }, ann);
  await server.take("staging/2", { ttl: "8h", holder: "demo" });
  for (const search of ["ann", "night-shift"]) {
    await show("locks?prefix=staging/");
    await row("Locks", /^staging\/2 held demo \d/).waitFor();
    await page.getByLabel("Name or holder").fill(search);
    await page.locator(".pages", { hasText: /^1 lock$/ }).waitFor();
    await row("Locks", "staging/1 held load test (user ann, owner night-shift)").waitFor();
  }
  await table("Locks").getByRole("link").click();
  await row("Holders", "load test ann night-shift exclusive").waitFor();

  await server.ask("PUT", "/v1/limits/seats", { group: "team", max: 2 });
  await server.ask("POST", "/v1/locks", { limits: "team=qa", ttl: "1h", holder: "smoke test" }, ann);
  await show("limit/seats");
  await row("Use for each value", "1 of 2 0 smoke test (user ann)").waitFor();
});

test("a pool shows its free, taken and tainted devices, and follows their changes", async () => {
  await show("pools");
  await page.getByText("No lock has a label.").waitFor();
  for (const device of [1, 2, 3, 4]) await write(`dev/${device}`, { labels: "kind=android" });
  await write("dev/5", { labels: "kind=ios" });
  await server.take("dev/2", { ttl: "2h", holder: "debugging", owner: "ann" });
  await server.take("dev/4", { ttl: "none", holder: "job-7" });
  await write("dev/3", { taints: "broken=screen" });
  await show("locks");
  await page.reload();
  await page.getByRole("navigation", { name: "Views" }).getByRole("link", { name: "Pools" }).click();
  await expectCounts(1, 2, 1);
  await row("Devices", /^dev\/1 free Book/).waitFor();
  await row("Devices", /^dev\/2 taken ann · debugging to\w+ \d\d:\d\d · in [12] h/).waitFor();
  await row("Devices", "dev/3 tainted broken=screen").waitFor();

  await write("dev/4", { taints: "broken=battery" });
  await row("Devices", /^dev\/4 tainted job-7 broken=battery .*it is released/).waitFor();
  await write("dev/3", { taints: "" });
  await expectCounts(2, 1, 1);
  await freeze("dev/", "moving=lab");
  await row("Devices", "dev/1 tainted moving=lab on dev/*").waitFor();
  await freeze("dev/", "");

  await page.getByRole("link", { name: 'kind=ios 1 device' }).click();
  await expectCounts(1, 0, 0);
  await page.getByLabel("Labels").fill("kind=android or kind=ios");
  await expectCounts(3, 1, 1);
  await page.getByLabel("Labels").fill("kind=watch");
  await page.getByText("No lock that you may see has these labels.").waitFor();
  await page.getByLabel("Labels").fill("kind=(");
  await page.getByRole("alert").waitFor();
});

test("the overview shows a freeze until it is lifted", async () => {
  await show("");
  await page.locator(".summary").waitFor();
  await freeze("deploy/", 'freeze="release week"');
  await freezes('deploy/* freeze="release week"').waitFor();
  await freeze("*", "incident=42");
  await freezes(/^\* incident=42 set today/).waitFor();
  for (const prefix of ["*", "deploy/"]) await freeze(prefix, "");
  await page.getByRole("heading", { name: "Freezes" }).waitFor({ state: "detached" });
});

test("a user with narrow rights sees the freezes of its own locks, without an error", async () => {
  await freeze("ship/", "freeze=audit");
  await freeze("secret/", "freeze=hidden");
  const users = { whole: ["lock ship/*"], part: ["lock ship/web/*", "read other/*"], one: ["read ship/prod", "lock {team=qa, *}"] };
  for (const [name, rights] of Object.entries(users)) {
    const own = await openPage(browser, server, "", { extraHTTPHeaders: await addUser(name, ...rights) });
    await own.locator(".summary").waitFor();
    await freezes("ship/* freeze=audit set today", own).waitFor();
    assert.equal(await freezes("", own).count(), 1, name);
    assert.equal(await own.getByRole("alert").count(), 0, name);
    assert.deepEqual(own.errors, []);
    await own.context().close();
  }
  const stranger = await openPage(browser, server, "", { extraHTTPHeaders: await addUser("stranger", "lock other/*") });
  await stranger.locator(".summary").waitFor();
  await freeze("other/", "freeze=own");
  await freezes("", stranger).waitFor();
  assert.deepEqual(await freezes("", stranger).getByRole("link").allTextContents(), ["other/*"]);
  await stranger.context().close();
});

test("a lock shows the taints of its prefix, and the waiting clients that they hold back", async () => {
  await server.take("release/prod", { ttl: "1h", holder: "running" });
  await server.wait("release/prod", { holder: "nightly" });
  await server.wait("release/prod", { holder: "hotfix", tolerates: "freeze=audit" });
  await show("lock/release%2Fprod");
  await row("Queue", /nightly exclusive/).waitFor();
  await freeze("release/", "freeze=audit");
  await row("Queue", "nightly held back by a taint").waitFor();
  await row("Queue", /hotfix exclusive/).waitFor();
  await page.locator(".notice", { hasText: "freeze=audit on release/*" }).getByRole("link").click();
  await row("Locks", "release/prod held running tainted: freeze=audit on release/*").waitFor();
  await freeze("release/", "");
  await row("Locks", /^release\/prod held running \d/).waitFor();
});

test("a rate shows its period, and counts the calls that have ended", async () => {
  await server.ask("PUT", "/v1/limits/calls", { group: "customer", max: 100, per: "1m" });
  await server.ask("PUT", "/v1/limits/mails", { group: "sender", max: 2, per: "90m" });
  await server.ask("PUT", "/v1/limits/pings", { group: "host", max: 500, per: "1h" });
  for (const holder of ["first", "second"]) {
    const { location, token } = await server.ask("POST", "/v1/locks", { limits: "sender=ann", holder });
    await server.ask("DELETE", location, {}, { "lock-token": token });
  }
  await Promise.all(Array.from({ length: 120 }, () => server.ask("POST", "/v1/locks", { limits: "host=a" })));
  await show("limits");
  await row("Limits", "calls customer 100 per 1m").waitFor();
  await table("Limits").getByRole("link", { name: "mails" }).click();
  await page.locator(".figures").getByText("2 per 90m").waitFor();
  await row("Use for each value", /^ann 2 of 2 per 90m 0 (first, second|second, first)$/).getByRole("link").click();
  await page.getByText("first counts towards the limit for another 1 h.").waitFor();
  await show("limit/pings");
  await row("Use for each value", "120 of 500 per 1h").waitFor();
  await show("");
  await row("Full limits", 'mails · ann 2 of 2 per 90m').waitFor();
});

test("jobs that wait for a busy pool are no deadlock, and each is one line of the timeline", async () => {
  for (const rig of ["rig/1", "rig/2"]) await write(rig, { labels: "kind=rig" });
  for (const [holder, count] of [["busy", 1], ["pair-1", 2], ["pair-2", 2]]) {
    await server.ask("POST", "/v1/locks", { any: "first", labels: "kind=rig", count, holder, ttl: "1h", wait: "1h", async: true }, { "idempotency-key": holder });
  }
  await show("waits");
  await page.locator(".graph .limit", { hasText: "pool kind=rig" }).waitFor();
  assert.equal(await page.locator(".graph .circle").count(), 0);
  await show("history?prefix=rig/");
  await page.locator(".timeline-row", { hasText: "pool kind=rig" }).waitFor();
  assert.equal(await page.getByRole("button", { name: "waited for" }).count(), 2);
});

test("a narrow user sees a freeze above another, and the waiting job that it refused", async () => {
  await server.take("site/web/a", { ttl: "1h" });
  await server.wait("site/web/a", { holder: "queued-job" });
  for (const [prefix, set] of [["site/", "freeze=outer"], ["site/web/", "hold=inner"]]) await server.ask("POST", "/v1/locks:taint", { prefix, set });
  const own = await openPage(browser, server, "lock/site%2Fweb%2Fa", { extraHTTPHeaders: await addUser("web", "lock site/web/*") });
  await own.locator(".notice", { hasText: /hold=inner.*freeze=outer/ }).waitFor();
  await own.getByRole("link", { name: "Overview" }).click();
  await own.getByRole("listitem").filter({ hasText: "freeze=outer set" }).getByRole("link", { name: "Who was refused" }).click();
  await row("Refused claims", "while waiting queued-job", own).waitFor();
  await own.context().close();
});

test("a blank prefix does not freeze all locks", async () => {
  await show("");
  await page.getByRole("button", { name: "Freeze …" }).click();
  await page.getByRole("dialog").getByLabel("Locks that begin with").fill(" ");
  assert.equal(await page.locator('[name="prefix"]:invalid').count(), 1);
  await page.keyboard.press("Escape");
});

test("only a holder that is a web address is a link", async () => {
  const holders = ["https://ci.example/jobs/7", "javascript:alert(1)", "//ci.example/8", "https://ci.example/9 and more", "http://["];
  for (const holder of holders) await server.take("linked", { holder, mode: "shared", ttl: "1h" });
  await show("lock/linked");
  await row("Holders", "javascript").waitFor();
  assert.deepEqual(await table("Holders").getByRole("link").evaluateAll((links) => links.map(({ href }) => href)), [holders[0]]);
});

test("a run that a gate skips is no failure", async () => {
  await server.ask("POST", "/v1/locks/newest:gate", { fence: 9 });
  await assert.rejects(server.ask("POST", "/v1/locks/newest:gate", { fence: 7 }), /fence-behind/);
  await show("lock/newest");
  await row("Refused claims", "skipped, older than 9").waitFor();
  assert.equal(await page.locator("main .danger").count(), 0);
});

test("the permit of a rate that expires is no failure", async () => {
  await server.ask("PUT", "/v1/limits/texts", { group: "phone", max: 5, per: "1h" });
  await server.ask("POST", "/v1/locks", { limits: "phone=a", ttl: "500ms" });
  await show("limit/texts");
  await row("Past events", "permit used").waitFor();
  await page.getByRole("button", { name: /, permit used$/ }).waitFor();
  assert.equal(await page.locator("main :is(.danger, .state.lost, .timeline-bar.lost)").count(), 0);
});

test("without users, a booking belongs to the name that was typed", async () => {
  await show("");
  await page.getByRole("button", { name: "Book …" }).click();
  for (const [label, text] of Object.entries({ System: "desk", Reason: "demo", "Your name": "kim" })) await page.getByRole("dialog").getByLabel(label).fill(text);
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Close" }).click();
  await page.getByRole("list", { name: "Your bookings" }).getByRole("link", { name: "desk" }).waitFor();
  assert.equal((await server.ask("GET", "/v1/locks/desk")).holders[0].owner, "kim");
});

test("below the path of a proxy, the page books a name that the proxy would rewrite", { skip: !process.env.NGINX_PROGRAM && "TENURE_SKIP has nginx" }, async (t) => {
  const nginx = await startNginx(PORT + 5, PORT, "/tenure");
  t.after(nginx.stop);
  const lock = "s3://bucket/../job:done";
  const headers = await addUser("proxied", "lock s3:*");
  const own = await openPage(browser, nginx, `lock/${encodeURIComponent(lock)}`, { extraHTTPHeaders: headers });
  await own.getByRole("button", { name: "Book …" }).click();
  await own.getByLabel("Reason").fill("restore");
  await own.keyboard.press("Enter");
  await own.getByText(`${lock} is yours`).waitFor();
  assert.deepEqual(own.errors, []);
  await own.context().close();
  for (const path of ["/", "/ui/"]) assert.equal((await fetch(nginx.base + path, { headers })).url, `${nginx.base}/ui`);
});

test("reasons, owners, labels, taints and prefixes are text, and fit a phone", async () => {
  const markup = `<img src=x onerror="document.title=1">, a=}${"w".repeat(60)}`;
  const quoted = (text) => JSON.stringify(text).replace("\\n", "\\u{a}");
  const value = quoted(`${markup}\n\u202e`);
  const prefix = "<img src=x>\n\u202e/";
  const lock = quoted(`${prefix}1`);
  await write(lock, { labels: `odd=${value}` });
  await server.take(lock, { ttl: "1h", holder: `${markup}\u202e`, owner: "<img src=y>\u202e" });
  await write(lock, { taints: `broken=${value}` });
  await freeze(prefix, `freeze=${value}`);
  await show("pools");
  await page.getByRole("link", { name: /^odd=/ }).click();
  await expectCounts(0, 0, 1);
  const pattern = String.raw`"<img src=x>\u{a}\u202e/"*`;
  const views = {
    [new URL(page.url()).hash.slice(2)]: () => row("Devices", String.raw`<img src=y>\u202e · ${markup}\u202e`),
    "": () => freezes(`${pattern} freeze="<img`),
    [`lock/${encodeURIComponent(lock)}`]: () => page.locator(".notice", { hasText: `on ${pattern}` }),
  };
  await page.evaluate(AXE);
  for (const [colorScheme, viewport] of [["dark", PHONE], ["light", DESKTOP]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(viewport);
    for (const [route, content] of Object.entries(views)) {
      await show(route);
      await content().waitFor();
      assert.equal(await page.locator("main img").count(), 0, route);
      assert.doesNotMatch(await page.locator("main").textContent(), /\u202e/, route);
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), viewport.width, route);
      const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
      const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
      assert.deepEqual(serious.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(" ")}`), [], `${route}, ${colorScheme}`);
    }
  }
});
