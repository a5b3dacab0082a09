// The figures of a fleet's console against the counts of its clients, which this script plays. crates/cli/tests/console/figures.rs runs this.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { after, afterEach, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { audit, browser, control, incidents, logIn, shows, visit, WAIT_MS } from "./harness.js";

/** @typedef {{ admin: number, port: number, pid: number }} Instance */
/** @typedef {{ instance: Instance, at: number, counts: Record<string, number> }} Answer */

const { FILES, SCENE = "", SCREENSHOTS } = process.env;
/** The standby is down, and has all records so far. @type {{ instances: Instance[], positions: number[][], unread: number }} */
const { instances, positions, unread } = JSON.parse(SCENE);
/** Each instance gets a connection for each API: the pause after an answer, and where that has the length of the topic's name. */
const ROLES = [
  { api: "Produce", request: readFileSync(`${FILES}/Produce`), pauseMs: 40, nameAt: 12 },
  { api: "Fetch", request: readFileSync(`${FILES}/Fetch`), pauseMs: 90, nameAt: 16 },
];
const FIGURES = ["Produce", "Fetch", "Refused", "From clients", "To clients"];
/** Rates cover different seconds. Without one instance they are a third lower. */
const TOLERANCE = 0.15;
const WINDOW_MS = 4000;

/** @type {Answer[]} */
const answers = [];
const pages = [await logIn(address(0), "operator-token"), await logIn(address(1), "viewer-token")];
const [page] = pages;
const chain = page.getByRole("region", { name: "main", exact: true });
/** Produce requests that may have been written without an acknowledgement. */
let uncertain = 0;
let stopClients = async () => {};

afterEach(() => assert.deepEqual(incidents.splice(0), []));
after(() => Promise.all([stopClients(), browser.close()]));

/** @param {number} instance */
function address(instance) {
  return `http://127.0.0.1:${instances[instance].admin}/`;
}

/** @param {Instance[]} served */
function startClients(served) {
  const stop = new AbortController();
  const clients = served.flatMap((instance) => ROLES.map((role) => play(instance, role, stop.signal)));
  stopClients = async () => {
    stop.abort();
    await Promise.all(clients);
  };
}

/** An instance closes its connections if a busy machine costs it its lease.
 * @param {Instance} instance @param {(typeof ROLES)[number]} role @param {AbortSignal} stop */
async function play(instance, role, stop) {
  while (!stop.aborted) {
    await repeatRequest(instance, role, stop).catch(() => {
      if (role.api === "Produce") uncertain++;
      return pause(role.pauseMs);
    });
  }
}

/** @param {Instance} instance @param {(typeof ROLES)[number]} role @param {AbortSignal} stop */
async function repeatRequest(instance, { api, request, pauseMs, nameAt }, stop) {
  const socket = connect(instance.port, "127.0.0.1");
  let answer = Buffer.alloc(0);
  socket.write(request);
  for await (const chunk of socket) {
    answer = Buffer.concat([answer, chunk]);
    if (answer.length < 4 || answer.length < 4 + answer.readInt32BE(0)) continue;
    // The error code follows the topic's name, the number of partitions, and the partition.
    const isRefused = answer.readInt16BE(nameAt + 2 + answer.readInt16BE(nameAt) + 8) !== 0;
    if (isRefused && api === "Produce") uncertain++;
    const counts = { [isRefused ? "Refused" : api]: 1, "From clients": request.length, "To clients": answer.length };
    answers.push({ instance, at: performance.now(), counts });
    answer = Buffer.alloc(0);
    await pause(pauseMs);
    if (stop.aborted) return;
    socket.write(request);
  }
  throw new Error("the connection was closed");
}

/** Waits until `fault` finds none. @param {() => Promise<string | false>} fault */
async function until(fault) {
  const deadline = performance.now() + WAIT_MS;
  for (let found = await fault(); found; found = await fault()) {
    assert(performance.now() < deadline, found);
    await pause(250);
  }
}

/** @param {Answer[]} some @param {string} figure */
const sum = (some, figure) => some.reduce((total, { counts }) => total + (counts[figure] ?? 0), 0);

/** @param {string} text such as `Produce 1.2K` or `To clients 48 kB` */
function parsed(text) {
  const [, digits, prefix] = text.match(/([\d.]+) ?([kM]?)/i) ?? [];
  return Number(digits) * 1000 ** ["", "k", "m"].indexOf(prefix?.toLowerCase());
}

/** Waits until a page has the rates that the clients of these instances count. @param {import("./harness.js").Page} shown @param {Instance[]} of */
function untilRatesAgree(shown, of) {
  return until(async () => {
    const texts = await shown.getByRole("region", { name: "Traffic of main" }).locator(".key").allInnerTexts();
    const recent = answers.filter(({ instance, at }) => of.includes(instance) && at > performance.now() - WINDOW_MS);
    const counted = FIGURES.map((figure) => (sum(recent, figure) * 1000) / WINDOW_MS);
    /** @param {string} figure @param {number} i */
    const agrees = (figure, i) =>
      texts[i]?.startsWith(figure) && Math.abs(parsed(texts[i]) - counted[i]) <= TOLERANCE * counted[i];
    const areAllBusy = of.every((instance) => recent.some((answer) => answer.instance === instance));
    return !(areAllBusy && FIGURES.every(agrees)) && `the page has ${texts}, and the clients count ${counted}`;
  });
}

/** Confirms the open dialog. A leader that changes meanwhile gives no answer, and the command may have been carried out.
 * @param {string} label @param {string} next the button that the command leads to */
async function confirm(label, next) {
  const dialog = page.getByRole("dialog");
  await control(page, label).click();
  await until(async () => {
    if (!(await dialog.count())) return false;
    if (!(await dialog.getByRole("alert").count())) return "the command has no answer";
    const isDone = (await page.locator("button", { hasText: next }).count()) > 0;
    await control(page, isDone ? "Cancel" : label).click();
    return "the command fails";
  });
}

test("a group's page has the offsets that its consumer sees, and a lag without the gap", async () => {
  await visit(page, "group?virtual_cluster=main&group=billing");
  const rows = page.getByRole("region", { name: "Positions" }).locator("tbody tr");
  for (const [partition, offsets] of positions.entries()) {
    const [committed, end] = offsets.map((offset) => offset.toLocaleString("en"));
    await shows(rows.nth(partition), new RegExp(`serving${committed}\\d+ on secondary${end}\\d+ on secondary`));
  }
  await shows(page.locator(".stats"), new RegExp(`^Lag${unread}Unread on other clusters0`));
});

test("the first page of each instance has the connections and rates of all clients", async () => {
  await visit(page, "");
  startClients(instances);
  for (const shown of pages) {
    await shows(shown.locator(".station"), /^6 connections\s*3 instances$/);
    await untilRatesAgree(shown, instances);
  }
  if (SCREENSHOTS) await page.screenshot({ path: `${SCREENSHOTS}/fleet-overview.png`, fullPage: true, caret: "initial" });
});

test("it counts the healthy brokers of each cluster", async () => {
  await shows(chain.locator(".station"), "secondary", "serving", "3 of 3 healthy");
  await shows(chain.locator(".station"), "primary", "no quorum", "0 of 3 healthy");
});

test("the copy lacks the records that were acknowledged since its cluster went down", async () => {
  await stopClients();
  const acknowledged = sum(answers, "Produce");
  assert(acknowledged > 0);
  for (const shown of pages) {
    await shows(shown.locator(".station"), /^0 connections\s*3 instances$/);
    await shows(shown.locator(".glance"), "Recordsunprotected");
    await until(async () => {
      const text = await shown.getByText(/^primary lacks/).innerText();
      const excess = parsed(text.replace(",", "")) - acknowledged;
      return !(excess >= 0 && excess <= uncertain) && `${text}; acknowledged: ${acknowledged}, uncertain: ${uncertain}`;
    });
  }
});

test("an operator holds and resumes failover, and another instance shows it", async () => {
  const other = pages[1];
  await control(page, "Hold failover…").click();
  await page.getByLabel("Reason").fill("<b>rack 3</b>");
  await confirm("Hold", "Resume failover…");

  await shows(other.locator(".glance"), "held for maintenance: <b>rack 3</b>", "alice");
  await shows(other.getByRole("status"), "Automatic failover of main is held");
  assert(await control(other, "Resume failover…").isDisabled());
  await audit(other);

  await control(page, "Resume failover…").click();
  await confirm("Resume", "Hold failover…");
  await control(other, "Hold failover…").waitFor();
});

test("it names an instance that does not answer, and counts the others", async () => {
  const others = instances.slice(0, 2);
  startClients(others);

  process.kill(instances[2].pid, "SIGSTOP");

  await shows(page.getByRole("status"), /Traffic is incomplete: instance \S+ is missing: no answer/);
  await shows(page.locator(".station"), /^4 connections\s*2 of 3 instances$/);
  await untilRatesAgree(page, others);
});
