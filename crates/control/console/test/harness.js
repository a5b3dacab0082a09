// A browser on the console. It notes script errors, violations of the content security policy, and foreign requests.

import assert from "node:assert/strict";
import axe from "axe-core";
import { chromium } from "playwright-core";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("playwright-core").Locator} Locator */

export const ODD_NAMES = ["<img src=x onerror=alert(1)>", "=cmd()"];
export const WAIT_MS = Number(process.env.WAIT_MS ?? 120_000);
export const DESKTOP = { width: 1280, height: 860 };
export const PHONE = { width: 390, height: 844 };

/** @type {string[]} */
export const incidents = [];

export const browser = await chromium.launch({
  executablePath: process.env.POINTSMAN_CHROMIUM,
  args: [
    "--disable-gpu",
    "--disable-quic",
    "--disable-lcd-text",
    "--font-render-hinting=none",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
  ],
});

/** @param {string} address */
export async function open(address) {
  const page = await browser.newPage({ viewport: DESKTOP });
  page.setDefaultTimeout(WAIT_MS);
  page.on("pageerror", (error) => incidents.push(error.stack ?? error.message));
  page.on(
    "console",
    (line) => line.type() === "error" && !line.text().startsWith("Failed to load") && incidents.push(line.text()),
  );
  page.on("request", (request) => request.url().startsWith(address) || incidents.push(`request for ${request.url()}`));
  // For work on the pages without a new build.
  if (process.env.CONSOLE_FROM_SOURCE)
    await page.route(/\/console\/./, (route) => route.fulfill({ path: `src/${route.request().url().split("/console/")[1]}` }));
  await page.goto(address);
  return page;
}

/** @param {string} address @param {string} token */
export async function logIn(address, token) {
  const page = await open(address);
  await page.getByLabel("Password or token").fill(token);
  await page.keyboard.press("Enter");
  await page.getByRole("navigation").waitFor();
  await settled(page);
  return page;
}

/** Waits until the page has loaded all that it shows. @param {Page} page */
export const settled = (page) => page.locator("main:has(h1):not(:has([aria-busy]))").waitFor();

/** @param {Page} page @param {string} path what follows `#/` */
export async function visit(page, path) {
  await page.evaluate(async (hash) => {
    if (location.hash === hash) return;
    location.hash = hash;
    await new Promise((changed) => addEventListener("hashchange", () => setTimeout(changed), { once: true }));
  }, `#/${path}`);
  await settled(page);
}

/** Waits until one of these elements has all texts. @param {Locator} elements @param {(string | RegExp)[]} texts */
export const shows = (elements, ...texts) =>
  texts
    .reduce((found, hasText) => found.filter({ hasText }), elements)
    .first()
    .waitFor();

/** @param {Page} page @param {string | RegExp} name */
export const control = (page, name) =>
  page
    .getByRole("link", { name, exact: true })
    .or(page.getByRole("button", { name, exact: true }))
    .first();

/** Moves the focus to an element with the keyboard. @param {Locator} element */
export async function tabTo(element, key = "Tab") {
  const found = await element.elementHandle();
  for (let presses = 0; presses < 60; presses++) {
    if (await found?.evaluate((node) => node.matches(":focus-visible"))) return;
    await element.page().keyboard.press(key);
  }
  assert.fail(`${key} does not reach ${element}`);
}

/** Fills a form with the keyboard alone. A space ticks a box. @param {Locator} form @param {Record<string, string>} texts by label */
export async function fill(form, texts) {
  const { keyboard } = form.page();
  for (const [label, text] of Object.entries(texts)) {
    await tabTo(form.getByLabel(new RegExp(`^${label}`)).first());
    await keyboard.type(text);
  }
}

/** Asks the admin API as an operator, which must succeed. @param {string} address @param {string} path @param {object} [body] */
export async function api(address, path, body) {
  const headers = { Authorization: "Bearer operator-token", Connection: "close" };
  const response = await fetch(`${address}v1/${path}`, { headers, method: body ? "POST" : "GET", body: JSON.stringify(body) });
  const text = await response.text();
  assert(response.ok, text);
  return JSON.parse(text);
}

/** Fails at a serious or critical finding of axe. @param {Page} page @param {import("axe-core").RunOptions} [options] */
export async function audit(page, options) {
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  const all = JSON.stringify({ resultTypes: ["violations"], preload: false, ...options });
  /** @type {import("axe-core").Result[]} */
  const violations = await page.evaluate(`axe.run(${all}).then((results) => results.violations)`);
  const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
  assert.deepEqual(
    serious.map(({ id, nodes }) => `${page.url()}: ${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
    [],
  );
}
