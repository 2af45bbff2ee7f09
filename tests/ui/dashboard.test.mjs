// The dashboard, as people use it: a real server, a real browser.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { startNginx } from "./nginx.mjs";
import { Server, until } from "./servers.mjs";

/// Of this run alone, below those that the system gives away.
const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const AXE = readFileSync(new URL("node_modules/axe-core/axe.min.js", import.meta.url), "utf8");

let browser, server;
before(async () => {
  [browser, server] = await Promise.all([launch(), new Server({ port: PORT }).start()]);
});
after(async () => {
  await browser?.close();
  await server?.remove();
});

/// A test with a page of its own, on which nothing may go wrong unseen.
function onPage(name, view, look, options) {
  test(name, async (context) => {
    const page = await openPage(browser, server, view, options);
    try {
      await look(page);
    } catch (error) {
      const state = () => ({ focus: document.activeElement?.cloneNode().outerHTML, text: document.body.innerText.slice(0, 2000) });
      context.diagnostic(JSON.stringify({ errors: page.errors, page: await page.evaluate(state).catch(String) }));
      throw error;
    }
    assert.deepEqual(page.errors, []);
    await page.context().close();
  });
}

/// Runs in the page. Adds `silenceOpenStreams()`, after which the streams of events that are open deliver nothing more.
function allowSilencingStreams() {
  const realFetch = window.fetch;
  let generation = 0;
  window.silenceOpenStreams = () => void generation++;
  window.fetch = async (address, options) => {
    const answer = await realFetch(address, options);
    if (!answer.ok || !/heartbeat/.test(address)) return answer;
    const own = generation;
    const gate = new TransformStream({ transform: (chunk, next) => own === generation && next.enqueue(chunk) });
    return new Response(answer.body.pipeThrough(gate), answer);
  };
}

/// Holds back what the page sends to such addresses; `go` lets it on. Gives what was sent.
async function holdBack(page, address) {
  const sent = [];
  let go;
  const isFree = new Promise((free) => (go = free));
  await page.route(address, async (route) => {
    sent.push(route.request());
    await isFree;
    await route.continue();
  });
  return { sent, go };
}

/// Runs in the page. Drops the timers by which it polls and retries, which take whole seconds.
function stopPolling() {
  const realSetTimeout = window.setTimeout;
  window.setTimeout = (call, ms, ...rest) => (ms > 0 && ms % 1000 === 0 ? 0 : realSetTimeout(call, ms, ...rest));
}

onPage("a lock taken by another client shows by its event", "locks?prefix=quick/", async (page) => {
  // The first ones may come with the requests that follow the start of the stream.
  for (const name of ["quick/1", "quick/2", "quick/3"]) {
    await server.take(name, { holder: "carol" });
    await page.getByRole("row", { name }).waitFor();
  }
}, { initScript: stopPolling });

onPage("a free lock is not called reserved for a client that is gone", "locks?prefix=absent", async (page) => {
  const { token } = await server.take("absent", { holder: "carol" });
  const bob = new AbortController();
  const claim = { method: "POST", headers: { "idempotency-key": "absent" }, signal: bob.signal };
  const waiting = fetch(`${server.base}/v1/locks/absent?holder=bob&wait=1m`, claim).catch(() => {});
  await until(async () => (await server.ask("GET", "/v1/locks/absent")).waiting);
  bob.abort();
  await waiting;
  await server.ask("DELETE", "/v1/locks/absent", {}, { "lock-token": token });
  await page.getByRole("row", { name: "none: bob is first in the queue" }).waitFor();
  const { waiters } = await server.ask("GET", "/v1/locks/absent");
  await server.ask("DELETE", `/v1/tickets/${waiters[0].ticket}`);
});

onPage("the waits of three sessions are drawn", "waits", async (page) => {
  const [ann, bob, cleo] = await Promise.all(["ann", "bob", "cleo"].map((name) => server.session(name)));
  await ann.take("chain/a", {});
  await bob.take("chain/b", {});
  await bob.wait("chain/a", {});
  await cleo.wait("chain/b", {});
  const boxes = page.locator(".graph .box");
  await boxes.nth(2).waitFor();
  const drawn = await boxes.evaluateAll((all) => all.map((box) => [box.querySelector(".who").textContent, box.getBoundingClientRect().x]));
  const column = Object.fromEntries(drawn);
  assert.ok(column.ann < column.bob && column.bob < column.cleo, `${JSON.stringify(drawn)} are in the order of who waits for whom`);
  assert.equal(await page.locator(".graph svg > path").count(), 2);
});

onPage("ten thousand locks are paged and filtered by the server", "locks?prefix=many/", async (page) => {
  const names = Array.from({ length: 10_000 }, (_, at) => `many/${at % 100}/${at}`);
  const claims = Array.from({ length: 200 }, (_, at) => names.slice(at * 50, at * 50 + 50));
  const headers = { "content-type": "application/json" };
  for (const claim of claims) {
    const body = JSON.stringify({ all: claim.map((lock) => ({ lock })), holder: "bulk", ttl: "1h" });
    assert.ok((await fetch(`${server.base}/v1/locks`, { method: "POST", headers, body })).ok);
  }
  const rows = page.getByRole("row");
  const first = () => page.locator("tbody tr .name").first().textContent();
  const { locks } = await server.ask("GET", "/v1/locks?prefix=many/&limit=101");
  const [top, last, next] = [0, 99, 100].map((at) => locks[at].lock);
  // Until then the page may show some that were there before the others.
  await page.waitForFunction((last) => document.querySelector("tbody tr:nth-child(100) .name")?.textContent === last, last);
  assert.equal(await first(), top);
  // Who presses twice before the answer comes is on the second page, and sees what is there.
  const held = await holdBack(page, "**/v1/locks?*cursor=*");
  await page.getByRole("button", { name: "Later" }).dblclick();
  held.go();
  await page.getByText("page 2").waitFor();
  await page.waitForFunction((next) => document.querySelector("tbody tr .name").textContent === next, next);
  await page.getByRole("button", { name: "Earlier" }).click();
  await page.waitForFunction((old) => document.querySelector("tbody tr .name").textContent === old, top);
  await page.getByLabel("Begins with").fill("many/7/1");
  await page.locator(".pages").getByText("11 locks").waitFor();
  assert.equal(await rows.count(), 1 + 11, "a head, and those that begin so");
});

onPage("force-unlock takes the lock that was seen, by keyboard alone", "locks?prefix=stuck", async (page) => {
  await server.take("stuck", { holder: "host-7", ttl: "none" });
  await page.getByRole("link", { name: "stuck" }).waitFor();
  const goTo = async (role, name) => {
    const wanted = page.getByRole(role, { name }).first();
    for (let steps = 0; !(await wanted.evaluate((element) => element === document.activeElement)); steps++) {
      assert.ok(steps < 40, `the Tab key comes to ${role} ${name}`);
      await page.keyboard.press("Tab");
    }
  };
  await goTo("link", "stuck");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Force-unlock" }).waitFor();
  await goTo("button", "Force-unlock");
  await page.keyboard.press("Enter");
  await page.getByText("The holder loses the lock at once").waitFor();
  await page.keyboard.type("host-7 burnt down");
  await goTo("button", "Take the lock");
  await page.keyboard.press("Enter");
  await page.getByText("Taken. host-7 may still rely on it for ever.").waitFor();
  assert.equal(await page.evaluate(() => document.activeElement.textContent), "Close");
  await page.keyboard.press("Enter");
  await page.locator("dialog").waitFor({ state: "detached" });
  await page.getByText("host-7 burnt down").waitFor();
  assert.equal((await server.ask("GET", "/v1/locks/stuck")).state, "free");
});

onPage("a double click takes the lock once, and says so", "lock/twice", async (page) => {
  await server.take("twice", { holder: "host-7" });
  await page.getByRole("button", { name: "Force-unlock" }).click();
  await page.getByText("The holder loses the lock at once").waitFor();
  await page.getByLabel("Reason").fill("host-7 burnt down");
  const held = await holdBack(page, /:force-unlock/);
  await page.getByRole("button", { name: "Take the lock" }).dblclick();
  held.go();
  await page.getByText("Taken. host-7 may still rely on it").waitFor();
  assert.equal(held.sent.length, 1);
  assert.ok(held.sent[0].headers()["idempotency-key"], "a proxy may send it again");
});

onPage("force-unlock with an old fence takes nothing", "lock/moved", async (page) => {
  const old = await server.take("moved", { holder: "before" });
  await page.getByRole("button", { name: "Force-unlock" }).click();
  await page.getByText("The holder loses the lock at once").waitFor();
  await server.ask("DELETE", "/v1/locks/moved", {}, { "lock-token": old.token });
  await server.take("moved", { holder: "after" });
  await page.getByLabel("Reason").fill("I looked too long");
  await page.getByRole("button", { name: "Take the lock" }).click();
  await page.getByText("The lock has changed, and was not taken. Its holder is after").waitFor();
  assert.equal((await server.ask("GET", "/v1/locks/moved")).holders[0].holder, "after");
});

onPage("a filter is as it was typed, and stays in its view", "locks", async (page) => {
  await page.getByRole("button", { name: "More filters" }).click();
  const pairs = page.getByLabel("Pairs");
  await pairs.pressSequentially('env="prod" ');
  await page.waitForFunction(() => location.hash.includes("selector"));
  await pairs.pressSequentially("and n=any");
  assert.equal(await pairs.inputValue(), 'env="prod" and n=any');
  await page.clock.install();
  await page.getByLabel("Begins with").fill("a");
  await page.getByRole("link", { name: "Waits" }).click();
  await page.clock.runFor(1000);
  assert.equal(new URL(page.url()).hash, "#/waits");
});

onPage("a dead stream is not taken for an idle cluster", "events", async (page) => {
  const reconnect = await holdBack(page, /events\?.*heartbeat/);
  // The page's clock jumps, but the server's does not: any of its bytes would show that the stream lives.
  await page.evaluate(() => window.silenceOpenStreams());
  await page.clock.runFor(30_000);
  await page.locator(".pulse.quiet").waitFor();
  await until(() => reconnect.sent.length);
  reconnect.go();
  await page.locator(".pulse.live").waitFor();
}, { hasClock: true, initScript: allowSilencingStreams });

onPage("ages grow while nothing happens", "lock/idle", async (page) => {
  await server.take("idle", { holder: "carol" });
  // A jump of the clock during a request would make the page spare a server that seems slow.
  await page.getByRole("table", { name: "Holders" }).getByRole("cell", { name: "carol" }).waitFor();
  await until(async () => (await server.ask("GET", "/v1/locks/idle")).holders[0].held_ms > 1000);
  // Other answers may be on their way, from when it was taken.
  const isOlder = async (response) => /locks\/-\?.*name=idle/.test(response.url()) && (await response.json()).holders[0]?.held_ms > 1000;
  const asked = page.waitForResponse(isOlder);
  let isAnswered = false;
  await Promise.all([
    asked.then(() => (isAnswered = true)),
    until(async () => isAnswered || void (await page.clock.runFor(2000))),
  ]);
}, { hasClock: true });

onPage("names are text, whatever they look like", "locks?prefix=<", async (page) => {
  const name = '<img src=x onerror="document.title=1">/../a:b?c#d%2F';
  await server.take(name, { holder: "<b>bold</b>" });
  await page.getByRole("link", { name }).click();
  await page.getByRole("heading", { name }).waitFor();
  await page.getByRole("table", { name: "Holders" }).getByRole("cell", { name: "<b>bold</b>" }).waitFor();
  assert.equal(await page.locator("main img, main b").count(), 0);
});

onPage("another zone has other locks", "locks?prefix=same", async (page) => {
  await server.take("same", { holder: "here" });
  await server.ask("PUT", "/v1/zones/elsewhere");
  await server.ask("POST", "/v1/zones/elsewhere/locks/same", { holder: "there" });
  await page.getByRole("cell", { name: "here", exact: true }).waitFor();
  await page.reload();
  await page.getByLabel("Zone").selectOption("elsewhere");
  await page.getByRole("cell", { name: "there", exact: true }).waitFor();
  assert.equal(await page.getByRole("cell", { name: "here", exact: true }).count(), 0);
  // Its events, too.
  await page.locator(".pulse.live").waitFor();
  await server.ask("POST", "/v1/zones/elsewhere/locks/same/too", { holder: "quick" });
  await page.getByRole("cell", { name: "quick" }).waitFor();
});

onPage("limits and queues are offered only in a zone that has some, and follow their use", "cluster", async (page) => {
  const zone = "/v1/zones/work";
  const links = page.getByRole("navigation", { name: "Views" }).getByRole("link");
  const row = (name) => page.getByRole("row", { name });
  await server.ask("PUT", zone);
  await server.ask("PUT", `${zone}/limits/per-repo`, { group: "repo", max: 2 });
  for (const n of [1, 2, 3]) await server.ask("POST", `${zone}/queues/deploys/items`, { channel: `n=${n}u8`, attempts: 1 });
  await Promise.all([page.waitForResponse(/v1\/limits/), page.waitForResponse(/v1\/queues/), page.reload()]);
  await page.locator(".pulse.live").waitFor();
  assert.deepEqual(await links.allTextContents(), ["Overview", "Locks", "History", "Waits", "Sessions", "Events", "Cluster"]);

  await page.getByLabel("Zone").selectOption("work");
  await links.getByText("Limits").click();
  await row("per-repo repo 2 0 0").waitFor();
  const claim = { limits: 'repo="web"', permits: 2, wait: "1h", async: true };
  for (const key of ["holds", "waits"]) await server.ask("POST", `${zone}/locks`, claim, { "idempotency-key": key });
  await row("per-repo repo 2 2 1").waitFor();

  await links.getByText("Queues").click();
  await row(/^deploys 3 \d+ m?s 0 0 0$/).waitFor();
  const { location, token } = await server.ask("POST", `${zone}/queues/deploys:take`);
  await server.ask("POST", `${location}:fail`, {}, { "lock-token": token });
  await row(/^deploys 2 \d+ m?s 0 1 0$/).waitFor();
});

onPage("a hidden tab asks nothing", "locks?prefix=unseen", async (page) => {
  const show = (hidden) => page.evaluate((hidden) => {
    Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, hidden);
  await show(true);
  await page.locator(".pulse.quiet").waitFor();
  let asked = 0;
  page.on("request", () => asked++);
  await server.take("unseen", { holder: "carol" });
  // A page in front has heard of it by now, and asked.
  const other = await openPage(browser, server, "locks?prefix=unseen");
  await other.getByRole("link", { name: "unseen" }).waitFor();
  assert.equal(asked, 0);
  await show(false);
  await page.getByRole("link", { name: "unseen" }).waitFor();
  await other.context().close();
});

test("the longest names fit on a desk and on a phone", async () => {
  const name = (letter) => `${letter}_worker_7d9f8b6c5d`.padEnd(128, "_x2v9q");
  await server.take(name("l"), { holder: name("h") });
  await server.wait(name("l"), { holder: name("w") });
  await (await server.session(name("s"))).take(name("m"), {});
  await server.ask("PUT", `/v1/limits/${name("i").slice(0, 64)}`, { group: name("g"), max: 1 });
  await server.ask("POST", `/v1/queues/${name("q").slice(0, 64)}/items`);
  const views = { limits: "Limits", queues: "Queues", cluster: "Cluster", locks: "Locks", [`lock/${name("l")}`]: name("l"), waits: "Waits", sessions: "Sessions", events: "Events" };
  for (const width of [1280, 390]) {
    const page = await openPage(browser, server, "cluster", { viewport: { width, height: 800 } });
    for (const [view, title] of Object.entries(views)) {
      await page.goto(`${server.base}/ui#/${view}`);
      await page.locator("h1", { hasText: title }).waitFor();
      await page.locator("main table").first().waitFor();
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, view);
      const gaps = await page.locator(".graph .box").evaluateAll((boxes) => boxes.map((box) => {
        const [who, how] = [".who", ".how"].map((part) => box.querySelector(part).getBoundingClientRect());
        return how.left - who.right;
      }));
      assert.ok(gaps.every((gap) => gap > 0), `texts in a box stand apart: ${gaps}`);
    }
    await page.context().close();
  }
});

test("all of it works through nginx, set up as the manual says", { skip: !process.env.NGINX_PROGRAM && "TENURE_SKIP has nginx" }, async (t) => {
  const nginx = await startNginx(PORT + 5, PORT);
  t.after(nginx.stop);
  const headers = { authorization: `Bearer ${await server.tenure("user", "add", "proxied", "--allow", "admin")}` };
  const ask = (path, options) => fetch(`${nginx.base}/v1/locks/${path}`, { method: "POST", headers, ...options });
  const page = await openPage(browser, nginx, "events", { extraHTTPHeaders: headers });
  const { lock } = await (await ask("a%2F..%2Fb%5Cc?holder=carol")).json();
  assert.equal(lock, "a/../b\\c", "the name is as it was sent");
  // An event that is kept back does not come before the page asks for it itself.
  await page.getByRole("link", { name: lock }).waitFor({ timeout: 10_000 });
  await page.context().close();
  // A client that hangs up is gone for the server, too.
  const state = () => server.ask("GET", "/v1/locks/behind");
  const [holder, waiter] = [new AbortController(), new AbortController()];
  const held = await ask("behind?ttl=connection", { signal: holder.signal });
  const { value } = await held.body.getReader().read();
  assert.match(String.fromCharCode(...value), /"token"/);
  const waits = ask("behind?wait=5m", { signal: waiter.signal }).catch(({ name }) => name);
  await until(async () => (await state()).waiting === 1);
  waiter.abort();
  assert.equal(await waits, "AbortError");
  await until(async () => (await state()).waiting === 0);
  holder.abort();
  await until(async () => (await state()).state === "free");
});

for (const colorScheme of ["light", "dark"]) {
  test(`nothing serious for axe in any view, ${colorScheme}`, async () => {
    const lock = `seen/${colorScheme}`;
    const [one, other] = [await server.session(`one ${colorScheme}`), await server.session(`other ${colorScheme}`)];
    await one.take(lock, {});
    await other.wait(lock, {});
    await server.ask("PUT", "/v1/limits/seen", { group: "seen", max: "none" });
    await server.ask("POST", "/v1/queues/seen/items");
    const page = await openPage(browser, server, "cluster", { colorScheme, bypassCSP: true });
    for (const view of ["cluster", "locks?prefix=seen", `lock/${encodeURIComponent(lock)}`, "force", "waits", "limits", "queues", "sessions", "events"]) {
      if (view === "force") {
        await page.getByRole("button", { name: "Force-unlock" }).click();
      } else {
        await page.goto(`${server.base}/ui#/${view}`);
      }
      await page.locator("main table, dialog form").first().waitFor();
      await page.evaluate(AXE);
      const { violations } = await page.evaluate(() => window.axe.run());
      const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
      const told = serious.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(" ")}`);
      assert.deepEqual(told, [], view);
      if (view === "force") await page.keyboard.press("Escape");
    }
    await page.context().close();
  });
}

test("the page survives its server, and comes back with it", async () => {
  await server.take("kept", { holder: "carol", ttl: "none" });
  const page = await openPage(browser, server, "locks?prefix=kept");
  await page.getByRole("link", { name: "kept" }).waitFor();
  server.kill();
  await page.getByText("has not answered since").waitFor();
  assert.ok(await page.getByRole("link", { name: "kept" }).isVisible(), "what was seen stays");
  await server.start();
  await page.locator(".pulse.live").waitFor();
  assert.equal(await page.getByText("has not answered since").count(), 0);
  await server.take("kept/too", { holder: "carol" });
  await page.getByRole("link", { name: "kept/too" }).waitFor();
  await page.context().close();
});
