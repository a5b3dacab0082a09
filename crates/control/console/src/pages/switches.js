// The history of all chains, and one switch with its time line.

import { useApi, withQuery } from "../api.js";
import { chainsOf, history } from "../chain.js";
import { exportReport, report } from "../timeline.js";
import { badge, card, heading, html, loaded, notice } from "../ui.js";

const NO_TIMELINE =
  "This switch has no time line. The last 50 have one, except the first activation; without a state file a restart drops them.";

/** @param {import("../ui.js").Page} page */
export function Switches({ status }) {
  return html`${heading("Switches", "Open one for its time line, or to export it")}
    ${card("History", history(status.virtual_clusters.flatMap(chainsOf), 200))}`;
}

/** @param {import("../ui.js").Page} page */
export function Switch({ status, params: { virtual_cluster, generation, at } }) {
  // Generations repeat if the state was lost.
  /** @param {Api.Switch} entry */
  const isWanted = (entry) => entry.generation === Number(generation) && entry.at_ms === Number(at);
  /** @param {Api.Timelines} data */
  const find = (data) => data.timelines.find((line) => isWanted(line.switch));
  /** @type {import("../api.js").Loaded<Api.Timelines>} */
  const answer = useApi(withQuery("timelines", { virtual_cluster, generation }), {
    soon: (data, round) => find(data)?.recording ?? round < 3,
  });
  return loaded(answer, (data) => {
    const line = find(data);
    const chains = status.virtual_clusters.filter((v) => v.name === virtual_cluster).flatMap(chainsOf);
    const entry = line?.switch ?? chains.flatMap((of) => of.chain.switches).find(isWanted);
    if (!entry) return heading("Not found", "The history does not have this switch.");
    if (!line) return [report(virtual_cluster, entry, line), notice("info", NO_TIMELINE)];
    const actions = html`${line.recording && badge("info", "recording")}<button onClick=${() => exportReport(line)}>Export as HTML</button>`;
    return report(virtual_cluster, entry, line, actions);
  });
}
