// The dashboard of a cluster with groups. The tests follow one cluster, which gets the group `perth`
// and moves the zone `shop` there.

import assert from "node:assert/strict";
import { once } from "node:events";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { Server, until } from "./servers.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const SHOP = "/v1/zones/shop";
// These servers write their logs to the output of the tests.
process.env.TENURE_LOG = "error";

const [home, perth] = [new Server({ port: PORT }), new Server({ port: PORT + 3 })];
const address = (server) => `127.0.0.1:${server.port}`;
const serve = (server, ...flags) => server.run(["serve", "--listen", address(server), "--data", server.data, ...flags]);
const servePerth = (...flags) => serve(perth, "--token-key", join(home.data, "token.key"), ...flags);
const listGroups = () => home.ask("GET", "/v1/groups");
const take = (lock, holder) => home.ask("POST", `${SHOP}/locks/${lock}`, { holder, ttl: "1h" });

let browser, page;
before(async () => {
  [browser] = await Promise.all([launch(), serve(home, "--bootstrap").ready()]);
  await home.ask("PUT", SHOP);
  await take("cart", "carol");
  page = await openPage(browser, home, "cluster");
});
afterEach(() => assert.deepEqual(page.errors, []));
after(async () => {
  await browser?.close();
  await Promise.all([home.remove(), perth.remove()]);
});

const show = (server, zone, view) => page.goto(`${server.base}/ui?zone=${zone}#/${view}`);
const row = (table, name) => page.getByRole("table", { name: table, exact: true }).getByRole("row", { name });
const zoneNames = () => page.getByLabel("Zone").getByRole("option").allTextContents();
const waitUntilLive = () => page.locator(".pulse.live").waitFor();
/** Makes the page repeat its requests now, as it does when its tab is shown again. */
const refresh = () => page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));

async function kill(server) {
  server.kill();
  await once(server.started.at(-1), "exit");
}

test("a cluster of one group does not mention groups", async () => {
  await page.getByText("No problems.").waitFor();
  await page.getByLabel("Zone").waitFor();
  assert.deepEqual(await zoneNames(), ["default", "shop"]);
  assert.doesNotMatch(await page.locator("body").innerText(), /group|home/i);
});

test("the cluster's page shows a new group, and a move that runs and is aborted", async () => {
  const { secret } = await home.ask("POST", "/v1/groups/perth:invite", { count: 1 });
  servePerth("--join", address(home), "--invite", secret);
  await until(async () => (await listGroups()).groups[1].state === "waiting");
  await refresh();
  await row("Groups", `home this server's started default shop ${address(home)}`).waitFor();
  await row("Groups", `perth waiting none ${address(perth)}`).waitFor();
  assert.equal(await row("Groups", "perth").getByRole("link").count(), 0, "its server has no dashboard yet");
  const founder = perth.started.at(-1);
  founder.kill("SIGSTOP");
  try {
    await home.ask("POST", "/v1/groups/perth:move", { zones: "shop", max_pause: "1ms" });
    await refresh();
    await page.getByText(/The move of shop to group perth is (planned|running)/).waitFor();
  } finally {
    founder.kill("SIGCONT");
  }
  await until(async () => (await listGroups()).last_move.state === "aborted");
  await refresh();
  await page.getByText("The move of shop to group perth was aborted: the copy took too long").waitFor();
});

test("events, locks and history go on after a move", async () => {
  await show(home, "shop", "events");
  await waitUntilLive();
  await take("before", "bob");
  await row("Events", "before").waitFor();
  await home.tenure("group", "move", "shop", "--to", "perth");
  await perth.ready();
  await take("after", "alice");
  await row("Events", "after").waitFor();
  assert.deepEqual(await row("Events", "got the lock").getByRole("link").allTextContents(), ["after", "before"]);
  await page.getByText("This list may lack some events").waitFor();
  await show(home, "shop", "locks");
  await row("Locks", "cart held carol").waitFor();
  await show(home, "shop", "history");
  await row("Past events", "after alice").waitFor();
  await refresh();
  await until(async () => (await zoneNames()).join() === "default (home),shop (perth)");
});

test("a server says which group its figures concern, and acts on the zones of the other one", async () => {
  await home.take("cart", { holder: "carol", ttl: "1h" });
  for (const [server, own, zone, owner] of [[home, "home", "shop", "perth"], [perth, "perth", "default", "home"]]) {
    await show(server, zone, "overview");
    await page.getByRole("heading", { name: `Servers of group ${own}` }).waitFor();
    await page.getByText(`The zone ${zone} belongs to group ${owner}.`).getByRole("link").click();
    await row("Groups", `${own} this server's started`).waitFor();
    const link = row("Groups", owner).getByRole("link", { name: "127.0.0.1" });
    assert.equal(await link.evaluate(({ href }) => href), `${(server === home ? perth : home).base}/ui?zone=${zone}#/cluster`);
    await show(server, zone, "lock/cart");
    await page.getByRole("button", { name: "Force-unlock" }).click();
    await page.getByLabel("Reason").fill("it hangs");
    await page.getByRole("button", { name: "Take the lock" }).click();
    await page.getByText("Taken. carol may").waitFor();
  }
});

test("without the zone's group the page says so, also to a user with narrow rights, and then goes on", async () => {
  const key = await home.tenure("user", "add", "ann", "--allow", "lock *", "--zone", "shop");
  await show(home, "shop", "locks");
  await page.evaluate((key) => sessionStorage.setItem("tenure.api-key", key), key);
  await page.reload();
  await page.locator("header").getByText("ann", { exact: true }).waitFor();
  await row("Locks", "after held alice").waitFor();
  await waitUntilLive();
  await kill(perth);
  await page.getByRole("alert").getByText(/The zone shop has not been available since/).waitFor();
  await page.getByRole("alert").getByText("group perth can't be reached").waitFor();
  await page.locator("main.old").getByRole("link", { name: "after" }).waitFor();
  await show(home, "shop", "waits");
  await page.getByText("The server has not answered yet.").waitFor();
  await servePerth().ready();
  await page.getByText("No client waits.").waitFor();
  assert.equal(await page.getByRole("alert").count(), 0);
  await page.getByRole("button", { name: "Log out" }).click();
});

test("without home the page leads to the zone's group, which serves it", async () => {
  await show(home, "shop", "locks");
  await page.getByLabel("Zone").getByText("shop (perth)").waitFor({ state: "attached" });
  await waitUntilLive();
  await kill(home);
  await page.getByRole("link", { name: "server 1 of group perth" }).click();
  await page.waitForURL(`${perth.base}/ui?zone=shop#/locks`);
  await row("Locks", "after held alice").waitFor();
  await page.getByLabel("Zone").selectOption("default");
  await page.getByRole("alert").getByText("group home can't be reached").waitFor();
  assert.equal(await page.getByText("There are no locks").count(), 0);
});
