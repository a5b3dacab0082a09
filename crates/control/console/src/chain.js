// A chain at a glance: who serves, why, and what is unread.

import { count, date, duration, number, words } from "./format.js";
import { held } from "./hold.js";
import { connections, counted } from "./rates.js";
import { copyLags, protection } from "./replication.js";
import { ChainCommands } from "./switch.js";
import { badge, card, facts, href, html, table, twoLines, when } from "./ui.js";

/** @typedef {{ owner: Api.VirtualCluster, chain: Api.Chain, name: string, label: string }} NamedChain */

/** @param {Api.VirtualCluster} owner @returns {NamedChain[]} */
export function chainsOf(owner) {
  const further = owner.further_chains.map((chain) => ({ owner, chain, name: chain.name, label: `${owner.name}/${chain.name}` }));
  // The home chain has the name that its routes give it, or that of its first cluster.
  const name = owner.routes.find((route) => further.every((other) => other.name !== route.chain))?.chain ?? owner.chain[0];
  return [{ owner, chain: owner, name, label: owner.name }, ...further];
}

/** The clusters that serve: with `scope: broker` there may be several. @param {NamedChain} of */
export const serving = ({ owner, chain }) =>
  chain.chain.filter((name) => name === chain.active || owner.slots.some((slot) => slot.cluster === name));

/** Unread records on clusters that traffic has left. @param {Api.Chain} chain */
export const unread = (chain) => [...chain.stranded, ...(chain.one_log?.unread ?? [])].filter((left) => left.records > 0);

/** @param {Api.Switch} entry */
export const move = (entry) => `${entry.from ?? "no cluster"} → ${entry.to ?? "no cluster"}`;

/** @param {Api.Switch} entry */
export const cause = ({ cause }) =>
  cause && badge(cause === "quorum_lost" ? "bad" : cause === "command" ? "info" : "plain", words(cause));

/** @param {Api.Broker} broker @returns {import("./ui.js").Tone} */
export const brokerTone = ({ state }) => (state === "healthy" ? "good" : state === "unhealthy" ? "bad" : "warn");

/** @param {NamedChain} of @param {Api.Switch} entry */
const switchLink = (of, entry) =>
  html`<a href=${href("switch", { virtual_cluster: of.owner.name, generation: entry.generation, at: entry.at_ms })}>${move(entry)}</a>`;

/** @param {NamedChain} of @param {Api.Cluster} cluster */
function role(of, { name, quorum }) {
  if (serving(of).includes(name)) return badge(quorum ? "good" : "bad", of.chain.pinned ? "serving, pinned" : "serving");
  if (of.chain.draining?.cluster === name) return badge("info", "consumers drain");
  if (of.chain.switching_to === name) return badge("info", "next");
  return quorum ? badge("plain", "standby") : badge("bad", "no quorum");
}

/** Clients on the left, clusters on the right, and the track that is set. @param {NamedChain} of @param {Api.Status} status
 * @param {import("./rates.js").FleetRates} rates */
function tracks(of, status, rates) {
  const clusters = of.chain.chain.flatMap((name) => status.clusters.filter((cluster) => cluster.name === name));
  const set = clusters.map((cluster) => serving(of).includes(cluster.name));
  const paths = clusters.map((_, i) => {
    const y = ((i + 0.5) * 100) / clusters.length;
    return html`<path class=${set[i] ? "set" : ""} d="M0 50H15C55 50 45 ${y} 85 ${y}H100" />`;
  });
  const stations = clusters.map(
    (cluster, i) => html`<li class="station ${set[i] ? "set" : ""}">
      <div class="row"><strong>${cluster.name}</strong> ${role(of, cluster)}</div>
      <div class="row">
        <small>${cluster.healthy} of ${cluster.brokers.length} healthy</small>
        <span class="lamps">${cluster.brokers.map((b) => html`<i class=${brokerTone(b)} title="${b.address}: ${b.state}" />`)}</span>
      </div>
    </li>`,
  );
  return html`<div class="tracks">
    <div class="station">
      <strong>${count(connections(of.owner, rates), "connection")}</strong><small>${counted(status, rates) ?? of.owner.listen}</small>
    </div>
    <div class="points">
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
        ${paths.filter((_, i) => !set[i])}${paths.filter((_, i) => set[i])}
      </svg>
    </div>
    <ol>${stations}</ol>
  </div>`;
}

/** @param {Api.Chain} chain */
function outlook(chain) {
  if (chain.switching_to) return `The switch to ${chain.switching_to} waits for ${count(chain.open_transactions, "transaction")}`;
  if (chain.failback) return `Failback to ${chain.failback.to} in ${duration(Math.ceil(chain.failback.in_s) * 1000)}`;
  if (!chain.active || chain.active === chain.chain[0]) return null;
  if (chain.pinned || chain.failback_after_s === null) return "Failback by command only";
  const copy = chain.one_log?.standbys.length ? " and has caught up" : "";
  return `Failback when ${chain.chain[0]} has had quorum for ${duration(chain.failback_after_s * 1000)}${copy}`;
}

/** @param {NamedChain} of @param {import("./ui.js").Page} page @param {import("./rates.js").FleetRates} rates */
export function chainCard(of, { status, session, params }, rates) {
  const [last] = of.chain.switches;
  const details = href("virtual-cluster", { virtual_cluster: of.owner.name });
  const late = (of.chain.one_log?.standbys ?? []).map(({ late_records, cluster }) => ({ records: late_records, cluster }));
  const waiting = [...unread(of.chain), ...late].filter(({ records }) => records > 0);
  const left = waiting.map(({ records, cluster }) => `${count(records, "record")} on ${cluster}`);
  const summary = facts({
    Topics: of.owner.routes.flatMap((route) => (route.chain === of.name ? route.topics : [])).join(", "),
    "Last switch": last && html`${switchLink(of, last)}, ${when(last.at_ms)}`,
    Why: last && twoLines(last.reason, last.caller),
    Unread: left.length ? html`<a href=${details}>${left.join(", ")}</a>` : "No stranded records known",
    Records: protection(of.chain),
    Copy: copyLags(of.chain),
    Failover: held(of.chain),
    Next: outlook(of.chain),
  });
  const actions = html`${!params.virtual_cluster && html`<a class="button" href=${details}>Details</a>`}
    <${ChainCommands} key=${of.label} of=${of} status=${status} session=${session} />`;
  return card(of.label, html`<div class="body glance">${tracks(of, status, rates)}${summary}</div>`, actions);
}

/** The switches of some chains, newest first. @param {NamedChain[]} chains @param {number} most */
export function history(chains, most) {
  const rows = chains.flatMap((of) => of.chain.switches.map((entry) => ({ of, entry })));
  return table(
    rows.sort((a, b) => b.entry.at_ms - a.entry.at_ms).slice(0, most),
    [
      ["Switch", ({ of, entry }) => twoLines(switchLink(of, entry), `${of.label}, generation ${entry.generation}`)],
      ["When", ({ entry }) => twoLines(when(entry.at_ms), date(entry.at_ms))],
      ["Cause", ({ entry }) => cause(entry)],
      ["Reason", ({ entry }) => twoLines(entry.reason, entry.caller), "prose"],
      ["Stranded", ({ entry }) => number(entry.stranded?.records), "figure"],
    ],
    "No cluster has been active yet.",
  );
}

/** @param {Api.VirtualCluster} owner */
export const slots = (owner) =>
  table(owner.slots, [
    ["Slot", (slot) => slot.slot],
    ["Clients see", (slot) => html`<code>${slot.advertised}</code>`],
    ["Broker", (slot) => twoLines(html`<code>${slot.broker ?? "none"}</code>`, slot.ejected && `ejected: ${slot.ejected}`)],
    ["Cluster", (slot) => slot.cluster ?? owner.active ?? "none"],
  ]);
