// What operators do in the console, by keyboard and by mouse. crates/cli/tests/console/actions.rs runs this on one instance and on a fleet.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { after, afterEach, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import {
  api,
  audit,
  browser,
  DESKTOP,
  fill,
  incidents,
  logIn,
  ODD_NAMES,
  PHONE,
  shows,
  tabTo,
  visit,
  WAIT_MS,
} from "./harness.js";

/** @typedef {import("playwright-core").Locator} Locator */

const { ADMIN_PORTS = "", BINARY = "", FILES, SCREENSHOTS } = process.env;
const INSTANCES = ADMIN_PORTS.split(",").map((port) => `http://127.0.0.1:${port}/`);
const [ADDRESS] = INSTANCES;
const [MARKUP] = ODD_NAMES;
const ORDERS = "topic?virtual_cluster=main&topic=orders";

const page = await logIn(ADDRESS, "operator-token");
const [main, dialog, rows] = [page.locator("main"), page.locator("dialog"), page.locator("tbody tr")];
const job = page.getByRole("region", { name: "Last job of main" });

/** @param {Locator} within @param {string} name */
const button = (within, name, disabled = false) => within.getByRole("button", { name, exact: true, disabled });

/** Presses a button with the keyboard. @param {Locator} within @param {string} name */
async function press(within, name) {
  await tabTo(button(within, name));
  await page.keyboard.press("Enter");
}

/** @param {string} name */
async function confirm(name) {
  await press(dialog, name);
  await dialog.waitFor({ state: "detached" });
}

/** Checks how the page looks. Once is enough, so a fleet skips it. @param {string} name */
async function inspect(name) {
  if (!SCREENSHOTS) return;
  await audit(page);
  await page.screenshot({ path: `${SCREENSHOTS}/${name}.png`, caret: "initial" });
  await page.setViewportSize(PHONE);
  assert.deepEqual(
    await page
      .locator("html, .card")
      .evaluateAll((all) => all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.ariaLabel)),
    [],
  );
  await page.setViewportSize(DESKTOP);
}

/** @param {string} address @returns {Promise<Api.Limits["limits"]>} */
const allLimits = async (address) => (await api(address, "limits")).limits;
/** @param {string} address */
const limits = async (address) => (await allLimits(address)).map((limit) => limit.produce);
/** @param {string} address */
const breakers = async (address) =>
  /** @type {Api.Breakers} */ (await api(address, "breakers")).breakers.map((b) => `${b.name} ${b.side} ${b.state}`);
/** The topics on the new cluster. @param {string} address */
const moved = async (address) =>
  /** @type {Api.Migrations} */ (await api(address, "virtual-clusters/main/migrations")).topics
    .filter((t) => t.cluster === "new")
    .map((t) => t.topic);

/** Waits until each instance has this state. @template T @param {(address: string) => Promise<T>} read @param {T} expected */
async function becomes(read, expected, instances = INSTANCES) {
  const deadline = Date.now() + WAIT_MS;
  for (const address of instances) {
    while (!isDeepStrictEqual(await read(address), expected) && Date.now() < deadline) await pause(100);
    assert.deepEqual(await read(address), expected);
  }
}

let hasFailed = false;

/** A test that builds on those before it. A failure prints the page. @param {string} name @param {() => Promise<void>} run */
const step = (name, run) =>
  test(name, async (t) => {
    if (hasFailed) return t.skip("an earlier step has failed");
    await run().catch(async (error) => {
      hasFailed = true;
      t.diagnostic(await main.innerText());
      throw error;
    });
  });

afterEach(async () => {
  assert.equal(await page.locator("main img").count(), 0);
  await page.keyboard.press("Escape");
  assert.deepEqual(incidents.splice(0), []);
});
after(() => browser.close());

step("a limit is set only after a dry run of the same values, and throttles", async () => {
  await visit(page, "traffic");
  await press(main, "Set limit…");
  await fill(dialog, { Topic: "orders", Produce: "5\n" });
  await shows(dialog.getByRole("alert"), "produce", "5MB/s");
  await page.keyboard.type("kB/s\n");
  await shows(dialog, "from 5.0 MB/s to 5.0 kB/s", /Topicsorders/, /Clientscheckout(?!,)/);
  await fill(dialog, { Burst: "100ms" });
  await button(dialog, "Set limit", true).waitFor();
  await page.keyboard.press("Enter");
  await shows(dialog, "burst of 100ms");
  await inspect("limit");
  assert.deepEqual(await limits(ADDRESS), [5e6]);

  await confirm("Set limit");

  await becomes(limits, [5e3, 5e6]);
  await becomes(async (address) => (await allLimits(address))[0].throttled > 0, true, [ADDRESS]);
});

step("a limit is changed with the mouse", async () => {
  await button(rows.filter({ hasText: "command" }), "Change…").click();
  await dialog.getByLabel("Produce").fill("2MB/s");
  await button(dialog, "Dry run").click();
  await button(dialog, "Set limit").click();
  await becomes(limits, [2e6, 5e6]);
  await dialog.waitFor({ state: "detached" });
});

step("a topic migrates from its page, unless the dry run refuses", async () => {
  await visit(page, ORDERS);
  await press(main, "Migrate…");
  await press(dialog, "Dry run");
  await shows(dialog, "refused", "topic orders");
  await button(dialog, "Migrate", true).waitFor();
  await fill(dialog, { "Create missing": " \n" });
  await shows(dialog, "nothing has changed", "can move from old to new");
  await inspect("migrate");
  assert.deepEqual(await moved(ADDRESS), []);

  await confirm("Migrate");

  await shows(job, "done", "moved from old to new");
  await becomes(moved, ["orders"]);
});

step("a breaker opens for a client whose name is markup", async () => {
  await visit(page, "traffic");
  await press(main, "Open breaker…");
  await fill(dialog, { "Client id": `${MARKUP}*`, Side: "C", Duration: "1h", Reason: `${MARKUP}\n` });
  await shows(dialog, "opens for consumers, for 1h", "no records", `Clients${MARKUP}-1`);
  assert.deepEqual(await breakers(ADDRESS), []);

  await confirm("Open breaker");

  await becomes(breakers, [`${MARKUP}* consume hold`]);
  await shows(rows, MARKUP, "hold");
  await inspect("rules");
});

step("Escape after a dry run changes nothing, and gives the focus back", async () => {
  await press(main, "Open breaker…");
  await fill(dialog, { Topic: "orders", Duration: "10m", Reason: "bad deployment\n" });
  await shows(dialog, "opens for producers", "checkout");
  await inspect("breaker");
  await page.keyboard.press("Escape");
  await shows(page.locator("button:focus"), "Open breaker…");
  assert.equal((await breakers(ADDRESS)).length, 1);
});

step("the command line has the same dry runs", async () => {
  writeFileSync(`${FILES}/token`, "operator-token");
  const common = ["--dry-run", "--admin", new URL(ADDRESS).host, "--token-file", `${FILES}/token`];
  for (const [expected, ...args] of [
    ['matching clients: "billing-1"\n', "limit", "set", "--topic", "orders", "--fetch", "1kB/s"],
    ["to 5.0 MB/s", "limit", "remove", "--topic", "orders"],
    ['matching topics:  "orders"\n', "breaker", "open", "--cluster", "new", "--mode", "refuse"],
    ["no longer holds consumers", "breaker", "close", `${MARKUP}*`],
  ]) {
    const output = execFileSync(BINARY, [...args, ...common], { encoding: "utf8", stdio: "pipe" });
    assert(output.includes(expected) && output.includes("nothing has changed"), output);
  }
  assert.deepEqual([await limits(ADDRESS), await breakers(ADDRESS)], [[2e6, 5e6], [`${MARKUP}* consume hold`]]);
});

step("the picture shows where the offsets of a migrated topic are", async () => {
  await visit(page, ORDERS);
  await shows(rows, /old0–[\d,]+: consumers read here.*new[1-9][\d,]*–[\d,]+: consumers read here/);
  await shows(rows, "retention.ms", "24 h", "set on the topic");
  await inspect("offsets");
});

step("an evacuation shows its progress", async () => {
  await visit(page, "migrations");
  await press(main, "Evacuate…");
  await fill(dialog, { "Seconds between": "3600s\n" });
  await shows(dialog.getByRole("alert"), "whole number");
  await page.keyboard.press("Backspace");
  await fill(dialog, { "Create missing": " \n" });
  await shows(dialog, "nothing has changed", "invoicescan move", "paymentscan move");
  assert.deepEqual(await moved(ADDRESS), ["orders"]);

  await confirm("Evacuate");

  await shows(job, "running", "invoicesmoved from old to new");
  await job.getByRole("progressbar").waitFor();
  await becomes(moved, ["invoices", "orders"]);
  await inspect("migrations");
});

step("a viewer sees rules and jobs, but no users or audit log, and cannot act", async () => {
  const viewer = await logIn(ADDRESS, "viewer-token");
  const offered = {
    traffic: ["Open breaker…", "Close…", "Set limit…", "Change…", "Remove…"],
    migrations: ["Migrate…", "Evacuate…", "Cancel job…", "Move back…", "Retire…"],
    [ORDERS]: ["Migrate…"],
  };
  for (const [path, names] of Object.entries(offered)) {
    await visit(viewer, path);
    await shows(viewer.locator("main"), ...names);
    assert.deepEqual(await viewer.locator("button:enabled", { hasText: "…" }).allInnerTexts(), []);
  }
  for (const path of ["access", "audit"]) {
    await visit(viewer, path);
    await shows(viewer.locator("main"), "needs the role operator");
  }
  assert.doesNotMatch(await viewer.getByRole("navigation", { name: "Pages" }).innerText(), /Access|Audit/);
  await viewer.close();
  for (const path of ["limits/set", "limits/remove", "breakers/open", "breakers/close", "migrations", "migrations/cancel"]) {
    const options = { method: "POST", headers: { Authorization: "Bearer viewer-token" }, body: '{"topic":"orders"}' };
    assert.equal((await fetch(`${ADDRESS}v1/virtual-clusters/main/${path}`, options)).status, 403, path);
  }
});

step("a cancelled evacuation leaves the other topics, and has a way back", async () => {
  await press(job, "Cancel job…");
  await shows(dialog, "Evacuate old to new", "ends before it changes another topic");
  await confirm("Cancel job");
  await shows(job, "cancelled");
  await press(job, "Move all back…");
  await shows(dialog, "invoicescan move from new to old");
  assert.deepEqual(await moved(ADDRESS), ["invoices", "orders"]);

  await confirm("Move back");

  await shows(job, "Move invoices back", "done");
  await becomes(moved, ["orders"]);
});

step("a topic in use moves back", async () => {
  await press(rows.filter({ hasText: "orders" }), "Move back…");
  await shows(dialog, "orderscan move from new to old");
  await confirm("Move back");
  await shows(job, "Move orders back", "done");
  await becomes(moved, []);
});

step("an empty former cluster is retired", async () => {
  await press(rows.filter({ hasText: "invoices" }), "Retire…");
  await shows(dialog, "can be retired");
  await confirm("Retire");
  await shows(job, "done", "is retired");
});

step("the overview's warning leads to the breaker, which closes", async () => {
  await visit(page, "");
  await page.getByRole("link", { name: `Circuit breaker ${MARKUP}* is open` }).press("Enter");
  await press(main, "Close…");
  await shows(dialog, `Breaker ${MARKUP}* closes`);
  assert.equal((await breakers(ADDRESS)).length, 1);
  await confirm("Close breaker");
  await becomes(breakers, []);
  await shows(main, "No circuit breakers");
});

step("a removed limit gives way to that of the file", async () => {
  await press(main, "Remove…");
  await shows(dialog, "to 5.0 MB/s");
  assert.deepEqual(await limits(ADDRESS), [2e6, 5e6]);
  await confirm("Remove limit");
  await becomes(limits, [5e6]);
});

step("each action is in the audit log once, and on its page", async () => {
  const lines = readFileSync(`${FILES}/audit.log`, "utf8")
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  const done = lines.filter((line) => line.status < 300 && !line.asked.dry_run);
  assert(done.every((line) => line.user === "alice" && line.agent === "web console"));
  const verbs = done.map((line) => line.request.split("/").pop().replace("migrations", line.asked.action));
  assert.equal(verbs.join(" "), "set set move open evacuate cancel back back retire close remove");
  await visit(page, "audit");
  await shows(rows.first(), "alice", "limits/remove", "done");
  await shows(rows.nth(1), "limits/remove", "dry run");
  await shows(rows, "breakers/open", MARKUP);
  await inspect("audit-log");
  await page.keyboard.type("/victor");
  await shows(rows.first(), "victor", "needs the role operator");
});

test("another instance shows these clients, their advice and these actions", { skip: INSTANCES.length < 2 }, async () => {
  const [other, { fleet }] = [await logIn(INSTANCES[1], "operator-token"), await api(ADDRESS, "status")];
  const lists = { clients: "checkout", connections: "127.0.0.1", audit: "limits/remove" };
  for (const [path, text] of Object.entries(lists)) {
    await visit(other, path);
    await shows(other.locator("main"), "in the whole fleet");
    await shows(other.locator("tr"), text, fleet.instance);
    if (path === "clients") await shows(other.getByRole("region", { name: "Advice" }), "set acks=all", fleet.instance);
    if (SCREENSHOTS) await other.screenshot({ path: `${SCREENSHOTS}/fleet-${path}.png`, caret: "initial" });
  }
  await visit(other, ORDERS);
  await button(other.locator("main"), "Open breaker…").click();
  await button(other.locator("dialog"), "Dry run").click();
  await shows(other.locator("dialog"), "Clientscheckout");
  await other.close();
});
