// The instances of a fleet: who leads, who has followed, and how each sees the clusters.

import { duration, number, words } from "../format.js";
import { ofFleet } from "../problems.js";
import { badge, card, facts, heading, html, notice, table, twoLines } from "../ui.js";

/** @param {import("../ui.js").Page} page */
export function Fleet({ status: { fleet } }) {
  if (!fleet)
    return heading("Fleet", html`This instance runs alone. With <code>state.fleet</code> several instances decide as one.`);
  const { failsafe } = fleet;
  const outlivesEtcd = fleet.on_state_loss === "serve" || fleet.lease === "failsafe" || failsafe?.armed;
  const figures = {
    Leader: fleet.leader ?? "none",
    Instances: number(fleet.instances.length),
    Generation: number(fleet.generation),
    "Own lease": words(fleet.lease),
    Transactions: fleet.lockstep && words(fleet.lockstep),
    "Without etcd": outlivesEtcd ? "serves" : "refuses",
    [failsafe?.awaited.length ? "Waits at most" : "Serves at most"]: failsafe?.remaining_ms && duration(failsafe.remaining_ms),
  };
  const rows = table(
    fleet.instances,
    [
      ["Instance", (i) => twoLines(i.name, i.name === fleet.instance && "serves this page")],
      ["Role", (i) => (i.name === fleet.leader ? badge("info", "leader") : badge("plain", "follower"))],
      Boolean(failsafe) && [
        "Peer address",
        (i) => twoLines(i.peer ?? "none", failsafe?.unreachable.includes(i.name) && "no connection"),
      ],
      ["Version", (i) => i.version],
      ["Generation", (i) => (i.behind ? badge("warn", `${i.confirmed}, behind`) : badge("good", i.confirmed))],
      ["Its view of the clusters", (i) => html`<div class="row">${Object.entries(i.clusters).map(vote)}</div>`],
      ["Connections", (i) => number(i.connections), "figure"],
    ],
    "No instance is known.",
  );
  return html`${heading("Fleet", html`<code>decide: ${fleet.decide}</code> · <code>on_state_loss: ${fleet.on_state_loss}</code>`)}
    ${[...ofFleet(fleet)].map(([tone, text]) => notice(tone, text))}
    ${fleet.lease !== "held" && fleet.problem && notice("plain", fleet.problem)}
    ${facts(figures, "stats")}${card("Instances", rows)}${card("Who reaches what", reachTable(fleet.instances))}`;
}

/** @typedef {NonNullable<Api.Status["fleet"]>["instances"][number]} Instance */

/** @param {Instance[]} instances */
function reachTable(instances) {
  const clusters = [...new Set(instances.flatMap((i) => Object.keys(i.reaches)))].sort();
  /** @param {string} cluster @returns {import("../ui.js").Column<Instance>} */
  const column = (cluster) => [cluster, (i) => reach(i.reaches[cluster])];
  return table(instances, [["Instance", (i) => i.name], ...clusters.map(column)], "No instance is known.");
}

/** @param {unknown} word */
const reach = (word = "unknown") => badge(word === "yes" ? "good" : word === "unknown" ? "plain" : "bad", words(String(word)));

/** @param {[string, unknown]} entry */
const vote = ([cluster, standing]) =>
  badge(standing === "quorum" ? "good" : standing === "lost" ? "bad" : "plain", `${cluster}: ${standing}`);
