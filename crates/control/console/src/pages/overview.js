// The first page: problems, chains, readiness, traffic and brokers.

import { aftermath } from "../aftermath.js";
import { useApi } from "../api.js";
import { brokerTone, chainCard, chainsOf, serving, slots } from "../chain.js";
import { directCard, directSummary } from "../direct.js";
import { count, duration } from "../format.js";
import { problems } from "../problems.js";
import { trafficCard, useRates } from "../rates.js";
import { readinessCard } from "../readiness.js";
import { badge, card, heading, html, notice, table, twoLines, when } from "../ui.js";

/** @param {import("../ui.js").Page} page */
export function Overview(page) {
  const { status } = page;
  const rates = useRates(status);
  const chains = status.virtual_clusters.flatMap(chainsOf);
  const served = chains.map((of) => `${of.label} is served by ${serving(of).join(" and ") || "no cluster"}`);
  /** @type {import("../api.js").Loaded<Api.Breakers>} */
  const { data } = useApi("breakers");
  const found = problems(status, data?.breakers ?? [], rates).map(([tone, text, link]) =>
    notice(tone, link ? html`<a href=${link}>${text}</a>` : text),
  );
  const failovers = chains.map((of) => aftermath(of, status)).filter((line) => line !== null);
  const lines = failovers.map(
    ([tone, served, left]) => html`<div class="notice aftermath ${tone}"><strong>${served}</strong> ${left}</div>`,
  );
  /** @param {import("../chain.js").NamedChain} of */
  const cards = (of) => [chainCard(of, page, rates), directSummary(of.chain.direct) && directCard(of, 3)];
  return html`
    ${heading("Overview", chains.length > 3 ? count(chains.length, "chain") : served.join(" · "))}
    ${lines}
    <div class="problems" role="status">${found.length || failovers.some(([tone]) => tone === "warn") ? found : notice("good", "No problems found")}</div>
    ${status.virtual_clusters.map((owner) => [chainsOf(owner).map(cards), readinessCard(owner, status), trafficCard(owner, page, rates)])}
    <div class="columns">${status.clusters.map(cluster)}</div>
    <div class="columns">${status.virtual_clusters.map((owner) => card(`Slots of ${owner.name}`, slots(owner)))}</div>`;
}

/** @param {Api.Cluster} cluster */
function cluster({ name, brokers, notes, quorum, topics }) {
  const rows = table(
    brokers,
    [
      ["Node", (b) => b.node ?? "–"],
      ["Broker", (b) => twoLines(html`<code>${b.address}</code>`, b.state !== "healthy" && b.reason), "prose"],
      ["State", (b) => badge(brokerTone(b), b.state)],
      ["Since", (b) => when(b.since_ms)],
      ["Probe", (b) => (b.state === "healthy" && b.probe_ms !== null ? duration(Math.ceil(b.probe_ms)) : "–"), "figure"],
    ],
    "No broker is known yet.",
  );
  const state = html`<small>${count(topics, "topic")}</small>${quorum ? badge("good", "quorum") : badge("bad", "no quorum")}`;
  return card(`Cluster ${name}`, [rows, notes.map((note) => notice("info", note))], state);
}
