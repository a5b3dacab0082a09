// Measures what an open console and the readiness checks cost a process. crates/cli/tests/console/cost.rs runs this.

import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { api, browser, open, settled, visit } from "./harness.js";

const [port, pid] = process.argv.slice(2);
const ADDRESS = `http://127.0.0.1:${port}/`;
const { CONFIG = "" } = process.env;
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

/** Resident memory, and its peak. */
function memory() {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const [now, peak] = ["VmRSS:", "VmHWM:"].map((key) => Math.round(Number.parseInt(status.split(key)[1], 10) / 1024));
  return `${now} MiB, at most ${peak} MiB`;
}

const closed = await load();
console.log(`without a console and readiness: ${closed.toFixed(2)} % of a core, ${memory()}`);
const page = await open(ADDRESS);
await settled(page);
for (const path of ["", "topics", "groups", "clients"]) {
  await visit(page, path);
  await page.reload();
  await settled(page);
  const loaded = Math.round(await page.evaluate(() => performance.now()));
  console.log(`${path || "overview"}: loaded in ${loaded} ms, ${((await load()) - closed).toFixed(2)} % more`);
}
const wide = (/** @type {string} */ kind) => `${kind}?virtual_cluster=main&${kind}=wide`;
const others = ["migrations", "traffic", "access", "audit", "configuration", "virtual-cluster?virtual_cluster=main"];
for (const path of ["groups?offset=4950", "topics?search=99", ...others, wide("group"), wide("topic")]) {
  const begun = performance.now();
  await visit(page, path);
  const [ms, rows] = [Math.round(performance.now() - begun), await page.locator("tbody tr").count()];
  console.log(`${path}: ${rows} rows in ${ms} ms`, ...(await page.getByRole("alert").allInnerTexts()));
}
await browser.close();

console.log(`before readiness: ${memory()}`);
writeFileSync(CONFIG, readFileSync(CONFIG, "utf8").replace("enabled: false", "enabled: true"));
process.kill(Number(pid), "SIGHUP");
for (const phase of ["first", "later"]) {
  const more = ((await load()) - closed).toFixed(2);
  /** @type {Api.Readiness} */
  const { verdict, chains } = await api(ADDRESS, "readiness");
  console.log(
    `${phase} rounds of readiness: ${more} % more, ${memory()}; ${verdict}`,
    ...chains[0].findings.map((f) => f.problem),
  );
}
