// The console of a fleet whose etcd has stopped. crates/cli/tests/console/actions.rs runs this.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { audit, browser, control, incidents, logIn, shows } from "./harness.js";

const { ADMIN_PORT, SCREENSHOTS } = process.env;

after(() => browser.close());

test("the overview says that failover is suspended, and the fleet's page for how long it serves", async () => {
  const page = await logIn(`http://127.0.0.1:${ADMIN_PORT}/`, "viewer-token");
  await control(page, /failover is suspended/).click();
  await shows(page.locator("main"), "Own leasefailsafe", "Transactionsin step", /Serves at most\d+ min/);
  await audit(page);
  if (SCREENSHOTS) await page.screenshot({ path: `${SCREENSHOTS}/failsafe.png`, caret: "initial" });
  assert.deepEqual(incidents, []);
});
