// What happens if the active cluster dies now.

import { count, duration, words } from "./format.js";
import { badge, card, facts, href, html } from "./ui.js";

/** @type {Record<Api.ChainReadiness["verdict"] | Api.ReadinessFinding["severity"], import("./ui.js").Tone>} */
const TONES = { ready: "good", not_ready: "bad", unknown: "warn", off: "plain", blocker: "bad", warning: "plain" };

/** @param {Api.VirtualCluster} owner @param {Api.Status} status */
export function readinessCard(owner, { readiness }) {
  const chains = readiness.chains.filter((chain) => chain.virtual_cluster === owner.name);
  const ages = chains.flatMap((chain) => chain.age_ms ?? []);
  const age = ages.length > 0 && html`<small>checked ${duration(Math.ceil(Math.max(1, ...ages) / 1000) * 1000)} ago</small>`;
  return (
    chains.length > 0 && card(`Failover readiness of ${owner.name}`, html`<div class="body">${chains.map(ofChain)}</div>`, age)
  );
}

/** @param {Api.ChainReadiness} readiness */
const ofChain = ({ chain, verdict, outcome, findings, omitted }) => html`<div class="readiness">
  <p>${badge(TONES[verdict], words(verdict))} ${chain && html`<strong>${chain}: </strong>`}${outcome}</p>
  ${findings.filter((f) => f.severity !== "warning").map(finding)}
  ${warnings(findings.filter((f) => f.severity === "warning"))}
  ${omitted > 0 && html`<small>and ${count(omitted, "more finding")}</small>`}
</div>`;

/** @param {Api.ReadinessFinding[]} all */
const warnings = (all) =>
  all.length > 0 &&
  html`<details><summary>${count(all.length, "warning")}</summary><div class="readiness">${all.map(finding)}</div></details>`;

/** The worst blocker is open. @param {Api.ReadinessFinding} finding @param {number} place */
const finding = (
  { severity, problem, consequence, remedy },
  place,
) => html`<details open=${place === 0 && severity === "blocker"}>
  <summary>${badge(TONES[severity], severity)} <bdi>${problem}</bdi></summary>
  ${facts({ Consequence: consequence, Remedy: remedy })}
</details>`;

/** A chain without a standby is a choice, and no problem. @param {Api.Status} status @returns {Generator<import("./problems.js").Problem>} */
export function* readinessProblems({ readiness }) {
  for (const { virtual_cluster, chain, verdict, standby } of readiness.chains) {
    const [label, link] = [chain ? `${virtual_cluster}/${chain}` : virtual_cluster, href("virtual-cluster", { virtual_cluster })];
    if (standby && verdict === "not_ready") yield ["bad", `${label} is not ready for a failover to ${standby}`, link];
    if (standby && verdict === "unknown") yield ["warn", `It is unknown whether a failover of ${label} would work`, link];
  }
}
