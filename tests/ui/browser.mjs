// A browser without a window, which connects only to our servers.

import { chromium } from "playwright-core";

/// A website whose name leads to this machine.
export const WEBSITE = "website.example";
const FLAGS = [`--host-resolver-rules=MAP ${WEBSITE} 127.0.0.1`, "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];

export const launch = () => chromium.launch({ executablePath: process.env.CHROMIUM, args: FLAGS });

/// A page of the dashboard that hears of events. Whatever its console complains of, or breaks its own policy, is an error. With
/// `hasClock` the test may let time pass. `initScript` runs before the page's own scripts. A server with a clock of its own
/// gives the page its time.
export async function openPage(browser, server, view, { hasClock, initScript, ...options } = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, ...options });
  const page = await context.newPage();
  page.errors = [];
  if (hasClock || server.clock) await page.clock.install({ time: server.clock?.now() });
  if (initScript) await page.addInitScript(initScript);
  page.on("pageerror", (error) => page.errors.push(error.message));
  page.on("console", (message) => {
    const isRefused = message.text().startsWith("Failed to load resource");
    if (message.type() === "error" && !isRefused) page.errors.push(message.text());
  });
  await page.goto(`${server.base}/ui#/${view}`);
  await page.locator(".pulse.live").waitFor();
  return page;
}
