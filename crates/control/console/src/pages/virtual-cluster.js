// One virtual cluster: routing, unread records, history, and what standby clusters lack.

import { chainCard, chainsOf, history, slots, unread } from "../chain.js";
import { count, number } from "../format.js";
import { useRates } from "../rates.js";
import { readinessCard } from "../readiness.js";
import { RehearsalCard } from "../rehearsal.js";
import { copyCard } from "../replication.js";
import { ReportsCard } from "../reports.js";
import { difference } from "../switch.js";
import { card, facts, heading, href, html, link, table } from "../ui.js";

/** @param {import("../ui.js").Page} page */
export function VirtualCluster(page) {
  const rates = useRates(page.status);
  const owner = page.status.virtual_clusters.find((v) => v.name === page.params.virtual_cluster);
  if (!owner) return heading("Not found", "There is no virtual cluster of this name.");
  const chains = chainsOf(owner);
  const routes = table(owner.routes, [
    ["Topics", (route) => html`<code>${route.topics.join(", ")}</code>`],
    ["Chain", (route) => (route.zone ? `${route.chain}, for zone ${route.zone}` : route.chain)],
    ["Clusters", (route) => route.clusters.join(", ")],
  ]);
  const copies = chains.flatMap((of) => of.chain.one_log?.standbys ?? []);
  return html`
    ${heading(owner.name, `Virtual cluster on ${owner.listen}`)}
    ${chains.map((of) => chainCard(of, page, rates))}
    ${chains.map((of) => html`<${ReportsCard} key=${of.label} of=${of} session=${page.session} />`)}
    ${readinessCard(owner, page.status)}
    ${copies.map((copy) => copyCard(owner.name, copy))}
    ${copies.map((copy) => html`<${RehearsalCard} key="${owner.name}/${copy.chain}/${copy.cluster}" owner=${owner.name} copy=${copy} page=${page} />`)}
    ${routes && card("Routes", routes)}
    ${card("Unread records", unreadRecords(owner))}
    ${card("History", history(chains, 10), html`<a href=${href("switches")}>All switches</a>`)}
    <div class="columns">${card("Slots", slots(owner))}${card("Offsets and groups", html`<div class="body">${settings(owner)}</div>`)}</div>
    ${chains.flatMap((of) => of.chain.topic_differences).map((standby) => standby.total > 0 && differences(owner, standby))}`;
}

/** @param {Api.VirtualCluster} owner */
function unreadRecords(owner) {
  const rows = chainsOf(owner).flatMap(({ chain }) =>
    unread(chain).flatMap((left) => {
      const readable = left.cluster === chain.active || !chain.stranded.includes(left);
      return left.topics.map((topic) => ({ ...topic, cluster: left.cluster, readable }));
    }),
  );
  return table(
    rows,
    [
      ["Topic", (row) => link("topic", owner.name, row.topic)],
      ["Slowest group", (row) => link("group", owner.name, row.group)],
      ["Cluster", (row) => row.cluster],
      ["State", (row) => (row.readable ? "consumers can read them" : "stranded")],
      ["Records", (row) => number(row.records), "figure"],
    ],
    "No unread records are known on clusters that traffic has left since this process started.",
  );
}

/** @param {Api.VirtualCluster} owner */
function settings(owner) {
  const absent = chainsOf(owner).flatMap((of) => of.chain.absent_groups.groups);
  const { one_log: log, switch_point: point } = owner;
  return facts({
    Mode: owner.mode,
    Replication: html`<code>${owner.replication}</code>`,
    Positions: html`<code>${owner.positions}</code>`,
    Spans: log && html`<a href=${href("topics")}>${count(log.topics, "topic")} on several clusters</a>`,
    "Left out": log?.left_out.join(", "),
    "Switch point": point && `${count(point.partitions, "partition")} on ${point.cluster}`,
    "Groups seen": number(owner.groups_seen),
    "Not back yet": absent.length > 0 && html`<div class="row">${absent.map((group) => link("group", owner.name, group))}</div>`,
    Features: owner.feature_differences.map((of) => `${of.cluster} lacks ${of.missing.join(", ")}`).join("; "),
  });
}

/** @param {Api.VirtualCluster} owner @param {Api.StandbyDifferences} standby */
function differences(owner, { cluster, topics, total }) {
  const rows = table(topics, [
    ["Topic", (row) => link("topic", owner.name, row.topic)],
    ["Difference", difference],
  ]);
  return card(`${cluster} differs in ${count(total, "topic")}`, rows);
}
