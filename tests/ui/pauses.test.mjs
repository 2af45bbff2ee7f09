// After a slow answer the page pauses, to spare the server. That must not leave it outdated.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { Server } from "./servers.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);

let browser, server;
before(async () => {
  [browser, server] = await Promise.all([launch(), new Server({ port: PORT }).start()]);
});
after(async () => {
  await browser?.close();
  await server?.remove();
});

/** Runs in the page. An answer that names the holder seems to take a minute. Until the next request, only `passTime` moves the clock. */
function slowDownAnswers() {
  const [realFetch, realNow] = [window.fetch, performance.now.bind(performance)];
  let stoppedAt, passed = 0;
  performance.now = () => (stoppedAt ?? realNow()) + passed;
  window.passTime = (ms) => (passed += ms);
  window.fetch = async (address, options) => {
    if (!address.includes("/locks/-") || options.method) return realFetch(address, options);
    stoppedAt = undefined;
    const answer = await realFetch(address, options);
    const text = await answer.text();
    if (text.includes("carol")) [stoppedAt, passed] = [realNow(), passed + 60_000];
    return new Response(text, answer);
  };
}

async function openHeldLock(context, lock) {
  const { token } = await server.take(lock, { holder: "carol" });
  const page = await openPage(browser, server, `lock/${lock}`, { initScript: slowDownAnswers });
  context.after(() => page.context().close());
  const holders = page.getByRole("table", { name: "Holders" });
  await holders.waitFor();
  return { page, holders, token };
}

test("after a slow answer, the user's own change shows without a pause", async (context) => {
  const { page, holders } = await openHeldLock(context, "own");
  await page.getByRole("button", { name: "Force-unlock …" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Reason").fill("stuck");
  await dialog.getByRole("button", { name: "Take the lock" }).click();
  await dialog.getByRole("button", { name: "Close" }).click();
  await holders.waitFor({ state: "detached" });
  assert.deepEqual(page.errors, []);
});

test("after a slow answer, the pause ends within 15 s", async (context) => {
  const { page, holders, token } = await openHeldLock(context, "other");
  await server.ask("DELETE", "/v1/locks/other", {}, { "lock-token": token });
  await page.evaluate(() => window.passTime(15_001));
  await server.take("unrelated"); // its event wakes the view
  await holders.waitFor({ state: "detached" });
  assert.deepEqual(page.errors, []);
});
