// The instances of a fleet: who leads, who has followed, and how each sees the clusters.

import { number, words } from "../format.js";
import { LEASES } from "../problems.js";
import { badge, card, facts, heading, html, notice, table, twoLines } from "../ui.js";

/** @param {import("../ui.js").Page} page */
export function Fleet({ status: { fleet } }) {
  if (!fleet)
    return heading("Fleet", html`This instance runs alone. With <code>state.fleet</code> several instances decide as one.`);
  const figures = {
    Leader: fleet.leader ?? "none",
    Instances: number(fleet.instances.length),
    Generation: number(fleet.generation),
    "Own lease": words(fleet.lease),
  };
  const rows = table(
    fleet.instances,
    [
      ["Instance", (i) => twoLines(i.name, i.name === fleet.instance && "serves this page")],
      ["Role", (i) => (i.name === fleet.leader ? badge("info", "leader") : badge("plain", "follower"))],
      ["Version", (i) => i.version],
      ["Generation", (i) => (i.behind ? badge("warn", `${i.confirmed}, behind`) : badge("good", i.confirmed))],
      ["Its view of the clusters", (i) => html`<div class="row">${Object.entries(i.clusters).map(vote)}</div>`, "prose"],
      ["Connections", (i) => number(i.connections), "figure"],
    ],
    "No instance is known.",
  );
  return html`${heading("Fleet", html`<code>decide: ${fleet.decide}</code> · <code>on_state_loss: ${fleet.on_state_loss}</code>`)}
    ${LEASES[fleet.lease] && notice("bad", twoLines(LEASES[fleet.lease], fleet.problem))}
    ${facts(figures, "stats")}${card("Instances", rows)}`;
}

/** @param {[string, unknown]} entry */
const vote = ([cluster, standing]) =>
  badge(standing === "quorum" ? "good" : standing === "lost" ? "bad" : "plain", `${cluster}: ${standing}`);
