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

/** Runs in the page. An answer that names the holder seems to take a minute. From then on, only `passTime` moves the clock of the pauses. */
function slowDownAnswers() {
  const [realFetch, realNow] = [window.fetch, performance.now.bind(performance)];
  let time;
  performance.now = () => time ?? realNow();
  window.passTime = (ms) => (time = performance.now() + ms);
  window.fetch = async (address, options) => {
    const answer = await realFetch(address, options);
    if (address.includes("/locks/-") && !options.method && (await answer.clone().text()).includes("carol")) window.passTime(60_000);
    return answer;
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
  for (const label of ["Reason", "Your name"]) await dialog.getByLabel(label).fill("dan");
  await dialog.getByRole("button", { name: "Force-unlock" }).click();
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
