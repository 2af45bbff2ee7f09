// Takes those pictures of a busy cluster that the manual links, such as docs/ui/locks-phone-dark.png.
// Given the start of a view's name, it takes that view instead: light and dark, on a desk and on a phone.

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { launch, openPage } from "./browser.mjs";
import { deploy, PREFIX } from "./deployments.mjs";
import { Server } from "./servers.mjs";
import { open, trade } from "./shop.mjs";

const [, , folder, only] = process.argv;
const MANUAL = ["README.md", ...readdirSync("docs", { recursive: true }).filter((name) => name.endsWith(".md")).map((name) => `docs/${name}`)]
  .map((path) => readFileSync(path, "utf8")).join("\n");
const pagesFor = (view, pages) => pages.filter(([name]) => (only ? view.startsWith(only) : MANUAL.includes(`ui/${view}-${name}.png`)));
const SIZES = { desktop: { width: 1280, height: 800 }, phone: { width: 390, height: 844 } };
const TRADE_MS = Number(process.env.TRADE_MS ?? 240_000);
const RANGE = `from=${Math.round(TRADE_MS / 1000) + 15}s`;
const VIEWS = { overview: `overview?${RANGE}`, cluster: "cluster", locks: "locks", lock: "lock/deploy%2Fstorefront", force: "lock/deploy%2Fstorefront", waits: "waits", limit: "limit/builds-per-repo", queue: "queue/mails", sessions: "sessions", events: "events", gone: "locks" };

const server = await new Server({ port: Number(process.env.TENURE_UI_PORT ?? 17160), servers: 3 }).start();
const browser = await launch();
let isOver = false;
try {
  await open(server);
  const pages = [];
  for (const colorScheme of ["light", "dark"]) {
    for (const [size, viewport] of Object.entries(SIZES)) {
      pages.push([`${size}-${colorScheme}`, await openPage(browser, server, "cluster", { viewport, colorScheme, reducedMotion: "reduce" })]);
    }
  }
  const trades = trade(server, () => isOver);
  const began = Date.now();
  await Promise.all([deploy(server, TRADE_MS), setTimeout(TRADE_MS)]);
  const moment = new Date(Math.round((began + 0.42 * TRADE_MS) / 1000) * 1000).toISOString();
  await takeHistory(pages, "timeline", `prefix=${PREFIX}&at=${moment}`, ".history-figures");
  await takeHistory(pages, "history", "prefix=", ".history-charts");
  for (const [view, route] of Object.entries(VIEWS)) {
    const wanted = pagesFor(view, pages);
    if (!wanted.length) continue;
    for (const [, page] of wanted) {
      await page.evaluate((to) => (location.hash = `#/${to}`), route);
      await page.locator("main table").first().waitFor();
      // A view may need several answers.
      await page.locator("main .soon").first().waitFor({ state: "detached" });
      if (view === "locks") await page.getByRole("navigation", { name: "Folders", exact: true }).waitFor();
      if (view === "overview") await page.locator('.history[aria-busy="false"] .history-charts').waitFor();
      if (view === "queue") await page.getByRole("table", { name: "Channels" }).waitFor();
    }
    if (view === "gone") {
      isOver = true;
      await trades;
      server.kill(1);
    }
    for (const [name, page] of wanted) {
      if (view === "gone") await page.getByText("has not answered since").waitFor();
      if (view === "force") {
        await page.getByRole("button", { name: "Force-unlock" }).click();
        await page.getByText("The holder loses").waitFor();
      }
      await page.mouse.move(0, 0);
      await page.screenshot({ path: `${folder}/${view}-${name}.png` });
      if (view === "force") await page.keyboard.press("Escape");
      if (page.errors.length) console.error(name, view, page.errors.splice(0));
    }
  }
} finally {
  isOver = true;
  await browser.close();
  await server.remove();
}

/// Takes a picture of the page History. On a desk it ends below the part `last`.
async function takeHistory(pages, view, query, last) {
  await Promise.all(pagesFor(view, pages).map(async ([name, page]) => {
    await page.evaluate((hash) => (location.hash = hash), `#/history?${RANGE}&${query}`);
    await page.locator(query.includes("at=") ? ".holders-at table" : ".timeline-hold.others").first().waitFor();
    await page.locator('.history[aria-busy="false"] .history-charts').waitFor();
    await page.locator('.timeline[aria-busy="false"] .timeline-bar').first().waitFor();
    const { y, height } = await page.locator(last).boundingBox();
    const whole = { fullPage: true, clip: { x: 0, y: 0, width: SIZES.desktop.width, height: y + height + 13 } };
    await page.screenshot({ path: `${folder}/${view}-${name}.png`, ...(name.startsWith("desktop") && whole) });
  }));
}
