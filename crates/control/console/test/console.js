// The console as an operator uses it. crates/cli/tests/console/ sets the stage and runs this.

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { after, afterEach, test } from "node:test";
import { pathToFileURL } from "node:url";
import { gzipSync } from "node:zlib";
import {
  api,
  audit,
  browser,
  control,
  DESKTOP,
  fill,
  incidents,
  ODD_NAMES,
  open,
  PHONE,
  settled,
  shows,
  tabTo,
  visit,
} from "./harness.js";

const { ADMIN_PORT, OPEN_PORT, FLEET, FILES, SCREENSHOTS } = process.env;
const ADDRESS = `http://127.0.0.1:${ADMIN_PORT}/`;
const page = await open(ADDRESS);
const withoutUsers = await open(`http://127.0.0.1:${OPEN_PORT}/`);
await settled(withoutUsers);
await visit(withoutUsers, "switches");
const rows = page.locator("tbody tr");
const dialog = page.getByRole("dialog");

/** @param {string} name */
const screenshot = (name) => page.screenshot({ path: `${SCREENSHOTS}/${name}.png`, caret: "initial" });

/** @param {string} kind @param {string} name */
const detail = (kind, name, virtual_cluster = "main") => `${kind}?${new URLSearchParams({ virtual_cluster, [kind]: name })}`;

/** @returns {Promise<Api.VirtualCluster>} */
async function main() {
  const response = await fetch(`${ADDRESS}v1/status`, { headers: { Authorization: "Bearer viewer-token" } });
  return (await response.json()).virtual_clusters[0];
}

const [failover] = (await main()).switches;
const TIMELINE = `switch?virtual_cluster=main&generation=${failover.generation}&at=${failover.at_ms}`;

afterEach(() => assert.deepEqual(incidents.splice(0), []));
after(() => browser.close());

test("a wrong password is explained, and the right one logs in, by keyboard", async () => {
  await tabTo(page.getByLabel("User"));
  await page.keyboard.type("alice");
  await page.keyboard.press("Tab");
  await page.keyboard.type("correct\n");
  await shows(page.getByRole("alert"), "no user has this password");
  await audit(page);
  await page.keyboard.type(" hörse\n");
  await shows(page.getByRole("contentinfo"), "alice, operator");
});

/** The question, the clicks from the first page, where the answer is, and its words.
 * @type {[string, [(string | RegExp)?, string?], string, ...(string | RegExp)[]][]} */
const QUESTIONS = [
  ["who serves?", [], ".station", "secondary", "serving"],
  ["what was left behind?", [], ".aftermath", "main are served by secondary", /on primary: about \d+ unread records/],
  ["why did it switch?", [], "dd", "primary lost quorum"],
  ["what is unread?", [/records on primary/], "tr", "=cmd()", "primary", /stranded40$/],
  ["which clients use old protocol versions?", ["Clients"], "tbody tr:nth-child(2)", "=cmd()", "old: Fetch v4"],
  ["what would a switch do?", ["Switch…"], "dialog", /Connections[1-9]/, "Topics that differ0", "Switch to primary"],
  ["who uses this topic?", ["Topics", "orders"], "tbody", /billing-1.*consumes.*checkout.*produces/],
  [
    "who leads a partition?",
    ["Topics", "orders"],
    "tr",
    /node \d/,
    "all in sync",
    /primary0–\d+: separate.*secondary0–[\d,]+: consumers/,
  ],
  ["would a failover work?", [], "[aria-label='Failover readiness of main']", /ready.*clients move to primary/, ...ODD_NAMES],
  ["what does a failover lack?", [], "[aria-label='Failover readiness of partners'] details[open]", "blocker", /Remedy\w/],
  ["how long are records kept?", ["Topics", "orders"], "tr", "retention.ms", "7 days", "default"],
  ["which member has a partition?", ["Groups", "billing"], "tr", "billing-1", "orders 0–2"],
  ["who can log in?", ["Access"], "tr", "root", "super user", "SCRAM-SHA-512"],
  ["whose login failed?", ["Audit log"], "tr", "alice", "no user has this password", "refused, 401"],
  ["why was this client refused?", ["Closed connections"], "tr", "127.0.0.1", "this port speaks TLS"],
  ["which certificate expires next?", ["Configuration"], "tbody tr:first-child", "partners.pem", "in 12 days"],
];
for (const [question, clicks, place, ...words] of QUESTIONS) {
  test(`${question} (clicks: ${clicks.length})`, async () => {
    await visit(page, "");
    for (const name of clicks) await control(page, name ?? "").click();
    await shows(page.locator(place), ...words);
    await page.keyboard.press("Escape");
  });
}

test("names stay text on every page that has them", async () => {
  for (const name of ODD_NAMES) {
    const lists = ["topics", "access", "groups", "clients", "traffic", "virtual-cluster?virtual_cluster=main"];
    for (const path of [...lists, TIMELINE, detail("topic", name), detail("group", name)]) {
      await visit(page, path);
      await rows.getByText(name, { exact: true }).first().waitFor();
      assert.equal(await page.locator("main img").count(), 0, path);
    }
  }
});

test("the export of a time line is one file with its steps, plots and names", async () => {
  await visit(page, TIMELINE);
  const [download] = await Promise.all([page.waitForEvent("download"), control(page, "Export as HTML").click()]);
  const file = `${FILES}/${download.suggestedFilename()}`;
  await download.saveAs(file);
  const report = await open(pathToFileURL(file).href);
  const steps = ["Signal", "Verdict", "Fence", "First partition acknowledged", "Last partition acknowledged", "Consumers fetch"];
  await shows(report.locator("main"), "primary lost quorum", ...steps, ...ODD_NAMES);
  assert.equal(await report.locator("img, script, link, a").count(), 0);
  const strokes = await report.locator(".plot path").evaluateAll((paths) => paths.map((path) => getComputedStyle(path).stroke));
  assert.equal(new Set(strokes).size, 3);
  await report.close();
});

test("1,000 topics can be searched and paged by keyboard", async (t) => {
  await visit(page, "");
  await tabTo(control(page, "Topics"), "Shift+Tab");
  const begun = performance.now();
  await page.keyboard.press("Enter");
  await shows(rows, "sensor-000");
  t.diagnostic(`first view of 1,000 topics: ${Math.round(performance.now() - begun)} ms`);
  await page.keyboard.type("/sensor-9");
  await shows(page.locator("main footer"), "1–50 of 100");
  await control(page, "Next").press("Enter");
  await shows(rows, "sensor-999");
});

test("may this principal do that? The answer names the ACL, and goes with its question", async () => {
  await visit(page, "access?search=acme");
  const check = page.getByRole("region", { name: "May this principal do that?" });
  await fill(check, { Principal: "acme", Operation: "WRITE", "Resource name": "acme.prices\n" });
  await shows(check, "Allowed for User:acme", "topic, prefixed");
  await fill(check, { "From address": "192.0.2.7" });
  await check.getByText("Allowed").waitFor({ state: "detached" });
  await page.keyboard.press("Enter");
  await shows(check, "Denied", "User:*");
  await audit(page);
  await screenshot("acl-check");
});

const PAGES = {
  timeline: TIMELINE,
  "virtual-cluster": "virtual-cluster?virtual_cluster=main",
  switches: "switches",
  topics: "topics?search=99",
  topic: detail("topic", "orders"),
  spans: detail("topic", "sensor-000", "telemetry"),
  groups: "groups",
  group: detail("group", "billing"),
  clients: "clients",
  traffic: "traffic",
  access: "access",
  audit: "audit",
  connections: "connections",
  configuration: "configuration",
  overview: "",
};
for (const [name, path] of Object.entries(PAGES)) {
  test(`${name}: no serious finding of axe in light and dark, and it fits a phone`, async () => {
    await page.setViewportSize(DESKTOP);
    await page.emulateMedia({ colorScheme: "light" });
    await visit(page, path);
    assert.deepEqual(await page.locator("[role=alert]:not(.stale)").allInnerTexts(), []);
    await audit(page);
    await screenshot(name);
    await page.emulateMedia({ colorScheme: "dark" });
    await audit(page, { runOnly: ["color-contrast"] });
    if (name === "timeline") await screenshot(`${name}-dark`);
    await page.setViewportSize(PHONE);
    const wide = await page
      .locator("html, .card")
      .evaluateAll((all) => all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.ariaLabel));
    if (name === "overview") await screenshot(`${name}-phone`);
    assert.deepEqual(wide, []);
  });
}

test("a group's lag is plotted over time", async () => {
  await page.setViewportSize(DESKTOP);
  await page.emulateMedia({ colorScheme: "light" });
  await visit(page, detail("group", "=cmd()"));
  await shows(page.getByRole("region", { name: "Lag over time" }), "Unread 40");
  await visit(page, detail("group", "billing"));
  await screenshot("group");
});

test("a viewer cannot command, nor can anybody without users", async () => {
  const options = { method: "POST", headers: { Authorization: "Bearer viewer-token" }, body: '{"to":"primary"}' };
  assert.equal((await fetch(`${ADDRESS}v1/virtual-clusters/main/switch`, options)).status, 403);
  const viewer = await open(ADDRESS);
  await viewer.getByLabel("Password or token").fill("viewer-token");
  await control(viewer, "Log in").click();
  for (const other of [viewer, withoutUsers]) {
    await settled(other);
    await visit(other, "");
    await shows(other.getByRole("contentinfo"), "read-only");
    assert(await control(other, "Switch…").isDisabled());
    await visit(other, "configuration");
    assert(await control(other, "Reload…").isDisabled());
  }
  await viewer.close();
});

test("an operator switches by keyboard, and only the confirmation does it", async () => {
  await page.setViewportSize(DESKTOP);
  await page.emulateMedia({ colorScheme: "light" });
  await visit(page, "virtual-cluster?virtual_cluster=main");
  await tabTo(control(page, "Switch…"));
  await page.keyboard.press("Enter");
  await shows(dialog, "Topics that differ");
  await audit(page);
  await screenshot("dry-run");
  await tabTo(page.getByLabel("Reason"));
  await page.keyboard.insertText(ODD_NAMES[0]);
  await page.keyboard.press("Enter");
  await tabTo(control(page, "Switch to primary"));
  assert.equal((await main()).active, "secondary");

  await page.keyboard.press("Enter");

  await shows(page.locator(".station.set"), "primary");
  await shows(rows, "secondary → primary", ODD_NAMES[0], "alice from 127.0.0.1, web console");
  await control(page, "secondary → primary").press("Enter");
  await shows(rows, "Consumers moved");
  // Now the overview has the reason, and a dry run has the groups that lag on the primary.
  await visit(page, "");
  await shows(page.locator("dd"), ODD_NAMES[0]);
  await control(page, "Switch…").press("Enter");
  await shows(dialog, ...ODD_NAMES);
  await page.keyboard.press("Escape");
});

test("limits, breakers and advice are shown, and the export of usage has no formula", async () => {
  await visit(page, detail("topic", "orders"));
  await shows(rows, "topic=orders", "produce 5 MB/s");
  assert.equal(await rows.filter({ hasText: "topic pay*" }).count(), 0);
  await visit(page, "clients");
  await shows(page.getByRole("region", { name: "Advice" }), "set acks=all", ...ODD_NAMES);
  await visit(page, "traffic");
  await shows(rows, "topic pay*", "closed");
  const [download] = await Promise.all([page.waitForEvent("download"), control(page, "Export as CSV").click()]);
  const csv = readFileSync(await download.path(), "utf8");
  assert(
    ODD_NAMES.every((name) => csv.includes(name)),
    csv,
  );
  assert.doesNotMatch(csv, /(^|,)"?=/m);
});

test("a reset needs a dry run of the same target", async () => {
  await visit(page, detail("group", "=cmd()"));
  await control(page, "Reset offsets…").click();
  for (const target of ["earliest", "latest"]) {
    await page.getByLabel("Continue at").fill(target);
    await dialog.getByRole("button", { name: "Reset", disabled: true }).waitFor();
    await page.keyboard.press("Enter");
    await shows(dialog, "Skipped");
  }
  await shows(dialog.locator("[data-label=Skipped]"), "40");
  await audit(page);
  await screenshot("reset");
  await control(page, "Reset").click();
  await shows(page.getByRole("status"), "reset committed");
  await shows(page.locator("[data-label=Position]"), "40");
});

test("the fleet has its leader and its votes", { skip: !FLEET }, async () => {
  await control(withoutUsers, "Fleet").click();
  await shows(withoutUsers.locator("tr"), "serves this page", "leader", "a: quorum", "b: quorum");
  await audit(withoutUsers);
  await withoutUsers.screenshot({ path: `${SCREENSHOTS}/fleet.png`, caret: "initial" });
});

test("a reload shows the faults of the file with their lines", async () => {
  const file = `${FILES}/pointsman.yaml`;
  const valid = readFileSync(file, "utf8");
  await visit(page, "configuration");
  for (const [text, ...expected] of [
    [valid.replace("[primary,", "[primry,"), "yaml:10:13", "did you mean"],
    [valid, "The file is in force"],
  ]) {
    writeFileSync(file, text);
    await control(page, "Reload…").click();
    await control(page, "Reload").click();
    await shows(page.getByRole("region", { name: "Last reload" }), ...expected);
  }
});

test("the configuration page prints YAML that Pointsman reads as the same", async () => {
  const file = `${FILES}/pointsman.yaml`;
  const names = [...ODD_NAMES, "*", "a: b #c", "true", "007", "null", "- x", "'\"\\", "[a, b]", "end:", " ü ", "&a", "-1"];
  const limits = names.map((client_id) => JSON.stringify({ client_id, requests: "9000/s" }));
  /** @param {string} text */
  async function reload(text) {
    writeFileSync(file, text);
    await api(ADDRESS, "config/reload", {});
    return (await api(ADDRESS, "config")).config;
  }
  const before = await reload(readFileSync(file, "utf8").replace("limits: [", `policies: []\n    limits: [${limits}, `));
  await visit(page, "switches");
  await visit(page, "configuration");

  const printed = await page.locator("pre").innerText();

  assert.match(printed, /- principal: "\*"\n/);
  assert.deepEqual(await reload(printed), before);
});

test("a status without a synchronous standby is a problem", async () => {
  const status = await api(ADDRESS, "status");
  const standbys = [{ cluster: "far", in_sync: false, reason: "no answer" }];
  status.virtual_clusters[1].one_log.synchronous = { protected: false, refusing: true, failover_blocked: false, standbys };
  await visit(withoutUsers, "");
  await withoutUsers.route("**/v1/events", (route) =>
    route.fulfill({ body: `event: status\ndata: ${JSON.stringify(status)}\n\n` }),
  );
  await withoutUsers.reload();
  await shows(
    withoutUsers.locator("main"),
    "No standby of telemetry is in sync: writes are refused",
    "unprotectedfar: no answer",
  );
  await withoutUsers.unroute("**/v1/events");
});

test("it says when Pointsman does not answer, and recovers", async () => {
  await withoutUsers.route("**/v1/events", (route) => route.abort());
  await withoutUsers.reload();
  await shows(withoutUsers.getByRole("alert"), "does not answer");
  await withoutUsers.unroute("**/v1/events");
  await settled(withoutUsers);
  await withoutUsers.getByRole("alert").waitFor({ state: "detached" });
});

test("the binary serves every file under a strict policy, in at most 150 kB gzipped", async (t) => {
  let size = 0;
  for (const file of readdirSync("src", { recursive: true, encoding: "utf8" }).filter((name) => /\.(?!d\.ts|ts)/.test(name))) {
    const response = await fetch(`${ADDRESS}console/${file}`);
    assert.match(response.headers.get("content-security-policy") ?? file, /^default-src 'none'; script-src 'self';/);
    size += gzipSync(await response.arrayBuffer()).length;
  }
  t.diagnostic(`${size} bytes gzipped`);
  assert(size <= 150_000);
});
