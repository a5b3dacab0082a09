// Measures the CPU time of a process with and without an open console. crates/cli/tests/console/cost.rs runs this.

import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { browser, open, settled, visit } from "./harness.js";

const [port, pid] = process.argv.slice(2);
const SECONDS = Number(process.env.COST_SECONDS ?? 30);

/** User and system time in hundredths of a second. */
function ticks() {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ");
  return Number(fields[11]) + Number(fields[12]);
}

/** Percent of a core. */
async function load() {
  await pause(5000);
  const before = ticks();
  await pause(SECONDS * 1000);
  return (ticks() - before) / SECONDS;
}

const closed = await load();
console.log(`without a console: ${closed.toFixed(2)} % of a core`);
const page = await open(`http://127.0.0.1:${port}/`);
await settled(page);
for (const path of ["", "topics", "groups", "clients"]) {
  await visit(page, path);
  await page.reload();
  await settled(page);
  const loaded = Math.round(await page.evaluate(() => performance.now()));
  console.log(`${path || "overview"}: loaded in ${loaded} ms, ${((await load()) - closed).toFixed(2)} % more`);
}
const wide = (/** @type {string} */ kind) => `${kind}?virtual_cluster=main&${kind}=wide`;
for (const path of ["groups?offset=4950", "topics?search=99", "migrations", wide("group"), wide("topic")]) {
  const begun = performance.now();
  await visit(page, path);
  const [ms, rows] = [Math.round(performance.now() - begun), await page.locator("tbody tr").count()];
  console.log(`${path}: ${rows} rows in ${ms} ms`, ...(await page.getByRole("alert").allInnerTexts()));
}
await browser.close();
