// Takes those pictures of a company's day that the manual links, such as docs/ui/locks-phone-dark.png.
// Given the start of a view's name, it takes that view instead: light and dark, on a desk and on a phone.

import { readdirSync, readFileSync } from "node:fs";
import { launch, openPage } from "./browser.mjs";
import { BLOCKED, INCIDENT, startCompany, timeOfDay } from "./company.mjs";

const [, , folder, only] = process.argv;
const MANUAL = ["README.md", ...readdirSync("docs", { recursive: true }).filter((name) => name.endsWith(".md")).map((name) => `docs/${name}`)]
  .map((path) => readFileSync(path, "utf8")).join("\n");
const SIZES = { desktop: { width: 1280, height: 800 }, phone: { width: 390, height: 844 } };
const AROUND_INCIDENT = `from=${timeOfDay("13:30")}&to=${timeOfDay("14:45")}`;
const lockRoute = (lock) => `lock/${encodeURIComponent(lock)}`;

/** The address of each view, the table that appears last in it, and its user. */
const VIEWS = {
  timeline: [`history?prefix=deploy/&${AROUND_INCIDENT}`, "Past events"],
  history: ["history?from=3h", "Past events"],
  lock: [`${lockRoute(INCIDENT.lock)}?${AROUND_INCIDENT}&at=14:10`, "Past events"],
  force: [lockRoute(BLOCKED.lock), "Past events"],
  cluster: ["cluster", "Servers"],
  limit: ["limit/builds-per-repo", "Waiting jobs"],
  queue: ["queue/mails?from=3h", "Items"],
  pools: ["pools?labels=env=staging&from=6h", "Past events", "ann"],
  book: ["pools?labels=env=staging", "Devices", "ann"],
  bookings: ["overview", "Long waits", "ann"],
  sessions: ["sessions", "Sessions"],
  events: ["events", "Past events"],
  overview: ["overview", "Stuck items"],
  locks: ["locks", "Locks"],
  waits: ["waits", "Elections"],
  gone: ["locks", "Locks"],
};

const company = await startCompany({ port: Number(process.env.TENURE_UI_PORT ?? 17160), servers: 3 });
let browser;
try {
  browser = await launch();
  for (const view of Object.keys(VIEWS)) {
    const looks = Object.keys(SIZES).flatMap((size) => ["light", "dark"].map((colorScheme) => [size, colorScheme]));
    const wanted = looks.filter((look) => (only ? view.startsWith(only) : MANUAL.includes(`ui/${view}-${look.join("-")}.png`)));
    const pages = [];
    for (const look of wanted) pages.push([look.join("-"), await openView(view, ...look)]);
    if (view === "gone" && pages.length) company.kill(1);
    for (const [look, page] of pages) {
      if (view === "gone") await page.getByText("has not answered since").waitFor();
      await page.screenshot({ path: `${folder}/${view}-${look}.png`, ...(view === "timeline" && await downToFigures(page)) });
      if (page.errors.length) console.error(view, look, page.errors);
      await page.context().close();
    }
  }
} finally {
  await browser?.close();
  await company.remove();
}

/** Opens a page, and waits until it shows all of a view. */
async function openView(view, size, colorScheme) {
  const [route, lastTable, user] = VIEWS[view];
  const page = await openPage(browser, company, route, { viewport: SIZES[size], colorScheme, reducedMotion: "reduce", timezoneId: "UTC", extraHTTPHeaders: company.users[user] });
  await page.getByRole("table", { name: lastTable, exact: true }).waitFor();
  await page.waitForFunction(() => !document.querySelector('main .soon, main [aria-busy="true"]'));
  if (route === "locks") await page.getByRole("navigation", { name: "Folders", exact: true }).waitFor();
  if (view === "overview") await page.getByRole("row", { name: BLOCKED.lock }).first().waitFor();
  if (view === "pools" && size === "desktop") await page.setViewportSize({ ...SIZES.desktop, height: 748 });
  if (view === "overview") await page.getByText("set by rita").waitFor();
  if (view === "bookings") await page.getByRole("list", { name: "Your bookings" }).waitFor();
  if (route === "overview") await page.getByRole("list", { name: "Free devices" }).waitFor();
  if (view === "book") {
    await page.getByRole("button", { name: "Book …" }).click();
    await page.getByLabel("Reason").fill("checkout tests");
  }
  if (view === "force") {
    await page.getByRole("button", { name: "Force-unlock" }).click();
    await page.getByText("The holder loses").waitFor();
    await page.mouse.move(0, 0);
  }
  return page;
}

/** The options for a picture that ends below the figures. */
async function downToFigures(page) {
  const { y, height } = await page.getByRole("region", { name: "Statistics" }).boundingBox();
  return { fullPage: true, clip: { x: 0, y: 0, width: page.viewportSize().width, height: y + height + 13 } };
}
